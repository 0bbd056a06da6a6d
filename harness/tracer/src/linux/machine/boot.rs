//! One boot of a sandbox: its kernel's state, from the start of the machine to its next power loss.
//!
//! An idle process holds the namespaces of a boot, and programs enter them. It has the number 1 there, and adopts orphans. All files
//! are in memory, so nothing is left when that process ends.

use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicU64, Ordering};

use libc::{c_int, pid_t};

use crate::LaunchError;
use crate::linux::random::mix;
use crate::linux::time::page::MONOTONIC_START_NS;

use super::launch::{self, Failure};
use super::layout::{DISK_DESCRIPTOR, STAGE_DESCRIPTOR, USER};
use super::steps::{DROPPING, FILE_ACCESS, Step, map_user, take_all, text};

/// The uptime at which the first program starts after a power loss.
const BOOTING_NS: i64 = 10_000_000_000;

/// The distance between the first numbers of processes in two boots, and the number of boots after which they repeat. So the number
/// in an old pid file belongs to no new process.
const NUMBERS_PER_BOOT: u64 = 1_000;
const BOOTS_PER_ROUND: u64 = 30;

/// A boot of a machine. It ends with this value, or with the thread that has started it.
#[derive(Debug)]
pub(crate) struct Boot {
    holder: pid_t,
    /// The namespaces that programs enter.
    namespaces: c_int,
    /// The number of earlier boots.
    number: u64,
    /// The identity of the machine.
    machine: u64,
    /// The time of the run at which the first program has started.
    pub(super) began_ns: OnceLock<u64>,
    /// The number of signals that programs have sent beyond their own processes.
    pub(super) signals: AtomicU64,
}

impl Boot {
    /// Starts a boot of the machine with this identity. `network` is `CLONE_NEWNET`, or 0 for the network of the current thread.
    pub(super) fn start(
        layout: &[Step],
        network: c_int,
        machine: u64,
        number: u64,
    ) -> Result<Self, LaunchError> {
        let own = libc::CLONE_NEWNS | libc::CLONE_NEWUTS | libc::CLONE_NEWPID | libc::CLONE_NEWIPC | network;
        // SAFETY: the calls have no arguments.
        let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
        let last_process = 1 + number % BOOTS_PER_ROUND * NUMBERS_PER_BOOT;
        let renumber = Step::Write(text("/proc/sys/kernel/ns_last_pid"), last_process.to_string().into());
        let mut steps: Vec<Step> = (network != 0).then_some(Step::Loopback).into_iter().collect();
        steps.extend_from_slice(layout);
        // Programs run in a further namespace of users, from which they cannot change the mounts.
        steps.extend([Step::Try(vec![renumber], Vec::new()), Step::Unshare(libc::CLONE_NEWUSER)]);
        let as_user = [&steps[..], &map_user(USER, USER)].concat();
        let without_rights = [&map_user(user, group), &as_user[..]].concat();

        let refused = |what: &str, error| LaunchError::Untraceable(format!("it cannot {what}: {error}"));
        let (mut reports, report) = io::pipe().map_err(|error| refused("create a pipe", error))?;
        let _closing = launch::copy_descriptors();
        // Only root may create these namespaces; others also need one of users.
        let created = launch::clone_process(&[own, own | libc::CLONE_NEWUSER]);
        let (holder, namespaces) = created.map_err(|error| refused("create namespaces", error))?;
        let maps_all_users = namespaces == own && (user, group) == (0, 0);
        let steps = match (maps_all_users, namespaces == own) {
            (true, _) => steps.as_slice(),
            (false, true) => &as_user,
            (false, false) => &without_rights,
        };
        if holder == 0 {
            hold(steps, report.as_raw_fd());
        }
        drop(report);
        let namespaces = own | libc::CLONE_NEWUSER;
        let boot = Self { holder, namespaces, number, machine, began_ns: OnceLock::new(), signals: 0.into() };
        let mut bytes = Vec::new();
        reports.read_to_end(&mut bytes).map_err(|error| refused("read a pipe", error))?;
        if let Some(Failure { step, error }) = Failure::parse(&bytes) {
            return Err(refused(&steps[step].to_string(), error));
        }
        if maps_all_users {
            map_all_users(holder).map_err(|error| refused("map users in a namespace", error))?;
        }
        Ok(boot)
    }

    pub(super) fn number(&self) -> u64 {
        self.number
    }

    /// Returns a number that no other boot of any machine has.
    pub(crate) fn id(&self) -> u64 {
        mix(self.machine ^ mix(self.number))
    }

    /// Returns the steps by which a program enters the machine. Those of root may read all files of the host.
    pub(crate) fn entry(&self, is_container: bool) -> Vec<Step> {
        // SAFETY: the calls have no arguments.
        let is_root = unsafe { libc::geteuid() == 0 && libc::getegid() == 0 };
        let kept = if is_container { Some(FILE_ACCESS | DROPPING) } else { is_root.then_some(FILE_ACCESS) };
        [Step::Join(self.holder, self.namespaces)]
            .into_iter()
            .chain(kept.map(Step::KeepCapabilities))
            .collect()
    }

    /// Returns the path by which this process reaches a file of the machine.
    pub(super) fn path(&self, inside: &Path) -> PathBuf {
        self.about("root").join(inside.strip_prefix("/").unwrap_or(inside))
    }

    /// Returns the paths by which this process reaches the disk and the stage.
    pub(crate) fn file_systems(&self) -> (PathBuf, PathBuf) {
        let path = |descriptor| format!("/proc/{}/fd/{descriptor}", self.holder).into();
        (path(DISK_DESCRIPTOR), path(STAGE_DESCRIPTOR))
    }

    /// Returns the time by which the monotonic clock is ahead of that of the run, for a program that starts now.
    pub(crate) fn monotonic_start_ns(&self, now_ns: u64) -> i64 {
        let began_ns = *self.began_ns.get_or_init(|| now_ns);
        if self.number == 0 { MONOTONIC_START_NS } else { BOOTING_NS.saturating_sub_unsigned(began_ns) }
    }

    /// Notes that a signal may have reached another program.
    pub(crate) fn note_signal(&self) {
        self.signals.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn signals(&self) -> u64 {
        self.signals.load(Ordering::Relaxed)
    }

    /// Returns the path of a file in which `/proc` describes the first process.
    pub(crate) fn about(&self, file: &str) -> PathBuf {
        format!("/proc/{}/{file}", self.holder).into()
    }
}

impl Drop for Boot {
    fn drop(&mut self) {
        launch::end(self.holder);
    }
}

/// Maps all users of the host into the namespace of a process. Root and the user of the machine change places.
fn map_all_users(process: pid_t) -> io::Result<()> {
    let next = USER + 1;
    let all =
        |count: u32| format!("{USER} 0 1\n0 {USER} 1\n1 1 {}\n{next} {next} {}", USER - 1, count - next);
    for file in ["uid_map", "gid_map"] {
        let write = |map: String| std::fs::write(format!("/proc/{process}/{file}"), map);
        // A container may have only 16 bits of users, or only root.
        write(all(u32::MAX)).or_else(|_| write(all(1 << 16))).or_else(|_| write(format!("{USER} 0 1")))?;
    }
    Ok(())
}

/// Builds a machine and waits for its end. The pipe reports the step that failed, or else only ends.
fn hold(steps: &[Step], report: c_int) -> ! {
    // SAFETY: these are system calls whose only pointer is to the set of signals. Nothing allocates memory or takes a lock.
    unsafe {
        let signals = u64::MAX;
        libc::syscall(libc::SYS_rt_sigprocmask, libc::SIG_SETMASK, &raw const signals, 0, size_of::<u64>());
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        // The kernel removes the processes that outlive their parents if the first one ignores their ends.
        libc::signal(libc::SIGCHLD, libc::SIG_IGN);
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
