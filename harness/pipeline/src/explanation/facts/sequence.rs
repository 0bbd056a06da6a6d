//! One order for everything in a recording. Milliseconds are too coarse: a server can write a value, lose it in a power
//! loss and boot again within one.

use squall_engine::facts::{ServerEvent, TraceEvent, TraceStep};
use squall_engine::trial::FaultEpisode;

use super::logs::raw_line;
use super::{RecordedRun, is_boot};

/// The place of an event in a run. The fields are compared in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Sequence {
    time_us: u64,
    /// The number of earlier trace entries.
    trace_position: usize,
    /// The index of a server event, or `usize::MAX` for a trace entry, which follows the events at its position.
    event: usize,
    /// Places what has no record of its own around an event that has one.
    offset: isize,
}

impl Sequence {
    pub(crate) fn start_of(time_us: u64) -> Self {
        Self { time_us, trace_position: 0, event: 0, offset: isize::MIN }
    }

    /// Returns the place of a line of the history. A message takes at least 1 ms, so no event of a server in the same
    /// instant is its cause or its effect.
    pub(crate) fn of_history(time_us: u64, line: usize) -> Self {
        Self { offset: isize::MIN.saturating_add_unsigned(line + 1), ..Self::start_of(time_us) }
    }

    fn moved(self, by: isize) -> Self {
        Self { offset: self.offset + by, ..self }
    }
}

/// Returns the index of an element that is borrowed from `all`.
pub(super) fn index_in<T>(all: &[T], element: &T) -> usize {
    assert!(all.as_ptr_range().contains(&std::ptr::from_ref(element)), "an element of the recording");
    (std::ptr::from_ref(element).addr() - all.as_ptr().addr()) / size_of::<T>()
}

impl RecordedRun<'_> {
    pub(crate) fn sequence_of_entry(&self, entry: &TraceEvent) -> Sequence {
        let trace_position = index_in(&self.outcome.trace, entry);
        Sequence { time_us: entry.time, trace_position, event: usize::MAX, offset: 0 }
    }

    pub(crate) fn sequence_of_event(&self, event: &ServerEvent) -> Sequence {
        let index = index_in(&self.outcome.node_events, event);
        let own = Sequence {
            time_us: event.time_us,
            trace_position: event.trace_position,
            event: index,
            offset: 0,
        };
        if raw_line(event).is_none() {
            return own;
        }
        // The last lines of a server may be collected after its crash, but were written before it.
        let earlier = self.outcome.node_events[..index].iter().rev();
        let switch = earlier
            .take_while(|other| other.time_us == event.time_us)
            .find(|other| other.server == event.server && (other.what.is_crash() || is_boot(other)));
        match switch {
            Some(crash) if crash.what.is_crash() => {
                self.sequence_of_event(crash).moved((isize::MIN / 2).saturating_add_unsigned(index))
            }
            _ => own,
        }
    }

    /// Returns the place of a fault, which precedes its effects.
    pub(crate) fn sequence_of_fault(&self, fault: &FaultEpisode) -> Sequence {
        match self.outcome.immediate_effect(fault) {
            Some(effect) => self.sequence_of_event(effect).moved(-1),
            None => Sequence::start_of(fault.start_us),
        }
    }

    /// Returns the place of a loss from a server's files, which follows its crash.
    pub(crate) fn sequence_of_loss(&self, node: &str, time_us: u64) -> Sequence {
        match self.crash(node, time_us, time_us) {
            Some(crash) => self.sequence_of_event(crash).moved(1),
            None => Sequence::start_of(time_us),
        }
    }

    /// Returns the place of an inferred role, which follows the server's log lines of that millisecond.
    pub(crate) fn sequence_of_role(&self, node: &str, time_us: u64) -> Sequence {
        let lines = self.events_of(node, time_us, time_us).filter(|event| raw_line(event).is_some());
        let last = lines.map(|line| self.sequence_of_event(line)).max();
        last.map_or_else(|| self.sequence_of_action(node, time_us, |_| true), |line| line.moved(1))
    }

    /// Returns the place of something that a server did, of which only the time is recorded. A server handles its input,
    /// acts, and then sends.
    pub(crate) fn sequence_of_action(
        &self,
        node: &str,
        time_us: u64,
        is_input: impl Fn(&TraceEvent) -> bool,
    ) -> Sequence {
        let own = || self.traffic.within(time_us, time_us).iter().filter(|entry| entry.node == node);
        if let Some(input) = own().find(|entry| entry.what == TraceStep::Receive && is_input(entry)) {
            return self.sequence_of_entry(input).moved(1);
        }
        let output =
            own().find(|entry| entry.what == TraceStep::Send).map(|sent| self.sequence_of_entry(sent));
        let crash = self.crash(node, time_us, time_us).map(|crash| self.sequence_of_event(crash));
        let next = output.into_iter().chain(crash).min().unwrap_or(Sequence::start_of(time_us + 1).moved(2));
        next.moved(-2)
    }
}
