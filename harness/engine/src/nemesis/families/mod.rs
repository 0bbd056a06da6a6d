//! Fault definitions, one module per family.
//!
//! To add a fault, add a variant to its family's enum and fix the compile errors; no `match` on a fault in this directory
//! has a wildcard arm. The enums whose names end in `Spec` are internal, and may grow.

#![deny(clippy::wildcard_enum_match_arm)]

pub(super) mod clock;
pub(super) mod cluster;
pub(super) mod disk;
pub(super) mod link;
pub(super) mod partition;
pub(super) mod process;
pub(super) mod server;

use serde::{Deserialize, Serialize};
use strum::IntoStaticStr;

use super::budget::ServiceImpact;
use super::catalogue::FaultKindSpec;
use super::fault_spec::FaultSpec;
use super::model::{Guarantees, Mode, Tolerance, TopologySpec};
use super::steps::{Endpoints, FaultStep};
use super::target::Target;
use super::validate::{FaultCheck, PlanError};
use super::words::FaultField;
use crate::systems::{Capability, SystemDescription};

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

/// Everything that the nemesis needs to know about a fault. The default methods suit most faults.
pub(super) trait FaultDefinition {
    /// Returns the names that select this fault, each with a random generator. Never empty.
    fn kinds(&self) -> Vec<FaultKindSpec>;

    /// Returns the keywords and parameters that follow the fault's name in plan syntax, in order.
    fn fields(&mut self) -> Vec<FaultField<'_>>;

    /// Checks that the fault's parameters are valid for the plan's cluster.
    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError>;

    /// Estimates the fault's impact on the service over `for_ms` milliseconds.
    fn impact(&self, for_ms: u64, topology: &TopologySpec) -> ServiceImpact;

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

    /// Returns what the simulation of a system must be able to do to inject the fault.
    fn capability(&self) -> Capability {
        Capability::Hosts
    }

    /// Returns true if neither `all` nor the fault's family selects it, so that the user must name it.
    fn is_opt_in(&self, _system: &SystemDescription) -> bool {
        false
    }

    /// Returns a version of the fault that is mild enough to last for the whole run, if there is one.
    fn for_whole_run(&self) -> Option<FaultSpec> {
        None
    }

    /// Returns milder faults for the shrinker to try instead of this one, mildest first.
    fn milder(&self) -> Vec<FaultSpec> {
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
