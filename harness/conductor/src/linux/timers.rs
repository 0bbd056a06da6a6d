//! The timers of a program that report by a signal or by a descriptor.
//!
//! The kernel's timers run in real time. So the conductor keeps the deadlines, and lets a timer report at once when its time
//! has come.

use std::fs::{self, File};
use std::io::Read;
use std::os::fd::AsRawFd;

use libc::{c_int, itimerspec, pid_t, timespec};

use super::descriptors::Watched;
use super::status::Status;
use super::thread::{Handled, Thread};
use super::{Program, ptrace};

/// A program's clocks show later times than this only if they are wall clocks, in nanoseconds.
const WALL_CLOCK_NS_MIN: u64 = 1_000_000_000_000_000_000;
const NS_PER_S: u64 = 1_000_000_000;
/// The request that sets the number of expirations of a timer's descriptor.
const SET_EXPIRATIONS: libc::Ioctl = 0x4008_5400;

/// The timers of a program.
#[derive(Debug, Default)]
pub(super) struct Timers {
    all: Vec<Timer>,
    /// The number of POSIX timers that the program has created.
    created: c_int,
}

#[derive(Debug)]
struct Timer {
    process: pid_t,
    report: Report,
    /// `u64::MAX` for a timer that does not run.
    deadline_ns: u64,
    /// The time between two reports; 0 for a timer that reports once.
    interval_ns: u64,
}

/// The way in which a timer reports.
#[derive(Debug)]
enum Report {
    /// By `SIGALRM`. Each process has one such timer.
    Alarm,
    /// By a descriptor that becomes readable. The number is the program's own.
    Descriptor(c_int, Watched),
    Posix(PosixTimer),
}

/// A timer of `timer_create`.
#[derive(Debug)]
struct PosixTimer {
    id: c_int,
    /// The signal; 0 for none.
    signal: c_int,
    value: u64,
    /// The thread that gets the signal; `None` for any of the process.
    thread: Option<pid_t>,
    /// The expirations since the last signal.
    overrun: u64,
}

impl Timers {
    pub(super) fn next_deadline_ns(&self) -> u64 {
        self.all.iter().map(|timer| timer.deadline_ns).min().unwrap_or(u64::MAX)
    }

    /// Deletes the timers of a process that has ended.
    pub(super) fn forget(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process);
    }

    /// Deletes the timers that do not survive `execve`.
    pub(super) fn forget_posix(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process || !matches!(timer.report, Report::Posix(_)));
    }

    fn add(&mut self, process: pid_t, report: Report) -> usize {
        self.all.push(Timer { process, report, deadline_ns: u64::MAX, interval_ns: 0 });
        self.all.len() - 1
    }

    fn position(&self, process: pid_t, is_meant: impl Fn(&Report) -> bool) -> Option<usize> {
        self.all.iter().position(|timer| timer.process == process && is_meant(&timer.report))
    }
}

impl Program {
    /// Handles a call that creates, sets, reads or deletes a timer.
    pub(super) fn handle_timer(&mut self, thread: &Thread) -> Handled {
        let [first, second, third, fourth, ..] = thread.arguments();
        let is_interval = matches!(thread.call(), libc::SYS_setitimer | libc::SYS_getitimer);
        if thread.call() == libc::SYS_timer_create {
            return self.create_timer(thread);
        }
        if is_interval && first as c_int != libc::ITIMER_REAL {
            // Timers of processor time, by which runtimes measure themselves.
            let old = if thread.call() == libc::SYS_setitimer { third } else { second };
            ptrace::write_words(thread.id, old, &[0; 4]);
            return thread.skip(0);
        }
        let Some(index) = self.find_timer(thread) else { return thread.fail(libc::EINVAL) };
        let (now_ns, timer) = (self.time.now_ns(), &mut self.timers.all[index]);
        let rest_ns = if timer.deadline_ns == u64::MAX {
            0
        } else {
            timer.deadline_ns.saturating_sub(now_ns).max(1_000)
        };
        let (new, old, flags) = match (thread.call(), &timer.report) {
            (libc::SYS_alarm, _) => {
                let length_ns = u64::from(first as u32) * NS_PER_S;
                (timer.deadline_ns, timer.interval_ns) =
                    (if length_ns == 0 { u64::MAX } else { now_ns + length_ns }, 0);
                return thread.skip(((rest_ns + NS_PER_S / 2) / NS_PER_S).max(rest_ns.min(1)) as i64);
            }
            (libc::SYS_timer_getoverrun, Report::Posix(posix)) => return thread.skip(posix.overrun as i64),
            (libc::SYS_timer_delete, _) => {
                self.timers.all.remove(index);
                return thread.skip(0);
            }
            (libc::SYS_setitimer, _) => (Some(second), third, 0),
            (libc::SYS_timer_settime | libc::SYS_timerfd_settime, _) => {
                (Some(third), fourth, second as c_int)
            }
            _ => (None, second, 0),
        };
        let unit_ns = if is_interval { 1_000 } else { 1 };
        let new =
            new.map(|new| [new, new + 16].map(|address| ptrace::read_time(thread.id, address, unit_ns)));
        if old != 0 {
            ptrace::write_time(thread.id, old, timer.interval_ns, unit_ns);
            ptrace::write_time(thread.id, old + 16, rest_ns, unit_ns);
        }
        let Some([interval_ns, first_ns]) = new else { return thread.skip(0) };
        let clock = if first_ns >= WALL_CLOCK_NS_MIN { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
        timer.interval_ns = interval_ns;
        timer.deadline_ns = match (first_ns, flags & libc::TIMER_ABSTIME != 0) {
            (0, _) => u64::MAX,
            (_, true) => self.time.since_start_ns(clock, first_ns).max(now_ns + 1),
            (_, false) => now_ns.saturating_add(first_ns),
        };
        if let Report::Descriptor(_, watched) = &timer.report {
            // A new setting takes back an earlier report.
            set_descriptor(&watched.descriptor, 0);
        }
        thread.skip(0)
    }

    /// Returns the index of the timer that a call names.
    fn find_timer(&mut self, thread: &Thread) -> Option<usize> {
        let (process, number) = (thread.process, thread.registers.rdi as c_int);
        match thread.call() {
            libc::SYS_alarm | libc::SYS_setitimer | libc::SYS_getitimer => {
                let known = self.timers.position(process, |report| matches!(report, Report::Alarm));
                Some(known.unwrap_or_else(|| self.timers.add(process, Report::Alarm)))
            }
            libc::SYS_timerfd_settime | libc::SYS_timerfd_gettime => {
                let descriptor = self.copy_descriptor(process, thread.registers.rdi)?;
                self.timers.all.retain(|timer| {
                    timer.deadline_ns != u64::MAX || matches!(timer.report, Report::Posix(_))
                });
                let is_meant = |report: &Report| matches!(report, Report::Descriptor(_, known) if is_same(&known.descriptor, process, number));
                let report = Report::Descriptor(number, Watched { descriptor, events: libc::POLLIN });
                Some(
                    self.timers
                        .position(process, is_meant)
                        .unwrap_or_else(|| self.timers.add(process, report)),
                )
            }
            _ => self
                .timers
                .position(process, |report| matches!(report, Report::Posix(own) if own.id == number)),
        }
    }

    fn create_timer(&mut self, thread: &Thread) -> Handled {
        let [clock, event, place, ..] = thread.arguments();
        let id = self.timers.created;
        self.timers.created += 1;
        let mut timer = PosixTimer { id, signal: libc::SIGALRM, value: id as u64, thread: None, overrun: 0 };
        if event != 0 {
            let [value, kind, receiver] = ptrace::read_words(thread.id, event);
            (timer.value, timer.signal) = (value, kind as c_int);
            let is_receiver = |other: &&Thread| other.own_id == receiver as c_int;
            match (kind >> 32) as c_int {
                libc::SIGEV_NONE => timer.signal = 0,
                libc::SIGEV_THREAD_ID => {
                    timer.thread = Some(self.threads.iter().find(is_receiver).unwrap_or(thread).id)
                }
                _ => {}
            }
        }
        if matches!(clock as c_int, ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID) {
            timer.signal = 0;
        }
        self.timers.add(thread.process, Report::Posix(timer));
        ptrace::write(thread.id, place, &id.to_ne_bytes());
        thread.skip(0)
    }

    /// Lets the timers report whose time has come.
    pub(super) fn fire_timers(&mut self) {
        let (now_ns, mut signalled) = (self.now_ns, Vec::new());
        self.timers.all.retain_mut(|timer| {
            if timer.deadline_ns > now_ns {
                return true;
            }
            self.progress += 1;
            let missed = (now_ns - timer.deadline_ns).checked_div(timer.interval_ns);
            let next = |missed: u64| timer.deadline_ns.saturating_add((missed + 1) * timer.interval_ns);
            timer.deadline_ns = missed.map_or(u64::MAX, next);
            match &mut timer.report {
                Report::Descriptor(number, watched) => {
                    // The conductor's copy must not keep a closed timer alive.
                    let is_open = is_open(&watched.descriptor, timer.process, *number);
                    if is_open {
                        expire(watched, missed.unwrap_or(0) + 1);
                    }
                    return is_open && missed.is_some();
                }
                // SAFETY: the call has no pointers. The process has not been waited for.
                Report::Alarm => drop(unsafe { libc::kill(timer.process, libc::SIGALRM) }),
                Report::Posix(posix) => posix.send(timer.process, missed.unwrap_or(0)),
            }
            signalled.push(timer.process);
            true
        });
        signalled.into_iter().for_each(|process| self.mark_process(process));
    }
}

impl PosixTimer {
    /// Sends the signal of the timer as the kernel does: with its value, and unless the last one still waits.
    fn send(&mut self, process: pid_t, missed: u64) {
        if self.signal == 0 || Status::read(self.thread.unwrap_or(process)).is_pending(self.signal) {
            self.overrun += missed + 1;
            return;
        }
        self.overrun = missed;
        let mut information = [0_u64; 16];
        let timer = u64::from(self.id as u32) | missed << 32;
        information[..4].copy_from_slice(&[
            self.signal as u64,
            u64::from(libc::SI_TIMER as u32),
            timer,
            self.value,
        ]);
        let information = information.as_ptr();
        // SAFETY: the information has the size of a `siginfo_t`, and is only read.
        unsafe {
            match self.thread {
                Some(thread) => {
                    libc::syscall(libc::SYS_rt_tgsigqueueinfo, process, thread, self.signal, information)
                }
                None => libc::syscall(libc::SYS_rt_sigqueueinfo, process, self.signal, information),
            }
        };
    }
}

/// Returns true if a descriptor of a process is the original of a copy, or if the kernel cannot compare them.
fn is_same(copy: &File, process: pid_t, number: c_int) -> bool {
    // SAFETY: the calls have no pointers.
    let order =
        unsafe { libc::syscall(libc::SYS_kcmp, libc::gettid(), process, 0, copy.as_raw_fd(), number) };
    order == 0 || order < 0 && std::io::Error::last_os_error().raw_os_error() != Some(libc::EBADF)
}

/// Returns true if a process still has the original of a copy, under this number or another.
fn is_open(copy: &File, process: pid_t, number: c_int) -> bool {
    let entries = || fs::read_dir(format!("/proc/{process}/fd")).into_iter().flatten().flatten();
    let numbers = || entries().filter_map(|entry| entry.file_name().to_str()?.parse().ok());
    is_same(copy, process, number) || numbers().any(|number| is_same(copy, process, number))
}

/// Adds expirations to the descriptor of a timer.
fn expire(timer: &mut Watched, count: u64) {
    let mut unread = [0; 8];
    if timer.is_ready() {
        let _ = timer.descriptor.read(&mut unread);
    }
    let count = count + u64::from_ne_bytes(unread);
    // SAFETY: the request reads one number.
    if unsafe { libc::ioctl(timer.descriptor.as_raw_fd(), SET_EXPIRATIONS, &raw const count) } == 0 {
        return;
    }
    // Kernels without that request report one expiration, a nanosecond later.
    let is_set = set_descriptor(&timer.descriptor, 1);
    while is_set && !timer.is_ready() {
        std::thread::yield_now();
    }
}

/// Lets a descriptor report after this time; 0 stops it. Returns false if it is no timer.
fn set_descriptor(descriptor: &File, after_ns: i64) -> bool {
    let zero = timespec { tv_sec: 0, tv_nsec: 0 };
    let times = itimerspec { it_interval: zero, it_value: timespec { tv_sec: 0, tv_nsec: after_ns } };
    // SAFETY: `times` is read only.
    unsafe { libc::timerfd_settime(descriptor.as_raw_fd(), 0, &raw const times, std::ptr::null_mut()) == 0 }
}
