//! The built-in cluster: its workloads, faults, simulators and model checking.

mod explore;
mod fault_effects;
mod golden;
mod main_job;
mod recovery;
mod regressions;
mod requirements;
mod sharded;
mod simulators;
mod vacuity;
mod workloads;
