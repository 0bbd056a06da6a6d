//! Rust systems under test: tokio code and sans-IO nodes.

#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
mod confinement;
mod custom_operations;
mod divergence;
mod effects;
mod panics;
mod recorded_objects;
mod recorder;
mod sans_io;
#[cfg(all(target_os = "linux", target_env = "gnu", not(target_feature = "crt-static")))]
mod scenarios;
mod systems;
