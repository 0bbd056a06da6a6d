//! The timers of a program that report by a signal or by a descriptor.
//!
//! The kernel's timers run in real time. So the tracer keeps the deadlines, and lets a timer report at once when its time
//! has come.

use std::fs::File;
use std::io::Read;
use std::os::fd::AsRawFd;

use libc::{c_int, itimerspec, pid_t, timespec};

use crate::linux::calls::requests::{TimerName, TimerRequest};
use crate::linux::snapshot::Translation;
use crate::linux::threads::progress::Progress;
use crate::linux::threads::scheduler::Scheduler;
use crate::linux::threads::signals;
use crate::linux::threads::thread::{Handling, Thread};
use crate::linux::tracing::copies::{Watched, open_numbers};
use crate::linux::tracing::memory::{Address, BadAddress, Memory, TimeUnit};
use crate::linux::tracing::ptrace;
use crate::linux::tracing::status::Status;

use super::clock::Clock;

/// A program's clocks show later times than this only if they are wall clocks, in nanoseconds.
const WALL_CLOCK_NS_MIN: u64 = 1_000_000_000_000_000_000;
const NS_PER_S: u64 = 1_000_000_000;
/// The request that sets the number of expirations of a timer's descriptor.
pub(crate) const SET_EXPIRATIONS: libc::Ioctl = 0x4008_5400;

/// The timers of a program.
#[derive(Debug)]
pub(crate) struct Timers<D = File> {
    all: Vec<Timer<D>>,
    /// The number of POSIX timers that the program has created.
    created: c_int,
}

#[derive(Debug)]
struct Timer<D = File> {
    process: pid_t,
    report: Report<D>,
    /// `u64::MAX` for a timer that does not run.
    deadline_ns: u64,
    /// The time between two reports; 0 for a timer that reports once.
    interval_ns: u64,
}

/// The way in which a timer reports.
#[derive(Debug)]
enum Report<D = File> {
    /// By `SIGALRM`. Each process has one such timer.
    Alarm,
    /// By a descriptor that becomes readable. The number is the program's own.
    Descriptor(c_int, Watched<D>),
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

impl Default for Timers {
    fn default() -> Self {
        Self { all: Vec::new(), created: 0 }
    }
}

impl<D> Timers<D> {
    pub(crate) fn translate<E>(&self, by: &Translation<'_, D, E>) -> std::io::Result<Timers<E>> {
        let mut all = Vec::new();
        for &Timer { process, ref report, deadline_ns, interval_ns } in &self.all {
            let report = match report {
                Report::Alarm => Report::Alarm,
                Report::Descriptor(number, watched) => Report::Descriptor(*number, watched.translate(by)?),
                Report::Posix(timer) => {
                    Report::Posix(PosixTimer { thread: timer.thread.map(by.thread), ..*timer })
                }
            };
            all.push(Timer { process: (by.thread)(process), report, deadline_ns, interval_ns });
        }
        Ok(Timers { all, created: self.created })
    }
}

impl Timers {
    pub(crate) fn next_deadline_ns(&self) -> u64 {
        self.all.iter().map(|timer| timer.deadline_ns).min().unwrap_or(u64::MAX)
    }

    /// Deletes the timers of a process that has ended.
    pub(crate) fn forget(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process);
    }

    /// Deletes the timers that do not survive `execve`.
    pub(crate) fn forget_posix(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process || !matches!(timer.report, Report::Posix(_)));
    }

    /// Handles a call that creates, sets, reads or deletes a timer.
    pub(crate) fn handle(
        &mut self,
        thread: &Thread,
        request: TimerRequest,
        clock: &Clock,
        scheduler: &Scheduler,
    ) -> Handling {
        let memory = thread.memory();
        let result = match request {
            TimerRequest::Create { clock, event, id_place } => {
                self.create(thread, clock, event, id_place, scheduler)?;
                0
            }
            TimerRequest::Alarm { seconds } => {
                let timer = self.find(thread, TimerName::Alarm)?;
                let rest_ns = timer.setting(clock).first_ns;
                timer.set(Setting { interval_ns: 0, first_ns: u64::from(seconds) * NS_PER_S }, false, clock);
                // Linux rounds to the nearest second, but never to 0.
                (rest_ns.saturating_add(NS_PER_S / 2) / NS_PER_S).max(rest_ns.min(1))
            }
            // Runtimes measure themselves by timers of CPU time. These never run.
            TimerRequest::Get { timer: TimerName::CpuTime, place }
            | TimerRequest::Set { timer: TimerName::CpuTime, old_place: place, .. } => {
                if !place.is_null() {
                    Setting::STOPPED.write(memory, place, TimerName::CpuTime)?;
                }
                0
            }
            TimerRequest::Get { timer: name, place } => {
                self.find(thread, name)?.setting(clock).write(memory, place, name)?;
                0
            }
            TimerRequest::Set { timer: name, setting, old_place, is_absolute } => {
                let timer = self.find(thread, name)?;
                let old = timer.setting(clock);
                timer.set(Setting::read(memory, setting, name)?, is_absolute, clock);
                if !old_place.is_null() {
                    old.write(memory, old_place, name)?;
                }
                0
            }
            TimerRequest::GetOverrun { id } => match &self.find(thread, TimerName::Posix(id))?.report {
                Report::Posix(posix) => posix.overrun,
                report => unreachable!("a POSIX timer reports by {report:?}"),
            },
            TimerRequest::Delete { id } => {
                let index = self.index(thread, TimerName::Posix(id))?;
                self.all.remove(index);
                0
            }
        };
        Ok(thread.skip(result as i64))
    }

    fn find(&mut self, thread: &Thread, name: TimerName) -> Handling<&mut Timer> {
        let index = self.index(thread, name)?;
        Ok(&mut self.all[index])
    }

    /// Returns the index of the timer that a call names. If there is none, the call fails.
    fn index(&mut self, thread: &Thread, name: TimerName) -> Handling<usize> {
        let process = thread.process;
        match name {
            TimerName::Alarm => {
                let known = self.position(process, |report| matches!(report, Report::Alarm));
                Ok(known.unwrap_or_else(|| self.add(process, Report::Alarm)))
            }
            TimerName::Descriptor(number) => {
                let descriptor = thread.copy_descriptor(number).ok_or_else(|| thread.fail(libc::EINVAL))?;
                // Only POSIX timers must be known while they do not run.
                self.all.retain(|timer| {
                    timer.deadline_ns != u64::MAX || matches!(timer.report, Report::Posix(_))
                });
                let known = self.position(process, |report| match report {
                    Report::Descriptor(_, known) => is_same(&known.descriptor, process, number),
                    _ => false,
                });
                let report = Report::Descriptor(number, Watched { descriptor, events: libc::POLLIN });
                Ok(known.unwrap_or_else(|| self.add(process, report)))
            }
            TimerName::Posix(id) => {
                let known =
                    self.position(process, |report| matches!(report, Report::Posix(own) if own.id == id));
                known.ok_or_else(|| thread.fail(libc::EINVAL))
            }
            TimerName::CpuTime => unreachable!("timers of CPU time are not kept"),
        }
    }

    fn add(&mut self, process: pid_t, report: Report) -> usize {
        self.all.push(Timer { process, report, deadline_ns: u64::MAX, interval_ns: 0 });
        self.all.len() - 1
    }

    fn position(&self, process: pid_t, is_meant: impl Fn(&Report) -> bool) -> Option<usize> {
        self.all.iter().position(|timer| timer.process == process && is_meant(&timer.report))
    }

    fn create(
        &mut self,
        thread: &Thread,
        clock: c_int,
        event: Address,
        id_place: Address,
        scheduler: &Scheduler,
    ) -> Result<(), BadAddress> {
        let id = self.created;
        self.created = self.created.wrapping_add(1);
        let mut timer = PosixTimer { id, signal: libc::SIGALRM, value: id as u64, thread: None, overrun: 0 };
        if !event.is_null() {
            let [value, signal_and_kind, receiver] = thread.memory().read_words(event)?;
            timer.value = value;
            timer.signal = signal_and_kind as c_int;
            match (signal_and_kind >> 32) as c_int {
                libc::SIGEV_NONE => timer.signal = 0,
                libc::SIGEV_THREAD_ID => {
                    let other = scheduler.threads().find(|other| other.own_id == receiver as c_int);
                    timer.thread = Some(other.unwrap_or(thread).id);
                }
                _ => {}
            }
        }
        if matches!(clock, ..0 | libc::CLOCK_PROCESS_CPUTIME_ID | libc::CLOCK_THREAD_CPUTIME_ID) {
            timer.signal = 0;
        }
        thread.memory().write(id_place, &id.to_ne_bytes())?;
        self.add(thread.process, Report::Posix(timer));
        Ok(())
    }

    /// Lets the timers report whose time has come.
    pub(crate) fn fire(&mut self, now_ns: u64, scheduler: &mut Scheduler, progress: &mut Progress) {
        self.all.retain_mut(|timer| {
            if timer.deadline_ns > now_ns {
                return true;
            }
            progress.note_event();
            let missed = timer.advance(now_ns);
            match &mut timer.report {
                Report::Descriptor(number, watched) => {
                    // The tracer's copy must not keep a closed timer alive.
                    let is_open = is_open(&watched.descriptor, timer.process, *number);
                    if is_open {
                        expire(watched, missed + 1);
                    }
                    return is_open && timer.interval_ns > 0;
                }
                Report::Alarm => ptrace::send_signal(timer.process, libc::SIGALRM),
                Report::Posix(posix) => posix.send(timer.process, missed),
            }
            signals::mark_process(scheduler, timer.process);
            true
        });
    }
}

/// The setting of a timer, as in an `itimerspec`.
#[derive(Clone, Copy, Debug)]
struct Setting {
    interval_ns: u64,
    /// The time of the next report; 0 for a timer that does not run.
    first_ns: u64,
}

impl Setting {
    const STOPPED: Self = Self { interval_ns: 0, first_ns: 0 };
    /// The place of the second time in the structure.
    const FIRST_OFFSET: u64 = 16;

    fn unit(timer: TimerName) -> TimeUnit {
        match timer {
            TimerName::Alarm | TimerName::CpuTime => TimeUnit::Microseconds,
            TimerName::Posix(_) | TimerName::Descriptor(_) => TimeUnit::Nanoseconds,
        }
    }

    fn read(memory: Memory, address: Address, timer: TimerName) -> Result<Self, BadAddress> {
        // Linux lets `setitimer` without a setting stop the timer.
        if address.is_null() && timer == TimerName::Alarm {
            return Ok(Self::STOPPED);
        }
        Ok(Self {
            interval_ns: memory.read_time(address, Self::unit(timer))?,
            first_ns: memory.read_time(address.plus(Self::FIRST_OFFSET), Self::unit(timer))?,
        })
    }

    fn write(self, memory: Memory, address: Address, timer: TimerName) -> Result<(), BadAddress> {
        memory.write_time(address, self.interval_ns, Self::unit(timer))?;
        memory.write_time(address.plus(Self::FIRST_OFFSET), self.first_ns, Self::unit(timer))
    }
}

impl Timer {
    /// Returns the setting, with the time that is left. That is at least a microsecond, so that no unit shows it as stopped.
    fn setting(&self, clock: &Clock) -> Setting {
        let rest_ns = self.deadline_ns.saturating_sub(clock.now_ns()).max(1_000);
        Setting {
            interval_ns: self.interval_ns,
            first_ns: if self.deadline_ns == u64::MAX { 0 } else { rest_ns },
        }
    }

    fn set(&mut self, Setting { interval_ns, first_ns }: Setting, is_absolute: bool, clock: &Clock) {
        self.interval_ns = interval_ns;
        self.deadline_ns = if first_ns == 0 {
            u64::MAX
        } else if is_absolute {
            let shown_by =
                if first_ns >= WALL_CLOCK_NS_MIN { libc::CLOCK_REALTIME } else { libc::CLOCK_MONOTONIC };
            clock.page().since_start_ns(shown_by, first_ns).max(clock.after_ns(1))
        } else {
            clock.after_ns(first_ns)
        };
        if let Report::Descriptor(_, watched) = &self.report {
            // A new setting takes back an earlier report.
            set_descriptor(&watched.descriptor, 0);
        }
    }

    /// Moves the deadline of a timer that is due to its next report. Returns the number of reports that it has missed.
    fn advance(&mut self, now_ns: u64) -> u64 {
        let Some(missed) = (now_ns - self.deadline_ns).checked_div(self.interval_ns) else {
            self.deadline_ns = u64::MAX;
            return 0;
        };
        self.deadline_ns = self.deadline_ns.saturating_add((missed + 1).saturating_mul(self.interval_ns));
        assert!(self.deadline_ns > now_ns, "a timer reports once for all the times that it has missed");
        missed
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
    is_same(copy, process, number)
        || open_numbers(process).into_iter().any(|other| is_same(copy, process, other))
}

/// Adds expirations to the descriptor of a timer.
fn expire(timer: &mut Watched, count: u64) {
    let mut unread = [0; 8];
    if timer.is_ready() {
        let _ = timer.descriptor.read(&mut unread);
    }
    let count = count.saturating_add(u64::from_ne_bytes(unread));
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
