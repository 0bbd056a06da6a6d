//! Stubs for platforms that do not support tracing. Launching a program always fails.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::{
    Command, CrashPoint, Cutoff, DiskConditions, DiskError, DiskRules, End, FileCorruption, LaunchError,
    Loss, MachineActivity, Preemption, Spared, SpinLoop, Stalls, Tearing, Traffic, Wait,
};

/// Copies of a program's fsynced files. Cannot be constructed on this platform.
#[derive(Clone, Debug)]
pub struct SyncedFiles(Infallible);

impl SyncedFiles {
    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_directory: &Path) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Resets the files to their last fsynced contents.
    ///
    /// # Errors
    ///
    /// Never, because this type cannot be constructed on this platform.
    pub fn restore(&self, _surviving: &dyn Fn(&Path, u64) -> u64) -> io::Result<()> {
        match self.0 {}
    }
}

/// The server's data directory inside the sandbox.
pub const DATA_DIRECTORY: &str = "/squall/data";

/// The host files that are visible in sandboxes.
#[derive(Clone, Debug)]
pub struct HostFiles(());

impl HostFiles {
    /// Returns an empty set on this platform.
    pub fn new(_commands: &[Command]) -> Self {
        Self(())
    }
}

/// Maps socket addresses to nodes. Always empty on this platform.
#[derive(Clone, Debug, Default)]
pub struct Routes(());

impl Routes {
    /// Does nothing on this platform.
    pub fn reserve(&self, _node: u32, _port: u16) {}

    /// Does nothing on this platform.
    pub fn note_time_wait(&self, _port: u16, _until_ns: u64) {}

    /// Does nothing on this platform.
    pub fn end_time_waits(&self) {}

    /// Returns false, because no program runs in simulated time on this platform.
    pub fn has_listened(&self, _node: u32, _port: Option<u16>) -> bool {
        false
    }

    /// Returns false, because no program runs in simulated time on this platform.
    pub fn is_only_local(&self, _port: u16) -> bool {
        false
    }

    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn deliver(_from: SocketAddr, _to: SocketAddr, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// A machine's network interface. Cannot be constructed on this platform.
#[derive(Clone, Debug)]
pub struct NetworkInterface(Infallible);

impl NetworkInterface {
    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_address: Ipv4Addr) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// Runs a closure inside the machine's network namespace.
    pub fn enter<R>(&self, _act: impl FnOnce() -> R) -> R {
        match self.0 {}
    }

    /// Delivers a packet to the machine.
    ///
    /// # Errors
    ///
    /// Never, because there is no such device on this platform.
    pub fn send(&self, _packet: &[u8]) -> io::Result<()> {
        match self.0 {}
    }

    /// Returns the packets that the machine has sent.
    ///
    /// # Errors
    ///
    /// Never, because there is no such device on this platform.
    pub fn receive(&self) -> io::Result<Vec<Vec<u8>>> {
        match self.0 {}
    }
}

/// A sandbox. Cannot be constructed on this platform.
#[derive(Clone, Debug)]
pub struct Sandbox(Infallible);

impl Sandbox {
    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_name: &str, _files: &HostFiles) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn in_current_network(name: &str, files: &HostFiles, _disk_bytes: u64) -> Result<Self, LaunchError> {
        Self::new(name, files)
    }

    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn container(
        name: &str,
        _files: &crate::ContainerFiles,
        _disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        Self::new(name, &HostFiles::new(&[]))
    }

    /// Simulates a power loss and reboots.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn lose_power(&self, _seed: u64, _tearing: Tearing) -> io::Result<()> {
        match self.0 {}
    }

    /// Returns descriptions of the file changes lost in the most recent power loss.
    pub fn take_losses(&self) -> Vec<(String, String)> {
        match self.0 {}
    }

    /// Returns the file changes lost in the most recent power loss.
    pub fn take_lost_changes(&self) -> Vec<Loss> {
        match self.0 {}
    }

    /// Exempts the given changes from all future power losses.
    pub fn spare(&self, _changes: Spared) {
        match self.0 {}
    }

    /// Returns the crash points reached since the last call.
    pub fn take_crash_points(&self) -> Vec<CrashPoint> {
        match self.0 {}
    }

    /// Returns the thread stalls and fsync waits since the last call.
    pub fn take_waits(&self) -> Vec<Wait> {
        match self.0 {}
    }

    /// Returns the first error caused by a disk fault since the last call.
    pub fn take_disk_error(&self) -> Option<DiskError> {
        match self.0 {}
    }

    /// Makes all files durable and sets the durability rules.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn settle_disk(&self, _rules: DiskRules) -> io::Result<()> {
        match self.0 {}
    }

    /// Makes all pending disk changes durable.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    #[doc(hidden)]
    pub fn write_back_disk(&self) -> io::Result<()> {
        match self.0 {}
    }

    /// Corrupts files on the disk.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn corrupt_disk(&self, _seed: u64, _corruption: FileCorruption) -> io::Result<Option<String>> {
        match self.0 {}
    }

    /// Sets the active disk faults.
    pub fn set_disk_conditions(&self, _conditions: DiskConditions) {
        match self.0 {}
    }

    /// Returns true if this one-shot fsync fault has fired.
    pub fn has_failed_sync(&self, _fault: u64) -> bool {
        match self.0 {}
    }

    /// Sets the fault that stalls threads.
    pub fn set_stalls(&self, _stalls: Option<Stalls>) {
        match self.0 {}
    }

    /// Returns the events on the machine since the last call.
    pub fn take_activity(&self) -> MachineActivity {
        match self.0 {}
    }

    /// Adds a network interface to `/sys/class/net`.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn describe_nic(&self, _address: Ipv4Addr) -> io::Result<()> {
        match self.0 {}
    }

    /// Replaces the machine's `/etc/hosts`.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn name_hosts(&self, _hosts: &str) -> io::Result<()> {
        match self.0 {}
    }

    /// Translates a path inside the sandbox into one that this process can open.
    pub fn path(&self, _inside: &Path) -> PathBuf {
        match self.0 {}
    }
}

/// A program that runs in simulated time. Cannot be constructed on this platform.
#[derive(Debug)]
pub struct Program(Infallible);

impl Program {
    /// Returns the first nondeterministic preemption, if any.
    #[doc(hidden)]
    pub fn preemption(&self) -> Option<&Preemption> {
        match self.0 {}
    }

    /// Returns why the tracer killed the program, if the program itself had not failed.
    #[doc(hidden)]
    pub fn cutoff(&self) -> Option<&Cutoff> {
        match self.0 {}
    }

    /// Returns the name of an unavailable system call that the program tried to use.
    #[doc(hidden)]
    pub fn absent_call(&self) -> Option<&'static str> {
        match self.0 {}
    }

    /// Returns the files that the program has read.
    #[doc(hidden)]
    pub fn files_read(&self) -> &[PathBuf] {
        match self.0 {}
    }

    /// Registers known spin loops, in which threads will yield.
    #[doc(hidden)]
    pub fn expect_loops(&mut self, _loops: &[SpinLoop]) {
        match self.0 {}
    }

    /// Limits the number of bytes that the program may write to stdout and stderr.
    #[doc(hidden)]
    pub fn limit_output(&mut self, _bytes: u64) {
        match self.0 {}
    }

    /// Sets whether the program may daemonize.
    #[doc(hidden)]
    pub fn allow_background(&mut self, _is_allowed: bool) {
        match self.0 {}
    }

    /// Enables thread stalls.
    #[doc(hidden)]
    pub fn allow_stalls(&mut self) {
        match self.0 {}
    }

    /// Reports every stall and fsync with a stack trace.
    #[doc(hidden)]
    pub fn describe_spans(&mut self) {
        match self.0 {}
    }

    /// Starts reporting the program's crash points to its machine.
    #[doc(hidden)]
    pub fn report_crash_points(&mut self, _halts: bool) {
        match self.0 {}
    }

    /// Sets whether sampled stalls are skipped.
    #[doc(hidden)]
    pub fn skip_stalls(&mut self, _skips: bool) {
        match self.0 {}
    }

    /// Sends a signal to the program's main process.
    #[doc(hidden)]
    pub fn signal(&mut self, _signal: i32) {
        match self.0 {}
    }

    /// Detaches from the program so that a debugger can attach.
    #[doc(hidden)]
    pub fn give_to_debugger(&mut self) -> Vec<u32> {
        match self.0 {}
    }

    /// A stub that always fails on this platform.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn launch(_: &Command, _seed: u64, _now_ns: u64) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// Launches a program in a sandbox.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn launch_on(machine: &Sandbox, _: &Command, _seed: u64, _now_ns: u64) -> Result<Self, LaunchError> {
        match machine.0 {}
    }

    /// Runs the program until all its threads are blocked.
    pub fn run(&mut self, _now_ns: u64) {
        match self.0 {}
    }

    /// Returns the time at which the program next wakes without new input.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        match self.0 {}
    }

    /// Returns how the program terminated.
    pub fn end(&self) -> Option<&End> {
        match self.0 {}
    }

    /// Adds bytes to the program's standard input.
    pub fn write_input(&mut self, _bytes: &[u8]) {
        match self.0 {}
    }

    /// Returns what the program has written to its standard output since the last call.
    pub fn take_output(&mut self) -> Vec<u8> {
        match self.0 {}
    }

    /// Returns what the program has written to its standard error since the last call.
    pub fn take_errors(&mut self) -> Vec<u8> {
        match self.0 {}
    }

    /// Sets the offset of the wall clock.
    pub fn set_wall_offset_ns(&mut self, _offset_ns: i64) {
        match self.0 {}
    }

    /// Attaches the program to a node in a shared network.
    pub fn join_network(&mut self, _routes: &Routes, _node: u32, _relay: u16) {
        match self.0 {}
    }

    /// Attaches the program to a node that has its own network namespace.
    pub fn join_own_network(&mut self, _routes: &Routes, _node: u32, _nic: &NetworkInterface) {
        match self.0 {}
    }

    /// Returns the traffic to other nodes.
    pub fn take_traffic(&mut self) -> Vec<Traffic> {
        match self.0 {}
    }

    /// Redirects the program's connections to another port.
    pub fn redirect_connections(&mut self, _ports: Vec<u16>, _to: u16) {
        match self.0 {}
    }

    /// Starts tracking the program's writes on its machine's simulated disk.
    pub fn track_disk(&mut self, _sync_ns: std::ops::RangeInclusive<u64>) {
        match self.0 {}
    }

    /// Logs all system calls from now on.
    pub fn log_calls(&mut self) {
        match self.0 {}
    }

    /// Returns a line for each logged system call.
    pub fn take_logged_calls(&mut self) -> Vec<String> {
        match self.0 {}
    }

    /// Keeps copies of the files that the program syncs.
    pub fn watch_files(&mut self, _files: SyncedFiles) {
        match self.0 {}
    }

    /// Returns the original destination ports of redirected connections.
    pub fn take_connections(&mut self) -> Vec<u16> {
        match self.0 {}
    }

    /// Returns true if the program was preempted because it computed for too long.
    pub fn was_interrupted(&self) -> bool {
        match self.0 {}
    }

    /// Returns the unsupported feature that the program used, if any.
    pub fn unsupported(&self) -> Option<&str> {
        match self.0 {}
    }

    /// Returns a digest of the program's system calls.
    pub fn digest(&self) -> u64 {
        match self.0 {}
    }

    /// Returns the number of time slices that the program's threads have run.
    pub fn turns(&self) -> u64 {
        match self.0 {}
    }

    /// Returns the number of system calls trapped so far.
    pub fn stops(&self) -> u64 {
        match self.0 {}
    }

    /// Stops reporting crash points.
    #[doc(hidden)]
    pub fn ignore_crash_points(&mut self) {
        match self.0 {}
    }

    /// Reseeds the program's future random numbers.
    #[doc(hidden)]
    pub fn reseed(&mut self, _key: u64) {
        match self.0 {}
    }
}

/// A stub that always fails on this platform.
///
/// # Errors
///
/// Always, because this platform is not supported.
pub fn isolate_network() -> Result<(), LaunchError> {
    Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
}

/// Returns zero, because no programs are traced on this platform.
pub fn take_cpu_time() -> Duration {
    Duration::ZERO
}

/// Does nothing on this platform.
pub fn gain_network_rights() {}

/// Does nothing on this platform.
pub fn widen<T>(_socket: &T) {}

/// Does nothing on this platform.
pub fn settle_network() {}

/// A run's machines, network interfaces and routes.
#[derive(Debug)]
pub struct MachineConfig {
    /// All machines, including those with no running programs.
    pub machines: Vec<Sandbox>,
    /// The network interfaces that the programs use.
    pub nics: Vec<NetworkInterface>,
    /// The routing tables for the programs' networks.
    pub routes: Vec<Routes>,
}

/// A point-in-time copy of programs. Cannot be constructed on this platform.
#[derive(Debug)]
pub struct Snapshot(Infallible);

impl Snapshot {
    /// A stub that always fails on this platform.
    pub fn take(_: &MachineConfig, _: &[&Program], _bytes_max: u64) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns the snapshot's memory usage in bytes.
    pub fn bytes(&self) -> u64 {
        match self.0 {}
    }

    /// Restores the machines and programs.
    pub fn resume(&self) -> io::Result<(MachineConfig, Vec<Program>)> {
        match self.0 {}
    }
}
