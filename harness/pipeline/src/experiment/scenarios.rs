//! Named scenarios: short lists of faults that reveal one kind of bug quickly.
//!
//! Randomly mixed faults rarely produce the specific sequence that some bugs need. All scenarios stay within the fault
//! model, so every run of a correct cluster is valid.

use squall_model::protocols::ReadPath;

use super::names::{UnknownName, find};
use squall_engine::nemesis::PlannedFaultSpec;
use squall_engine::nemesis::{Mode, read_plan};

/// A named list of faults, with the settings under which they reveal bugs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Scenario {
    /// The name of the scenario on the command line.
    pub name: &'static str,
    /// The description of the scenario that `squall list scenarios` prints.
    pub about: &'static str,
    /// The cluster mode to use unless the command line specifies one.
    pub mode: Mode,
    /// The selection of random faults, for a scenario without a fixed list.
    pub nemesis: &'static str,
    /// The fixed fault list in text plan syntax, or empty if faults are random.
    pub faults: &'static str,
    /// The protocol with which the cluster serves reads.
    pub reads: ReadPath,
    /// The longest allowed time without a successful operation, in milliseconds; 0 for no limit.
    pub gap_max_ms: u64,
}

/// A fault-free scenario that provides the default field values for the other scenarios.
const DEFAULT: Scenario = Scenario {
    name: "",
    about: "",
    mode: Mode::Paxos,
    nemesis: "none",
    faults: "",
    reads: ReadPath::Log,
    gap_max_ms: 0,
};

/// All scenarios that `--scenario` accepts.
pub const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "lost-clients",
        about: "clients lose their connection during an operation and give up",
        nemesis: "client-cut,loss",
        ..DEFAULT
    },
    Scenario {
        name: "deaf-leader",
        about: "the leader receives no messages, but the others receive its own: another leader must take over",
        faults: "at 2s: deaf leader, clients reach all for 6s",
        gap_max_ms: 3_000,
        ..DEFAULT
    },
    Scenario {
        name: "lost-primary",
        about: "the primary crashes: all clients must find the new primary before they give up",
        mode: Mode::PrimaryBackup,
        faults: "at 2s: crash leader for 4s",
        gap_max_ms: 900,
        ..DEFAULT
    },
    Scenario {
        name: "old-pings",
        about: "the backup restarts several times before the last pings of its earlier incarnations arrive",
        mode: Mode::PrimaryBackup,
        faults: "at 500ms: delay 0ms..500ms between servers only ping for 9s
                 at 1s: crash backup for 40ms
                 at 2.5s: crash backup for 40ms
                 at 4s: crash backup for 40ms
                 at 5.5s: crash backup for 40ms",
        ..DEFAULT
    },
    Scenario {
        name: "open-slots",
        about: "proposals and votes are lost or delayed while the leader changes: slots stay undecided across ballots",
        faults: "at 500ms: loss 60% between servers only accept for 9s
                 at 500ms: delay 10ms..300ms between servers only accept, accepted for 9s
                 at 700ms: flapping leader cut 200ms connected 300ms, clients reach all for 8.5s",
        ..DEFAULT
    },
    Scenario {
        name: "read-index",
        about: "every fault, while the leader confirms its leadership before it answers a read",
        nemesis: "all",
        reads: ReadPath::ReadIndex,
        ..DEFAULT
    },
    Scenario {
        name: "leases",
        about: "every fault that leases tolerate, while the leader answers reads as long as it has a lease",
        nemesis: "all",
        reads: ReadPath::Lease,
        ..DEFAULT
    },
    Scenario {
        name: "late-answers",
        about: "the leader receives stale replies while its own messages are lost: another leader takes over unnoticed",
        faults: LATE_ANSWERS,
        reads: ReadPath::ReadIndex,
        ..DEFAULT
    },
    Scenario {
        name: "late-answers-lease",
        about: "the same, while the leader answers reads as long as it has a lease",
        faults: LATE_ANSWERS,
        reads: ReadPath::Lease,
        ..DEFAULT
    },
];

/// Delays messages to the leader gradually, so that the leader does not step down. Once it is partitioned from its
/// followers, the delayed replies keep confirming its leadership while another leader is elected.
const LATE_ANSWERS: &str = "
    at 400ms: delay 150ms..160ms to leader only heartbeat-ack, heartbeat, accept, prepare, nack for 2.3s
    at 600ms: delay 150ms..160ms to leader only heartbeat-ack, heartbeat, accept, prepare, nack for 2.1s
    at 800ms: delay 150ms..160ms to leader only heartbeat-ack, heartbeat, accept, prepare, nack for 1.9s
    at 1s: delay 150ms..160ms to leader only heartbeat-ack, heartbeat, accept, prepare, nack for 1.7s
    at 1.2s: delay 150ms..160ms to leader only heartbeat-ack, heartbeat, accept, prepare, nack for 1.5s
    at 1.6s: mute leader, clients reach all for 900ms
";

impl Scenario {
    /// Parses the fixed list of faults. Returns `None` if faults are random.
    pub fn planned_faults(&self) -> Option<Vec<PlannedFaultSpec>> {
        let text = (!self.faults.is_empty()).then_some(self.faults)?;
        Some(read_plan(text).expect("scenarios are tested").faults)
    }
}

/// Returns the scenario with this name.
///
/// # Errors
///
/// Returns an error if `name` is unknown.
pub fn find_scenario(name: &str) -> Result<&'static Scenario, UnknownName> {
    find("scenario", name, &SCENARIOS.iter().collect::<Vec<_>>(), |scenario| scenario.name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::experiment::tests::experiment;

    #[test]
    fn every_scenario_can_run() {
        for scenario in SCENARIOS {
            let plan = experiment(&format!("--scenario {}", scenario.name)).spec(1);
            plan.check().expect("possible");
            assert!(!plan.faults.is_empty(), "{} has no fault", scenario.name);
        }
    }

    /// Sets the leader's clock back three times, each time while the leader is isolated from the other servers.
    const CLOCKS_SET_BACK: &str = "
        at 2s: clock-jump leader by -2000ms for 1s
        at 2s: isolate leader, clients reach all for 1s
        at 4s: clock-jump leader by -2000ms for 1s
        at 4s: isolate leader, clients reach all for 1s
        at 6s: clock-jump leader by -2000ms for 1s
        at 6s: isolate leader, clients reach all for 1s
    ";

    /// Runs seeds until one is invalid. Returns whether that run violated the fault model.
    fn stale_read(reads: &str, seeds: std::ops::Range<u64>) -> Option<bool> {
        let experiment = experiment(&format!("--workload register --reads {reads} --simulator event-loop"));
        seeds.into_iter().find_map(|seed| {
            let mut plan = experiment.spec(seed);
            plan.faults = read_plan(CLOCKS_SET_BACK).expect("a plan").faults;
            plan.limits.may_leave = true;
            plan.minima = None;
            let outcome = experiment.execute(&plan);
            outcome.first_violation().map(|_| outcome.outside_model)
        })
    }

    /// Only lease reads depend on clocks.
    #[test]
    fn reads_by_lease_are_stale_when_clocks_jump_outside_the_fault_model() {
        assert_eq!(stale_read("lease", 0..80), Some(true));
        assert_eq!(stale_read("read-index", 0..8), None);
    }
}
