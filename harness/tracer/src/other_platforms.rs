//! Stubs for platforms that do not support tracing. Launching a program always fails.
//!
//! The stubs let dependent crates compile without platform conditions. Types that wrap [`Infallible`] cannot be
//! constructed, so only the signatures of their methods are listed.

#![expect(missing_docs, reason = "the items are documented in the Linux implementation")]

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use squall_model::code_coverage::CodeCoverage;

use crate::{
    AbsentCall, Command, CrashPoint, Cutoff, DiskConditions, DiskError, DiskRules, End, FileCorruption,
    LaunchError, Loss, MachineActivity, Preemption, Spared, SpinLoop, Stalls, Tearing, Traffic, Wait,
};

/// Defines public methods for a type that cannot be constructed.
macro_rules! unreachable_methods {
    ($($(#[$attribute:meta])* fn $name:ident $parameters:tt $(-> $result:ty)?;)*) => {
        $(
            $(#[$attribute])*
            #[allow(unused_variables, clippy::allow_attributes, reason = "only some methods have arguments")]
            pub fn $name $parameters $(-> $result)? {
                unreachable!("this type cannot be constructed on this platform")
            }
        )*
    };
}

fn unsupported_platform() -> LaunchError {
    LaunchError::Untraceable("it needs Linux on x86-64 or aarch64".into())
}

pub const DATA_DIRECTORY: &str = "/squall/data";

#[derive(Debug, Default)]
pub struct CoverageCollector(());

impl CoverageCollector {
    pub fn stop(&self) {}

    pub fn has_stopped(&self) -> bool {
        false
    }

    pub fn coverage(&self) -> CodeCoverage {
        CodeCoverage::default()
    }
}

#[derive(Clone, Debug)]
pub struct HostFiles(());

impl HostFiles {
    pub fn new(_commands: &[Command]) -> Self {
        Self(())
    }
}

#[derive(Clone, Debug, Default)]
pub struct Routes(());

impl Routes {
    pub fn reserve(&self, _node: u32, _port: u16) {}

    pub fn note_time_wait(&self, _port: u16, _until_ns: u64) {}

    pub fn end_time_waits(&self) {}

    pub fn forward_localhost(&self, _gateway: std::net::Ipv4Addr) {}

    pub fn balance(&self, _port: u16, _nic: Option<&NetworkInterface>) {}

    pub fn has_listened(&self, _node: u32, _port: Option<u16>) -> bool {
        false
    }

    pub fn listener_count(&self, _node: u32) -> u64 {
        0
    }

    pub fn is_only_local(&self, _port: u16) -> bool {
        false
    }

    pub fn deliver(_from: SocketAddr, _to: SocketAddr, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

#[derive(Clone, Debug)]
pub struct NetworkInterface(Infallible);

impl NetworkInterface {
    pub fn new(_address: Ipv4Addr) -> Result<Self, LaunchError> {
        Err(unsupported_platform())
    }

    pub fn enter<R>(&self, _act: impl FnOnce() -> R) -> R {
        match self.0 {}
    }

    unreachable_methods! {
        fn send(&self, packet: &[u8]) -> io::Result<()>;
        fn receive(&self) -> io::Result<Vec<Vec<u8>>>;
        fn keepalive_s(&self, local: SocketAddr, remote: SocketAddr) -> Option<u64>;
        fn user_timeout_ms(&self, local: SocketAddr, remote: SocketAddr) -> Option<u64>;
        fn time_out(&self, local: SocketAddr, remote: SocketAddr);
    }
}

#[derive(Clone, Debug)]
pub struct Sandbox(Infallible);

impl Sandbox {
    pub fn new(_name: &str, _files: &HostFiles) -> Result<Self, LaunchError> {
        Err(unsupported_platform())
    }

    pub fn in_current_network(name: &str, files: &HostFiles, _disk_bytes: u64) -> Result<Self, LaunchError> {
        Self::new(name, files)
    }

    pub fn shared_storage(_volumes: &[crate::SharedVolume], _disk_bytes: u64) -> Result<Self, LaunchError> {
        Err(unsupported_platform())
    }

    pub fn shared_storage_with(
        volumes: &[crate::SharedVolume],
        _options: &crate::ContainerOptions,
        disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        Self::shared_storage(volumes, disk_bytes)
    }

    pub fn container_with(
        name: &str,
        files: &crate::ContainerFiles,
        _options: &crate::ContainerOptions,
        storage: Option<Self>,
        disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        Self::container(name, files, storage, disk_bytes)
    }

    pub fn container(
        name: &str,
        _files: &crate::ContainerFiles,
        _storage: Option<Self>,
        _disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        Self::new(name, &HostFiles::new(&[]))
    }

    unreachable_methods! {
        fn reset_container(&self) -> io::Result<()>;
        fn reuse_process_ids(&self) -> io::Result<()>;
        fn lose_power(&self, seed: u64, tearing: Tearing) -> io::Result<()>;
        fn take_losses(&self) -> Vec<(String, String)>;
        fn take_lost_changes(&self) -> Vec<Loss>;
        fn take_file_values(&self, is_thorough: bool) -> io::Result<Vec<crate::FileValues>>;
        fn spare(&self, changes: Spared);
        fn assume_fsyncs(&self, patterns: &[String]) -> io::Result<()>;
        fn matched_patterns(&self) -> Vec<String>;
        fn recount_crash_points(&self);
        fn take_crash_points(&self) -> Vec<CrashPoint>;
        fn take_waits(&self) -> Vec<Wait>;
        fn take_disk_error(&self) -> Option<DiskError>;
        fn settle_disk(&self, rules: DiskRules) -> io::Result<()>;
        fn corrupt_disk(&self, seed: u64, corruption: FileCorruption) -> io::Result<Option<String>>;
        fn set_disk_conditions(&self, conditions: DiskConditions);
        fn has_failed_sync(&self, fault: u64) -> bool;
        fn take_page_crossing(&self) -> bool;
        fn has_torn_write(&self) -> bool;
        fn set_stalls(&self, stalls: Option<Stalls>);
        fn take_activity(&self) -> MachineActivity;
        fn describe_nic(&self, address: Ipv4Addr) -> io::Result<()>;
        fn name_hosts(&self, hosts: &str) -> io::Result<()>;
        fn path(&self, inside: &Path) -> PathBuf;
        fn write_back_expired(&self) -> io::Result<()>;
        fn write_back_disk(&self) -> io::Result<()>;
    }
}

#[derive(Debug)]
pub struct Program(Infallible);

impl Program {
    pub fn launch(_: &Command, _seed: u64, _now_ns: u64) -> Result<Self, LaunchError> {
        Err(unsupported_platform())
    }

    pub fn launch_on(machine: &Sandbox, _: &Command, _seed: u64, _now_ns: u64) -> Result<Self, LaunchError> {
        match machine.0 {}
    }

    unreachable_methods! {
        fn run(&mut self, now_ns: u64);
        fn next_deadline_ns(&self) -> Option<u64>;
        fn end(&self) -> Option<&End>;
        fn write_input(&mut self, bytes: &[u8]);
        fn output_order(&self) -> Vec<[usize; 2]>;
        fn take_output(&mut self) -> Vec<u8>;
        fn take_errors(&mut self) -> Vec<u8>;
        fn set_wall_offset_ns(&mut self, offset_ns: i64);
        fn join_network(&mut self, routes: &Routes, node: u32, relay: u16);
        fn join_own_network(&mut self, routes: &Routes, node: u32, nic: &NetworkInterface);
        fn take_traffic(&mut self) -> Vec<Traffic>;
        fn redirect_connections(&mut self, ports: Vec<u16>, to: u16);
        fn track_disk(&mut self, sync_ns: std::ops::RangeInclusive<u64>);
        fn log_calls(&mut self);
        fn take_logged_calls(&mut self) -> Vec<crate::LoggedCall>;
        fn take_connections(&mut self) -> Vec<u16>;
        fn was_interrupted(&self) -> bool;
        fn unsupported(&self) -> Option<&str>;
        fn digest(&self) -> u64;
        fn turns(&self) -> u64;
        fn stops(&self) -> u64;
        fn preemption(&self) -> Option<&Preemption>;
        fn cutoff(&self) -> Option<&Cutoff>;
        fn absent_call(&self) -> Option<AbsentCall>;
        fn files_read(&self) -> &[PathBuf];
        fn expect_loops(&mut self, loops: &[SpinLoop]);
        fn limit_output(&mut self, bytes: u64);
        fn become_main(&self) -> io::Result<()>;
        fn allow_background(&mut self, is_allowed: bool);
        fn allow_stalls(&mut self);
        fn set_breakpoints(&mut self, coverage: Option<Arc<CoverageCollector>>, allows_stalls: bool);
        fn measures_coverage(&self) -> bool;
        fn describe_spans(&mut self);
        fn report_crash_points(&mut self, halts: bool);
        fn skip_stalls(&mut self, skips: bool);
        fn signal(&mut self, signal: i32);
        fn give_to_debugger(&mut self) -> Vec<u32>;
        fn waiting_threads(&self) -> Vec<crate::WaitingThreads>;
        fn request_thread_dumps(&mut self) -> String;
        fn ignore_crash_points(&mut self);
        fn reseed(&mut self, key: u64);
    }
}

pub fn isolate_network() -> Result<(), LaunchError> {
    Err(unsupported_platform())
}

pub fn take_cpu_time() -> Duration {
    Duration::ZERO
}

pub fn gain_network_rights() {}

pub fn maps_all_users() -> bool {
    true
}

pub fn copy_bind_source(
    _source: &Path,
    _access: &crate::BindAccess,
    _layer: &Path,
) -> io::Result<crate::HostCopy> {
    Err(io::ErrorKind::Unsupported.into())
}

pub fn widen<T>(_socket: &T) {}

pub fn settle_network() {}

#[derive(Debug)]
pub struct MachineConfig {
    pub machines: Vec<Sandbox>,
    pub nics: Vec<NetworkInterface>,
    pub routes: Vec<Routes>,
}

#[derive(Debug)]
pub struct Snapshot(Infallible);

impl Snapshot {
    pub fn take(_: &MachineConfig, _: &[&Program], _bytes_max: u64) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    unreachable_methods! {
        fn bytes(&self) -> u64;
        fn resume(&self) -> io::Result<(MachineConfig, Vec<Program>)>;
    }
}
