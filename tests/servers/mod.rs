//! Unmodified servers. The small servers that these tests run are in `tests/machines`.

#[cfg(unix)]
mod applications;
#[cfg(unix)]
mod basics;
#[cfg(unix)]
mod behaviors;
#[cfg(unix)]
mod blind_checks;
#[cfg(unix)]
mod breakpoints;
mod clients;
mod counterfactuals;
mod determinism;
#[cfg(unix)]
mod diagnosis;
mod disks;
mod exemptions;
#[cfg(unix)]
mod existing_tests;
mod explanations;
mod faults;
mod first_steps;
mod gallery;
#[cfg(unix)]
mod groups;
mod guarantees;
mod hangs_and_crashes;
#[cfg(unix)]
mod hints;
mod idle;
mod known_bugs;
mod ledger;
mod lifecycle;
#[cfg(unix)]
mod linux_parity;
mod machines;
mod maintenance;
mod observation;
mod past_known_bugs;
mod roles;
mod runtimes;
mod search;
mod seeds;
#[cfg(target_os = "linux")]
mod signals;
mod snapshots;
#[cfg(unix)]
mod steps;
#[cfg(unix)]
mod test_commands;
mod traced_writes;
mod true_explanations;
mod unmet;
mod visits;
