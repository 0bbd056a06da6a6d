//! Records and replays a run's calls to the tracer. Each run has its own thread, so the replay log is thread-local.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::hash::{Hash, Hasher};
use std::panic::Location;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use siphasher::sip::SipHasher13;

/// The tracer calls recorded during one segment of a run, as (call hash, result) pairs.
#[derive(Default)]
pub(crate) struct Recording {
    entries: Vec<(u64, Box<dyn Any + Send + Sync>)>,
    pub(crate) bytes: u64,
}

#[derive(Default)]
pub(crate) enum ReplayLog {
    #[default]
    Off,
    Records(Recording),
    /// Results are replayed from this recording instead of calling the tracer. The index is that of the next entry.
    Plays(Arc<Recording>, usize),
    /// The run made a call that differs from the recording, so no more results are replayed.
    Diverged,
}

thread_local! {
    pub(crate) static REPLAY_LOG: RefCell<ReplayLog> = RefCell::default();
    static SLOTS: RefCell<Vec<Weak<dyn Any>>> = RefCell::default();
    static CREATED: Cell<u64> = const { Cell::new(0) };
}

impl ReplayLog {
    pub(crate) fn has_played_all(&self) -> bool {
        matches!(self, Self::Plays(recording, given) if *given == recording.entries.len())
    }

    fn play<R: Clone + 'static>(&mut self, call_hash: u64) -> Option<R> {
        if let Self::Plays(recording, given) = self
            && let Some((_, answer)) =
                recording.entries.get(*given).filter(|(recorded, _)| *recorded == call_hash)
        {
            *given += 1;
            return answer.downcast_ref().cloned();
        }
        *self = Self::Diverged;
        None
    }
}

/// The result of a call to the tracer.
pub(crate) trait Answer: Clone + Send + Sync + 'static {}
impl<T: Clone + Send + Sync + 'static> Answer for T {}

/// Calls `act`, or replays its recorded result. Returns `None` if the run has diverged. `arguments` must include every
/// run-dependent input to `act`. Calls are also distinguished by call site.
#[track_caller]
fn ask<R: Answer>(arguments: impl Hash, act: impl FnOnce() -> R) -> Option<R> {
    if REPLAY_LOG.with_borrow(|replay_log| matches!(replay_log, ReplayLog::Off)) {
        return Some(act());
    }
    let mut hasher = SipHasher13::new();
    (Location::caller(), arguments).hash(&mut hasher);
    if REPLAY_LOG.with_borrow(|replay_log| !matches!(replay_log, ReplayLog::Records(_))) {
        return REPLAY_LOG.with_borrow_mut(|replay_log| replay_log.play(hasher.finish()));
    }
    let answer = act();
    with_recording(|recording| recording.entries.push((hasher.finish(), Box::new(answer.clone()))));
    charge(size_of::<(u64, Box<dyn Any>, R)>());
    Some(answer)
}

/// Adds a result's heap size to the memory usage of the current recording.
pub(crate) fn charge(bytes: usize) {
    with_recording(|recording| recording.bytes += bytes as u64);
}

fn with_recording(act: impl FnOnce(&mut Recording)) {
    REPLAY_LOG.with_borrow_mut(|replay_log| {
        if let ReplayLog::Records(recording) = replay_log {
            act(recording);
        }
    });
}

/// Holds a tracer object, such as a program or machine. Empty during replay, until a snapshot is restored into it.
#[derive(Debug)]
pub(crate) struct Slot<T> {
    pub(crate) id: u64,
    object: Mutex<Option<T>>,
}

impl<T: 'static> Slot<T> {
    fn empty() -> Arc<Self> {
        let slot = Arc::new(Self { id: CREATED.replace(CREATED.get() + 1), object: Mutex::new(None) });
        if REPLAY_LOG.with_borrow(|replay_log| !matches!(replay_log, ReplayLog::Off)) {
            SLOTS.with_borrow_mut(|all| all.push(Arc::downgrade(&slot) as Weak<dyn Any>));
        }
        slot
    }

    /// Creates a tracer object in a new slot. An error stops the recording, because it may not be reproducible.
    #[track_caller]
    pub(crate) fn create<E>(
        arguments: impl Hash,
        create: impl FnOnce() -> Result<T, E>,
    ) -> Result<Arc<Self>, E> {
        let (slot, mut result) = (Self::empty(), Ok(()));
        ask(arguments, || result = create().map(|object| *slot.object() = Some(object)));
        result.map(|()| slot).inspect_err(|_| REPLAY_LOG.set(ReplayLog::Off))
    }

    pub(crate) fn object(&self) -> MutexGuard<'_, Option<T>> {
        self.object.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns a clone of the tracer object, for use as an argument in another tracer call.
    pub(crate) fn real(&self) -> T
    where
        T: Clone,
    {
        self.object().clone().expect("slots are empty only during replay")
    }

    /// Calls `act` on the tracer object, or replays its result. `arguments` must include every run-dependent input to
    /// `act`.
    #[track_caller]
    pub(crate) fn ask<R: Answer + Default>(&self, arguments: impl Hash, act: impl FnOnce(&mut T) -> R) -> R {
        let act = || act(self.object().as_mut().expect("slots are empty only during replay"));
        ask((self.id, arguments), act).unwrap_or_default()
    }

    /// Like `ask`, but for fallible calls. Converts the error to a string.
    #[track_caller]
    pub(crate) fn attempt<R: Answer + Default, E: ToString>(
        &self,
        arguments: impl Hash,
        act: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, String> {
        let answer = self.ask(arguments, |object| Some(act(object).map_err(|error| error.to_string())));
        answer.unwrap_or_else(|| Ok(R::default()))
    }
}

impl<T> Hash for Slot<T> {
    fn hash<H: Hasher>(&self, state: &mut H) {
        self.id.hash(state);
    }
}

impl<T> Drop for Slot<T> {
    fn drop(&mut self) {
        ask(self.id, || ());
    }
}

/// The current run's tracer object slots, in creation order.
pub(crate) struct Slots(Vec<Arc<dyn Any>>);

impl Slots {
    pub(crate) fn all() -> Self {
        Self(SLOTS.with_borrow(|all| all.iter().filter_map(Weak::upgrade).collect()))
    }

    pub(crate) fn of<T: 'static>(&self) -> impl Iterator<Item = &Slot<T>> {
        self.0.iter().filter_map(|slot| slot.downcast_ref())
    }

    pub(crate) fn objects<T: Clone + 'static>(&self) -> Vec<T> {
        self.of().map(Slot::real).collect()
    }

    pub(crate) fn fill<T: 'static>(&self, objects: Vec<T>) {
        assert_eq!(
            self.of::<T>().count(),
            objects.len(),
            "runs with the same tracer calls have the same slots"
        );
        self.of().zip(objects).for_each(|(slot, object)| *slot.object() = Some(object));
    }
}
