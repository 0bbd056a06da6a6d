//! The questions of a run to the tracer, and their answers. A run has a thread of its own, and the tape is that of the thread.

use std::any::Any;
use std::cell::{Cell, RefCell};
use std::hash::{Hash, Hasher};
use std::panic::Location;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError, Weak};

use siphasher::sip::SipHasher13;

/// The hash of each question of a part of a run, with its answer.
#[derive(Default)]
pub(crate) struct Recording {
    entries: Vec<(u64, Box<dyn Any + Send + Sync>)>,
    pub(crate) bytes: u64,
}

#[derive(Default)]
pub(crate) enum Tape {
    #[default]
    Off,
    Records(Recording),
    /// The tracer has nothing, and so many answers of a recording were given in its place.
    Plays(Arc<Recording>, usize),
    /// The run has asked something else than the recorded one. It gets no further answer.
    Derailed,
}

thread_local! {
    pub(crate) static TAPE: RefCell<Tape> = RefCell::default();
    static SLOTS: RefCell<Vec<Weak<dyn Any>>> = RefCell::default();
    static CREATED: Cell<u64> = const { Cell::new(0) };
}

impl Tape {
    pub(crate) fn has_played_all(&self) -> bool {
        matches!(self, Self::Plays(recording, given) if *given == recording.entries.len())
    }

    fn play<R: Clone + 'static>(&mut self, question: u64) -> Option<R> {
        if let Self::Plays(recording, given) = self
            && let Some((_, answer)) =
                recording.entries.get(*given).filter(|(recorded, _)| *recorded == question)
        {
            *given += 1;
            return answer.downcast_ref().cloned();
        }
        *self = Self::Derailed;
        None
    }
}

/// The result of a call to the tracer.
pub(crate) trait Answer: Clone + Send + Sync + 'static {}
impl<T: Clone + Send + Sync + 'static> Answer for T {}

/// Returns the result of `act`, or the recorded one; `None` if the run has derailed. `arguments` must have everything that `act` takes
/// from the run. The place of the call tells one question from another.
#[track_caller]
fn ask<R: Answer>(arguments: impl Hash, act: impl FnOnce() -> R) -> Option<R> {
    if TAPE.with_borrow(|tape| matches!(tape, Tape::Off)) {
        return Some(act());
    }
    let mut hasher = SipHasher13::new();
    (Location::caller(), arguments).hash(&mut hasher);
    if TAPE.with_borrow(|tape| !matches!(tape, Tape::Records(_))) {
        return TAPE.with_borrow_mut(|tape| tape.play(hasher.finish()));
    }
    let answer = act();
    with_recording(|recording| recording.entries.push((hasher.finish(), Box::new(answer.clone()))));
    charge(size_of::<(u64, Box<dyn Any>, R)>());
    Some(answer)
}

/// Counts bytes that an answer has on the heap.
pub(crate) fn charge(bytes: usize) {
    with_recording(|recording| recording.bytes += bytes as u64);
}

fn with_recording(act: impl FnOnce(&mut Recording)) {
    TAPE.with_borrow_mut(|tape| {
        if let Tape::Records(recording) = tape {
            act(recording);
        }
    });
}

/// The place of a thing of the tracer. It is empty while a tape plays, and a snapshot then fills it.
#[derive(Debug)]
pub(crate) struct Slot<T> {
    pub(crate) id: u64,
    thing: Mutex<Option<T>>,
}

impl<T: 'static> Slot<T> {
    fn empty() -> Arc<Self> {
        let slot = Arc::new(Self { id: CREATED.replace(CREATED.get() + 1), thing: Mutex::new(None) });
        if TAPE.with_borrow(|tape| !matches!(tape, Tape::Off)) {
            SLOTS.with_borrow_mut(|all| all.push(Arc::downgrade(&slot) as Weak<dyn Any>));
        }
        slot
    }

    /// Creates a thing. An error ends the recording, because it may not come again.
    #[track_caller]
    pub(crate) fn create<E>(
        arguments: impl Hash,
        create: impl FnOnce() -> Result<T, E>,
    ) -> Result<Arc<Self>, E> {
        let (slot, mut result) = (Self::empty(), Ok(()));
        ask(arguments, || result = create().map(|thing| *slot.thing() = Some(thing)));
        result.map(|()| slot).inspect_err(|_| TAPE.set(Tape::Off))
    }

    pub(crate) fn thing(&self) -> MutexGuard<'_, Option<T>> {
        self.thing.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Returns the thing for a question to another one.
    pub(crate) fn real(&self) -> T
    where
        T: Clone,
    {
        self.thing().clone().expect("things exist unless a tape plays")
    }

    /// Asks the thing. `arguments` must have everything that `act` takes from the run.
    #[track_caller]
    pub(crate) fn ask<R: Answer + Default>(&self, arguments: impl Hash, act: impl FnOnce(&mut T) -> R) -> R {
        let act = || act(self.thing().as_mut().expect("things exist unless a tape plays"));
        ask((self.id, arguments), act).unwrap_or_default()
    }

    /// Asks the thing something that may fail, and returns the words of the error.
    #[track_caller]
    pub(crate) fn attempt<R: Answer + Default, E: ToString>(
        &self,
        arguments: impl Hash,
        act: impl FnOnce(&mut T) -> Result<R, E>,
    ) -> Result<R, String> {
        let answer = self.ask(arguments, |thing| Some(act(thing).map_err(|error| error.to_string())));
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

/// The slots of the current run, in the order of their creation.
pub(crate) struct Slots(Vec<Arc<dyn Any>>);

impl Slots {
    pub(crate) fn all() -> Self {
        Self(SLOTS.with_borrow(|all| all.iter().filter_map(Weak::upgrade).collect()))
    }

    pub(crate) fn of<T: 'static>(&self) -> impl Iterator<Item = &Slot<T>> {
        self.0.iter().filter_map(|slot| slot.downcast_ref())
    }

    pub(crate) fn things<T: Clone + 'static>(&self) -> Vec<T> {
        self.of().map(Slot::real).collect()
    }

    pub(crate) fn fill<T: 'static>(&self, things: Vec<T>) {
        assert_eq!(self.of::<T>().count(), things.len(), "runs with equal questions have equal things");
        self.of().zip(things).for_each(|(slot, thing)| *slot.thing() = Some(thing));
    }
}
