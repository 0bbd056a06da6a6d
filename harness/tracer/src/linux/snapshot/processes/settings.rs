//! Saves and restores per-process kernel state: the working directory, resource limits and signal dispositions.

use std::path::PathBuf;
use std::{fs, io};

use libc::pid_t;

use crate::linux::arch::numbers;
use crate::linux::snapshot::kernel::{field, read_text};
use crate::linux::snapshot::refuse;
use crate::linux::snapshot::remote::Remote;
use crate::linux::tracing::ptrace::{self, SigInfo};

const SIGNALS: u64 = 64;
const LIMITS: u64 = 16;
/// The `membarrier` commands that query and create a process's registrations.
const MEMBARRIER_CMD_GET_REGISTRATIONS: u64 = 1 << 9;
const REGISTRATIONS: [u64; 3] = [1 << 2, 1 << 4, 1 << 6];
/// The `prctl` options that return a flag of the process, each with the option that sets it.
const FLAGS: [(libc::c_int, libc::c_int); 2] =
    [(libc::PR_GET_DUMPABLE, libc::PR_SET_DUMPABLE), (libc::PR_GET_THP_DISABLE, libc::PR_SET_THP_DISABLE)];

pub(super) struct Settings {
    directory: PathBuf,
    umask: u64,
    limits: Vec<[u64; 2]>,
    /// The signal dispositions, as pairs of signal number and `sigaction`.
    actions: Vec<(u64, [u64; 4])>,
    pending: Vec<SigInfo>,
    child_subreaper: u64,
    barriers: u64,
    /// The values of [`FLAGS`].
    flags: Vec<u64>,
}

impl Settings {
    pub(super) fn read(remote: &mut Remote) -> io::Result<Self> {
        let status = read_text(format!("/proc/{}/status", remote.id))?;
        let filters = |status: &str| field(status, "Seccomp_filters:", 10);
        if filters(&status)? > filters(&read_text("/proc/thread-self/status")?)? + 1 {
            return refuse("its own seccomp filter");
        }
        // Always save `SIGCHLD`, whose flags matter even without a handler.
        let changed =
            field(&status, "SigCgt:", 16)? | field(&status, "SigIgn:", 16)? | 1 << (libc::SIGCHLD - 1);
        let mut actions = Vec::new();
        for signal in
            (1..=SIGNALS).filter(|signal| ![libc::SIGKILL, libc::SIGSTOP].contains(&(*signal as i32)))
        {
            let action = match changed >> (signal - 1) & 1 {
                0 => [0; 4],
                _ => remote.ask(numbers::SYS_rt_sigaction, |place| [signal, 0, place, SIGNALS / 8])?,
            };
            actions.push((signal, action));
        }
        let limits = (0..LIMITS).map(|limit| remote.ask(numbers::SYS_getrlimit, |place| [limit, place]));
        let limits = limits.collect::<io::Result<_>>()?;
        let [child_subreaper] =
            remote.ask(numbers::SYS_prctl, |place| [libc::PR_GET_CHILD_SUBREAPER as u64, place])?;
        let flags = FLAGS.iter().map(|(get, _)| remote.call(numbers::SYS_prctl, &[*get as u64]));
        let flags = flags.collect::<io::Result<_>>()?;
        // Before Linux 6.3, registrations cannot be queried, so register everything the kernel supports.
        let mut barriers = |command| remote.call(numbers::SYS_membarrier, &[command]);
        Ok(Self {
            barriers: barriers(MEMBARRIER_CMD_GET_REGISTRATIONS).or_else(|_| barriers(0)).unwrap_or(0),
            directory: fs::read_link(format!("/proc/{}/cwd", remote.id))?,
            umask: field(&status, "Umask:", 8)?,
            pending: ptrace::pending_signals(remote.id, true),
            limits,
            actions,
            child_subreaper,
            flags,
        })
    }

    /// Applies the flags. This comes last, because a process that is not dumpable hides its files in `/proc`.
    pub(super) fn restore_flags(&self, remote: &mut Remote) -> io::Result<()> {
        for ((_, set), value) in FLAGS.iter().zip(&self.flags) {
            remote.queue(numbers::SYS_prctl, &[*set as u64, value & 1])?;
        }
        remote.flush().map(drop)
    }

    /// Applies the settings to a restored process. `number` is its PID in the sandbox.
    pub(super) fn restore(&self, remote: &mut Remote, number: pid_t) -> io::Result<()> {
        let directory = remote.place_path(&self.directory);
        remote.queue(numbers::SYS_chdir, &[directory])?;
        remote.queue(numbers::SYS_umask, &[self.umask])?;
        remote.queue(numbers::SYS_prctl, &[libc::PR_SET_CHILD_SUBREAPER as u64, self.child_subreaper])?;
        for (limit, values) in (0..).zip(&self.limits) {
            let place = remote.place_words(values);
            remote.queue(numbers::SYS_setrlimit, &[limit, place])?;
        }
        for command in REGISTRATIONS.into_iter().filter(|command| self.barriers & command != 0) {
            remote.queue(numbers::SYS_membarrier, &[command])?;
        }
        // The first action discards the `SIGCHLD` raised by recreating zombies.
        for (signal, action) in [(libc::SIGCHLD as u64, [0; 4])].iter().chain(&self.actions) {
            let place = remote.place_words(action);
            remote.queue(numbers::SYS_rt_sigaction, &[*signal, place, 0, SIGNALS / 8])?;
        }
        for details in &self.pending {
            let place = remote.place(details);
            remote.queue(numbers::SYS_rt_sigqueueinfo, &[number as u64, details[0].into(), place])?;
        }
        Ok(())
    }
}
