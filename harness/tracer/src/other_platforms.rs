//! The tracer on platforms on which it cannot trace programs: every start fails.

use std::convert::Infallible;
use std::io;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::time::Duration;

use crate::{
    Command, Cutoff, DiskConditions, DiskError, DiskRules, End, FileDamage, LaunchError, Loss,
    MachineActivity, Preemption, RareCall, Spared, Stalls, Tearing, Traffic, Wait, WaitingLoop,
};

/// The files of a program. There is none on this platform.
#[derive(Clone, Debug)]
pub struct SyncedFiles(Infallible);

impl SyncedFiles {
    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_folder: &Path) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Restores the files.
    ///
    /// # Errors
    ///
    /// Never, because there are none on this platform.
    pub fn restore(&self, _surviving: &dyn Fn(&Path, u64) -> u64) -> io::Result<()> {
        match self.0 {}
    }
}

/// The path of a machine's disk.
pub const DATA_DIRECTORY: &str = "/squall/data";

/// The files of the host that sandboxes show.
#[derive(Clone, Debug)]
pub struct HostFiles(());

impl HostFiles {
    /// Finds nothing on this platform.
    pub fn new(_commands: &[Command]) -> Self {
        Self(())
    }
}

/// The addresses of the nodes that share a network. There are none on this platform.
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

    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn deliver(_from: SocketAddr, _to: SocketAddr, _bytes: &[u8]) -> io::Result<()> {
        Err(io::ErrorKind::Unsupported.into())
    }
}

/// The network device of a machine. There is none on this platform.
#[derive(Clone, Debug)]
pub struct NetworkCard(Infallible);

impl NetworkCard {
    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_address: Ipv4Addr) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// Calls a function in the machine's network.
    pub fn enter<R>(&self, _act: impl FnOnce() -> R) -> R {
        match self.0 {}
    }

    /// Passes a packet to the machine.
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

/// A sandbox. There is none on this platform.
#[derive(Clone, Debug)]
pub struct SealedMachine(Infallible);

impl SealedMachine {
    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn new(_name: &str, _files: &HostFiles) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn in_current_network(name: &str, files: &HostFiles, _disk_bytes: u64) -> Result<Self, LaunchError> {
        Self::new(name, files)
    }

    /// Fails.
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

    /// Gives the files of the disk a state that a power loss may leave.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn lose_power(&self, _seed: u64, _tearing: Tearing) -> io::Result<()> {
        match self.0 {}
    }

    /// Returns the changes of files that the last power loss has taken.
    pub fn take_losses(&self) -> Vec<(String, String)> {
        match self.0 {}
    }

    /// Returns the changes of files that the last power loss has taken, as data.
    pub fn take_lost_changes(&self) -> Vec<Loss> {
        match self.0 {}
    }

    /// Lets these changes survive every power loss from now on.
    pub fn spare(&self, _changes: Spared) {
        match self.0 {}
    }

    /// Returns the rare calls since the last call.
    pub fn take_rare_calls(&self) -> Vec<RareCall> {
        match self.0 {}
    }

    /// Returns the waits of threads since the last call.
    pub fn take_waits(&self) -> Vec<Wait> {
        match self.0 {}
    }

    /// Returns the first error that a fault of the disk has caused since the last call.
    pub fn take_disk_error(&self) -> Option<DiskError> {
        match self.0 {}
    }

    /// Makes the files of the disk durable, and sets its rules.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn settle_disk(&self, _rules: DiskRules) -> io::Result<()> {
        match self.0 {}
    }

    /// Makes the changes of the disk durable.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    #[doc(hidden)]
    pub fn write_back_disk(&self) -> io::Result<()> {
        match self.0 {}
    }

    /// Damages the files of the disk.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn damage_disk(&self, _seed: u64, _damage: FileDamage) -> io::Result<Option<String>> {
        match self.0 {}
    }

    /// Sets the faults of the disk that are active.
    pub fn set_disk_conditions(&self, _conditions: DiskConditions) {
        match self.0 {}
    }

    /// Returns true if the one sync of this fault has failed.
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

    /// Shows a network card in `/sys/class/net`.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn describe_card(&self, _address: Ipv4Addr) -> io::Result<()> {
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

    /// Returns the path by which this process reaches a file of the machine.
    pub fn path(&self, _inside: &Path) -> PathBuf {
        match self.0 {}
    }
}

/// A program in simulated time. There is none on this platform.
#[derive(Debug)]
pub struct Program(Infallible);

impl Program {
    /// Returns the first computation that was interrupted.
    #[doc(hidden)]
    pub fn preemption(&self) -> Option<&Preemption> {
        match self.0 {}
    }

    /// Returns the reason why the program was ended although it has done nothing wrong.
    #[doc(hidden)]
    pub fn cutoff(&self) -> Option<&Cutoff> {
        match self.0 {}
    }

    /// Returns the name of a system call that the program has missed.
    #[doc(hidden)]
    pub fn absent_call(&self) -> Option<&'static str> {
        match self.0 {}
    }

    /// Returns the files that the program has read.
    #[doc(hidden)]
    pub fn files_read(&self) -> &[PathBuf] {
        match self.0 {}
    }

    /// Lets threads pause in these loops.
    #[doc(hidden)]
    pub fn expect_loops(&mut self, _loops: &[WaitingLoop]) {
        match self.0 {}
    }

    /// Sets the bytes that the program may write to its standard streams.
    #[doc(hidden)]
    pub fn limit_output(&mut self, _bytes: u64) {
        match self.0 {}
    }

    /// Sets whether the program may outlive its first process.
    #[doc(hidden)]
    pub fn allow_background(&mut self, _is_allowed: bool) {
        match self.0 {}
    }

    /// Lets the threads of the program stall.
    #[doc(hidden)]
    pub fn allow_stalls(&mut self) {
        match self.0 {}
    }

    /// Does nothing.
    #[doc(hidden)]
    pub fn describe_spans(&mut self) {
        match self.0 {}
    }

    /// Reports the rare calls of the program to its machine.
    #[doc(hidden)]
    pub fn report_rare_calls(&mut self, _halts: bool) {
        match self.0 {}
    }

    /// Sets whether the stalls that are drawn are left out.
    #[doc(hidden)]
    pub fn skip_stalls(&mut self, _skips: bool) {
        match self.0 {}
    }

    /// Does nothing.
    #[doc(hidden)]
    pub fn signal(&mut self, _signal: i32) {
        match self.0 {}
    }

    /// Does nothing.
    #[doc(hidden)]
    pub fn give_to_debugger(&mut self) -> Vec<u32> {
        match self.0 {}
    }

    /// Fails.
    ///
    /// # Errors
    ///
    /// Always, because this platform is not supported.
    pub fn launch(_: &Command, _seed: u64, _now_ns: u64) -> Result<Self, LaunchError> {
        Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
    }

    /// Starts a program on a sandbox.
    ///
    /// # Errors
    ///
    /// Never, because there is no such machine on this platform.
    pub fn launch_on(
        machine: &SealedMachine,
        _: &Command,
        _seed: u64,
        _now_ns: u64,
    ) -> Result<Self, LaunchError> {
        match machine.0 {}
    }

    /// Lets the program run until it waits.
    pub fn run(&mut self, _now_ns: u64) {
        match self.0 {}
    }

    /// Returns the time at which the program continues by itself.
    pub fn next_deadline_ns(&self) -> Option<u64> {
        match self.0 {}
    }

    /// Returns the way in which the program ended.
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

    /// Makes the program a part of a node.
    pub fn join_network(&mut self, _routes: &Routes, _node: u32, _relay: u16) {
        match self.0 {}
    }

    /// Makes the program a part of a node that has a network to itself.
    pub fn join_own_network(&mut self, _routes: &Routes, _node: u32, _card: &NetworkCard) {
        match self.0 {}
    }

    /// Returns the traffic to other nodes.
    pub fn take_traffic(&mut self) -> Vec<Traffic> {
        match self.0 {}
    }

    /// Leads connections of the program to another port.
    pub fn redirect_connections(&mut self, _ports: Vec<u16>, _to: u16) {
        match self.0 {}
    }

    /// Lets the disk of the program's machine follow what it writes.
    pub fn follow_disk(&mut self, _sync_ns: std::ops::RangeInclusive<u64>) {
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

    /// Returns the ports that the program wanted to reach.
    pub fn take_connections(&mut self) -> Vec<u16> {
        match self.0 {}
    }

    /// Returns true if the program was interrupted while it computed.
    pub fn was_interrupted(&self) -> bool {
        match self.0 {}
    }

    /// Returns what the program has used that the tracer cannot simulate.
    pub fn unsupported(&self) -> Option<&str> {
        match self.0 {}
    }

    /// Returns a digest of the program's system calls.
    pub fn digest(&self) -> u64 {
        match self.0 {}
    }

    /// Returns the number of turns that threads of the program have had.
    pub fn turns(&self) -> u64 {
        match self.0 {}
    }

    /// Returns the number of system calls at which the program was stopped.
    pub fn stops(&self) -> u64 {
        match self.0 {}
    }

    /// Reports no further rare calls.
    #[doc(hidden)]
    pub fn ignore_rare_calls(&mut self) {
        match self.0 {}
    }

    /// Changes the further random numbers.
    #[doc(hidden)]
    pub fn reseed(&mut self, _key: u64) {
        match self.0 {}
    }
}

/// Fails.
///
/// # Errors
///
/// Always, because this platform is not supported.
pub fn isolate_network() -> Result<(), LaunchError> {
    Err(LaunchError::Untraceable("it needs Linux on x86-64".into()))
}

/// Returns nothing, because no program runs on this platform.
pub fn take_processor_time() -> Duration {
    Duration::ZERO
}

/// Does nothing on this platform.
pub fn gain_network_rights() {}

/// Does nothing on this platform.
pub fn widen<T>(_socket: &T) {}

/// Does nothing on this platform.
pub fn settle_network() {}

/// The machines and the networks of a run.
#[derive(Debug)]
pub struct Equipment {
    /// All machines, also those on which nothing runs.
    pub machines: Vec<SealedMachine>,
    /// The networks of the programs.
    pub cards: Vec<NetworkCard>,
    /// The routes in these networks.
    pub routes: Vec<Routes>,
}

/// The state of programs at one moment. There is none on this platform.
#[derive(Debug)]
pub struct Snapshot(Infallible);

impl Snapshot {
    /// Fails.
    pub fn take(_: &Equipment, _: &[&Program], _bytes_max: u64) -> io::Result<Self> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Returns its size.
    pub fn bytes(&self) -> u64 {
        match self.0 {}
    }

    /// Makes the programs again.
    pub fn resume(&self) -> io::Result<(Equipment, Vec<Program>)> {
        match self.0 {}
    }
}
