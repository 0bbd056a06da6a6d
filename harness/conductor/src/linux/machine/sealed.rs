//! A sealed machine: the files, the name and the user that the programs of one node have, for as long as a run lasts.
//!
//! An idle process holds its namespaces, and programs enter them. Its files are in memory, so nothing is left when that process ends.

use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::{Arc, Mutex, MutexGuard, OnceLock};

use libc::{c_int, pid_t};

use crate::linux::files::disk::Disk;
use crate::linux::files::times::FileTimes;
use crate::linux::random::Random;
use crate::{
    DiskConditions, DiskError, DiskRules, FileDamage, LaunchError, Loss, MachineActivity, Span, SpanKind,
    Stalls, Tearing, Wait, WaitReason,
};

use super::host_files::HostFiles;
use super::launch::{self, Failure};
use super::layout::{self, DATA_DIRECTORY, USER};
use super::steps::{Step, map_user, take_all, text};

/// A machine with its own `/proc`, `/tmp`, IPC, host name and user, on which programs run in simulated time.
///
/// It ends with its last clone, or with the thread that has created it.
#[derive(Clone, Debug)]
pub struct SealedMachine(Arc<Holder>);

/// The process that holds the namespaces of a machine.
#[derive(Debug)]
struct Holder {
    process: pid_t,
    namespaces: c_int,
    times: Arc<Mutex<FileTimes>>,
    /// The disk, from the moment at which the machine is built.
    disk: OnceLock<Mutex<Disk>>,
    stalls: Mutex<Option<Stalls>>,
}

/// The steps by which a program enters a machine, for each of the three processes that its start needs.
#[derive(Debug, Default)]
pub(crate) struct Entry {
    pub(crate) outside: Vec<Step>,
    pub(crate) init: Vec<Step>,
    /// The steps of the last process, which has a namespace of users.
    pub(crate) program: Vec<Step>,
    /// True if Squall runs as root, whose programs may read all files of the host.
    is_root: bool,
}

impl Entry {
    /// Maps all users of the host for a program of root. Otherwise, or if that fails, the program maps only its own.
    pub(crate) fn map_users(&self, process: pid_t) {
        for file in ["uid_map", "gid_map"].into_iter().filter(|_| self.is_root) {
            // Root and the user of the machine change places. A container may have only 16 bits of users.
            let map = |count: u32| {
                format!(
                    "{USER} 0 1\n0 {USER} 1\n1 1 {}\n{next} {next} {}",
                    USER - 1,
                    count - USER - 1,
                    next = USER + 1
                )
            };
            let _ = [u32::MAX, 1 << 16]
                .into_iter()
                .find(|count| std::fs::write(format!("/proc/{process}/{file}"), map(*count)).is_ok());
        }
    }
}

impl SealedMachine {
    /// Creates a machine whose network reaches nothing but itself.
    ///
    /// # Errors
    ///
    /// The step that the operating system refused.
    pub fn new(name: &str, files: &HostFiles) -> Result<Self, LaunchError> {
        Self::create(name, files, libc::CLONE_NEWNET)
    }

    /// Creates a machine in the network of the current thread: see [`isolate_network`](crate::isolate_network).
    ///
    /// # Errors
    ///
    /// The step that the operating system refused.
    pub fn in_current_network(name: &str, files: &HostFiles) -> Result<Self, LaunchError> {
        Self::create(name, files, 0)
    }

    fn create(name: &str, files: &HostFiles, network: c_int) -> Result<Self, LaunchError> {
        let refused =
            |what: &str, error: io::Error| LaunchError::Untraceable(format!("it cannot {what}: {error}"));
        let times = Arc::new(Mutex::new(FileTimes::new()));
        // SAFETY: the calls have no arguments.
        let mut steps = Vec::from(unsafe { map_user(libc::geteuid(), libc::getegid()) });
        let user_steps = steps.len();
        steps.extend((network != 0).then_some(Step::Loopback).into_iter().chain(layout::build(name, files)));
        let (mut reports, report) = io::pipe().map_err(|error| refused("create a pipe", error))?;
        let _closing = launch::copy_descriptors();
        // Only root may create these namespaces; others also need one of users.
        let own = libc::CLONE_NEWNS | libc::CLONE_NEWUTS | network;
        let created = launch::clone_process(&[own, own | libc::CLONE_NEWUSER]);
        let (process, namespaces) = created.map_err(|error| refused("create namespaces", error))?;
        let steps = &steps[if namespaces == own { user_steps } else { 0 }..];
        if process == 0 {
            hold(steps, report.as_raw_fd());
        }
        drop(report);
        let machine = Self(Arc::new(Holder {
            process,
            namespaces,
            times,
            disk: OnceLock::new(),
            stalls: Mutex::default(),
        }));
        let mut bytes = Vec::new();
        reports.read_to_end(&mut bytes).map_err(|error| refused("read a pipe", error))?;
        if let Some(Failure { step, error }) = Failure::parse(&bytes) {
            return Err(refused(&steps[step].to_string(), error));
        }
        let disk = Disk::new(machine.path(Path::new(DATA_DIRECTORY)))
            .map_err(|error| refused("reach a disk", error))?;
        machine.0.disk.get_or_init(|| disk.into());
        Ok(machine)
    }

    /// Gives the files of the disk a state that a power loss may leave, as `seed` decides. No program may run on the machine.
    ///
    /// Returns a file outside of the disk that a program has synced, and that therefore should have suffered, too.
    ///
    /// # Errors
    ///
    /// If the files cannot be read or written.
    pub fn lose_power(&self, seed: u64, tearing: Tearing) -> io::Result<Option<PathBuf>> {
        let mut disk = self.disk();
        let inodes = disk.lose_power(&mut Random::new(seed), tearing)?;
        self.0.times.lock().expect("no panic while the times are in use").renumber(disk.device, &inodes);
        Ok(disk.synced_elsewhere.clone())
    }

    /// Removes and returns the changes that the last power loss has taken.
    pub fn take_lost_changes(&self) -> Vec<Loss> {
        std::mem::take(&mut self.disk().losses)
    }

    /// Like [`take_lost_changes`](Self::take_lost_changes), but returns a phrase for each change, such as "bytes 3 to 6 of log",
    /// with the words that stood there.
    pub fn take_losses(&self) -> Vec<(String, String)> {
        self.take_lost_changes().iter().map(|loss| (loss.to_string(), loss.text().to_owned())).collect()
    }

    /// Makes the files of the disk durable as they are now, also those that it has not followed, and sets its rules. No program
    /// may run on the machine.
    ///
    /// # Errors
    ///
    /// If the files cannot be read.
    pub fn settle_disk(&self, rules: DiskRules) -> io::Result<()> {
        self.disk().settle(rules)
    }

    /// Damages the files of the disk, as `seed` decides. No program may run on the machine. Returns the damage in words; `None`
    /// if there was nothing to damage.
    ///
    /// # Errors
    ///
    /// If the files cannot be read or written.
    pub fn damage_disk(&self, seed: u64, damage: FileDamage) -> io::Result<Option<String>> {
        self.disk().damage(&mut Random::new(seed), damage)
    }

    /// Sets the faults of the disk that are active.
    pub fn set_disk_conditions(&self, conditions: DiskConditions) {
        self.disk().conditions = conditions;
    }

    /// Sets the fault that stalls the threads of the programs that [allow](crate::Program::allow_stalls) it.
    pub fn set_stalls(&self, stalls: Option<Stalls>) {
        *self.0.stalls.lock().expect("no panic while they are in use") = stalls;
    }

    pub(crate) fn stalls(&self) -> Option<Stalls> {
        *self.0.stalls.lock().expect("no panic while they are in use")
    }

    /// Removes and returns the stalls that a fault has caused. Programs that [describe](crate::Program::describe_spans) their
    /// waits add all other stalls, and their syncs.
    pub fn take_waits(&self) -> Vec<Wait> {
        std::mem::take(&mut self.disk().waits)
    }

    /// Removes and returns the first error that the [conditions](DiskConditions) of the disk have caused since the last call.
    pub fn take_disk_error(&self) -> Option<DiskError> {
        self.disk().error.take()
    }

    /// Returns the events on the machine since the last call. It includes, in words, whatever [`take_waits`](Self::take_waits) and
    /// [`take_disk_error`](Self::take_disk_error) have not taken.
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
        std::fs::write(self.path(Path::new("/squall/hosts")), hosts)
    }

    /// Closes the descriptors that the disk keeps. They belong to the thread of the programs, and the machine may outlive that.
    pub(crate) fn close_files(&self) {
        if let Some(Ok(mut disk)) = self.0.disk.get().map(Mutex::lock) {
            disk.close_files();
        }
    }

    pub(crate) fn disk(&self) -> MutexGuard<'_, Disk> {
        self.0.disk.get().expect("the machine is built").lock().expect("no panic while the disk is in use")
    }

    /// Returns the path by which this process reaches a file of the machine.
    pub fn path(&self, inside: &Path) -> PathBuf {
        Path::new(&format!("/proc/{}/root", self.0.process)).join(inside.strip_prefix("/").unwrap_or(inside))
    }

    pub(crate) fn times(&self) -> Arc<Mutex<FileTimes>> {
        Arc::clone(&self.0.times)
    }

    pub(crate) fn entry(&self) -> Entry {
        let all = [
            (libc::CLONE_NEWUSER, "user"),
            (libc::CLONE_NEWNET, "net"),
            (libc::CLONE_NEWUTS, "uts"),
            (libc::CLONE_NEWNS, "mnt"),
        ];
        let own = all.into_iter().filter(|(namespace, _)| self.0.namespaces & namespace != 0);
        let joins = own.map(|(_, name)| Step::Join(text(format!("/proc/{}/ns/{name}", self.0.process))));
        // SAFETY: the calls have no arguments.
        let is_root = unsafe { libc::geteuid() == 0 && libc::getegid() == 0 };
        let user = Step::Try(vec![Step::ExpectUser(USER)], map_user(USER, USER).into());
        Entry {
            is_root,
            outside: joins
                .chain([Step::Unshare(libc::CLONE_NEWNS | libc::CLONE_NEWPID | libc::CLONE_NEWIPC)])
                .collect(),
            init: vec![Step::Mount(c"proc", text("/proc"), text(""))],
            program: [user].into_iter().chain(is_root.then_some(Step::KeepFileAccess)).collect(),
        }
    }
}

fn span_of(wait: &Wait) -> Span {
    let kind = match wait.reason {
        WaitReason::Sync { .. } => SpanKind::Sync,
        WaitReason::Stall { is_by_fault: true, .. } => SpanKind::Stall,
        WaitReason::Stall { is_by_fault: false, .. } => SpanKind::UsualStall,
    };
    Span { kind, words: wait.to_string() }
}

/// Builds a machine and waits for its end. The pipe reports the step that failed, or else only ends.
fn hold(steps: &[Step], report: c_int) -> ! {
    // SAFETY: these are system calls whose only pointer is to the set of signals. Nothing allocates memory or takes a lock.
    unsafe {
        let signals = u64::MAX;
        libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_SETMASK, &raw const signals, 0, size_of::<u64>());
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        libc::umask(0o022);
        libc::dup2(report, 0);
        libc::syscall(libc::SYS_close_range, 1, c_int::MAX, 0);
        if let Some(step) = take_all(steps) {
            Failure::report(0, step);
        }
        // The parent may have ended before this process asked for the signal.
        if libc::write(0, [0_u8].as_ptr().cast(), 1) != 1 {
            libc::_exit(1);
        }
        libc::close(0);
        loop {
            libc::pause();
        }
    }
}

impl Drop for Holder {
    fn drop(&mut self) {
        launch::end(self.process);
    }
}
