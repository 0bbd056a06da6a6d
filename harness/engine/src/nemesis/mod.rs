//! The nemesis injects faults into the system under test, as in Jepsen.
//!
//! A plan is a list of timed faults, generated from a seed before the run or read from a file. The nemesis executes it
//! against a `FaultSurface`, its only interface to the system. The nemesis uses no randomness and no clock, so the same
//! plan on the same system produces the same run.

mod aliases;
pub mod budget;
pub mod catalogue;
mod draw;
mod ending_event;
mod exclusions;
mod exemptions;
mod families;
mod fault_spec;
pub mod generate;
pub mod interpreter;
mod line;
pub mod model;
mod trigger_spec;

mod patterns;
pub mod planned;
pub mod read;
mod selection;
mod server_names;
mod shard_patterns;
mod steps;
pub mod surface;
pub mod target;
pub mod trigger;
pub mod validate;
mod view_patterns;
mod words;

pub use aliases::aliases;
pub use catalogue::{SelectionError, list};
pub use draw::PARTIES;
pub(crate) use exemptions::Exemptions;
pub use families::Family;
pub use families::cluster::ClusterChange;
pub use families::process::DiskLoss;
pub(crate) use interpreter::{FaultChange, Interpreter};
pub use model::{Limits, Mode, REPORTED, SHARD_GROUPS, Tolerance, ToleratedCorruption};
pub use model::{PRIMARY_BACKUP_NODES_MIN, SHARDED_NODES_MIN};
pub use planned::FaultId;
pub use read::ReadError;
pub(crate) use steps::links;
pub(crate) use surface::{ClockChangeSpec, FaultSurface, LinkEffectSpec};
pub use surface::{Endpoint, StreamEffect};
pub use target::{ClientSide, Links, Target};
pub use trigger::{FiredTrigger, TriggerPhase};
pub use validate::{DRIFT_PPM_MAX, FAULTS_MAX, PlanError};
pub use words::Bandwidth;
pub use {
    catalogue::FaultKindSpec,
    draw::length_ms as log_uniform,
    ending_event::EndingEvent,
    families::clock::ClockFaultSpec,
    families::cluster::ClusterFaultSpec,
    families::disk::{DiskEffectSpec, DiskFaultSpec},
    families::link::LinkFaultSpec,
    families::partition::PartitionFaultSpec,
    families::process::ProcessFaultSpec,
    families::server::{Action, ServerFault},
    fault_spec::{FaultSpec, PlannedFaultSpec},
    generate::generate_fault_plan,
    model::TopologySpec,
    model::{AFTER_CRASH_POINT, AFTER_NEW_CRASH_POINT, BEFORE_CRASH_POINT, PAGE_CROSSED, VALUE_RECEIVED},
    model::{OPERATOR_DONE, RENAMED, REPLY_DURING_SYNC, SYNC_AFTER_STALL, SYNC_BEGUN, WRITE_ACKNOWLEDGED},
    read::{WrittenPlan, read_named_plan, read_plan},
    selection::{FaultName, FaultSelection},
    server_names::ServerNames,
    trigger::NTH_MAX,
    trigger_spec::{TriggerEvent, TriggerSpec},
    validate::check_plan,
};

#[cfg(test)]
mod tests;
