//! The faults that a plan can contain, with their timing and their JSON and one-line text formats.
//!
//! The text format, as in `at 1.2s: isolate leader for 300ms`, is as stable as the JSON. [`read`](mod@super::read)
//! parses it.

use std::fmt::{self, Display, Formatter};

use serde::de::value::EnumAccessDeserializer;
use serde::de::{DeserializeSeed, EnumAccess, Error, IntoDeserializer, VariantAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize};
use strum::IntoEnumIterator;

use super::catalogue::unknown_fault;
use super::families::clock::ClockFaultSpec;
use super::families::cluster::ClusterFaultSpec;
use super::families::disk::DiskFaultSpec;
use super::families::link::LinkFaultSpec;
use super::families::partition::PartitionFaultSpec;
use super::families::process::ProcessFaultSpec;
use super::families::server::ServerFault;
use super::families::{Family, FaultDefinition};
use super::model::{Limits, Mode, Tolerance, TopologySpec};
use super::planned::FaultId;
use super::target::Target;
use super::trigger_spec::TriggerSpec;
use super::words::{FaultField, Time};
use crate::systems::Capability;

/// A fault of any family. In JSON, an object whose only key is the fault's name: `{"pause": {"target": "leader"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum FaultSpec {
    /// A network partition between servers, or between clients and servers.
    Partition(PartitionFaultSpec),
    /// A fault that affects the messages on a set of links.
    Link(LinkFaultSpec),
    /// A crash, a pause or a slow server.
    Process(ProcessFaultSpec),
    /// Clock skew on one server.
    Clock(ClockFaultSpec),
    /// A disk fault on one server.
    Disk(DiskFaultSpec),
    /// A reconfiguration of a sharded cluster.
    Cluster(ClusterFaultSpec),
    /// An operator action, performed on the machine of a user's server.
    Server(ServerFault),
}

/// A fault and when it happens: one line of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedFaultSpec {
    /// The fault's id, which is unique in the plan and does not change when other faults are removed.
    pub id: FaultId,
    /// The start time, in milliseconds since the chaos phase began. For a fault with a trigger, this is when the
    /// trigger starts counting events.
    pub at_ms: u64,
    /// The duration of the fault, in milliseconds; at least 1.
    pub for_ms: u64,
    /// The event that triggers the fault. If `None`, the fault starts at `at_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<TriggerSpec>,
    /// The fault to inject.
    pub fault: FaultSpec,
}

macro_rules! families {
    ($($variant:ident($fault:ident) in $family:ident,)*) => {
        $(impl From<$fault> for FaultSpec {
            fn from(fault: $fault) -> Self {
                Self::$variant(fault)
            }
        })*

        impl FaultSpec {
            /// Returns one instance of every fault, with default parameters, in listing order.
            pub(super) fn one_of_each() -> Vec<Self> {
                let mut faults = Vec::new();
                $(faults.extend($fault::iter().map(Self::from));)*
                faults
            }

            /// Returns the name of the fault in plans, JSON and reports, such as `crash`.
            pub fn name(&self) -> &'static str {
                match self {
                    $(Self::$variant(fault) => fault.into(),)*
                }
            }

            /// Returns the family that the fault is counted under in results.
            pub fn family(&self) -> Family {
                match self {
                    $(Self::$variant(_) => Family::$family,)*
                }
            }

            /// Returns the fault's family-specific definition.
            pub(super) fn definition(&self) -> &dyn FaultDefinition {
                match self {
                    $(Self::$variant(fault) => fault,)*
                }
            }

            /// Returns the keywords and parameters that follow the fault's name in plan syntax, in order.
            pub(super) fn fields(&mut self) -> Vec<FaultField<'_>> {
                match self {
                    $(Self::$variant(fault) => fault.fields(),)*
                }
            }

            /// Deserializes a fault of the same family as this one.
            fn deserialize_alike<'de, D: Deserializer<'de>>(&self, fields: D) -> Result<Self, D::Error> {
                match self {
                    $(Self::$variant(_) => $fault::deserialize(fields).map(Self::from),)*
                }
            }
        }
    };
}

families! {
    Partition(PartitionFaultSpec) in Partition,
    Link(LinkFaultSpec) in Link,
    Process(ProcessFaultSpec) in Process,
    Clock(ClockFaultSpec) in Clock,
    Disk(DiskFaultSpec) in Disk,
    Cluster(ClusterFaultSpec) in Cluster,
    Server(ServerFault) in Process,
}

impl FaultSpec {
    /// Looks up a fault by its plan name and returns it with default parameters, or `None` if the name is unknown.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        Self::one_of_each().into_iter().find(|fault| fault.name() == name)
    }

    /// Returns the fault's target servers, by role or index, in plan syntax order.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().targets_mut().into_iter().map(|target| *target).collect()
    }

    /// Returns mutable references to the fault's target servers.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.fields().into_iter().flat_map(FaultField::into_targets).collect()
    }

    /// Returns what the simulation of a system must be able to do to inject the fault.
    pub fn capability(&self) -> Capability {
        self.definition().capability()
    }

    /// Returns the event that ends the fault before its time, if it has one.
    pub(super) fn until(&self) -> Option<&TriggerSpec> {
        if let Self::Link(LinkFaultSpec::Hold { until, .. }) = self { until.as_deref() } else { None }
    }

    /// Says what a user's software must do for the fault to act, unless that is obvious.
    pub(crate) fn requirement(&self) -> Option<&'static str> {
        match self {
            Self::Link(LinkFaultSpec::Duplication { .. } | LinkFaultSpec::Corruption { .. }) => {
                Some("it needs datagrams on its links, because TCP hides it")
            }
            Self::Link(LinkFaultSpec::Hold { .. }) => Some("too few messages crossed its links"),
            Self::Link(LinkFaultSpec::Reset { .. }) => Some("no TCP connection was open on its links"),
            Self::Link(LinkFaultSpec::ResetOne { .. }) => Some("too few messages crossed its links on TCP"),
            Self::Link(LinkFaultSpec::Slice { .. }) => Some("no program received TCP data on its links"),
            Self::Link(LinkFaultSpec::Bandwidth { .. }) => Some("no TCP data crossed its links"),
            Self::Disk(_) => Some("it needs a server that uses its disk at that time"),
            _ => None,
        }
    }

    /// Returns true if the fault alone can change what clients observe on this cluster.
    pub(super) fn can_act(&self, topology: &TopologySpec) -> bool {
        let is_of_disk = matches!(self, Self::Disk(_));
        // A user's software may write no files, use only TCP, which masks duplication and corruption, or use no TCP.
        let is_hidden = is_of_disk
            || self.capability() == Capability::Connections
            || matches!(
                self,
                Self::Link(LinkFaultSpec::Duplication { .. } | LinkFaultSpec::Corruption { .. })
            );
        self.definition().can_act(topology.mode)
            && !(is_hidden && topology.system.may_hide_faults)
            && !(is_of_disk && topology.system.has_machines)
    }

    /// Returns true if the fault stops a server, or cuts it off from others.
    pub(crate) fn is_outage(&self) -> bool {
        self.family() == Family::Partition || self.definition().downtime().is_some()
    }

    /// Returns true if the fault kills a server, which then restarts without its in-memory state.
    pub(super) fn restarts_servers(&self) -> bool {
        matches!(
            self,
            Self::Process(
                ProcessFaultSpec::Crash { .. }
                    | ProcessFaultSpec::CrashLoop { .. }
                    | ProcessFaultSpec::CrashAll { .. }
                    | ProcessFaultSpec::RollingRestart { .. }
            )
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

impl Display for FaultSpec {
    /// Formats the fault in plan syntax: `isolate leader, clients reach all`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        self.clone().fields().into_iter().try_for_each(|field| write!(f, "{field}"))
    }
}

impl<'de> Deserialize<'de> for FaultSpec {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("FaultSpec", &[], FaultSpecVisitor)
    }
}

/// Deserializes a fault's name, then delegates its fields to the fault's family.
struct FaultSpecVisitor;

impl<'de> Visitor<'de> for FaultSpecVisitor {
    type Value = FaultSpec;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, r#"a fault, as in {{"pause": {{"target": "leader"}}}}"#)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<FaultSpec, A::Error> {
        let (name, fields) = access.variant::<String>()?;
        let known = FaultSpec::from_name(&name).ok_or_else(|| A::Error::custom(unknown_fault(&name)))?;
        known.deserialize_alike(EnumAccessDeserializer::new(NamedFields { name, fields }))
    }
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

impl PlannedFaultSpec {
    /// Returns the triggers that start and end the fault.
    pub fn triggers(&self) -> impl Iterator<Item = &TriggerSpec> {
        self.on.iter().chain(self.fault.until())
    }

    /// Returns the fault's end time, in milliseconds since the chaos phase began. For a fault with a trigger, this is
    /// the earliest possible end.
    pub fn end_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

impl Display for PlannedFaultSpec {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.on {
            None => write!(f, "at {}", Time(self.at_ms))?,
            Some(trigger) if self.at_ms == 0 => write!(f, "on {trigger}")?,
            Some(trigger) => write!(f, "on {trigger} from {}", Time(self.at_ms))?,
        }
        write!(f, ": {} for {}", self.fault, Time(self.for_ms))
    }
}
