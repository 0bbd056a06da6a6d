//! All faults, one file per family, which defines everything about its faults.
//!
//! To add a fault, add a variant to the enum of its family. The code compiles again when the family's functions cover the
//! variant: no `match` on a fault has a wildcard arm. Then add the fault to `one_of_each` in the tests of the nemesis.

#![deny(clippy::wildcard_enum_match_arm)]

pub mod clock;
pub mod cluster;
pub mod disk;
pub mod link;
pub mod partition;
pub mod process;
pub(super) mod server;

use serde::de::value::EnumAccessDeserializer;
use serde::de::{DeserializeSeed, EnumAccess, IntoDeserializer, VariantAccess};
use serde::{Deserialize, Deserializer, Serialize};
use strum::{IntoEnumIterator, IntoStaticStr};

use super::budget::ServiceImpact;
use super::catalogue::FaultKind;
use super::model::{Limits, Mode, Promises, Tolerance, Topology};

use super::steps::{Endpoints, FaultStep};
use super::target::Target;
use super::validate::{FaultCheck, PlanError};
use super::words::FaultField;
use clock::ClockFault;
use cluster::ClusterFault;
use disk::DiskFault;
use link::LinkFault;
use partition::PartitionFault;
use process::ProcessFault;

/// A group of faults that act on the same part of the system. A family can be selected as a whole.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, IntoStaticStr)]
#[serde(rename_all = "kebab-case")]
#[strum(serialize_all = "kebab-case")]
pub enum Family {
    /// Cuts between servers, or between clients and servers.
    Partition,
    /// Lost, late, repeated, reordered and corrupted messages.
    Link,
    /// Crashes, pauses and slow servers.
    Process,
    /// Clocks that jump, drift, or jump to and fro.
    Clock,
    /// Lost, damaged and slow writes to disk.
    Disk,
    /// Changes of the groups and shards of a sharded cluster.
    Cluster,
}

impl Family {
    /// All families of faults, in the order in which `squall list faults` prints them.
    pub const ALL: [Self; 6] =
        [Self::Partition, Self::Link, Self::Process, Self::Clock, Self::Disk, Self::Cluster];

    /// The name that selects all faults of the family, as in `--nemesis partition`.
    pub fn name(self) -> &'static str {
        self.into()
    }

    /// Describes the family's faults in one line.
    pub fn summary(self) -> &'static str {
        match self {
            Self::Partition => "network partitions",
            Self::Link => "message loss, duplication, reordering, latency and corruption",
            Self::Process => "crashes and pauses",
            Self::Clock => "clock skew",
            Self::Disk => "power loss, failed fsyncs and disk corruption",
            Self::Cluster => "reconfigurations of the sharded cluster",
        }
    }
}

/// A fault of any family. In JSON, an object whose only key is the fault's name: `{"pause": {"target": "leader"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum Fault {
    /// A cut between servers, or between clients and servers.
    Partition(PartitionFault),
    /// A fault of the messages on some links.
    Link(LinkFault),
    /// A crash, a pause or a slow server.
    Process(ProcessFault),
    /// A wrong clock.
    Clock(ClockFault),
    /// A fault of a server's disk.
    Disk(DiskFault),
    /// A change of the groups and shards of a sharded cluster.
    Cluster(ClusterFault),
}

/// Defines a fault: everything that the common code of the nemesis needs to know about it. A function with a body here has
/// the answer for most faults.
pub(super) trait FaultDefinition {
    /// The names under which the fault can be selected, each with a way to draw it. At least one.
    fn kinds(&self) -> Vec<FaultKind>;

    /// The words and values that follow the fault's name in a plan, in order.
    fn fields(&mut self) -> Vec<FaultField<'_>>;

    /// Checks that the values of the fault make sense on the cluster of the plan.
    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError>;

    /// Estimates how much the fault disturbs the service in `for_ms` milliseconds.
    fn impact(&self, for_ms: u64, topology: &Topology) -> ServiceImpact;

    /// Lists the steps that carry out the fault over `for_ms` milliseconds. Its targets are servers, not roles.
    fn steps(&self, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep>;

    /// Returns how far a cluster promises to survive the fault.
    fn tolerance(&self, _promises: Promises) -> Tolerance {
        Tolerance::Always
    }

    /// Returns true if the fault alone can change what clients observe in this mode.
    fn can_act(&self, _mode: Mode) -> bool {
        true
    }

    /// The server that the fault takes down, and how. `None` if it takes down no server, or several.
    fn downtime(&self) -> Option<(Target, Downtime)> {
        None
    }

    /// Returns true if partitions, crashes, and delays of all messages suffice to carry out the fault. Systems that are
    /// not made of the project's own nodes support only such faults.
    fn is_basic(&self) -> bool {
        false
    }

    /// The fault, mild enough to last for the whole run. `None` if it is never mild enough.
    fn for_whole_run(&self) -> Option<Fault> {
        None
    }

    /// Milder faults that shrinking tries in place of this one, the mildest first.
    fn milder(&self) -> Vec<Fault> {
        Vec::new()
    }
}

/// How a fault takes down the one server at which it is aimed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Downtime {
    /// The process is suspended and keeps its state.
    Paused,
    /// The fault stops the server's process for a part of its duration.
    Partial,
    /// The fault stops the server's process from its beginning to its end.
    Full,
    /// As [`Full`](Self::Full), and its disk loses records that were synced.
    FullAndDamaged,
}

macro_rules! families {
    ($($family:ident($fault:ident)),*) => {
        $(impl From<$fault> for Fault {
            fn from(fault: $fault) -> Self {
                Self::$family(fault)
            }
        })*

        impl Fault {
            /// One fault of each name, with default values, in the order in which they are listed.
            pub(super) fn one_of_each() -> Vec<Self> {
                let mut faults = Vec::new();
                $(faults.extend($fault::iter().map(Self::from));)*
                faults
            }

            /// The name of the fault in plans, JSON and reports, such as `crash`.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$family(fault) => fault.into(),)*
                }
            }

            /// The family to which the fault belongs.
            pub fn family(&self) -> Family {
                match self {
                    $(Self::$family(_) => Family::$family,)*
                }
            }

            /// The definition of the fault in its family's file.
            pub(super) fn definition(&self) -> &dyn FaultDefinition {
                match self {
                    $(Self::$family(fault) => fault,)*
                }
            }

            /// The words and values that follow the fault's name in a plan, in order.
            pub(super) fn fields(&mut self) -> Vec<FaultField<'_>> {
                match self {
                    $(Self::$family(fault) => fault.fields(),)*
                }
            }

            /// Deserializes the fields of a fault whose family is known.
            pub(super) fn deserialize_as<'de, D: Deserializer<'de>>(family: Family, fields: D) -> Result<Self, D::Error> {
                match family {
                    $(Family::$family => $fault::deserialize(fields).map(Self::from),)*
                }
            }
        }
    };
}

families! {
    Partition(PartitionFault), Link(LinkFault), Process(ProcessFault), Clock(ClockFault), Disk(DiskFault),
    Cluster(ClusterFault)
}

impl Fault {
    /// Returns the fault that has this name in plans, with default values; `None` if the name is unknown.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::one_of_each().into_iter().find(|fault| fault.name() == name)
    }

    /// All servers that the fault names by role or by index, in the order of its words.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().targets_mut().into_iter().map(|target| *target).collect()
    }

    /// All servers that the fault names by role or by index, to be replaced.
    pub(super) fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.fields().into_iter().flat_map(FaultField::into_targets).collect()
    }

    /// Returns true if a system that is not made of the project's own nodes supports the fault: partitions, crashes, and
    /// delays of all messages suffice to carry it out.
    pub fn is_basic(&self) -> bool {
        self.definition().is_basic()
    }

    /// Returns true if the fault alone can change what clients observe on this cluster.
    pub(super) fn can_act(&self, topology: &Topology) -> bool {
        // Other software may write no files, and use only TCP, which hides duplicates and damage.
        let is_hidden = matches!(
            self,
            Self::Disk(_) | Self::Link(LinkFault::Duplication { .. } | LinkFault::Corruption { .. })
        );
        let is_of_disk = matches!(self, Self::Disk(_));
        let traits = topology.system.traits();
        self.definition().can_act(topology.mode)
            && !(is_hidden && traits.may_hide_faults)
            && !(is_of_disk && traits.has_machines)
    }

    /// Returns true if the fault ends the process of a server, which then starts again without its memory.
    pub(super) fn restarts_servers(&self) -> bool {
        matches!(
            self,
            Self::Process(
                ProcessFault::Crash { .. }
                    | ProcessFault::CrashLoop { .. }
                    | ProcessFault::CrashAll { .. }
                    | ProcessFault::RollingRestart { .. }
            )
        )
    }

    /// Returns true if the fault can strike software whose protocol Squall does not know: it names no kinds of messages, no
    /// records and no groups.
    pub fn suits_any_software(&self) -> bool {
        !matches!(
            self,
            Self::Link(LinkFault::Filter { .. }) | Self::Disk(DiskFault::Truncate { .. }) | Self::Cluster(_)
        )
    }

    /// Returns true if a group survives this fault only because its other replicas have the data.
    pub fn needs_replication(&self) -> bool {
        self.definition().tolerance(Limits::inside(Mode::Sharded).promises()) == Tolerance::Minority
    }

    /// Milder faults that shrinking tries in place of this one, the mildest first.
    pub fn milder(&self) -> Vec<Self> {
        self.definition().milder()
    }
}

/// Returns the serialized fields of a fault with its name, which has been read before them.
pub(super) fn named_fields<'de, V: VariantAccess<'de>>(
    name: String,
    fields: V,
) -> impl Deserializer<'de, Error = V::Error> {
    EnumAccessDeserializer::new(NamedFields { name, fields })
}

/// The serialized fields of a fault, and its name, which has been read before them.
struct NamedFields<V> {
    name: String,
    fields: V,
}

impl<'de, V: VariantAccess<'de>> EnumAccess<'de> for NamedFields<V> {
    type Error = V::Error;
    type Variant = V;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, V), V::Error> {
        Ok((seed.deserialize(self.name.into_deserializer())?, self.fields))
    }
}
