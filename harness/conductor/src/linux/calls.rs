//! The system calls at which a program stops: the choice of a handler, and the calls that need little more.

use libc::c_int;

use crate::End;

use super::classes::{Class, Handler, classify};
use super::filter::FOREIGN;
use super::thread::{Event, Handled, State, Thread, Wait};
use super::{Program, ptrace};

/// The most random bytes that a call returns.
const RANDOM_BYTES_MAX: u64 = 32 << 20;
/// The shortest sleep. Some runtimes have a thread that sleeps for microseconds again and again.
const SLEEP_NS_MIN: u64 = 1_000_000;
/// The time for which the monitor thread of Go asks to sleep, and the time for which it does while it has nothing to do. At the
/// usual length, it would cause a third of all stops.
const MONITOR_NS: u64 = 20_000;
const NAP_NS: u64 = 10_000_000;
/// The segment of code with 64 bits.
const CODE_SEGMENT: u64 = 0x33;

impl Program {
    /// Handles the system call at which a thread has stopped.
    pub(super) fn handle_call(&mut self, thread: &mut Thread) -> Handled {
        let [first, second, ..] = thread.arguments();
        if thread.call() != libc::SYS_clock_gettime {
            self.add_to_digest(thread.registers.orig_rax, first);
        }
        // The instruction `syscall` leaves the address behind it in a register.
        let is_native = thread.registers.cs == CODE_SEGMENT && thread.registers.rcx == thread.registers.rip;
        if !is_native && ptrace::event_message(thread.id) == FOREIGN as c_int {
            return self.end_unsupported(thread, "a system call of 32-bit x86");
        }
        let handler = match classify(thread.registers.orig_rax) {
            Some((_, Class::Simulated(handler))) => handler,
            Some((name, Class::Unsupported)) => {
                return self.end_unsupported(thread, &format!("the system call {name}"));
            }
            // A filter of the program itself has stopped it.
            _ => return Handled::Continues,
        };
        match handler {
            Handler::Clock => self.read_clock(thread),
            Handler::Sleep => self.sleep(thread),
            Handler::Timer => self.handle_timer(thread),
            Handler::Random => self.fill_randomly(thread, &[(first, second)]),
            Handler::Yield => Handled::Stops(State::Returning(0)),
            Handler::Futex => self.handle_futex(thread),
            Handler::Exit => self.exit(thread),
            Handler::Signal => self.send_signal(thread),
            Handler::SignalDescriptor => {
                self.has_signal_descriptor = true;
                Handled::Continues
            }
            Handler::Read => self.read_descriptor(thread),
            Handler::Write => self.write_descriptor(thread),
            Handler::Splice => self.splice(thread),
            Handler::Poll => self.poll_descriptors(thread),
            Handler::Wait => self.wait_in_call(thread),
            Handler::Socket => self.handle_socket(thread),
            Handler::Open => self.open_file(thread),
            Handler::Close => self.close_range(thread),
            Handler::Name => self.change_names(thread),
            Handler::Length => self.resize_file(thread),
            Handler::FileTimes => self.handle_file_times(thread),
            Handler::Resources => self.show_resources(thread),
            Handler::Map => self.map_file(thread),
            Handler::Submit => self.submit(thread),
            Handler::Sync => self.sync(thread),
        }
    }

    /// Ends the program because a thread uses something that the conductor cannot simulate.
    pub(super) fn end_unsupported(&mut self, thread: &Thread, what: &str) -> Handled {
        self.unsupported = Some(what.to_owned());
        self.give_up(thread, format!("it uses {what}, which Squall does not simulate"));
        Handled::Ends
    }

    fn read_clock(&mut self, thread: &Thread) -> Handled {
        let (now_ns, [first, second, ..]) = (self.time.read_ns(), thread.arguments());
        let wall_ns = self.time.show_ns(libc::CLOCK_REALTIME, now_ns);
        match thread.call() {
            libc::SYS_clock_gettime => {
                ptrace::write_time(thread.id, second, self.time.show_ns(first as c_int, now_ns), 1);
            }
            libc::SYS_gettimeofday => ptrace::write_time(thread.id, first, wall_ns, 1_000),
            _ => {
                let seconds = wall_ns / 1_000_000_000;
                ptrace::write_words(thread.id, first, &[seconds]);
                return thread.skip(seconds.cast_signed());
            }
        }
        thread.skip(0)
    }

    /// Answers a call with random bytes in these buffers.
    pub(super) fn fill_randomly(&mut self, thread: &Thread, buffers: &[(u64, u64)]) -> Handled {
        let mut count = 0;
        for (address, length) in buffers {
            let bytes = self.random.bytes((*length).min(RANDOM_BYTES_MAX - count) as usize);
            ptrace::write(thread.id, *address, &bytes);
            count += bytes.len() as u64;
        }
        thread.skip(count as i64)
    }

    /// Lets a thread sleep for a time, or until a clock shows it.
    fn sleep(&self, thread: &Thread) -> Handled {
        let [first, second, third, ..] = thread.arguments();
        let has_clock = thread.call() == libc::SYS_clock_nanosleep;
        let time_ns = ptrace::read_time(thread.id, if has_clock { third } else { first }, 1);
        let now_ns = self.time.now_ns();
        if !has_clock && time_ns == MONITOR_NS && !self.threads.iter().any(Thread::holds_processor) {
            return Event::Nap.until(now_ns + NAP_NS);
        }
        let end_ns = if has_clock && second as c_int & libc::TIMER_ABSTIME != 0 {
            self.time.since_start_ns(first as c_int, time_ns)
        } else {
            now_ns.saturating_add(time_ns)
        };
        Event::Time.until(end_ns.max(now_ns + SLEEP_NS_MIN))
    }

    /// Lets naps end as soon as any other sleep.
    pub(super) fn end_naps(&mut self) {
        for thread in &mut self.threads {
            if let State::Waiting(Wait { event: Event::Nap, deadline_ns }) = &mut thread.state {
                *deadline_ns = (*deadline_ns).min(self.time.now_ns() + SLEEP_NS_MIN);
            }
        }
    }

    fn exit(&mut self, thread: &Thread) -> Handled {
        if thread.call() == libc::SYS_exit_group {
            self.end_with_process(thread, End::Exited(thread.registers.rdi as c_int & 0xff));
            return Handled::Ends;
        }
        let others = self.threads.iter().filter(|other| other.process == thread.process).count();
        if thread.id != thread.process || others == 0 {
            return Handled::Continues;
        }
        // The first thread of a process stays until all others have ended.
        ptrace::resume(thread.id, 0);
        Handled::Stops(State::Ended)
    }

    /// Lets the thread at this index continue if its wait is over. Returns true if it can run now.
    pub(super) fn end_wait(&mut self, index: usize) -> bool {
        let State::Waiting(wait) = &self.threads[index].state else { return self.retry(index) };
        if wait.deadline_ns > self.now_ns {
            return false;
        }
        self.threads[index].state = match wait.event {
            Event::Time | Event::Nap => State::Returning(0),
            Event::Sync(sync) if self.finish_sync(sync) => State::Ready(0),
            Event::Sync(_) => State::Returning(-i64::from(libc::EIO)),
            Event::Stall => State::AtCall,
            Event::Pause => State::Ready(0),
            Event::Wake { .. } => State::Returning(-i64::from(libc::ETIMEDOUT)),
        };
        true
    }
}
