//! Watches the connections of a program that runs a project's tests, to tell whether anything has disturbed a test.
//!
//! A test that knows nothing of faults fails at the first legitimate error. Its failure counts only if Squall has read all
//! its requests, and each has got a complete response with a status below 500.

use std::cell::RefCell;
use std::fmt;
use std::rc::Rc;
use std::time::Duration;

use squall_engine::sim::elapsed;

use crate::network::http_framing::{Progress, ResponseReader, request_method};

/// A test that has had no request in flight for this long has waited for the clock. Computing takes less simulated time.
const SLEEP_MIN: Duration = Duration::from_millis(50);

/// The reason why a test's failure proves nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Disturbance {
    ServerError(u16),
    BrokenConnection,
    Unanswered,
    /// The traffic is not plain HTTP/1, so it may have held an error.
    Unreadable,
    /// Whatever the test has waited for may have been delayed by a fault.
    Slept,
}

impl fmt::Display for Disturbance {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::ServerError(status) => write!(f, "after a response with status {status}"),
            Self::BrokenConnection => f.write_str("after a broken connection"),
            Self::Unanswered => f.write_str("after a request without a response"),
            Self::Unreadable => f.write_str("after traffic other than plain HTTP/1"),
            Self::Slept => f.write_str("after it had slept"),
        }
    }
}

/// The traffic of one program, which runs one test at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct TestTraffic(Rc<RefCell<State>>);

#[derive(Debug, Default)]
struct State {
    /// The first disturbance of the current test.
    disturbance: Option<Disturbance>,
    /// The number of connections that wait for a handshake or a response.
    waiting: u32,
    /// How long the current test has had none of those, up to `idle_since`.
    slept: Duration,
    idle_since: Duration,
    /// The idle connections that were reset and have not been replaced. Only the program's kernel sees it use one.
    dead_connections: u32,
}

impl State {
    fn add_sleep(&mut self) {
        if self.waiting == 0 {
            self.slept += elapsed().saturating_sub(self.idle_since);
        }
        self.idle_since = elapsed();
    }
}

impl TestTraffic {
    pub(crate) fn begin_test(&self) {
        let mut state = self.0.borrow_mut();
        state.disturbance = (state.dead_connections > 0).then_some(Disturbance::BrokenConnection);
        (state.slept, state.idle_since) = (Duration::ZERO, elapsed());
    }

    /// Returns what has disturbed the current test, if anything.
    pub(crate) fn disturbance(&self) -> Option<Disturbance> {
        let mut state = self.0.borrow_mut();
        state.add_sleep();
        let unanswered = (state.waiting > 0).then_some(Disturbance::Unanswered);
        state.disturbance.or(unanswered).or((state.slept >= SLEEP_MIN).then_some(Disturbance::Slept))
    }

    /// Begins to watch a connection that the program has asked for.
    pub(crate) fn watch(&self) -> ConnectionWatch {
        let mut state = self.0.borrow_mut();
        state.dead_connections = state.dead_connections.saturating_sub(1);
        drop(state);
        let mut watch =
            ConnectionWatch { traffic: self.clone(), phase: Phase::Closed, has_server_ended: false };
        watch.enter(Phase::Connecting);
        watch
    }
}

#[derive(Debug)]
enum Phase {
    Connecting,
    /// The program may send a request.
    Idle,
    Responding(ResponseReader),
    /// The program sends no further request.
    Closed,
    Unreadable,
}

impl Phase {
    fn is_waiting(&self) -> bool {
        matches!(self, Self::Connecting | Self::Responding(_))
    }
}

/// Follows the requests and responses of one connection. Dropping it stands for a reset.
#[derive(Debug)]
pub(crate) struct ConnectionWatch {
    traffic: TestTraffic,
    phase: Phase,
    has_server_ended: bool,
}

impl ConnectionWatch {
    fn enter(&mut self, phase: Phase) {
        let mut state = self.traffic.0.borrow_mut();
        state.add_sleep();
        state.waiting = state.waiting + u32::from(phase.is_waiting()) - u32::from(self.phase.is_waiting());
        self.phase = phase;
    }

    fn note(&mut self, disturbance: Disturbance, next: Phase) {
        self.traffic.0.borrow_mut().disturbance.get_or_insert(disturbance);
        self.enter(next);
    }

    pub(crate) fn note_accepted(&mut self) {
        self.enter(Phase::Idle);
    }

    /// Records bytes that the program has sent.
    pub(crate) fn note_request(&mut self, bytes: &[u8]) {
        match (&self.phase, request_method(bytes)) {
            _ if bytes.is_empty() => {}
            _ if self.has_server_ended => self.note(Disturbance::BrokenConnection, Phase::Closed),
            (Phase::Idle, Some(method)) => self.enter(Phase::Responding(ResponseReader::new(method))),
            // This is the body of the request.
            (Phase::Responding(_), _) => {}
            _ => self.note(Disturbance::Unreadable, Phase::Unreadable),
        }
    }

    /// Records bytes that the server has sent.
    pub(crate) fn note_response(&mut self, bytes: &[u8]) {
        let progress = match &mut self.phase {
            Phase::Responding(reader) => reader.read(bytes),
            Phase::Closed => return,
            _ => Progress::Unreadable,
        };
        match progress {
            Progress::Incomplete => {}
            Progress::Complete { keeps_connection } => {
                self.enter(if keeps_connection { Phase::Idle } else { Phase::Closed })
            }
            Progress::ServerError(status) => self.note(Disturbance::ServerError(status), Phase::Idle),
            Progress::Unreadable => self.note(Disturbance::Unreadable, Phase::Unreadable),
        }
    }

    pub(crate) fn note_server_end(&mut self) {
        self.has_server_ended = true;
        match &self.phase {
            Phase::Responding(reader) if reader.ends_with_connection() => self.enter(Phase::Closed),
            Phase::Connecting | Phase::Responding(_) | Phase::Unreadable => {
                self.note(Disturbance::BrokenConnection, Phase::Closed)
            }
            Phase::Idle | Phase::Closed => {}
        }
    }

    /// Records that the program has closed the connection.
    pub(crate) fn note_program_end(&mut self) {
        if self.phase.is_waiting() {
            self.note(Disturbance::Unanswered, Phase::Closed);
        } else {
            self.enter(Phase::Closed);
        }
    }
}

impl Drop for ConnectionWatch {
    fn drop(&mut self) {
        if matches!(self.phase, Phase::Idle | Phase::Unreadable) {
            self.traffic.0.borrow_mut().dead_connections += 1;
        }
        if !matches!(self.phase, Phase::Closed) {
            self.note(Disturbance::BrokenConnection, Phase::Closed);
        }
    }
}
