//! Records panics in the software under test, and its calls to `exit` and `abort`.
//!
//! Simulators ignore panics in spawned tasks, so a run could pass despite one. A panic hook therefore records every
//! panic on a simulation thread, with its source location.

use std::cell::RefCell;
use std::panic::{self, Location, PanicHookInfo};
use std::path::{Path, PathBuf};
use std::rc::Rc;
use std::sync::Once;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_libc_shim::{NodeExit, Termination};
use squall_model::machine::DISK_ERROR_PATTERNS;
use squall_model::node::Micros;

use super::node_log::NodeLog;
use crate::facts::Finding;
use crate::facts::GapCause;

/// Panic messages that indicate a test setup error, each with a hint for fixing it.
const HINTS: [(&str, GapCause, &str); 7] = [
    (
        "Cannot start a runtime from within a runtime",
        GapCause::Setup,
        " Call a function with #[tokio::main] inside spawn_blocking, or on a separate thread.",
    ),
    ("global default trace dispatcher has already been set", GapCause::Setup, SETS_STATIC),
    ("SetGlobalDefaultError", GapCause::Setup, SETS_STATIC),
    ("SetLoggerError", GapCause::Setup, SETS_STATIC),
    (
        "IO is disabled",
        GapCause::Setup,
        " The software opens a tokio::net socket, which is not simulated here. Run the test with `squall test`, or use squall::host::net (with Simulator::Turmoil: turmoil::net).",
    ),
    (
        "can call blocking only when running on the multi-threaded runtime",
        GapCause::Setup,
        ". Run the test with `squall test`, whose tokio has block_in_place on every host.",
    ),
    ("scoped thread local", GapCause::NeedsTurmoil, NEEDS_TURMOIL),
];

/// The hint for a panic caused by a library initializing a global twice.
const SETS_STATIC: &str = ". All nodes and runs share static variables. Skip that call in tests, or add .as_processes() to the \
 trial, which runs each node in its own process.";

/// The hint for a panic caused by using a turmoil socket under another simulator.
pub const NEEDS_TURMOIL: &str =
    ". If the software uses turmoil::net, add .simulator(Simulator::Turmoil) to the trial.";

/// Tokio's panic messages for a missing runtime, and the hint for a scenario that has none.
const NO_RUNTIME: [&str; 2] =
    ["must be called from the context of a Tokio", "`spawn_local` called from outside"];
const SCENARIO_WITHOUT_RUNTIME: &str = ". A scenario has tokio's timers, tasks and sockets only if it tests a System without \
 .as_processes(). Use its own `sleep` and `client` methods.";

/// The hint for a panic or failed assertion that follows a disk error without mentioning it.
const AFTER_DISK_ERROR: &str = ". A disk error preceded this by at most a second, but the message does not mention it. If the node \
 stops because of that error, include the error in the message of a panic, as `expect` does, or return it.";
/// The note on a panic after which its host went on.
const MAY_BE_ALLOWED: &str =
    "if the panic is expected and caught, pass a part of its message to .allow_panic(…)";

thread_local! {
    /// The recorded panics, or `None` if this thread is not running a simulation.
    static PANICS: RefCell<Option<Rc<RefCell<Vec<Panic>>>>> = const { RefCell::new(None) };
}

/// A panic in the software under test, or the error that it terminated with.
#[derive(Debug, Default)]
pub(crate) struct Panic {
    /// The index of the server, if it is known.
    server: Option<usize>,
    /// The panic's source file and line, or `None` if the software returned an error instead of panicking.
    pub(crate) place: Option<String>,
    pub(crate) text: String,
    /// The test setup error that the panic indicates, if any.
    pub(crate) mistake: Option<GapCause>,
    /// True if tokio has panicked because the thread has no runtime.
    lacks_runtime: bool,
    /// The `exit` or `abort` call, if the software terminated that way instead of panicking.
    exit: Option<NodeExit>,
    /// True if the server had a disk error shortly before.
    follows_disk_error: bool,
    /// True if the software caught the panic, so that a trial can allow it.
    pub(super) is_caught: bool,
}

impl From<String> for Panic {
    fn from(text: String) -> Self {
        Self { text, ..Self::default() }
    }
}

impl From<&PanicHookInfo<'_>> for Panic {
    fn from(info: &PanicHookInfo<'_>) -> Self {
        let whole = info.to_string();
        let mut text = whole.split_once('\n').map_or("", |(_, message)| message).replace('\n', " ");
        let hint = HINTS.iter().find(|(sign, ..)| text.contains(sign));
        if let Some((.., remedy)) = hint {
            text += remedy;
        }
        let place = info.location().map(source_line);
        Self {
            server: NodeLog::selected(),
            place,
            lacks_runtime: NO_RUNTIME.iter().any(|sign| text.contains(sign)),
            text,
            mistake: hint.map(|(_, cause, _)| *cause),
            ..Self::default()
        }
    }
}

/// Formats a source location as `FILE:LINE`.
pub(crate) fn source_line(location: &Location<'_>) -> String {
    format!("{}:{}", from_its_package(location.file()).display(), location.line())
}

/// Formats a source location as the message suffix `, in PLACE`. Returns an empty string if it is unknown.
pub(crate) fn in_place(place: &str) -> String {
    if place.is_empty() { String::new() } else { format!(", in {place}") }
}

/// Shortens the absolute path of a library's file, so that it is the same on every machine: `raft-0.7.0/src/raft.rs`.
pub(super) fn from_its_package(file: &str) -> PathBuf {
    let parts: Vec<_> = Path::new(file).iter().collect();
    let sources =
        if Path::new(file).is_absolute() { parts.iter().rposition(|part| *part == "src") } else { None };
    parts[sources.map_or(0, |at| at.saturating_sub(1))..].iter().collect()
}

impl Panic {
    /// Wraps the error with which the current node has ended.
    pub(super) fn of_running_node(error: String) -> Self {
        Self { server: NodeLog::selected(), ..error.into() }
    }

    /// Converts the panics of one step to findings. Adds a note if the trial could allow the first one.
    pub(crate) fn findings(panics: Vec<Self>, servers: &[String], now: Micros) -> Vec<Finding> {
        let may_be_allowed = panics.first().is_some_and(|first| first.is_caught && first.mistake.is_none());
        let note = may_be_allowed.then(|| Finding::Note { words: MAY_BE_ALLOWED.to_owned() });
        panics.into_iter().map(|panic| panic.into_finding(servers, now)).chain(note).collect()
    }

    /// Converts the panic to a violation or a setup error. The violation kind includes the source location, so that
    /// shrinking cannot switch to a different panic.
    fn into_finding(self, servers: &[String], now: Micros) -> Finding {
        let Self { server, place, text, mistake, exit, follows_disk_error, .. } = self;
        let hint = if follows_disk_error { AFTER_DISK_ERROR } else { "" };
        let (ms, node) = (now.0 / 1_000, server.map_or("the software", |server| &servers[server]));
        if let Some(NodeExit { termination, place }) = exit {
            let place = in_place(&place.to_string());
            let message = format!("{node} called {termination} at {ms} ms{place}{hint}");
            return match server {
                Some(_) => Finding::Violation {
                    violation: Box::new(Violation::of(CheckKind::Panic, ViolationKind::Exit, message)),
                    server,
                },
                None => Finding::Gap {
                    cause: GapCause::Setup,
                    words: format!("setup error: {message}, in a client"),
                },
            };
        }
        let (kind, message) = match place {
            Some(place) => {
                (format!("panic-at-{place}"), format!("{node} panicked at {ms} ms, in {place}: {text}{hint}"))
            }
            None => (ViolationKind::Error.name().into(), format!("at {ms} ms, {text}")),
        };
        match mistake {
            Some(cause) => Finding::Gap { cause, words: format!("setup error: {message}") },
            None => Finding::Violation {
                violation: Box::new(Violation::new(CheckKind::Panic.name(), &kind, message)),
                server,
            },
        }
    }
}

/// A guard that records panics on the current thread until the guard is dropped.
#[derive(Debug)]
pub struct PanicRecorder(());

impl PanicRecorder {
    /// Starts recording panics on the current thread. Only one recorder per thread may be active at a time.
    pub fn start() -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let before = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                if with_panics(|panics| panics.push(Panic::from(info))).is_none() {
                    before(info);
                }
            }));
        });
        assert!(PANICS.take().is_none(), "one simulation at a time per thread");
        PANICS.set(Some(Rc::default()));
        Self(())
    }

    /// Returns a function that connects another thread of the run to this panic recorder.
    pub(crate) fn share() -> impl FnOnce() {
        let panics = PANICS.with_borrow(Clone::clone);
        move || PANICS.set(panics)
    }

    /// Records that the current node exited its process.
    pub(crate) fn note_exit(exit: NodeExit) {
        let exit = Panic { server: NodeLog::selected(), exit: Some(exit), ..String::new().into() };
        with_panics(|panics| panics.push(exit));
    }

    /// Returns the number of panics since the last call of [`take`](Self::take).
    pub(crate) fn count() -> usize {
        with_panics(|panics| panics.len()).unwrap_or(0)
    }

    /// Returns the index of the first panic or exit from `start` on that a disk error can explain: a panic that mentions
    /// one, or an exit other than by a failed assertion.
    pub(crate) fn first_for_disk_error(start: usize) -> Option<usize> {
        let is_explained = |panic: &Panic| match &panic.exit {
            Some(exit) => exit.termination != Termination::FailedAssertion,
            None => DISK_ERROR_PATTERNS.iter().any(|pattern| panic.text.contains(pattern)),
        };
        with_panics(|panics| (start..panics.len()).find(|index| is_explained(&panics[*index]))).flatten()
    }

    /// Notes that a disk error preceded the panic or exit at `index`, but does not explain it.
    pub(crate) fn note_disk_error(index: usize) {
        with_panics(|panics| panics[index].follows_disk_error = true);
    }

    /// Discards all panics after the first `count`, because an injected fault explains them.
    pub(crate) fn excuse_from(count: usize) {
        with_panics(|panics| panics.truncate(count));
    }

    /// Removes and returns the latest panic, which a scenario has caught.
    pub(crate) fn take_from_scenario() -> Panic {
        // Another panic hook may have replaced the recorder.
        let mut panic = with_panics(Vec::pop).flatten().unwrap_or_else(|| "it panicked".to_owned().into());
        if panic.lacks_runtime {
            panic.text += SCENARIO_WITHOUT_RUNTIME;
            panic.mistake = Some(GapCause::Setup);
        }
        panic
    }

    /// Drains and returns the recorded panics.
    pub(crate) fn take(&self) -> Vec<Panic> {
        with_panics(std::mem::take).unwrap_or_default()
    }
}

fn with_panics<R>(act: impl FnOnce(&mut Vec<Panic>) -> R) -> Option<R> {
    PANICS.try_with(|panics| panics.borrow().as_ref().map(|panics| act(&mut panics.borrow_mut()))).ok()?
}

impl Drop for PanicRecorder {
    fn drop(&mut self) {
        PANICS.with_borrow_mut(|panics| *panics = None);
    }
}
