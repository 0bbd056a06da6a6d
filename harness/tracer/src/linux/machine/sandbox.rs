//! A sandbox: the file system, hostname and user that one node's programs share for the duration of a run.
//!
//! The programs share a [boot](super::boot), and with it the PID and IPC namespaces. A power loss ends that boot, and
//! the next one starts from the disk's durable state.

use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard};
use std::{fs, io};

use libc::c_int;

use crate::linux::files::disk::Disk;
use crate::linux::files::times::FileTimes;
use crate::linux::network::interfaces;
use crate::linux::random::Random;
use crate::linux::users::Users;
use crate::{
    ContainerFiles, ContainerOptions, CrashPoint, DISK_BYTES, DiskConditions, DiskError, DiskRules,
    FileCorruption, LaunchError, Loss, MachineActivity, Span, SpanKind, Spared, Stalls, Tearing, Wait,
    WaitReason,
};

use super::boot::Boot;
use super::host_files::HostFiles;
use super::layout::{self, Layout};
use super::steps::Step;
use super::storage::Storage;

/// A sandbox with its own files, processes, IPC, hostname and user, in which programs run in simulated time.
///
/// It is destroyed when the last clone is dropped or the thread that created it exits.
#[derive(Clone, Debug)]
pub struct Sandbox(pub(super) Arc<Machine>);

#[derive(Debug)]
pub(super) struct Machine {
    /// The setup steps that are executed on every boot.
    pub(super) layout: Vec<Step>,
    pub(super) network: c_int,
    pub(super) identity: u64,
    /// Extra files written on every boot, keyed by path.
    pub(super) provided: Mutex<BTreeMap<PathBuf, String>>,
    pub(super) boot: Mutex<Arc<Boot>>,
    pub(super) times: Arc<Mutex<FileTimes>>,
    pub(super) disk: Mutex<Disk>,
    pub(super) stalls: Mutex<Option<Stalls>>,
    /// Simulated users and file owners. `None` unless the sandbox is a container.
    pub(super) users: Option<Mutex<Users>>,
    pub(super) storage: Option<Storage>,
}

pub(super) fn lock<T>(part: &Mutex<T>) -> MutexGuard<'_, T> {
    part.lock().expect("the sandbox lock is not poisoned")
}

impl Sandbox {
    /// Creates a sandbox with a loopback-only network.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn new(name: &str, files: &HostFiles) -> Result<Self, LaunchError> {
        Self::create(
            name,
            Layout::new(name, files, Disk::size_for(DISK_BYTES)),
            libc::CLONE_NEWNET,
            None,
            None,
        )
    }

    /// Creates a sandbox in the current thread's network namespace (see [`isolate_network`](crate::isolate_network)),
    /// with a disk quota of `disk_bytes`.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn in_current_network(name: &str, files: &HostFiles, disk_bytes: u64) -> Result<Self, LaunchError> {
        Self::create(name, Layout::new(name, files, Disk::size_for(disk_bytes)), 0, None, None)
    }

    /// Like [`in_current_network`](Self::in_current_network), but uses a container image's files and users.
    /// Its shared volumes are in `storage`; see [`shared_storage`](Self::shared_storage).
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn container(
        name: &str,
        files: &ContainerFiles,
        storage: Option<Self>,
        disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        Self::container_with(name, files, &ContainerOptions::default(), storage, disk_bytes)
    }

    /// Like [`container`](Self::container), but with options.
    ///
    /// # Errors
    ///
    /// Returns the setup step that the operating system rejected.
    pub fn container_with(
        name: &str,
        files: &ContainerFiles,
        options: &ContainerOptions,
        storage: Option<Self>,
        disk_bytes: u64,
    ) -> Result<Self, LaunchError> {
        let layout = Layout::of_container(name, files, options, Disk::size_for(disk_bytes));
        Self::create(name, layout, 0, Some(Users::new(files, options)), storage)
    }

    pub(super) fn create(
        name: &str,
        layout: Layout,
        network: c_int,
        users: Option<Users>,
        storage: Option<Self>,
    ) -> Result<Self, LaunchError> {
        super::launch::allow_descriptors()?;
        let times = Arc::new(Mutex::new(FileTimes::new()));
        let Layout { steps: mut layout, places } = layout;
        let identity = layout::identity(name);
        let unreachable =
            |error| LaunchError::Untraceable(format!("it cannot access the simulated disk: {error}"));
        let users = users.map(|users| Mutex::new(users.with_storage(storage.clone())));
        let storage =
            storage.map(|machine| Storage::connect(machine, &mut layout)).transpose().map_err(unreachable)?;
        let boot = Boot::start(&layout, network, identity, 0)?;
        let disk = Disk::new(boot.file_systems(), places).map_err(unreachable)?.into();
        let boot = Mutex::new(Arc::new(boot));
        let (provided, stalls) = Default::default();
        let machine = Self(Arc::new(Machine {
            layout,
            network,
            identity,
            provided,
            boot,
            times,
            disk,
            stalls,
            users,
            storage,
        }));
        machine.describe_hardware().map_err(unreachable)?;
        Ok(machine)
    }

    fn describe_hardware(&self) -> io::Result<()> {
        self.provide("/sys/devices/system/cpu/cpu0/online", "1\n")?;
        for list in ["online", "possible", "present"] {
            self.provide(format!("/sys/devices/system/cpu/{list}"), "0\n")?;
        }
        self.describe_interface("lo", &interfaces::loopback())
    }

    /// Adds the [network interface](crate::NetworkInterface) with this address to `/sys/class/net`.
    ///
    /// # Errors
    ///
    /// If the files cannot be written.
    pub fn describe_nic(&self, address: Ipv4Addr) -> io::Result<()> {
        self.describe_interface("eth0", &interfaces::nic(address))
    }

    fn describe_interface(&self, name: &str, properties: &interfaces::Properties) -> io::Result<()> {
        let provide = |(property, value): &(_, _)| {
            self.provide(format!("/sys/class/net/{name}/{property}"), format!("{value}\n"))
        };
        properties.iter().try_for_each(provide)
    }

    /// Writes a file outside the simulated disk, and rewrites it after every reboot.
    fn provide(&self, path: impl Into<PathBuf>, content: impl Into<String>) -> io::Result<()> {
        let (path, content) = (path.into(), content.into());
        write_file(&self.path(&path), &content)?;
        lock(&self.0.provided).insert(path, content);
        Ok(())
    }

    /// Reboots the machine, keeping only the durable files.
    fn reboot(&self, disk: &mut Disk) -> io::Result<()> {
        let Machine { layout, network, identity, provided, boot, times, .. } = &*self.0;
        let next =
            Boot::start(layout, *network, *identity, self.boot().number() + 1).map_err(io::Error::other)?;
        let (file_systems, old_devices) = (next.file_systems(), self.lasting_devices(disk));
        *lock(boot) = Arc::new(next);
        disk.restore(file_systems)?;
        let devices = old_devices.into_iter().zip(self.lasting_devices(disk));
        lock(times).reboot(&devices.filter_map(|(old, new)| old.zip(new)).collect());
        lock(provided).iter().try_for_each(|(path, content)| write_file(&self.path(path), content))
    }

    /// Returns the devices whose files keep their timestamps across a reboot, with `None` for a mount that was moved.
    fn lasting_devices(&self, disk: &Disk) -> Vec<Option<u64>> {
        let of_container = disk.places().mount_points().filter(|_| self.0.users.is_some());
        let device = |path: &PathBuf| fs::metadata(self.path(path)).ok().map(|file| file.dev());
        of_container.map(device).chain([Some(disk.device)]).collect()
    }

    /// Simulates a power loss and reboots. `seed` selects which unsynced changes survive. No program may be running on
    /// the machine.
    ///
    /// # Errors
    ///
    /// If the files cannot be read or written.
    pub fn lose_power(&self, seed: u64, tearing: Tearing) -> io::Result<()> {
        let mut disk = self.disk();
        disk.lose_power(&mut Random::new(seed), tearing)?;
        self.reboot(&mut disk)
    }

    /// Exempts `changes` from all future power losses.
    pub fn spare(&self, changes: Spared) {
        self.disk().spared = Some(changes);
    }

    /// Acts from now on as if programs called fsync after each change to a path that matches one of these patterns.
    ///
    /// # Errors
    ///
    /// Returns an error if the disk cannot be read.
    pub fn assume_fsyncs(&self, patterns: &[String]) -> io::Result<()> {
        self.disk().assume_fsyncs(patterns)
    }

    /// Returns the patterns of [`assume_fsyncs`](Self::assume_fsyncs) that a path has matched.
    pub fn matched_patterns(&self) -> Vec<String> {
        self.disk().matched_patterns()
    }

    /// Forgets how often each kind of file operation has occurred, so that the next ones are crash points again.
    pub fn recount_crash_points(&self) {
        self.disk().call_counts = Default::default();
    }

    /// Drains the crash points reached by programs that [report](crate::Program::report_crash_points) them.
    pub fn take_crash_points(&self) -> Vec<CrashPoint> {
        std::mem::take(&mut self.disk().crash_points)
    }

    /// Returns how the written values in the files have changed since the last call. The first call starts the search.
    /// A memory-mapped file is searched when it is synced. `is_thorough` searches it now, and also finds the changes
    /// that faults have made.
    ///
    /// # Errors
    ///
    /// If a file cannot be read, or the search has reached its limit.
    pub fn take_file_values(&self, is_thorough: bool) -> io::Result<Vec<crate::FileValues>> {
        self.disk().take_file_values(is_thorough)
    }

    /// Removes and returns the changes lost in the most recent power loss.
    pub fn take_lost_changes(&self) -> Vec<Loss> {
        std::mem::take(&mut self.disk().losses)
    }

    /// Like [`take_lost_changes`](Self::take_lost_changes), but returns each change as a description, such as "bytes 3
    /// to 6 of log", and the lost text.
    pub fn take_losses(&self) -> Vec<(String, String)> {
        let words =
            |loss: &Loss| loss.text().replace('\0', " ").split_whitespace().collect::<Vec<_>>().join(" ");
        self.take_lost_changes().iter().map(|loss| (loss.to_string(), words(loss))).collect()
    }

    /// Makes all files durable in their current state, including untracked ones, and sets the durability rules. No
    /// program may be running on the machine.
    ///
    /// # Errors
    ///
    /// If the files cannot be read.
    pub fn settle_disk(&self, rules: DiskRules) -> io::Result<()> {
        self.disk().settle(rules)
    }

    /// Makes all pending disk changes durable. Programs may keep running.
    ///
    /// # Errors
    ///
    /// If the files cannot be read.
    pub fn write_back_disk(&self) -> io::Result<()> {
        self.disk().write_back()
    }

    /// Runs a round of background writeback.
    ///
    /// # Errors
    ///
    /// If the files cannot be read.
    pub fn write_back_expired(&self) -> io::Result<()> {
        self.disk().write_back_expired()
    }

    /// Corrupts files on the disk, using `seed` to choose where. No program may be running on the machine. Returns a
    /// human-readable description, or `None` if there was nothing to corrupt.
    ///
    /// # Errors
    ///
    /// If the files cannot be read or written.
    pub fn corrupt_disk(&self, seed: u64, corruption: FileCorruption) -> io::Result<Option<String>> {
        let mut disk = self.disk();
        match corruption {
            FileCorruption::BitFlip => disk.flip_bit(&mut Random::new(seed)),
            FileCorruption::LostWrites(count) => disk.erase_writes(count as usize),
            FileCorruption::Wipe => {
                disk.wipe();
                self.users().into_iter().for_each(|mut users| users.owners.forget_changes());
                self.reboot(&mut disk).map(|()| Some("all files are gone".into()))
            }
        }
    }

    /// Sets the active disk faults.
    pub fn set_disk_conditions(&self, conditions: DiskConditions) {
        self.disk().conditions = conditions;
    }

    /// Returns true if this [one-shot fsync fault](crate::FailingSyncs::One) has fired.
    pub fn has_failed_sync(&self, fault: u64) -> bool {
        self.disk().spent_failure == Some(fault)
    }

    /// Returns true if a write has crossed a page boundary since the last call.
    pub fn take_page_crossing(&self) -> bool {
        std::mem::take(&mut self.disk().has_crossed_page)
    }

    /// Returns true if the most recent power loss has kept only the first part of a write.
    pub fn has_torn_write(&self) -> bool {
        self.disk().has_torn_write
    }

    /// Sets the active thread stall fault, which applies to programs that [allow](crate::Program::allow_stalls) stalls.
    pub fn set_stalls(&self, stalls: Option<Stalls>) {
        *lock(&self.0.stalls) = stalls;
    }

    pub(crate) fn stalls(&self) -> Option<Stalls> {
        *lock(&self.0.stalls)
    }

    /// Drains the stalls caused by faults. For programs with [wait reporting](crate::Program::describe_spans) enabled,
    /// the result also includes all other stalls and fsyncs.
    pub fn take_waits(&self) -> Vec<Wait> {
        std::mem::take(&mut self.disk().waits)
    }

    /// Removes and returns the first error that [disk faults](DiskConditions) have caused since the last call.
    pub fn take_disk_error(&self) -> Option<DiskError> {
        self.disk().error.take()
    }

    /// Drains the machine's events since the last call. Anything not yet consumed by [`take_waits`](Self::take_waits)
    /// or [`take_disk_error`](Self::take_disk_error) is included as text.
    pub fn take_activity(&self) -> MachineActivity {
        let spans = self.take_waits().iter().map(span_of).collect();
        let disk_error = self.take_disk_error().map(|error| error.to_string());
        MachineActivity { spans, disk_error, ..std::mem::take(&mut self.disk().activity) }
    }

    /// Replaces the machine's `/etc/hosts`.
    ///
    /// # Errors
    ///
    /// If the file cannot be written.
    pub fn name_hosts(&self, hosts: &str) -> io::Result<()> {
        self.provide("/squall/etc/hosts", hosts)
    }

    /// Closes the disk's cached descriptors. They belong to the tracer thread, which the machine may outlive.
    pub(crate) fn close_files(&self) {
        if let Ok(mut disk) = self.0.disk.lock() {
            disk.close_files();
        }
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, Disk> {
        lock(&self.0.disk)
    }

    /// Translates a path inside the sandbox into one that this process can open. It is valid until the next power loss.
    pub fn path(&self, inside: &Path) -> PathBuf {
        self.boot().path(inside)
    }

    /// Returns the simulated users and file owners, if the sandbox is a container.
    pub(crate) fn users(&self) -> Option<MutexGuard<'_, Users>> {
        self.0.users.as_ref().map(lock)
    }

    pub(crate) fn times(&self) -> Arc<Mutex<FileTimes>> {
        Arc::clone(&self.0.times)
    }

    pub(crate) fn lock_times(&self) -> MutexGuard<'_, FileTimes> {
        lock(&self.0.times)
    }

    pub(crate) fn boot(&self) -> Arc<Boot> {
        Arc::clone(&lock(&self.0.boot))
    }

    pub(crate) fn is(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

fn span_of(wait: &Wait) -> Span {
    let kind = match wait.reason {
        WaitReason::Sync { .. } => SpanKind::Sync,
        WaitReason::Stall { is_by_fault: true, .. } => SpanKind::Stall,
        WaitReason::Stall { is_by_fault: false, .. } => SpanKind::BaselineStall,
    };
    Span { kind, words: wait.to_string() }
}

fn write_file(path: &Path, content: &str) -> io::Result<()> {
    fs::create_dir_all(path.parent().expect("a file is in a directory"))?;
    fs::write(path, content)
}
