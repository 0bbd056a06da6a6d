//! The time of the world, for runs whose programs cannot have simulated time.
//!
//! The simulated world waits for real time to pass, so that clients, faults and messages keep the times of the plan. A node that the
//! world pauses has no turns. The others notice that, and stop its program by a signal.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::sync::mpsc::{Receiver, Sender, channel};
use std::thread;
use std::time::{Duration, Instant};

use crate::running::real_program::Signals;

/// The time between two turns of a node.
pub(crate) const TURN: Duration = Duration::from_millis(1);
/// The number of turns that all others have before a node without one counts as paused.
const MISSED_TURNS_MAX: usize = 10;

/// The clock of a run in real time, and its programs.
#[derive(Debug)]
pub(crate) struct RealTime(Mutex<State>);

#[derive(Debug)]
struct State {
    clock: WorldClock,
    nodes: BTreeMap<u64, Participant>,
}

/// A node, as the others see it.
#[derive(Debug)]
struct Participant {
    /// The ways to its programs.
    programs: Vec<Signals>,
    /// The time of the node when it began, and that of the world.
    began: (Duration, Duration),
    /// The turns of others since its last one.
    missed: usize,
    is_stopped: bool,
}

impl RealTime {
    pub(crate) fn new() -> Self {
        Self(Mutex::new(State { clock: WorldClock::new(), nodes: BTreeMap::new() }))
    }

    /// Lets a program take part, which starts at this time of its node.
    pub(crate) fn join(&self, node: u64, program: Signals, now: Duration) {
        let State { clock, nodes } = &mut *self.0.lock().expect("no panic while the clock is in use");
        let participant = nodes.entry(node).or_insert_with(|| {
            let began = (now, clock.now());
            Participant { programs: Vec::new(), began, missed: 0, is_stopped: false }
        });
        participant.programs.retain(Signals::is_open);
        participant.programs.push(program);
    }

    /// Waits until the world has come to this time of a node.
    pub(crate) fn begin_turn(&self, node: u64, now: Duration) {
        let State { clock, nodes } = &mut *self.0.lock().expect("no panic while the clock is in use");
        let others = nodes.len().saturating_sub(1);
        for (number, other) in &mut *nodes {
            other.missed = if *number == node { 0 } else { other.missed + 1 };
            let is_paused = other.missed > MISSED_TURNS_MAX * others;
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

/// The clock of the world. It belongs to a thread of its own, because the thread of a run sees only simulated time.
#[derive(Debug)]
struct WorldClock {
    ask: Sender<Duration>,
    answers: Receiver<Duration>,
}

impl WorldClock {
    fn new() -> Self {
        let (ask, asked) = channel::<Duration>();
        let (answer, answers) = channel();
        #[expect(clippy::disallowed_methods, reason = "programs in real time need the time of the world")]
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

    /// Waits until a time since the start of the run, and returns the time then.
    fn wait_until(&self, time: Duration) -> Duration {
        self.ask.send(time).expect("the thread lives as long as the clock");
        self.answers.recv().expect("every question has an answer")
    }

    fn now(&self) -> Duration {
        self.wait_until(Duration::ZERO)
    }
}
