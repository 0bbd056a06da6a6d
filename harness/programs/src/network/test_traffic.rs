//! Watches the connections of a program that runs a project's tests, to tell whether anything has disturbed a test.
//!
//! A test that knows nothing of faults fails at the first legitimate error. This module records what may have been one. It
//! knows neither the faults nor what the test gets without them.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::rc::Rc;
use std::time::Duration;

use squall_clients::http_response::{ResponseReader, StatusMeaning};
use squall_engine::sim::elapsed;
use squall_workloads::application::{ErrorResponse, Excuse};

/// A test that has had no request in flight for this long has waited for the clock. Computing takes less simulated time.
const SLEEP_MIN: Duration = Duration::from_millis(50);
/// A longer wait for an unreadable response counts as sleep, because it may be a blocking read or a lock that times out.
const UNREADABLE_RESPONSE_MAX: Duration = Duration::from_millis(500);
/// The maximum number of error responses that are recorded for one test.
const ERRORS_MAX: usize = 1_000;
/// A longer response counts as unreadable.
const RESPONSE_BYTES_MAX: usize = 16 << 20;
const SWITCHING_PROTOCOLS: u16 = 101;

/// Returns the method, if the bytes begin with the first line of a request.
fn request_method(bytes: &[u8]) -> Option<&str> {
    let line = bytes.split(|byte| *byte == b'\r').next()?;
    let is_request = line.ends_with(b" HTTP/1.1") || line.ends_with(b" HTTP/1.0");
    std::str::from_utf8(line.split(|byte| *byte == b' ').next()?).ok().filter(|_| is_request)
}

/// What one call of a test has met.
#[derive(Clone, Debug, Default)]
pub(crate) struct Traffic {
    pub(crate) began: Duration,
    /// The time of the last request or accepted connection.
    pub(crate) last_request: Option<Duration>,
    /// The method of its first plain HTTP request.
    pub(crate) first_method: Option<String>,
    /// The first of the disturbances that the next fields do not hold.
    pub(crate) disturbance: Option<Excuse>,
    pub(crate) error_responses: Vec<ErrorResponse>,
    /// The nodes with which the test has exchanged unreadable bytes, each with the time from which their state matters.
    pub(crate) unreadable: BTreeMap<u32, Duration>,
}

/// The traffic of one program, which runs one test at a time.
#[derive(Clone, Debug, Default)]
pub(crate) struct TestTraffic(Rc<RefCell<State>>);

#[derive(Debug, Default)]
struct State {
    current: Traffic,
    http_requests: u32,
    /// The number of connections that wait for a handshake or a response, and of those that are unreadable.
    waiting: u32,
    unreadable: u32,
    /// How long the current test has had no waiting connection since its first request, up to `idle_since`.
    slept: Duration,
    idle_since: Duration,
    /// The part of `slept` after which the test has used the network again. The rest is usually its runner's exit.
    slept_before_use: Duration,
    /// The idle connections that were reset and have not been replaced. Only the program's kernel sees it use one.
    dead_connections: u32,
}

impl State {
    fn add_sleep(&mut self) {
        if self.waiting == 0 && self.current.last_request.is_some() {
            self.slept += elapsed().saturating_sub(self.idle_since);
        }
        self.idle_since = elapsed();
    }

    fn note_use(&mut self) {
        self.add_sleep();
        self.slept_before_use = self.slept;
    }

    fn note_request(&mut self) {
        self.note_use();
        self.current.last_request = Some(elapsed());
    }

    fn note_unreadable(&mut self, server: u32, since: Duration) {
        let known = self.current.unreadable.entry(server).or_insert(self.current.began);
        *known = since.min(*known);
    }
}

impl TestTraffic {
    pub(crate) fn begin_test(&self) {
        let mut state = self.0.borrow_mut();
        let disturbance = (state.dead_connections > 0).then_some(Excuse::BrokenConnection);
        state.current = Traffic { began: elapsed(), disturbance, ..Traffic::default() };
        (state.slept, state.slept_before_use) = (Duration::ZERO, Duration::ZERO);
        (state.idle_since, state.http_requests) = (elapsed(), 0);
    }

    /// Returns what the current test has met. `is_listening` is true if it may wait for a service to connect to it.
    pub(crate) fn end_test(&self, is_listening: bool) -> Traffic {
        let mut state = self.0.borrow_mut();
        state.add_sleep();
        let may_have_waited = is_listening || state.unreadable > 0;
        let slept = if may_have_waited { state.slept } else { state.slept_before_use };
        let unanswered = (state.waiting > 0).then_some(Excuse::Unanswered);
        let disturbance =
            state.current.disturbance.or(unanswered).or((slept >= SLEEP_MIN).then_some(Excuse::Slept));
        Traffic { disturbance, ..state.current.clone() }
    }

    /// Records that the program has sent a datagram to a service. Its loss would look like a missing response.
    pub(crate) fn note_datagram(&self) {
        let mut state = self.0.borrow_mut();
        state.note_request();
        state.current.disturbance.get_or_insert(Excuse::Unreadable);
    }

    /// Begins to watch a connection that the program has asked for.
    pub(crate) fn watch(&self) -> ConnectionWatch {
        let mut state = self.0.borrow_mut();
        state.dead_connections = state.dead_connections.saturating_sub(1);
        state.note_use();
        drop(state);
        let mut watch = ConnectionWatch {
            traffic: self.clone(),
            server: 0,
            phase: Phase::Closed,
            is_unreadable: false,
            server_ended: None,
            unanswered: None,
        };
        watch.enter(Phase::Connecting);
        watch
    }
}

#[derive(Debug)]
enum Phase {
    Connecting,
    /// The program may send a request.
    Idle,
    /// The server responds to the test's nth HTTP request.
    Responding(ResponseReader, u32),
    /// The program sends no further request.
    Closed,
    Unreadable,
}

impl Phase {
    fn is_waiting(&self) -> bool {
        matches!(self, Self::Connecting | Self::Responding(..))
    }

    fn is_unreadable(&self) -> bool {
        matches!(self, Self::Unreadable)
    }
}

/// Follows the requests and responses of one connection. Dropping it stands for a reset.
#[derive(Debug)]
pub(crate) struct ConnectionWatch {
    traffic: TestTraffic,
    /// The node at the other end.
    pub(crate) server: u32,
    phase: Phase,
    /// True if the connection has ever been unreadable.
    is_unreadable: bool,
    server_ended: Option<Duration>,
    /// For unreadable bytes that await a response, the start of their test and how long it had slept.
    unanswered: Option<(Duration, Duration)>,
}

impl ConnectionWatch {
    fn enter(&mut self, phase: Phase) {
        let mut state = self.traffic.0.borrow_mut();
        state.add_sleep();
        state.waiting = state.waiting + u32::from(phase.is_waiting()) - u32::from(self.phase.is_waiting());
        state.unreadable =
            state.unreadable + u32::from(phase.is_unreadable()) - u32::from(self.phase.is_unreadable());
        self.phase = phase;
    }

    fn note(&mut self, disturbance: Excuse, next: Phase) {
        self.traffic.0.borrow_mut().current.disturbance.get_or_insert(disturbance);
        self.enter(next);
    }

    fn note_unreadable(&mut self, next: Phase) {
        self.is_unreadable = true;
        // Whatever has made the server close the connection may have happened before this test.
        self.traffic.0.borrow_mut().note_unreadable(self.server, self.server_ended.unwrap_or(Duration::MAX));
        self.enter(next);
    }

    pub(crate) fn note_accepted(&mut self) {
        self.traffic.0.borrow_mut().note_request();
        self.enter(Phase::Idle);
    }

    /// Records bytes that the program has sent.
    pub(crate) fn note_request(&mut self, bytes: &[u8]) {
        if bytes.is_empty() {
            return;
        }
        self.traffic.0.borrow_mut().note_request();
        match (&self.phase, request_method(bytes)) {
            _ if self.server_ended.is_some() && self.is_unreadable => self.note_unreadable(Phase::Closed),
            _ if self.server_ended.is_some() => self.note(Excuse::BrokenConnection, Phase::Closed),
            (Phase::Idle, Some(method)) => {
                self.traffic.0.borrow_mut().http_requests += 1;
                let nth = self.traffic.0.borrow().http_requests;
                self.enter(Phase::Responding(ResponseReader::after(method), nth));
                self.traffic.0.borrow_mut().current.first_method.get_or_insert_with(|| method.into());
            }
            // This is the body of the request.
            (Phase::Responding(..), _) => {}
            _ => {
                self.note_unreadable(Phase::Unreadable);
                let state = self.traffic.0.borrow();
                self.unanswered = self.is_unreadable.then_some((state.current.began, state.slept));
            }
        }
    }

    /// Records bytes that the server has sent.
    pub(crate) fn note_response(&mut self, bytes: &[u8]) {
        let Phase::Responding(reader, request) = &mut self.phase else {
            if !matches!(self.phase, Phase::Closed) {
                self.note_unreadable_response();
            }
            return;
        };
        let had_head = reader.status().is_some();
        reader.read(bytes);
        let status = reader.status().filter(|_| !had_head);
        if reader.error().is_some()
            || status == Some(SWITCHING_PROTOCOLS)
            || reader.size() > RESPONSE_BYTES_MAX
        {
            return self.note_unreadable_response();
        }
        let mut state = self.traffic.0.borrow_mut();
        if let Some(status) = status.filter(|status| StatusMeaning::of(*status) == StatusMeaning::Unavailable)
            && state.current.error_responses.len() < ERRORS_MAX
        {
            state.current.error_responses.push(ErrorResponse { request: *request, status });
        }
        drop(state);
        if reader.body().is_some() {
            let next = if reader.keeps_connection() { Phase::Idle } else { Phase::Closed };
            self.enter(next);
        }
    }

    fn note_unreadable_response(&mut self) {
        self.note_unreadable(Phase::Unreadable);
        self.discount_wait();
    }

    /// Takes the wait for an unreadable response that has just arrived out of the test's sleep.
    fn discount_wait(&mut self) {
        let mut state = self.traffic.0.borrow_mut();
        if let Some((test_began, slept)) = self.unanswered.take()
            && test_began == state.current.began
            && state.slept < slept + UNREADABLE_RESPONSE_MAX
        {
            state.slept = state.slept.min(slept);
            state.slept_before_use = state.slept_before_use.min(slept);
        }
    }

    pub(crate) fn note_server_end(&mut self) {
        self.server_ended.get_or_insert(elapsed());
        if let Phase::Responding(reader, _) = &mut self.phase {
            reader.note_end();
        }
        match &self.phase {
            Phase::Responding(reader, _) if reader.body().is_some() => self.enter(Phase::Closed),
            // Many protocols end like this.
            Phase::Unreadable if self.is_unreadable => {
                self.traffic.0.borrow_mut().note_use();
                self.note_unreadable(Phase::Closed);
            }
            Phase::Connecting | Phase::Responding(..) | Phase::Unreadable => {
                self.note(Excuse::BrokenConnection, Phase::Closed)
            }
            Phase::Idle | Phase::Closed => {}
        }
    }

    /// Records that the program has closed the connection.
    pub(crate) fn note_program_end(&mut self) {
        if self.phase.is_unreadable() {
            // The test may have waited for a message, and given up.
            self.traffic.0.borrow_mut().note_use();
        }
        if self.phase.is_waiting() {
            self.note(Excuse::Unanswered, Phase::Closed);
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
            self.note(Excuse::BrokenConnection, Phase::Closed);
        }
    }
}
