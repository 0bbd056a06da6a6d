//! Converts the stable fault enums to and from the internal ones, and implements their methods.
//!
//! A fault without a stable variant is encoded as a delay of message kinds that no server sends:
//!
//! | Fault | Message kinds |
//! |---|---|
//! | An operator action | `operator-NAME`, and then the name of a maintenance task. Schema 1 plans store this form. |
//! | Any other fault | `newer-fault`, and then the fault in plan syntax |

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Deserializer};

use super::fault_families::{
    ClockFault, ClusterFault, DiskFault, Fault, LinkFault, PartitionFault, ProcessFault,
};
use crate::nemesis::{
    Action, ClockFaultSpec, ClusterFaultSpec, DiskFaultSpec, Family, FaultSpec, LinkFaultSpec, Links,
    PartitionFaultSpec, ProcessFaultSpec, ServerFault, Target, read_plan,
};
use crate::systems::Capability;

const ACTION_PREFIX: &str = "operator-";
const NEWER_FAULT: &str = "newer-fault";

/// Defines the conversions, given each family's stable and internal enum and the variants that they share.
macro_rules! conversions {
    ($($family:ident($stable:ident, $spec:ident) { $($variant:ident { $($field:ident),* },)* })*) => {
        $(impl From<$stable> for Fault {
            fn from(fault: $stable) -> Self {
                Self::$family(fault)
            }
        })*

        /// Returns the internal variant of the same name.
        fn internal_variant(fault: Fault) -> FaultSpec {
            match fault {
                $($(Fault::$family($stable::$variant { $($field),* }) => $spec::$variant { $($field),* }.into(),)*)*
            }
        }

        /// Returns the stable variant of the same name, or the fault itself if there is none.
        fn stable_variant(fault: FaultSpec) -> Result<Fault, FaultSpec> {
            match fault {
                $($(FaultSpec::$family($spec::$variant { $($field),* }) => Ok($stable::$variant { $($field),* }.into()),)*)*
                other => Err(other),
            }
        }
    };
}

conversions! {
    Partition(PartitionFault, PartitionFaultSpec) {
        Isolate { target, clients },
        Split { left, right, clients },
        Ring { clients },
        Bridge { over, clients },
        Deaf { target, clients },
        Mute { target, clients },
        Flapping { target, cut_ms, connected_ms, clients },
        ClientCut { clients, server },
    }
    Link(LinkFault, LinkFaultSpec) {
        Loss { links, ppm, kinds },
        Duplication { links, ppm, kinds },
        Reordering { links, ppm, kinds },
        Delay { links, min_ms, max_ms, kinds },
        Corruption { links, ppm, kinds },
        Filter { links, kinds },
        Swizzle { cut, restore, clients },
    }
    Process(ProcessFault, ProcessFaultSpec) {
        Crash { target, loss },
        ClientCrash { client },
        CrashLoop { target, down_ms, up_ms, loss },
        CrashAll { loss },
        RollingRestart { down_ms, loss },
        Pause { target },
        Slow { target, cost_us },
    }
    Clock(ClockFault, ClockFaultSpec) {
        ClockJump { target, by_ms },
        ClockDrift { target, ppm },
        ClockStrobe { target, by_ms, period_ms },
    }
    Disk(DiskFault, DiskFaultSpec) {
        LoseUnsynced { target, sync_ms },
        TornWrite { target, sync_ms },
        LyingSync { target },
        FailedSync { target },
        SlowSync { target, sync_ms },
        BitFlip { target },
        Truncate { target, records },
        DiskFull { target },
        Wipe { target },
    }
    Cluster(ClusterFault, ClusterFaultSpec) {
        Reconfigure { change },
        Storm { changes },
    }
}

impl From<FaultSpec> for Fault {
    fn from(fault: FaultSpec) -> Self {
        let (links, kinds) = match stable_variant(fault) {
            Ok(stable) => return stable,
            Err(FaultSpec::Server(fault)) => {
                let mut kinds = vec![format!("{ACTION_PREFIX}{}", fault.name())];
                if let ServerFault::Maintain { task, .. } = &fault {
                    kinds.push(task.clone());
                }
                (Links::From(fault.target()), kinds)
            }
            Err(newer) => (Links::All, vec![NEWER_FAULT.into(), newer.to_string()]),
        };
        LinkFault::Delay { links, min_ms: 1, max_ms: 1, kinds }.into()
    }
}

/// Leaves an operator action in its schema 1 encoding.
impl From<Fault> for FaultSpec {
    fn from(fault: Fault) -> Self {
        if let Fault::Link(LinkFault::Delay { kinds, .. }) = &fault
            && let [marker, text] = kinds.as_slice()
            && marker == NEWER_FAULT
            && let Some(newer) = parsed_fault(text)
        {
            return newer;
        }
        internal_variant(fault)
    }
}

/// Parses a fault in plan syntax, such as `pause n2`.
pub(super) fn parsed_fault(text: &str) -> Option<FaultSpec> {
    let plan = read_plan(&format!("at 0ms: {text} for 1ms")).ok()?;
    Some(plan.faults.into_iter().next()?.fault)
}

/// Returns the operator action that a fault encodes, or else the fault itself.
pub(super) fn decoded_fault(fault: FaultSpec) -> FaultSpec {
    let FaultSpec::Link(LinkFaultSpec::Delay { links: Links::From(target), kinds, .. }) = &fault else {
        return fault;
    };
    let operator = match kinds.as_slice() {
        [kind, task] if kind.strip_prefix(ACTION_PREFIX) == Some("maintain") => {
            Some(ServerFault::Maintain { target: *target, task: task.clone() })
        }
        [kind] => Action::ALL
            .into_iter()
            .find(|action| kind.strip_prefix(ACTION_PREFIX) == Some(action.name()))
            .map(|action| action.targeting(*target)),
        _ => None,
    };
    operator.map_or(fault, FaultSpec::Server)
}

/// Returns true if the fault has a stable variant.
pub(super) fn is_stable(fault: &FaultSpec) -> bool {
    stable_variant(fault.clone()).is_ok()
}

impl Action {
    /// Returns a fault that performs this action on `target`.
    pub fn on(self, target: Target) -> Fault {
        FaultSpec::Server(self.targeting(target)).into()
    }

    /// Returns the operator action that `fault` encodes, if any, and its target server.
    pub fn of(fault: &Fault) -> Option<(Self, Target)> {
        let FaultSpec::Server(fault) = decoded_fault(fault.spec()) else { return None };
        Some((fault.action()?, fault.target()))
    }
}

impl Fault {
    fn spec(&self) -> FaultSpec {
        self.clone().into()
    }

    /// The name of the fault in plans, JSON and reports, such as `crash`.
    pub fn name(&self) -> &'static str {
        self.spec().name()
    }

    /// The family to which the fault belongs.
    pub fn family(&self) -> Family {
        self.spec().family()
    }

    /// Returns the fault's target servers, by role or index, in plan syntax order.
    pub fn targets(&self) -> Vec<Target> {
        self.spec().targets()
    }

    /// Returns true if the fault needs only partitions, crashes and network-wide delays, so that a user's system under
    /// turmoil supports it.
    pub fn is_basic(&self) -> bool {
        self.spec().capability() == Capability::Basic
    }

    /// Returns true if the fault is protocol-independent: it does not refer to message kinds, records or groups.
    pub fn suits_any_software(&self) -> bool {
        !matches!(
            self.spec().capability(),
            Capability::MessageKinds | Capability::Records | Capability::Groups
        )
    }

    /// Returns true if a replica group can survive this fault only by relying on the other replicas' copies of the
    /// data.
    pub fn needs_replication(&self) -> bool {
        self.spec().needs_replication()
    }

    /// Returns milder faults for the shrinker to try instead of this one, mildest first.
    pub fn milder(&self) -> Vec<Self> {
        self.spec().milder().into_iter().map(Self::from).collect()
    }
}

impl<'de> Deserialize<'de> for Fault {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        FaultSpec::deserialize(deserializer).map(Self::from)
    }
}

impl Display for Fault {
    /// Formats the fault in plan syntax: `isolate leader, clients reach all`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        decoded_fault(self.spec()).fmt(f)
    }
}
