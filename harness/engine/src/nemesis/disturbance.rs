//! Everything that a plan can do to a system, and when: as JSON, and as one line of text each.
//!
//! `at 1.2s: isolate leader for 300ms`. The text is as stable as the JSON; [`read`](mod@super::read) reads it back.

use std::fmt::{self, Display, Formatter};

use serde::de::{EnumAccess, Error, Visitor};
use serde::{Deserialize, Deserializer, Serialize};

use super::catalogue::unknown_fault;
use super::cue::Cue;
use super::faults::server::ServerFault;
use super::faults::{Family, Fault, FaultDefinition, named_fields};
use super::planned::FaultId;
use super::target::Target;
use super::words::{FaultField, Time};

/// A fault of any kind. In JSON, an object whose only key is the fault's name: `{"pause": {"target": "leader"}}`.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize)]
#[serde(untagged)]
pub enum Disturbance {
    /// A fault that the simulation carries out, for many kinds of systems.
    Common(Fault),
    /// A fault that the machine of a user's server carries out.
    Server(ServerFault),
}

/// A fault and when it happens: one line of a plan.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct PlannedDisturbance {
    /// The number of the fault: unique in the plan, and unchanged when other faults are removed.
    pub id: FaultId,
    /// The beginning of the fault, in milliseconds from the start of the chaos phase. For a fault with a cue, the time from
    /// which events count.
    pub at_ms: u64,
    /// The length of the fault, in milliseconds; at least 1.
    pub for_ms: u64,
    /// The event at which the fault begins. `None`: it begins at `at_ms`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub on: Option<Cue>,
    /// The fault that happens at this time.
    pub fault: Disturbance,
}

impl<F: Into<Fault>> From<F> for Disturbance {
    fn from(fault: F) -> Self {
        Self::Common(fault.into())
    }
}

impl Disturbance {
    /// Returns the fault that has this name in plans, with default values; `None` if the name is unknown.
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

    /// Returns the family under which results count the fault.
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

    /// Returns the words and values that follow the fault's name in a plan, in order.
    pub(super) fn fields(&mut self) -> Vec<FaultField<'_>> {
        match self {
            Self::Common(fault) => fault.fields(),
            Self::Server(fault) => fault.fields(),
        }
    }

    /// Returns all servers that the fault names by role or by index, in the order of its words.
    pub fn targets(&self) -> Vec<Target> {
        self.clone().targets_mut().into_iter().map(|target| *target).collect()
    }

    /// Returns all servers that the fault names by role or by index, to be replaced.
    pub(super) fn targets_mut(&mut self) -> Vec<&mut Target> {
        self.fields().into_iter().flat_map(FaultField::into_targets).collect()
    }

    /// Returns true if a group survives this fault only because its other replicas have the data.
    pub fn needs_replication(&self) -> bool {
        matches!(self, Self::Common(fault) if fault.needs_replication())
    }

    /// Returns the milder faults that shrinking tries in place of this one, the mildest first.
    pub fn milder(&self) -> Vec<Self> {
        self.definition().milder().into_iter().map(Self::Common).collect()
    }
}

impl Display for Disturbance {
    /// Writes the fault as in a plan: `isolate leader, clients reach all`.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(self.name())?;
        self.clone().fields().into_iter().try_for_each(|field| write!(f, "{field}"))
    }
}

impl<'de> Deserialize<'de> for Disturbance {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        deserializer.deserialize_enum("Disturbance", &[], DisturbanceVisitor)
    }
}

/// Reads the name of a fault, and leaves its fields to its family.
struct DisturbanceVisitor;

impl<'de> Visitor<'de> for DisturbanceVisitor {
    type Value = Disturbance;

    fn expecting(&self, f: &mut Formatter<'_>) -> fmt::Result {
        write!(f, r#"a fault, as in {{"pause": {{"target": "leader"}}}}"#)
    }

    fn visit_enum<A: EnumAccess<'de>>(self, access: A) -> Result<Disturbance, A::Error> {
        let (name, fields) = access.variant::<String>()?;
        let known = Disturbance::from_name(&name).ok_or_else(|| A::Error::custom(unknown_fault(&name)))?;
        let fields = named_fields(name, fields);
        match known {
            Disturbance::Common(fault) => {
                Fault::deserialize_as(fault.family(), fields).map(Disturbance::Common)
            }
            Disturbance::Server(_) => ServerFault::deserialize(fields).map(Disturbance::Server),
        }
    }
}

impl PlannedDisturbance {
    /// Returns the end of the fault, in milliseconds from the start of the chaos phase. For a fault with a cue, the earliest
    /// possible end.
    pub fn end_ms(&self) -> u64 {
        self.at_ms.saturating_add(self.for_ms)
    }
}

impl Display for PlannedDisturbance {
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        match &self.on {
            None => write!(f, "at {}", Time(self.at_ms))?,
            Some(cue) if self.at_ms == 0 => write!(f, "on {cue}")?,
            Some(cue) => write!(f, "on {cue} from {}", Time(self.at_ms))?,
        }
        write!(f, ": {} for {}", self.fault, Time(self.for_ms))
    }
}
