//! The pending timers of one state machine.

use std::collections::BTreeMap;

use squall_model::node::{Micros, TimerChange};

pub struct Timers<T> {
    deadlines: BTreeMap<T, Micros>,
}

impl<T: Copy + Ord> Timers<T> {
    pub fn new() -> Self {
        Self { deadlines: BTreeMap::new() }
    }

    pub fn update(&mut self, now: Micros, changes: Vec<TimerChange<T>>) {
        for change in changes {
            match change {
                TimerChange::Arm(timer, range) => {
                    let duration_us = fastrand::u64(range.start().0..=range.end().0);
                    self.deadlines.insert(timer, Micros(now.0 + duration_us));
                }
                TimerChange::Cancel(timer) => {
                    self.deadlines.remove(&timer);
                }
            }
        }
    }

    pub fn next_deadline(&self) -> Option<Micros> {
        self.deadlines.values().min().copied()
    }

    /// Removes and returns the earliest timer, if it has expired.
    pub fn take_expired(&mut self, now: Micros) -> Option<T> {
        let (&timer, &deadline) = self.deadlines.iter().min_by_key(|(_, deadline)| **deadline)?;
        if deadline > now {
            return None;
        }
        self.deadlines.remove(&timer);
        Some(timer)
    }
}
