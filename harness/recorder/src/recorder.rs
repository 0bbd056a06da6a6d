//! The recorder, with the settings and checks that all kinds of histories have.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use squall_checker::kv::KvSpec;
use squall_checker::{CheckOutcome, Spec, Verdict};
use squall_files::FileKind;
use squall_files::results::write_file;

use crate::events::SharedLog;
pub(crate) use crate::pending::{Annotation, PendingOperation};
use crate::{judging, text};

/// The default CPU time limit for checking a history.
const CHECK_LIMIT: Duration = Duration::from_secs(20);

/// Records what the clients of an existing turmoil, tokio or threaded test observe, and checks that it is linearizable.
///
/// Begin each operation just before your client sends it, and complete it once the response has arrived. An operation
/// that is dropped, as by `?`, a timeout or a crashed host, is *indeterminate*: it may take effect at any later time,
/// or never.
///
/// ```
/// use std::sync::Mutex;
///
/// let (store, history) = (Mutex::new(Vec::new()), squall_recorder::Recorder::new());
/// std::thread::scope(|scope| {
///     for element in 0..4 {
///         let (store, history) = (&store, history.clone());
///         scope.spawn(move || {
///             let append = history.append("x", element);
///             store.lock().unwrap().push(element);
///             append.complete(());
///
///             let read = history.read("x");
///             let list = store.lock().unwrap().clone();
///             read.complete(list);
///         });
///     }
/// });
/// history.assert_valid();
/// ```
///
/// [`new`](Self::new) records the operations of a key-value store. There are also [counters](Self::counters),
/// [sets](Self::sets), [queues](Self::queues) and [transactions](Self::transactions). For any other object, pass its [`Spec`]
/// to [`with_spec`](Self::with_spec), and begin operations with [`operation`](Self::operation).
///
/// Clones share one history. Each [named client](Self::client), or else each thread or tokio task, is a *process* in it, numbered from 0 in the order of their first
/// operations. A task that has several operations in flight counts as several processes.
///
/// Use one recorder for each instance of your system, such as each seed, and record all writes to the keys that it reads.
/// A history holds up to 10 million operations and 100,000 annotations; recording more panics.
#[non_exhaustive]
pub struct Recorder<S: Spec = KvSpec> {
    pub(crate) spec: Arc<S>,
    /// True if the history decides whether an empty value means that a key is absent.
    pub(crate) infers_spec: bool,
    pub(crate) log: SharedLog<S::Op, S::Ret>,
    pub(crate) settings: Settings,
}

/// How a history is checked and reported.
#[derive(Clone, Debug)]
pub(crate) struct Settings {
    pub(crate) name: Option<String>,
    pub(crate) results: Option<PathBuf>,
    pub(crate) check_limit: Duration,
}

impl<S: Spec + 'static> Recorder<S> {
    /// Creates an empty history of the object that `spec` describes. Pass a [`KvSpec`] to give keys initial values.
    ///
    /// ```
    /// use squall_recorder::checker::{Spec, Verdict};
    ///
    /// /// A counter. An operation adds a number and returns the new sum.
    /// struct Counter;
    ///
    /// impl Spec for Counter {
    ///     type Op = i64;
    ///     type Ret = i64;
    ///     type State = i64;
    ///
    ///     fn init(&self) -> i64 {
    ///         0
    ///     }
    ///
    ///     fn step(&self, sum: &i64, add: &i64, returned: Option<&i64>) -> Option<i64> {
    ///         returned.is_none_or(|returned| *returned == sum + add).then_some(sum + add)
    ///     }
    /// }
    ///
    /// let history = squall_recorder::Recorder::with_spec(Counter);
    /// history.operation(5).complete(5);
    /// history.operation(7).complete(7); // The first addition is lost.
    /// assert_eq!(history.judge().verdict, Verdict::Invalid);
    /// ```
    #[must_use]
    pub fn with_spec(spec: S) -> Self {
        let settings = Settings { name: None, results: None, check_limit: CHECK_LIMIT };
        Self { spec: Arc::new(spec), infers_spec: false, log: SharedLog::new(), settings }
    }

    /// Names the history in failure messages and reports, for example after the seed of its run.
    #[must_use]
    pub fn named(mut self, name: impl fmt::Display) -> Self {
        self.settings.name = Some(name.to_string());
        self
    }

    /// Sets the directory for the reports of failures; `SQUALL_RESULTS` or else `results` by default. If Squall creates
    /// it, git ignores it.
    #[must_use]
    pub fn results(mut self, directory: impl Into<PathBuf>) -> Self {
        self.settings.results = Some(directory.into());
        self
    }

    /// Sets the CPU time after which a check ends with an unknown verdict; 20 seconds by default.
    #[must_use]
    pub fn check_limit(mut self, limit: Duration) -> Self {
        self.settings.check_limit = limit;
        self
    }

    /// Gives the events of this history and all its clones the times of your test's clock, such as `turmoil::sim_elapsed`.
    ///
    /// Times are only shown. They never affect the verdict, and an event without a time, or with an earlier one than the event
    /// before it, gets the time of that event. The clock is also read when an operation is dropped, so it must not panic outside
    /// a simulation.
    #[must_use]
    pub fn clock<T: Into<Option<Duration>>>(self, now: impl Fn() -> T + Send + Sync + 'static) -> Self {
        self.log.set_clock(Arc::new(move || now().into()));
        self
    }

    /// Returns a clone whose operations belong to the client of this name, whichever task or thread begins them.
    #[must_use]
    pub fn client(&self, name: impl fmt::Display) -> Self {
        Self { log: self.log.of_client(name.to_string().into()), ..self.clone() }
    }

    /// Begins an operation.
    pub fn operation(&self, op: S::Op) -> PendingOperation<S::Ret> {
        PendingOperation::begin(&self.log, op, |ret| ret)
    }

    /// Marks an event, such as a fault, in the report and the failure message. Annotations do not affect the verdict.
    pub fn annotate(&self, text: impl fmt::Display) {
        self.log.annotate(text.to_string(), true);
    }

    /// Like [`annotate`](Self::annotate), but marks the interval until the result is dropped.
    pub fn annotation(&self, text: impl fmt::Display) -> Annotation {
        Annotation::begin(&self.log, text.to_string())
    }

    /// Checks that the history so far is linearizable and, for a key-value store, that every append took effect exactly
    /// once. Operations that are still in flight are indeterminate.
    ///
    /// # Panics
    ///
    /// Panics unless the [verdict](Self::judge) is valid. It first writes an HTML report and the [saved](Self::save)
    /// history to a new directory in the [`results`](Self::results). The message shows the counterexample and their paths.
    #[track_caller]
    pub fn assert_valid(&self) {
        let judged = self.judged();
        assert!(judged.outcome.verdict == Verdict::Valid, "{}", judged.store_failure(&self.settings));
    }

    /// Like [`assert_valid`](Self::assert_valid), but returns the outcome, valid or not, and writes no files.
    ///
    /// The verdict is unknown if the check reaches its [time limit](Self::check_limit) or needs more than 1 GiB. It is
    /// vacuous if hardly any operation has completed, or if no key is read after a write to it. For a key-value store, it is
    /// also vacuous if there are writes and none has completed.
    #[must_use = "only assert_valid fails the test"]
    pub fn judge(&self) -> CheckOutcome {
        self.judged().outcome
    }

    /// Returns one line for each operation and annotation, in the order in which they began, for a snapshot test.
    ///
    /// ```
    /// let history = squall_recorder::Recorder::new();
    /// history.write("x", 1).complete(());
    /// history.annotate("crash n1");
    /// drop(history.read("x"));
    /// assert_eq!(
    ///     history.history_outline(),
    ///     "process 0: write x 1 -> ok\nnemesis: crash n1\nprocess 0: read x -> indeterminate\n"
    /// );
    /// ```
    #[must_use]
    pub fn history_outline(&self) -> String {
        text::outline(&*self.spec, &self.log.snapshot())
    }

    /// Writes the history so far to a JSON Lines file, which `squall check` reads. The operations and results of your own
    /// [`Spec`] are written as serde does, so its file needs a built-in model with the same operations, or a model program.
    ///
    /// # Panics
    ///
    /// Panics if the file cannot be written or is not as Squall last wrote it, or if JSON cannot represent an operation or a result.
    #[track_caller]
    pub fn save(&self, path: impl AsRef<Path>) {
        let lines = match text::json_lines(&*self.spec, self.log.snapshot()) {
            Ok(lines) => lines,
            Err(error) => panic!("cannot save the history as JSON: {error}"),
        };
        if let Err(error) = write_file(path.as_ref(), FileKind::History, lines.as_bytes()) {
            panic!("{error}");
        }
    }

    fn judged(&self) -> judging::JudgedLog<'_, S> {
        judging::judge(&*self.spec, self.infers_spec, self.log.snapshot(), self.settings.check_limit)
    }
}

impl<S: Spec> Clone for Recorder<S> {
    fn clone(&self) -> Self {
        let (spec, log, settings) = (Arc::clone(&self.spec), self.log.clone(), self.settings.clone());
        Self { spec, infers_spec: self.infers_spec, log, settings }
    }
}

impl<S: Spec> fmt::Debug for Recorder<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Recorder").field("name", &self.settings.name).finish_non_exhaustive()
    }
}
