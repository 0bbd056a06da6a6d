//! The log that all clones of a recorder share. It numbers events and processes.

use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::thread::ThreadId;
use std::time::Duration;

use indexmap::IndexMap;
use squall_checker::{Completion, History, Operation, ProcessId};

use crate::text::one_line;

const OPERATIONS_MAX: usize = 10_000_000;
const ANNOTATIONS_MAX: usize = 100_000;

/// An operation as it was recorded.
#[derive(Clone, Debug)]
pub(super) struct LoggedOperation<O, R> {
    pub(super) process: usize,
    pub(super) op: O,
    /// The position of the invocation among all events.
    pub(super) invoked: u64,
    /// The position at which the operation completed, failed or was dropped; `None` while it is in flight.
    pub(super) ended: Option<u64>,
    pub(super) completion: Completion<R>,
    /// The reason why the operation failed.
    pub(super) error: Option<String>,
}

/// An annotation as it was recorded.
#[derive(Clone, Debug)]
pub(super) struct LoggedAnnotation {
    pub(super) text: String,
    pub(super) began: u64,
    /// Equals `began` for a single event, and is `None` while an interval lasts.
    pub(super) ended: Option<u64>,
}

/// Everything that has been recorded, in the order in which it began.
#[derive(Clone, Debug)]
pub(super) struct Log<O, R> {
    pub(super) operations: Vec<LoggedOperation<O, R>>,
    pub(super) annotations: Vec<LoggedAnnotation>,
    /// The number of events, which is the position of the next one.
    pub(super) events: u64,
    /// The time of each event, which never decreases. Empty without a clock.
    times: Vec<Duration>,
    /// The names of the processes that belong to named clients.
    pub(super) names: IndexMap<usize, Arc<str>>,
}

impl<O, R> Log<O, R> {
    /// Returns the time of the event at a position, or of the last event if there is none there.
    pub(super) fn time(&self, position: u64) -> Option<Duration> {
        self.times.get(usize::try_from(position).ok()?).or(self.times.last()).copied()
    }

    /// Returns the name of a process in messages.
    pub(super) fn name(&self, process: usize) -> String {
        self.names.get(&process).map_or_else(|| format!("process {process}"), |name| one_line(name))
    }

    fn next_event(&mut self, now: Option<Duration>) -> u64 {
        let latest = self.times.last().copied();
        if let Some(now) = now.max(latest) {
            // The events before the clock's first answer get that time.
            self.times.resize(usize::try_from(self.events).expect("the log is in memory") + 1, now);
        }
        self.events += 1;
        self.events - 1
    }
}

impl<O: Clone, R: Clone> Log<O, R> {
    /// Returns the operations as the checker sees them. Their ids are their positions in the log.
    pub(super) fn history(&self) -> History<O, R> {
        let operation = |logged: &LoggedOperation<O, R>| {
            let LoggedOperation { process, op, invoked, ended, completion, .. } = logged.clone();
            let process = ProcessId(process as u64);
            (invoked, Operation { process, op, invoked, returned: ended, completion })
        };
        History::from_intervals(self.operations.iter().map(operation).collect())
            .expect("a process has one operation at a time")
    }
}

/// The code that begins an operation.
#[derive(Debug, PartialEq, Eq, Hash)]
enum Caller {
    Client(Arc<str>),
    Task(tokio::task::Id),
    Thread(ThreadId),
}

/// Assigns each operation to a process of its caller that has no other in flight.
#[derive(Debug, Default)]
struct Processes {
    by_caller: IndexMap<Caller, Vec<usize>>,
    is_busy: Vec<bool>,
}

impl Processes {
    fn occupy(&mut self, client: Option<Arc<str>>) -> usize {
        let caller = client.map(Caller::Client).or_else(|| tokio::task::try_id().map(Caller::Task));
        let caller = caller.unwrap_or_else(|| Caller::Thread(std::thread::current().id()));
        let own = self.by_caller.entry(caller).or_default();
        if let Some(&process) = own.iter().find(|process| !self.is_busy[**process]) {
            self.is_busy[process] = true;
            return process;
        }
        own.push(self.is_busy.len());
        self.is_busy.push(true);
        self.is_busy.len() - 1
    }
}

/// The test's clock.
type Clock = Arc<dyn Fn() -> Option<Duration> + Send + Sync>;

struct State<O, R> {
    log: Log<O, R>,
    processes: Processes,
    clock: Option<Clock>,
}

/// A handle to a log.
pub(super) struct SharedLog<O, R> {
    state: Arc<Mutex<State<O, R>>>,
    /// The client that begins the operations of this handle.
    client: Option<Arc<str>>,
}

impl<O, R> Clone for SharedLog<O, R> {
    fn clone(&self) -> Self {
        Self { state: Arc::clone(&self.state), client: self.client.clone() }
    }
}

impl<O, R> SharedLog<O, R> {
    pub(super) fn new() -> Self {
        let (operations, annotations, times, names) = Default::default();
        let log = Log { operations, annotations, events: 0, times, names };
        Self {
            state: Arc::new(Mutex::new(State { log, processes: Processes::default(), clock: None })),
            client: None,
        }
    }

    pub(super) fn of_client(&self, name: Arc<str>) -> Self {
        Self { client: Some(name), ..self.clone() }
    }

    pub(super) fn set_clock(&self, clock: Clock) {
        self.lock().clock = Some(clock);
    }

    pub(super) fn has_client(&self) -> bool {
        self.client.is_some()
    }

    /// Reads the clock outside the lock, because it is the test's code. During unwinding, its panic would abort the test.
    fn now(&self) -> Option<Duration> {
        if std::thread::panicking() {
            return None;
        }
        let clock = self.lock().clock.clone();
        clock?()
    }

    /// Operations are dropped while their thread unwinds, so a poisoned lock must not panic again.
    fn lock(&self) -> MutexGuard<'_, State<O, R>> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Records an invocation, and returns the operation's index.
    pub(super) fn invoke(&self, op: O) -> usize {
        let now = self.now();
        let State { log, processes, .. } = &mut *self.lock();
        assert!(
            log.operations.len() < OPERATIONS_MAX,
            "a history holds at most {OPERATIONS_MAX} operations; use several shorter runs"
        );
        let (process, invoked, completion) =
            (processes.occupy(self.client.clone()), log.next_event(now), Completion::Info);
        log.names.extend(self.client.clone().map(|name| (process, name)));
        log.operations.push(LoggedOperation { process, op, invoked, ended: None, completion, error: None });
        log.operations.len() - 1
    }

    /// Changes an operation that is in flight.
    pub(super) fn change_operation(&self, index: usize, change: impl FnOnce(&mut O)) {
        change(&mut self.lock().log.operations[index].op);
    }

    pub(super) fn end_operation(&self, index: usize, completion: Completion<R>, error: Option<String>) {
        let now = self.now();
        let State { log, processes, .. } = &mut *self.lock();
        let ended = Some(log.next_event(now));
        let operation = &mut log.operations[index];
        (operation.ended, operation.completion, operation.error) = (ended, completion, error);
        processes.is_busy[operation.process] = false;
    }

    /// Records an annotation or its beginning, and returns its index.
    pub(super) fn annotate(&self, text: String, is_instant: bool) -> usize {
        let now = self.now();
        let log = &mut self.lock().log;
        assert!(
            log.annotations.len() < ANNOTATIONS_MAX,
            "a history holds at most {ANNOTATIONS_MAX} annotations; add fewer"
        );
        let began = log.next_event(now);
        log.annotations.push(LoggedAnnotation { text, began, ended: is_instant.then_some(began) });
        log.annotations.len() - 1
    }

    pub(super) fn end_annotation(&self, index: usize) {
        let now = self.now();
        let log = &mut self.lock().log;
        log.annotations[index].ended = Some(log.next_event(now));
    }
}

impl<O: Clone, R: Clone> SharedLog<O, R> {
    pub(super) fn snapshot(&self) -> Log<O, R> {
        self.lock().log.clone()
    }
}
