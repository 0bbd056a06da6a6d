//! One boot of a sandbox: the kernel state that lasts from startup until the next power loss.
//!
//! An idle init process (PID 1) keeps the namespaces alive and adopts orphans, and programs join its namespaces. All
//! files are in memory, so nothing is left behind when it exits.

use std::io::{self, Read};
use std::os::fd::AsRawFd;
use std::path::{Path, PathBuf};
use std::sync::OnceLock;
use std::sync::atomic::{AtomicI32, AtomicU64, Ordering};

use libc::{c_int, pid_t};

use crate::LaunchError;
use crate::linux::random::mix;
use crate::linux::time::page::MONOTONIC_START_NS;

use super::launch::{self, Failure};
use super::layout::{DISK_DESCRIPTOR, USER, VOLATILE_FS_DESCRIPTOR};
use super::steps::{
    CAP_DAC_OVERRIDE_MASK, CAP_SETPCAP_MASK, CAP_SYS_CHROOT_MASK, Step, map_user, take_all, text,
};
use crate::linux::tracing::signal_mask::mask;

/// The simulated uptime when the first program starts after a power loss, in nanoseconds.
const BOOTING_NS: i64 = 10_000_000_000;

/// The offset between the first PIDs of consecutive boots, so that a stale pid file never matches a new process. PIDs
/// wrap around after `BOOTS_PER_ROUND` boots.
const NUMBERS_PER_BOOT: u64 = 1_000;
const BOOTS_PER_ROUND: u64 = 30;

/// One boot of a machine. It shuts down when this value is dropped or the thread that started it exits.
#[derive(Debug)]
pub(crate) struct Boot {
    holder: pid_t,
    /// The namespaces that programs join, as `CLONE_NEW*` flags.
    namespaces: c_int,
    /// The number of earlier boots.
    number: u64,
    /// The machine's unique ID.
    machine: u64,
    /// The simulated time at which this boot's first program started.
    pub(super) began_ns: OnceLock<u64>,
    /// The number of signals that programs have sent to processes other than their own.
    pub(super) signals: AtomicU64,
    /// The PID inside the sandbox of a container's most recent main process, or 0.
    pub(super) main_process: AtomicI32,
}

impl Boot {
    /// Boots the machine with ID `machine`. `network` is `CLONE_NEWNET`, or 0 to share the current thread's network
    /// namespace.
    pub(super) fn start(
        layout: &[Step],
        network: c_int,
        machine: u64,
        number: u64,
    ) -> Result<Self, LaunchError> {
        let own = libc::CLONE_NEWNS | libc::CLONE_NEWUTS | libc::CLONE_NEWPID | libc::CLONE_NEWIPC | network;
        // SAFETY: these calls take no arguments.
        let (user, group) = unsafe { (libc::geteuid(), libc::getegid()) };
        let last_process = 1 + number % BOOTS_PER_ROUND * NUMBERS_PER_BOOT;
        let renumber = Step::Write(text("/proc/sys/kernel/ns_last_pid"), last_process.to_string().into());
        let mut steps: Vec<Step> = (network != 0).then_some(Step::Loopback).into_iter().collect();
        steps.extend_from_slice(layout);
        // Programs run in a nested user namespace, so they cannot change the mounts.
        steps.extend([Step::Try(vec![renumber], Vec::new()), Step::Unshare(libc::CLONE_NEWUSER)]);
        let as_user = [&steps[..], &map_user(USER, USER)].concat();
        let unprivileged = [&map_user(user, group), &as_user[..]].concat();

        let refused = |what: &str, error| LaunchError::Untraceable(format!("it cannot {what}: {error}"));
        let (mut reports, report) = io::pipe().map_err(|error| refused("create a pipe", error))?;
        let _closing = launch::copy_descriptors();
        // Unprivileged users need a user namespace to create these namespaces.
        let created = launch::clone_process(&[own, own | libc::CLONE_NEWUSER]);
        let (holder, namespaces) = created.map_err(|error| refused("create namespaces", error))?;
        let maps_all_users = namespaces == own && (user, group) == (0, 0);
        let steps = match (maps_all_users, namespaces == own) {
            (true, _) => steps.as_slice(),
            (false, true) => &as_user,
            (false, false) => &unprivileged,
        };
        if holder == 0 {
            hold(steps, report.as_raw_fd());
        }
        drop(report);
        let namespaces = own | libc::CLONE_NEWUSER;
        let boot = Self {
            holder,
            namespaces,
            number,
            machine,
            began_ns: OnceLock::new(),
            signals: 0.into(),
            main_process: 0.into(),
        };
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

    /// Returns an ID that is unique across all boots of all machines.
    pub(crate) fn id(&self) -> u64 {
        mix(self.machine ^ mix(self.number))
    }

    /// Returns the steps that a program executes to enter the sandbox. If Squall runs as root, the program can read all
    /// host files.
    pub(crate) fn entry(&self, is_container: bool) -> Vec<Step> {
        // SAFETY: these calls take no arguments.
        let is_root = unsafe { libc::geteuid() == 0 && libc::getegid() == 0 };
        let kept = if is_container {
            Some(CAP_DAC_OVERRIDE_MASK | CAP_SETPCAP_MASK | CAP_SYS_CHROOT_MASK)
        } else {
            is_root.then_some(CAP_DAC_OVERRIDE_MASK)
        };
        [Step::Join(self.holder, self.namespaces)]
            .into_iter()
            .chain(kept.map(Step::KeepCapabilities))
            .collect()
    }

    /// Translates a path inside the sandbox into one that the tracer can open.
    pub(super) fn path(&self, inside: &Path) -> PathBuf {
        self.about("root").join(inside.strip_prefix("/").unwrap_or(inside))
    }

    /// Returns the tracer's paths to the persistent and volatile file systems.
    pub(crate) fn file_systems(&self) -> (PathBuf, PathBuf) {
        let path = |descriptor| format!("/proc/{}/fd/{descriptor}", self.holder).into();
        (path(DISK_DESCRIPTOR), path(VOLATILE_FS_DESCRIPTOR))
    }

    /// Returns the offset of the monotonic clock from simulation time, for a program that starts now.
    pub(crate) fn monotonic_start_ns(&self, now_ns: u64) -> i64 {
        let began_ns = *self.began_ns.get_or_init(|| now_ns);
        if self.number == 0 { MONOTONIC_START_NS } else { BOOTING_NS.saturating_sub_unsigned(began_ns) }
    }

    /// Records that a signal may have been sent to another program.
    pub(crate) fn note_signal(&self) {
        self.signals.fetch_add(1, Ordering::Relaxed);
    }

    pub(crate) fn signals(&self) -> u64 {
        self.signals.load(Ordering::Relaxed)
    }

    /// Returns the PID inside the sandbox of a container's most recent main process.
    pub(crate) fn main_process(&self) -> Option<pid_t> {
        Some(self.main_process.load(Ordering::Relaxed)).filter(|process| *process != 0)
    }

    /// Returns the path of `file` in the init process's `/proc` directory.
    pub(crate) fn about(&self, file: &str) -> PathBuf {
        format!("/proc/{}/{file}", self.holder).into()
    }
}

impl Drop for Boot {
    fn drop(&mut self) {
        launch::end(self.holder);
    }
}

/// Maps all host users into a process's user namespace, swapping root and the sandbox user.
fn map_all_users(process: pid_t) -> io::Result<()> {
    let next = USER + 1;
    let all =
        |count: u32| format!("{USER} 0 1\n0 {USER} 1\n1 1 {}\n{next} {next} {}", USER - 1, count - next);
    for file in ["uid_map", "gid_map"] {
        let write = |map: String| std::fs::write(format!("/proc/{process}/{file}"), map);
        // If the host is itself a container, it may have only 16-bit UIDs, or only root.
        write(all(u32::MAX)).or_else(|_| write(all(1 << 16))).or_else(|_| write(format!("{USER} 0 1")))?;
    }
    Ok(())
}

/// Runs the init process: builds the sandbox, then sleeps until it is killed. A failed step is reported through the
/// `report` pipe.
fn hold(steps: &[Step], report: c_int) -> ! {
    // SAFETY: these are plain system calls on valid local data. Nothing allocates memory or takes a lock.
    unsafe {
        mask(libc::SIG_SETMASK, u64::MAX);
        libc::prctl(libc::PR_SET_PDEATHSIG, libc::SIGKILL);
        // If init ignores `SIGCHLD`, the kernel reaps orphans automatically.
        libc::signal(libc::SIGCHLD, libc::SIG_IGN);
        libc::umask(0o022);
        libc::dup2(report, 0);
        libc::syscall(libc::SYS_close_range, 1, c_int::MAX, 0);
        if let Some(step) = take_all(steps) {
            Failure::report(0, step);
        }
        // The parent may have died before `PR_SET_PDEATHSIG` took effect.
        if libc::write(0, [0_u8].as_ptr().cast(), 1) != 1 {
            libc::_exit(1);
        }
        libc::close(0);
        loop {
            libc::pause();
        }
    }
}
