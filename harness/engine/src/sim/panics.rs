//! Records panics of the software under test.
//!
//! A simulator ignores the panic of a spawned task, so that a run with a panic could end as valid. A panic hook
//! therefore records every panic of a thread that runs a simulation, with its source location.

use std::cell::RefCell;
use std::panic::{self, PanicHookInfo};
use std::path::{Path, PathBuf};
use std::sync::Once;

use squall_checker::Violation;
use squall_cluster::node::Micros;

use super::node_log::NodeLog;

/// Texts of panics that show the wrong kind of socket, each with its remedy.
const HINTS: [(&str, &str); 2] = [
    (
        "IO is disabled",
        " The software opens a real socket of tokio::net. Run the test with `squall test`, or use squall::host::net (with \
         Simulator::Turmoil: turmoil::net).",
    ),
    ("scoped thread local", NEEDS_TURMOIL),
];

/// The advice after the panic of a socket of turmoil in another simulator.
pub const NEEDS_TURMOIL: &str =
    ". If the software uses turmoil::net, add .simulator(Simulator::Turmoil) to the trial.";

thread_local! {
    /// The recorded panics; `None` while this thread runs no simulation.
    static PANICS: RefCell<Option<Vec<Panic>>> = const { RefCell::new(None) };
}

/// A panic of the software under test, or the error with which it has ended.
#[derive(Debug)]
pub(crate) struct Panic {
    /// The index of the server, if it is known.
    server: Option<usize>,
    /// The file and the line of a panic; `None` for an error.
    place: Option<String>,
    text: String,
}

impl From<String> for Panic {
    fn from(text: String) -> Self {
        Self { server: None, place: None, text }
    }
}

impl From<&PanicHookInfo<'_>> for Panic {
    fn from(info: &PanicHookInfo<'_>) -> Self {
        let whole = info.to_string();
        let mut text = whole.split_once('\n').map_or("", |(_, message)| message).replace('\n', " ");
        if let Some((_, hint)) = HINTS.iter().find(|(sign, _)| text.contains(sign)) {
            text += hint;
        }
        let place =
            info.location().map(|at| format!("{}:{}", from_its_package(at.file()).display(), at.line()));
        Self { server: NodeLog::selected(), place, text }
    }
}

/// Shortens the absolute path of a library's file, so that it is the same on every machine: `raft-0.7.0/src/raft.rs`.
fn from_its_package(file: &str) -> PathBuf {
    let parts: Vec<_> = Path::new(file).iter().collect();
    let sources = parts.iter().rposition(|part| *part == "src").filter(|_| Path::new(file).is_absolute());
    parts[sources.map_or(0, |at| at.saturating_sub(1))..].iter().collect()
}

impl Panic {
    /// Returns the violation. Its kind names the place, so that shrinking does not slip from one panic to another.
    pub(crate) fn into_violation(self, servers: &[String], now: Micros) -> Violation {
        let (Self { server, place, text }, ms) = (self, now.0 / 1_000);
        let Some(place) = place else {
            return Violation::new("panic", "error", format!("at {ms} ms, {text}"));
        };
        let node = server.map_or("the software", |server| &servers[server]);
        Violation::new(
            "panic",
            &format!("panic-at-{place}"),
            format!("{node} panicked at {ms} ms, in {place}: {text}"),
        )
    }
}

/// Records the panics of the current thread until it is dropped.
#[derive(Debug)]
pub struct PanicRecorder(());

impl PanicRecorder {
    /// Starts to record the panics of the current thread, which has one recorder at a time.
    pub fn start() -> Self {
        static HOOK: Once = Once::new();
        HOOK.call_once(|| {
            let before = panic::take_hook();
            panic::set_hook(Box::new(move |info| {
                let is_recorded = PANICS.with_borrow_mut(|panics| {
                    let Some(panics) = panics else { return false };
                    panics.push(Panic::from(info));
                    true
                });
                if !is_recorded {
                    before(info);
                }
            }));
        });
        assert!(PANICS.take().is_none(), "one simulation at a time per thread");
        PANICS.set(Some(Vec::new()));
        Self(())
    }

    /// Returns the number of panics since the last call of [`take`](Self::take).
    pub(crate) fn count() -> usize {
        PANICS.with_borrow(|panics| panics.as_ref().map_or(0, Vec::len))
    }

    /// Forgets all panics but the first `count`, because a fault explains the others.
    pub(crate) fn excuse_from(count: usize) {
        PANICS.with_borrow_mut(|panics| panics.iter_mut().for_each(|panics| panics.truncate(count)));
    }

    /// Returns all panics since the last call.
    pub(crate) fn take(&self) -> Vec<Panic> {
        PANICS.with_borrow_mut(|panics| panics.as_mut().map(std::mem::take).unwrap_or_default())
    }
}

impl Drop for PanicRecorder {
    fn drop(&mut self) {
        PANICS.with_borrow_mut(|panics| *panics = None);
    }
}
