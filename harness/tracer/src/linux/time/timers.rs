//! Simulated timers that notify a program through a signal or a timerfd.
//!
//! Kernel timers run in real time, so the tracer tracks the deadlines itself and fires each timer when it is due.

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

/// Absolute times above this many nanoseconds can only refer to a wall clock.
const WALL_CLOCK_NS_MIN: u64 = 1_000_000_000_000_000_000;
const NS_PER_S: u64 = 1_000_000_000;
/// The ioctl that sets a timerfd's expiration count.
pub(crate) const TFD_IOC_SET_TICKS: libc::Ioctl = 0x4008_5400;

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
    /// The next expiration time, or `u64::MAX` if the timer is disarmed.
    deadline_ns: u64,
    /// The timer's period, or 0 for a one-shot timer.
    interval_ns: u64,
}

/// How a timer notifies the program when it expires.
#[derive(Debug)]
enum Report<D = File> {
    /// Sends `SIGALRM`. Each process has one such timer.
    Alarm,
    /// Makes a timerfd readable. Holds the program's descriptor number and the tracer's duplicate.
    Descriptor(c_int, Watched<D>),
    Posix(PosixTimer),
}

/// A POSIX timer, created by `timer_create`.
#[derive(Debug)]
struct PosixTimer {
    id: c_int,
    /// The signal to send, or 0 for none.
    signal: c_int,
    value: u64,
    /// The thread to signal, or `None` to signal the process.
    thread: Option<pid_t>,
    /// The number of expirations since the last signal.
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

    /// Deletes the timers of a process that has exited.
    pub(crate) fn forget(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process);
    }

    /// Deletes the timers that do not survive `execve`.
    pub(crate) fn forget_posix(&mut self, process: pid_t) {
        self.all.retain(|timer| timer.process != process || !matches!(timer.report, Report::Posix(_)));
    }

    /// Handles a syscall that creates, sets, reads or deletes a timer.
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
            // Runtimes use CPU-time timers for profiling. These timers never fire.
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
                report => unreachable!("unexpected notification for a POSIX timer: {report:?}"),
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

    /// Returns the index of the given timer, or fails the syscall if it does not exist.
    fn index(&mut self, thread: &Thread, name: TimerName) -> Handling<usize> {
        let process = thread.process;
        match name {
            TimerName::Alarm => {
                let known = self.position(process, |report| matches!(report, Report::Alarm));
                Ok(known.unwrap_or_else(|| self.add(process, Report::Alarm)))
            }
            TimerName::Descriptor(number) => {
                let descriptor = thread.copy_descriptor(number).ok_or_else(|| thread.fail(libc::EINVAL))?;
                // Only POSIX timers need to be tracked while disarmed.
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
            TimerName::CpuTime => unreachable!("CPU-time timers are not tracked"),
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

    /// Fires all timers that are due.
    pub(crate) fn fire(&mut self, now_ns: u64, scheduler: &mut Scheduler, progress: &mut Progress) {
        self.all.retain_mut(|timer| {
            if timer.deadline_ns > now_ns {
                return true;
            }
            progress.note_event();
            let missed = timer.advance(now_ns);
            match &mut timer.report {
                Report::Descriptor(number, watched) => {
                    // The tracer's duplicate must not keep a closed timerfd alive.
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

/// A timer's interval and expiry, as in `itimerspec`.
#[derive(Clone, Copy, Debug)]
struct Setting {
    interval_ns: u64,
    /// The next expiration, or 0 if the timer is disarmed.
    first_ns: u64,
}

impl Setting {
    const STOPPED: Self = Self { interval_ns: 0, first_ns: 0 };
    /// The byte offset of `it_value` in the struct.
    const FIRST_OFFSET: u64 = 16;

    fn unit(timer: TimerName) -> TimeUnit {
        match timer {
            TimerName::Alarm | TimerName::CpuTime => TimeUnit::Microseconds,
            TimerName::Posix(_) | TimerName::Descriptor(_) => TimeUnit::Nanoseconds,
        }
    }

    fn read(memory: Memory, address: Address, timer: TimerName) -> Result<Self, BadAddress> {
        // On Linux, `setitimer` with a null pointer disarms the timer.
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
    /// Returns the interval and the remaining time. The latter is at least 1 µs, so that an armed timer never appears
    /// disarmed.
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
            // Re-arming a timerfd clears its pending expirations.
            set_descriptor(&watched.descriptor, 0);
        }
    }

    /// Advances an expired timer to its next deadline. Returns the number of missed expirations.
    fn advance(&mut self, now_ns: u64) -> u64 {
        let Some(missed) = (now_ns - self.deadline_ns).checked_div(self.interval_ns) else {
            self.deadline_ns = u64::MAX;
            return 0;
        };
        self.deadline_ns = self.deadline_ns.saturating_add((missed + 1).saturating_mul(self.interval_ns));
        assert!(self.deadline_ns > now_ns, "missed expirations are coalesced");
        missed
    }
}

impl PosixTimer {
    /// Queues the timer's signal with its value. Like the kernel, counts an overrun instead if the signal is already
    /// pending.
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
        // SAFETY: `information` is the size of a `siginfo_t` and is only read.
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

/// Returns true if the process's descriptor `number` refers to the same open file as `copy`, or if the kernel cannot
/// compare them.
fn is_same(copy: &File, process: pid_t, number: c_int) -> bool {
    // SAFETY: these calls take no pointers.
    let order =
        unsafe { libc::syscall(libc::SYS_kcmp, libc::gettid(), process, 0, copy.as_raw_fd(), number) };
    order == 0 || order < 0 && std::io::Error::last_os_error().raw_os_error() != Some(libc::EBADF)
}

/// Returns true if the process still has the same file as `copy` open, at `number` or any other descriptor.
fn is_open(copy: &File, process: pid_t, number: c_int) -> bool {
    is_same(copy, process, number)
        || open_numbers(process).into_iter().any(|other| is_same(copy, process, other))
}

/// Adds `count` expirations to a timerfd.
fn expire(timer: &mut Watched, count: u64) {
    let mut unread = [0; 8];
    if timer.is_ready() {
        let _ = timer.descriptor.read(&mut unread);
    }
    let count = count.saturating_add(u64::from_ne_bytes(unread));
    // SAFETY: the ioctl reads one integer.
    if unsafe { libc::ioctl(timer.descriptor.as_raw_fd(), TFD_IOC_SET_TICKS, &raw const count) } == 0 {
        return;
    }
    // On kernels without that ioctl, fall back to a single expiration after 1 ns.
    let is_set = set_descriptor(&timer.descriptor, 1);
    while is_set && !timer.is_ready() {
        std::thread::yield_now();
    }
}

/// Arms a timerfd to expire after `after_ns` of real time, or disarms it for 0. Returns false if it is not a timerfd.
fn set_descriptor(descriptor: &File, after_ns: i64) -> bool {
    let zero = timespec { tv_sec: 0, tv_nsec: 0 };
    let times = itimerspec { it_interval: zero, it_value: timespec { tv_sec: 0, tv_nsec: after_ns } };
    // SAFETY: `times` is read only.
    unsafe { libc::timerfd_settime(descriptor.as_raw_fd(), 0, &raw const times, std::ptr::null_mut()) == 0 }
}
