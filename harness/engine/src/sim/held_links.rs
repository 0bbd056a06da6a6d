//! The links on which a hold has kept messages, and the correction of their arrival times in the trace.

use squall_model::node::Micros;

use crate::facts::{TraceEvent, TraceStep};
use crate::nemesis::FaultId;

/// A link on which messages are waiting.
#[derive(Clone, Copy, Debug)]
pub(crate) struct HeldLink {
    pub(crate) fault: FaultId,
    /// The time at which the first of them was due.
    pub(crate) since: Micros,
}

impl HeldLink {
    /// Moves the traced arrivals of the link's messages to `now`, so that reports match each one with its receipt.
    pub(crate) fn trace_release(self, trace: &mut [TraceEvent], (from, to): (&str, &str), now: Micros) {
        for entry in trace {
            if entry.what != TraceStep::Send || entry.node != from || entry.peer.as_deref() != Some(to) {
                continue;
            }
            for arrival in entry.arrivals.iter_mut().filter(|at_us| (self.since.0..now.0).contains(*at_us)) {
                *arrival = now.0;
                entry.faults.push(self.fault);
            }
        }
    }
}
