//! The timers of one node.
//!
//! Most timers are re-armed before they fire; for example, a follower resets its election timer on every message from
//! the leader. Re-arming keeps the existing queue entry. When that entry comes due, it is requeued at the time and
//! position of the latest arming, so events occur in the same order as if every arming had been queued.

use squall_model::node::Micros;

use crate::nemesis::Endpoint;

use super::schedule::{Schedule, SchedulePosition, WorldAction};

/// An armed timer's deadline, and the id that its queue entry refers to.
#[derive(Clone, Copy, Debug)]
struct Arming {
    position: SchedulePosition,
    number: u64,
}

/// The scheduling state of one timer.
#[derive(Clone, Copy, Debug)]
struct TimerState<T> {
    timer: T,
    /// The timer's current deadline, or `None` if it is not armed.
    armed: Option<Arming>,
    /// The timer's current entry in the event queue. A re-armed timer keeps its earlier entry.
    scheduled: Option<Arming>,
}

/// The timers of one node, by name.
#[derive(Clone, Debug)]
pub(crate) struct Timers<T> {
    /// The state of each timer. A node has few timers, so a linear search is enough.
    states: Vec<TimerState<T>>,
    /// Counts how often timers were armed. It survives crashes, so that stale queue entries never match a new timer.
    armings: u64,
}

impl<T: Copy + Eq> Timers<T> {
    pub(crate) fn new() -> Self {
        Self { states: Vec::new(), armings: 0 }
    }

    /// Iterates over the armed timers, each with the time at which it fires.
    #[cfg(feature = "built-in")]
    pub(crate) fn armed(&self) -> impl Iterator<Item = (T, Micros)> {
        self.states.iter().filter_map(|state| Some((state.timer, state.armed?.position.due)))
    }

    /// Removes all timers of the node, so that none fires.
    pub(crate) fn clear(&mut self) {
        self.states.clear();
    }

    pub(crate) fn cancel(&mut self, timer: T) {
        if let Some(state) = self.states.iter_mut().find(|state| state.timer == timer) {
            state.armed = None;
        }
    }

    /// Arms one of `node`'s timers. The node's host must be selected in `schedule`.
    pub(crate) fn arm<M>(&mut self, timer: T, due: Micros, node: Endpoint, schedule: &mut Schedule<M>) {
        self.armings += 1;
        let arming = Arming { position: schedule.reserve(due), number: self.armings };
        let index = self.states.iter().position(|state| state.timer == timer).unwrap_or_else(|| {
            self.states.push(TimerState { timer, armed: None, scheduled: None });
            self.states.len() - 1
        });
        let state = &mut self.states[index];
        state.armed = Some(arming);
        if state.scheduled.is_none_or(|scheduled| scheduled.position > arming.position) {
            state.schedule(arming, node, schedule);
        }
    }

    /// Disarms and returns the timer that matches `is_meant`, to fire it immediately. Returns `None` if it is not
    /// armed.
    pub(crate) fn fire_now(&mut self, is_meant: impl Fn(&T) -> bool) -> Option<T> {
        let state = self.states.iter_mut().find(|state| is_meant(&state.timer))?;
        state.armed.take().map(|_| state.timer)
    }

    /// Handles a due queue entry. Returns the timer that fires, or `None` if it was cancelled or re-armed.
    pub(crate) fn fire<M>(&mut self, number: u64, node: Endpoint, schedule: &mut Schedule<M>) -> Option<T> {
        let is_scheduled =
            |state: &&mut TimerState<T>| state.scheduled.is_some_and(|scheduled| scheduled.number == number);
        let state = self.states.iter_mut().find(is_scheduled)?;
        state.scheduled = None;
        let arming = state.armed?;
        if arming.number == number {
            state.armed = None;
            return Some(state.timer);
        }
        assert!(arming.number > number, "only a later arming replaces a scheduled one");
        state.schedule(arming, node, schedule);
        None
    }
}

impl<T> TimerState<T> {
    fn schedule<M>(&mut self, arming: Arming, node: Endpoint, schedule: &mut Schedule<M>) {
        assert!(
            self.armed.is_some_and(|armed| armed.number == arming.number),
            "only the latest arming is scheduled"
        );
        self.scheduled = Some(arming);
        schedule
            .push_at(arming.position, WorldAction::FireTimer { node: node.into(), number: arming.number });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const NODE: Endpoint = Endpoint::Server(0);

    /// Fires all timers that are due before 100 µs, and returns them with their times.
    fn fire_all(timers: &mut Timers<char>, schedule: &mut Schedule<()>) -> Vec<(u64, char)> {
        let mut fired = Vec::new();
        for now in 0..100 {
            while let Some(action) = schedule.pop(0, Micros(now)) {
                let WorldAction::FireTimer { number, .. } = action else {
                    unreachable!("only timers are scheduled")
                };
                fired.extend(timers.fire(number, NODE, schedule).map(|timer| (now, timer)));
            }
        }
        fired
    }

    #[test]
    fn a_timer_that_is_armed_twice_fires_once_at_the_second_time() {
        for (first, second) in [(10, 30), (30, 10)] {
            let (mut timers, mut schedule) = (Timers::new(), Schedule::new(1));
            for due in [first, second] {
                timers.arm('a', Micros(due), NODE, &mut schedule);
            }
            assert_eq!(fire_all(&mut timers, &mut schedule), [(second, 'a')]);
        }
    }

    #[test]
    fn timers_that_are_due_together_fire_in_the_order_of_arming() {
        let (mut timers, mut schedule) = (Timers::new(), Schedule::new(1));
        for (timer, due) in [('a', 10), ('b', 20), ('a', 20), ('c', 20), ('b', 20)] {
            timers.arm(timer, Micros(due), NODE, &mut schedule);
        }
        assert_eq!(fire_all(&mut timers, &mut schedule), [(20, 'a'), (20, 'c'), (20, 'b')]);
    }

    #[test]
    fn cancelled_and_cleared_timers_do_not_fire() {
        let (mut timers, mut schedule) = (Timers::new(), Schedule::new(1));
        for timer in ['a', 'b', 'c'] {
            timers.arm(timer, Micros(10), NODE, &mut schedule);
        }
        timers.cancel('a');
        timers.cancel('b');
        timers.arm('b', Micros(20), NODE, &mut schedule);
        assert_eq!(fire_all(&mut timers, &mut schedule), [(10, 'c'), (20, 'b')]);
        timers.arm('a', Micros(10), NODE, &mut schedule);
        timers.clear();
        timers.arm('b', Micros(20), NODE, &mut schedule);
        assert_eq!(fire_all(&mut timers, &mut schedule), [(20, 'b')]);
    }
}
