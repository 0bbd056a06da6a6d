//! Fault definitions, one module per family.
//!
//! To add a fault, add a variant to its family's enum and fix the compile errors; no `match` on a fault has a wildcard
//! arm. Then add the fault to `one_of_each` in the nemesis tests.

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
use super::model::{Guarantees, Limits, Mode, Tolerance, Topology};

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
    /// Network partitions between servers, or between clients and servers.
    Partition,
    /// Lost, delayed, duplicated, reordered and corrupted messages.
    Link,
    /// Crashes, pauses and slow servers.
    Process,
    /// Clocks that jump, drift or strobe.
    Clock,
    /// Lost, corrupted and slow disk writes.
    Disk,
    /// Reconfigurations of a sharded cluster.
    Cluster,
}

impl Family {
    /// All fault families, in the order that `squall list faults` prints them.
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
    /// A network partition between servers, or between clients and servers.
    Partition(PartitionFault),
    /// A fault that affects the messages on a set of links.
    Link(LinkFault),
    /// A crash, a pause or a slow server.
    Process(ProcessFault),
    /// Clock skew on one server.
    Clock(ClockFault),
    /// A disk fault on one server.
    Disk(DiskFault),
    /// A reconfiguration of a sharded cluster.
    Cluster(ClusterFault),
}

/// Everything that the nemesis needs to know about a fault. The default methods suit most faults.
pub(super) trait FaultDefinition {
    /// Returns the names that select this fault, each with a random generator. Never empty.
    fn kinds(&self) -> Vec<FaultKind>;

    /// Returns the keywords and parameters that follow the fault's name in plan syntax, in order.
    fn fields(&mut self) -> Vec<FaultField<'_>>;

    /// Checks that the fault's parameters are valid for the plan's cluster.
    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError>;

    /// Estimates the fault's impact on the service over `for_ms` milliseconds.
    fn impact(&self, for_ms: u64, topology: &Topology) -> ServiceImpact;

    /// Returns the steps that inject the fault over `for_ms` milliseconds. Roles must already be resolved to servers.
    fn steps(&self, for_ms: u64, endpoints: &Endpoints) -> Vec<FaultStep>;

    /// Returns whether, and to what extent, a cluster is guaranteed to tolerate the fault.
    fn tolerance(&self, _promises: Guarantees) -> Tolerance {
        Tolerance::Always
    }

    /// Returns true if the fault alone can change what clients observe in this mode.
    fn can_act(&self, _mode: Mode) -> bool {
        true
    }

    /// Returns the server that the fault takes down and the kind of downtime, or `None` unless exactly one is affected.
    fn downtime(&self) -> Option<(Target, Downtime)> {
        None
    }

    /// Returns true if the fault needs only partitions, crashes and network-wide delays. A user's system under turmoil
    /// supports only these faults.
    fn is_basic(&self) -> bool {
        false
    }

    /// Returns a version of the fault that is mild enough to last for the whole run, if there is one.
    fn for_whole_run(&self) -> Option<Fault> {
        None
    }

    /// Returns milder faults for the shrinker to try instead of this one, mildest first.
    fn milder(&self) -> Vec<Fault> {
        Vec::new()
    }
}

/// How a fault takes down its target server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Downtime {
    /// The process is suspended and keeps its state.
    Paused,
    /// The server is down for part of the fault's duration.
    Partial,
    /// The server is down for the fault's whole duration.
    Full,
    /// Like [`Full`](Self::Full), but the server's disk also loses synced records.
    FullAndCorrupted,
}

macro_rules! families {
    ($($family:ident($fault:ident)),*) => {
        $(impl From<$fault> for Fault {
            fn from(fault: $fault) -> Self {
                Self::$family(fault)
            }
        })*

        impl Fault {
            /// Returns one instance of every fault, with default parameters, in listing order.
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

            /// Returns the fault's family-specific definition.
            pub(super) fn definition(&self) -> &dyn FaultDefinition {
                match self {
                    $(Self::$family(fault) => fault,)*
                }
            }

            /// Returns the keywords and parameters that follow the fault's name in plan syntax, in order.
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
    /// Looks up a fault by its plan name and returns it with default parameters, or `None` if the name is unknown.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::one_of_each().into_iter().find(|fault| fault.name() == name)
    }

    /// Returns the fault's target servers, by role or index, in plan syntax order.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().targets_mut().into_iter().map(|target| *target).collect()
    }

    /// Returns mutable references to the fault's target servers.
    pub(super) fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.fields().into_iter().flat_map(FaultField::into_targets).collect()
    }

    /// Returns true if the fault needs only partitions, crashes and network-wide delays, so that a user's system under
    /// turmoil supports it.
    pub fn is_basic(&self) -> bool {
        self.definition().is_basic()
    }

    /// Returns true if the fault alone can change what clients observe on this cluster.
    pub(super) fn can_act(&self, topology: &Topology) -> bool {
        // A user's software may write no files and use only TCP, which masks duplication and corruption.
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

    /// Returns true if the fault kills a server, which then restarts without its in-memory state.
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

    /// Returns true if the fault is protocol-independent: it does not refer to message kinds, records or groups.
    pub fn suits_any_software(&self) -> bool {
        !matches!(
            self,
            Self::Link(LinkFault::Filter { .. }) | Self::Disk(DiskFault::Truncate { .. }) | Self::Cluster(_)
        )
    }

    /// Returns true if a replica group can survive this fault only by relying on the other replicas' copies of the
    /// data.
    pub fn needs_replication(&self) -> bool {
        self.definition().tolerance(Limits::inside(Mode::Sharded).guarantees()) == Tolerance::Minority
    }

    /// Returns milder faults for the shrinker to try instead of this one, mildest first.
    pub fn milder(&self) -> Vec<Self> {
        self.definition().milder()
    }
}

/// Returns a deserializer that recombines a fault's already consumed name with its remaining fields.
pub(super) fn named_fields<'de, V: VariantAccess<'de>>(
    name: String,
    fields: V,
) -> impl Deserializer<'de, Error = V::Error> {
    EnumAccessDeserializer::new(NamedFields { name, fields })
}

/// A fault's already consumed name, and its fields that remain to be deserialized.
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
