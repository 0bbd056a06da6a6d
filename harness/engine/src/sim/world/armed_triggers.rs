//! A run's armed triggers, each waiting for the server event that starts its fault.
//!
//! The simulated world counts matching events. Between simulation steps, the nemesis collects the triggers that have
//! fired and injects their faults. A trigger can also fire while a server is still handling an input: either before the
//! server fsyncs its records, or after the fsync but before it sends its messages. In both cases the server halts until
//! the nemesis has acted, so the fault hits it at exactly that point.

use std::collections::BTreeSet;

use regex_lite::Regex;

use crate::nemesis::{
    AFTER_CRASH_POINT, AFTER_NEW_CRASH_POINT, BEFORE_CRASH_POINT, FaultId, FiredTrigger, Target,
    TriggerEvent, TriggerPhase, TriggerSpec,
};

use super::server::ReportedEvent;

/// A trigger that is waiting for the event that starts its fault.
#[derive(Clone, Debug)]
struct ArmedTrigger {
    fault: FaultId,
    trigger: TriggerSpec,
    /// The pattern that a log line or crash point must match.
    pattern: Option<Regex>,
    /// The servers that the trigger is watching during the current millisecond.
    watched: WatchedServers,
    /// The number of events that the trigger has counted so far.
    events: u32,
}

impl ArmedTrigger {
    fn matches(&self, text: &str) -> bool {
        self.pattern.as_ref().is_some_and(|pattern| pattern.is_match(text))
    }
}

/// The servers whose events a trigger counts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum WatchedServers {
    All,
    One(usize),
    None,
}

/// The armed triggers, and the fired triggers that the nemesis has not collected yet.
#[derive(Clone, Debug, Default)]
pub(crate) struct ArmedTriggers {
    armed: Vec<ArmedTrigger>,
    fired: Vec<FiredTrigger>,
    /// The kinds of crash point that each server has passed, across all its boots.
    passed_crash_points: BTreeSet<(usize, String)>,
}

impl ArmedTriggers {
    /// Arms a fault's trigger. `server` is the server that the trigger's target currently resolves to.
    pub(crate) fn arm(&mut self, fault: FaultId, trigger: &TriggerSpec, server: Option<usize>) {
        self.disarm(fault);
        let watched = WatchedServers::new(trigger, server);
        let pattern = trigger.event.pattern().expect("plans are checked before they are run");
        self.armed.push(ArmedTrigger { fault, trigger: trigger.clone(), pattern, watched, events: 0 });
    }

    /// Stops waiting for the event that triggers a fault.
    pub(crate) fn disarm(&mut self, fault: FaultId) {
        self.armed.retain(|armed| armed.fault != fault);
    }

    /// Drains and returns the triggers that have fired.
    pub(crate) fn take_fired(&mut self) -> Vec<FiredTrigger> {
        std::mem::take(&mut self.fired)
    }

    /// Returns the number of events that this fault's trigger has counted so far.
    pub(crate) fn events(&self, fault: FaultId) -> u32 {
        self.armed.iter().find(|armed| armed.fault == fault).map_or(0, |armed| armed.events)
    }

    /// Returns the targets of all triggers. A target may resolve to a different server in each step.
    pub(crate) fn targets(&self) -> Vec<Target> {
        self.armed.iter().filter_map(|armed| armed.trigger.of).collect()
    }

    /// Sets the servers that [`targets`](Self::targets) resolve to, in the same order.
    pub(crate) fn set_servers(&mut self, servers: &[Option<usize>]) {
        let with_targets = self.armed.iter_mut().filter(|armed| armed.trigger.of.is_some());
        for (armed, server) in with_targets.zip(servers) {
            armed.watched = WatchedServers::new(&armed.trigger, *server);
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.armed.is_empty()
    }

    /// Passes a server event to the triggers. Returns the first fault whose trigger fires, if any.
    pub(crate) fn on_event(
        &mut self,
        server: usize,
        moment: TriggerPhase,
        event: &impl ReportedEvent,
    ) -> Option<FaultId> {
        self.count(server, |armed| {
            armed.trigger.moment == moment && armed.trigger.event.name().is_some_and(|name| event.is(name))
        })
    }

    /// Passes a line of server output to the log triggers.
    pub(crate) fn on_line(&mut self, server: usize, line: &str) {
        self.count(server, |armed| {
            matches!(armed.trigger.event, TriggerEvent::Line { .. }) && armed.matches(line)
        });
    }

    /// Notifies the triggers that a crash point's system call is starting or has returned.
    pub(crate) fn on_call(&mut self, server: usize, call: &squall_model::machine::CrashPoint) {
        let name = if call.has_returned { AFTER_CRASH_POINT } else { BEFORE_CRASH_POINT };
        let is_new = call.has_returned && self.passed_crash_points.insert((server, call.kind()));
        self.count(server, |armed| match &armed.trigger.event {
            TriggerEvent::Call { after, .. } => *after == call.has_returned && armed.matches(&call.short()),
            other => other.name() == Some(name) || is_new && other.name() == Some(AFTER_NEW_CRASH_POINT),
        });
    }

    fn count(&mut self, server: usize, is_awaited: impl Fn(&ArmedTrigger) -> bool) -> Option<FaultId> {
        let mut first = None;
        let fired = &mut self.fired;
        self.armed.retain_mut(|armed| {
            if !armed.watched.contains(server) || !is_awaited(armed) {
                return true;
            }
            armed.events += 1;
            assert!(armed.events <= armed.trigger.nth, "a trigger that fired is disarmed");
            if armed.events < armed.trigger.nth {
                return true;
            }
            fired.push(FiredTrigger { fault: armed.fault, server });
            first.get_or_insert(armed.fault);
            false
        });
        first
    }
}

impl WatchedServers {
    /// Returns the servers that a trigger watches, given that its target resolves to `server`.
    fn new(trigger: &TriggerSpec, server: Option<usize>) -> Self {
        match (trigger.of, server) {
            (None, _) => Self::All,
            (Some(_), Some(server)) => Self::One(server),
            (Some(_), None) => Self::None,
        }
    }

    fn contains(self, server: usize) -> bool {
        self == Self::All || self == Self::One(server)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_nth_event_of_the_watched_server_fires_the_trigger() {
        let mut triggers = ArmedTriggers::default();
        let of = Some(Target::Leader);
        triggers.arm(7, &TriggerSpec { of, nth: 2, ..TriggerSpec::first("chosen") }, Some(1));
        triggers.arm(
            8,
            &TriggerSpec { moment: TriggerPhase::BeforeSync, ..TriggerSpec::first("chosen") },
            None,
        );
        assert_eq!(triggers.on_event(1, TriggerPhase::After, &"chosen"), None);
        assert_eq!((triggers.events(7), triggers.events(8)), (1, 0));
        assert_eq!(triggers.on_event(0, TriggerPhase::After, &"chosen"), None, "n1 is not the leader");
        assert_eq!(triggers.on_event(1, TriggerPhase::After, &"applied"), None);
        triggers.set_servers(&[None]);
        assert_eq!(triggers.on_event(1, TriggerPhase::After, &"chosen"), None, "there is no leader");
        triggers.set_servers(&[Some(0)]);
        assert_eq!(triggers.on_event(0, TriggerPhase::After, &"chosen"), Some(7));
        assert_eq!(triggers.on_event(2, TriggerPhase::BeforeSync, &"chosen"), Some(8));
        let fired = [FiredTrigger { fault: 7, server: 0 }, FiredTrigger { fault: 8, server: 2 }];
        assert_eq!((triggers.take_fired().as_slice(), triggers.is_empty()), (&fired[..], true));
        assert!(triggers.take_fired().is_empty());
    }
}
