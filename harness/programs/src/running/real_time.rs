//! Real-time mode, for programs that cannot run in simulated time.
//!
//! The simulation is paced to the real clock, so that clients, faults and messages follow the plan's timing. A paused
//! node gets no time slices. This is detected during other nodes' time slices, and its programs are then stopped with a
//! signal.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::running::real_program::Signals;

/// The interval between a node's time slices.
pub(crate) const TIME_SLICE: Duration = Duration::from_millis(1);
/// A node is considered paused once the other nodes have each run this many time slices without it.
const MISSED_SLICES_MAX: usize = 10;

/// Paces a run to the real clock, and suspends the programs of paused nodes.
#[derive(Debug)]
pub(crate) struct RealTime(Mutex<State>);

#[derive(Debug)]
struct State {
    clock: WorldClock,
    nodes: BTreeMap<u64, Participant>,
}

/// The pacing and pause state of one node.
#[derive(Debug)]
struct Participant {
    /// Signal handles for the node's programs.
    programs: Vec<Signals>,
    /// The node's clock and the real clock at the time the node started.
    began: (Duration, Duration),
    /// The number of time slices that other nodes have run since this node last ran.
    missed: usize,
    is_stopped: bool,
}

impl RealTime {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(State { clock: WorldClock::new(), nodes: BTreeMap::new() }))
    }

    /// Registers a program that starts at time `now` on its node's clock.
    pub(crate) fn join(&self, node: u64, program: Signals, now: Duration) {
        let State { clock, nodes } = &mut *self.0.lock().expect("no panic while the clock is in use");
        let participant = nodes.entry(node).or_insert_with(|| {
            let began = (now, clock.now());
            Participant { programs: Vec::new(), began, missed: 0, is_stopped: false }
        });
        participant.programs.retain(Signals::is_open);
        participant.programs.push(program);
    }

    /// Sleeps until real time catches up with `now` on the node's clock.
    pub(crate) fn begin_time_slice(&self, node: u64, now: Duration) {
        let State { clock, nodes } = &mut *self.0.lock().expect("no panic while the clock is in use");
        let others = nodes.len().saturating_sub(1);
        for (number, other) in &mut *nodes {
            other.missed = if *number == node { 0 } else { other.missed + 1 };
            let is_paused = other.missed > MISSED_SLICES_MAX * others;
            if is_paused != other.is_stopped {
                other.is_stopped = is_paused;
                let signal = if is_paused { "STOP" } else { "CONT" };
                other.programs.iter().for_each(|program| program.send(signal));
            }
        }
        if let Some(Participant { began: (own, world), .. }) = nodes.get(&node) {
            clock.wait_until(*world + now.saturating_sub(*own));
        }
    }
}

/// The real clock. It is read on a dedicated thread, because the run's thread sees only simulated time.
#[derive(Debug)]
struct WorldClock {
    ask: Sender<Duration>,
    answers: Receiver<Duration>,
}

impl WorldClock {
    fn new() -> Self {
        let (ask, asked) = channel::<Duration>();
        let (answer, answers) = channel();
        #[expect(clippy::disallowed_methods, reason = "real-time mode needs the real clock")]
        thread::spawn(move || {
            let began = Instant::now();
            for time in asked {
                thread::sleep(time.saturating_sub(began.elapsed()));
                if answer.send(began.elapsed()).is_err() {
                    return;
                }
            }
        });
        Self { ask, answers }
    }

    /// Sleeps until `time` after the start of the run, and returns the actual elapsed time.
    fn wait_until(&self, time: Duration) -> Duration {
        self.ask.send(time).expect("the thread lives as long as the clock");
        self.answers.recv().expect("every question has an answer")
    }

    fn now(&self) -> Duration {
        self.wait_until(Duration::ZERO)
    }
}
