//! The faults that a plan can contain, with their timing and their JSON and one-line text formats.
//!
//! The text format, as in `at 1.2s: isolate leader for 300ms`, is as stable as the JSON. [`read`](mod@super::read)
//! parses it.

use std::fmt::{self, Display, Formatter};

use serde::de::{EnumAccess, Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::catalogue::unknown_fault;
use super::faults::server::ServerFault;
use super::faults::{Family, Fault, FaultDefinition, named_fields};
use super::planned::FaultId;
use super::target::Target;
use super::trigger_spec::TriggerSpec;
use super::words::{FaultField, Time};

/// A fault of any kind. In JSON, an object whose only key is the fault's name: `{"pause": {"target": "leader"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum FaultSpec {
    /// A fault that the simulator injects. These apply to many kinds of system.
    Common(Fault),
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

impl<F: Into<Fault>> From<F> for FaultSpec {
    fn from(fault: F) -> Self {
        Self::Common(fault.into())
    }
}

impl FaultSpec {
    /// Looks up a fault by its plan name and returns it with default parameters, or `None` if the name is unknown.
    pub(super) fn from_name(name: &str) -> Option<Self> {
        let of_servers = || ServerFault::one_of_each().find(|fault| fault.name() == name).map(Self::Server);
        Fault::from_name(name).map(Self::Common).or_else(of_servers)
    }

    /// Returns the name of the fault in plans, JSON and reports, such as `crash`.
    pub fn name(&self) -> &'static str {
        match self {
            Self::Common(fault) => fault.name(),
            Self::Server(fault) => fault.name(),
        }
    }

    /// Returns the family that the fault is counted under in results.
    pub fn family(&self) -> Family {
        match self {
            Self::Common(fault) => fault.family(),
            Self::Server(_) => Family::Process,
        }
    }

    pub(super) fn definition(&self) -> &dyn FaultDefinition {
        match self {
            Self::Common(fault) => fault.definition(),
            Self::Server(fault) => fault,
        }
    }

    /// Returns the keywords and parameters that follow the fault's name in plan syntax, in order.
    pub(super) fn fields(&mut self) -> Vec<FaultField<'_>> {
        match self {
            Self::Common(fault) => fault.fields(),
            Self::Server(fault) => fault.fields(),
        }
    }

    /// Returns the fault's target servers, by role or index, in plan syntax order.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().targets_mut().into_iter().map(|target| *target).collect()
    }

    /// Returns mutable references to the fault's target servers.
    pub fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.fields().into_iter().flat_map(FaultField::into_targets).collect()
    }

    /// Returns true if a replica group can survive this fault only by relying on the other replicas' copies of the
    /// data.
    pub fn needs_replication(&self) -> bool {
        matches!(self, Self::Common(fault) if fault.needs_replication())
    }

    /// Returns milder faults for the shrinker to try instead of this one, mildest first.
    pub fn milder(&self) -> Vec<Self> {
        self.definition().milder().into_iter().map(Self::Common).collect()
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
        let fields = named_fields(name, fields);
        match known {
            FaultSpec::Common(fault) => Fault::deserialize_as(fault.family(), fields).map(FaultSpec::Common),
            FaultSpec::Server(_) => ServerFault::deserialize(fields).map(FaultSpec::Server),
        }
    }
}

impl PlannedFaultSpec {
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
