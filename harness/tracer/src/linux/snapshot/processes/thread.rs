//! Saves and restores per-thread kernel state: registers, signals and the current ptrace stop.

use std::io;

use libc::pid_t;

use crate::linux::arch::registers::ExtendedState;
use crate::linux::arch::{Registers, interruption};
use crate::linux::snapshot::kernel::{field, read_text};
use crate::linux::snapshot::remote::{Remote, unexpected};
use crate::linux::tracing::ptrace::{self, SigInfo};

const IOPRIO_WHO_PROCESS: u64 = 1;
const IOPRIO_CLASS_SHIFT: u32 = 13;

/// A stopped thread's registers and signal masks. This is the only state that injecting syscalls clobbers.
#[derive(Clone)]
pub(super) struct StopState {
    registers: Registers,
    extended: ExtendedState,
    blocked: u64,
    /// The temporary signal mask that applies until the thread resumes, as after `ppoll`. `None` if the thread is
    /// stopped at syscall entry.
    blocked_for_now: Option<u64>,
}

impl StopState {
    pub(super) fn read(id: pid_t) -> io::Result<Self> {
        let for_now = || field(&read_text(format!("/proc/{id}/status"))?, "SigBlk:", 16);
        Ok(Self {
            registers: interruption::save(id).map_err(unexpected)?,
            extended: ExtendedState::read(id)?,
            blocked: ptrace::blocked_signals(id),
            blocked_for_now: (!ptrace::is_at_filter(id)).then(for_now).transpose()?,
        })
    }

    /// Runs `act` to inject syscalls into a thread, then returns the thread to this stop state, even on error.
    pub(super) fn lend<T>(&self, id: pid_t, act: impl FnOnce(&mut Remote) -> io::Result<T>) -> io::Result<T> {
        let mut remote = Remote::new(id);
        let result = act(&mut remote);
        let mask = remote.place_words(self.blocked_for_now.as_slice());
        let rest = remote.flush();
        ptrace::block_signals(id, self.blocked);
        if self.blocked_for_now.is_some() {
            // An interrupted `rt_sigsuspend` leaves the kernel holding both the temporary and the saved mask.
            let arguments = [mask, size_of::<u64>() as u64, 0, 0, 0, 0];
            let entry = Registers::read(id).with_call(libc::SYS_rt_sigsuspend, arguments);
            interruption::prepare_restore(id, entry, &self.registers).map_err(unexpected)?;
        }
        self.registers.write(id);
        self.extended.write(id)?;
        rest.and(result)
    }
}

pub(super) struct ThreadImage {
    /// The thread ID as seen by the tracer.
    pub(super) id: pid_t,
    /// The thread ID inside the sandbox.
    pub(super) number: pid_t,
    halt: StopState,
    name: [u64; 2],
    niceness: i64,
    scheduling_policy: u64,
    scheduling_priority: [u64; 1],
    io_priority: u64,
    timer_slack_ns: u64,
    signal_stack: [u64; 3],
    pending: Vec<SigInfo>,
    /// The parent-death signal (`PR_SET_PDEATHSIG`).
    parent_death_signal: u64,
    /// The address that the kernel clears when the thread exits (`clear_child_tid`).
    clear_child_tid: u64,
    /// The list of robust futexes that the kernel releases when the thread exits.
    robust_list: [u64; 2],
}

impl ThreadImage {
    pub(super) fn save(id: pid_t) -> io::Result<Self> {
        let halt = StopState::read(id)?;
        halt.lend(id, |remote| {
            let mut setting =
                |option: libc::c_int| remote.ask(libc::SYS_prctl, |place| [option as u64, place]);
            let name = setting(libc::PR_GET_NAME)?;
            let [parent_death_signal, _] = setting(libc::PR_GET_PDEATHSIG)?;
            let [clear_child_tid, _] = setting(libc::PR_GET_TID_ADDRESS)?;
            Ok(Self {
                id,
                number: remote.call(libc::SYS_gettid, &[])? as pid_t,
                halt: halt.clone(),
                name,
                // The raw syscall returns 20 minus the nice value, so that no result looks like an error.
                niceness: 20 - remote.call(libc::SYS_getpriority, &[0, 0])? as i64,
                scheduling_policy: remote.call(libc::SYS_sched_getscheduler, &[0])?,
                scheduling_priority: remote.ask(libc::SYS_sched_getparam, |place| [0, place])?,
                io_priority: remote.call(libc::SYS_ioprio_get, &[IOPRIO_WHO_PROCESS, 0]).unwrap_or(0),
                timer_slack_ns: remote.call(libc::SYS_prctl, &[libc::PR_GET_TIMERSLACK as u64])?,
                signal_stack: remote.ask(libc::SYS_sigaltstack, |place| [0, place])?,
                pending: ptrace::pending_signals(id, false),
                parent_death_signal,
                clear_child_tid,
                robust_list: remote.ask(libc::SYS_get_robust_list, |place| [0, place, place + 8])?,
            })
        })
    }

    /// Restores this state into the new thread `id`. `process` is its process's PID in the sandbox.
    pub(super) fn restore(&self, id: pid_t, process: pid_t) -> io::Result<()> {
        self.halt.lend(id, |remote| {
            let name = remote.place_words(&self.name);
            remote.queue(libc::SYS_prctl, &[libc::PR_SET_NAME as u64, name])?;
            remote.queue(libc::SYS_prctl, &[libc::PR_SET_PDEATHSIG as u64, self.parent_death_signal])?;
            remote.queue(libc::SYS_setpriority, &[0, 0, self.niceness as u64])?;
            let priority = remote.place_words(&self.scheduling_priority);
            remote.queue(libc::SYS_sched_setscheduler, &[0, self.scheduling_policy, priority])?;
            if self.io_priority >> IOPRIO_CLASS_SHIFT != 0 {
                remote.queue(libc::SYS_ioprio_set, &[IOPRIO_WHO_PROCESS, 0, self.io_priority])?;
            }
            remote.queue(libc::SYS_prctl, &[libc::PR_SET_TIMERSLACK as u64, self.timer_slack_ns])?;
            remote.queue(libc::SYS_set_tid_address, &[self.clear_child_tid])?;
            remote.queue(libc::SYS_set_robust_list, &self.robust_list)?;
            let stack = remote.place_words(&self.signal_stack);
            remote.queue(libc::SYS_sigaltstack, &[stack])?;
            self.pending.iter().try_for_each(|details| {
                let arguments =
                    [process as u64, self.number as u64, details[0].into(), remote.place(details)];
                remote.queue(libc::SYS_rt_tgsigqueueinfo, &arguments)
            })
        })
    }
}
