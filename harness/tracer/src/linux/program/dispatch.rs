//! Dispatches each system call to the subsystems that handle it. Reads and writes are dispatched by descriptor type.

use std::fs::Metadata;
use std::os::unix::fs::FileTypeExt;

use crate::linux::calls::requests::{MapCode, Request, SocketOperation, SocketRequest, Splice, Transfer};
use crate::linux::descriptors::{closing, readiness};
use crate::linux::files::{self, writes};
use crate::linux::machine::random_instructions::RandomInstructions;
use crate::linux::machine::resources;
use crate::linux::network::membership::set_nodelay;
use crate::linux::network::route_replies;
use crate::linux::threads::futex;
use crate::linux::threads::thread::{Handled, Handling, State, Thread};
use crate::linux::time::sleep;
use crate::linux::tracing::memory::Address;
use crate::{AbsentCall, End};

use super::Program;

/// Returns true for a call that a program does not need in order to report an error and exit.
fn is_work(request: &Request) -> bool {
    matches!(request, Request::Read(_) | Request::Poll(_) | Request::Socket(_) | Request::Sleep(_))
}

impl Program {
    /// Handles the system call at which a thread has stopped.
    pub(super) fn handle_call(&mut self, thread: &mut Thread) -> Handling {
        self.record.note_call(&thread.call);
        if thread.call.is_foreign(thread.id) {
            return Ok(Handled::Unsupported("a system call of 32-bit x86".into()));
        }
        if let Some(absent) = &mut self.absent_call {
            absent.has_carried_on |= is_work(thread.call.request());
        }
        match *thread.call.request() {
            // The program's own seccomp filter caused this stop.
            Request::Passing => Ok(Handled::Continues),
            Request::Unsupported => {
                Ok(Handled::Unsupported(format!("the system call {}", thread.call.name())))
            }
            Request::ReadClock(reading) => {
                let handled = self.clock.read(thread, reading);
                self.examine_streak(thread);
                handled
            }
            Request::Sleep(request) => sleep::handle(thread, request, &self.clock, &self.scheduler),
            Request::Timer(request) => self.timers.handle(thread, request, &self.clock, &self.scheduler),
            Request::Random(buffer) => self.sources.fill_randomly(thread, &[buffer]),
            Request::Yield => Ok(Handled::Stops(State::Returning(0))),
            Request::Futex(request) => futex::handle(thread, request, &mut self.scheduler, attempts!(self)),
            Request::ExitThread => Ok(self.exit_thread(thread)),
            Request::ExitProcess { code } => Ok(self.end_with_process(thread, End::Exited(code))),
            Request::Signal(signal) => self.route_signal(thread, signal),
            Request::SignalDescriptor => {
                self.readiness.note_signal_descriptor();
                Ok(Handled::Continues)
            }
            Request::Read(transfer) => self.read(thread, transfer),
            Request::Write(transfer) => self.write(thread, transfer),
            Request::Splice(splice) => self.splice(thread, splice),
            Request::Poll(poll) => self.readiness.poll(thread, poll, attempts!(self)),
            Request::Wait(awaited) => attempts!(self).wait_in_call(thread, awaited),
            Request::Socket(request) => self.use_socket(thread, request),
            Request::TcpTimer(..) | Request::ReadTcpInfo(_) | Request::ReadFileLimit(_) => {
                unreachable!("the syscall is handled as soon as the thread stops")
            }
            Request::CloseRange(range) => closing::close_range(thread, range, runner!(self)),
            Request::File(request) => files::handle(thread, request, &self.tracker, runner!(self)),
            Request::MapCode(code) => self.map_code(thread, code),
            Request::Landlock => {
                self.has_landlock_rules = true;
                Ok(Handled::Continues)
            }
            Request::Absent => {
                self.absent_call = Some(AbsentCall { name: thread.call.name(), has_carried_on: false });
                Ok(thread.fail(libc::ENOSYS))
            }
            Request::User(request) => match self.tracker.users() {
                Some(mut users) => {
                    let nic = self.membership.as_ref().and_then(|own| own.own_network().map(|(.., nic)| nic));
                    users.handle(thread, request, nic, runner!(self))
                }
                None => Ok(Handled::Continues),
            },
            Request::Resources(resource) => resources::show(thread, resource, runner!(self)),
        }
    }

    fn read(&mut self, thread: &mut Thread, transfer: Transfer) -> Handling {
        // Let the kernel report the invalid descriptor.
        let Some(file) = thread.copy_descriptor(transfer.descriptor) else { return Ok(Handled::Continues) };
        let Ok(metadata) = file.metadata() else { return Ok(Handled::Continues) };
        if let Some(answered) =
            self.sources.read(thread, transfer, &file, &metadata, &self.clock, &self.tracker)?
        {
            return Ok(answered);
        }
        if metadata.is_file() {
            self.reads.note(&file, &metadata);
            self.tracker.require_readable(thread, transfer.descriptor, transfer.offset)?;
            return Ok(Handled::Continues);
        }
        if metadata.file_type().is_socket() && route_replies::is_pending(&file) {
            return route_replies::read(thread, transfer, runner!(self));
        }
        Ok(self.readiness.read(thread, transfer, file, attempts!(self)))
    }

    fn write(&mut self, thread: &mut Thread, transfer: Transfer) -> Handling {
        let Some(file) = thread.copy_descriptor(transfer.descriptor) else { return Ok(Handled::Continues) };
        let Ok(metadata) = file.metadata() else { return Ok(Handled::Continues) };
        if metadata.is_file() {
            return writes::write(thread, transfer, &file, &metadata, &self.tracker, runner!(self));
        }
        if metadata.file_type().is_fifo() {
            self.progress.note_write();
            self.streams.note_write(std::os::unix::fs::MetadataExt::ino(&metadata));
        }
        if metadata.file_type().is_socket()
            && let Some(membership) = &mut self.membership
            && let Some(sent) = membership.send(thread, &file, transfer)?
        {
            return Ok(sent);
        }
        Ok(readiness::write(thread, transfer, file, attempts!(self)))
    }

    fn splice(&mut self, thread: &mut Thread, splice: Splice) -> Handling {
        self.tracker.require_readable(thread, splice.from, None)?;
        self.progress.note_write();
        let Some(file) = readiness::await_both_ends(thread, splice, &self.clock)? else {
            return Ok(Handled::Continues);
        };
        match file.metadata() {
            Ok(metadata) if metadata.is_file() => {
                writes::copy_into(thread, &file, &metadata, &self.tracker, runner!(self))
            }
            // Interrupting the thread to check for a busy loop would cut this syscall short.
            _ => runner!(self).execute(thread).map(|_| Handled::Continues),
        }
    }

    fn map_code(&mut self, thread: &mut Thread, MapCode { descriptor, offset, length }: MapCode) -> Handling {
        let Some(file) = thread.copy_descriptor(descriptor) else { return Ok(Handled::Continues) };
        let Some(metadata) = file.metadata().ok().filter(Metadata::is_file) else {
            return Ok(Handled::Continues);
        };
        self.reads.note(&file, &metadata);
        let instructions = RandomInstructions::of(&file, &metadata);
        if !instructions.is_empty()
            && let Ok(start) = u64::try_from(runner!(self).execute(thread)?)
        {
            let trapped =
                instructions.trap(thread.memory(), Address(start), &(offset..offset.saturating_add(length)));
            trapped.map_err(|error| {
                Handled::Unsupported(format!(
                    "hardware random numbers in code that cannot be changed ({error})"
                ))
            })?;
        }
        Ok(Handled::Continues)
    }

    fn use_socket(
        &mut self,
        thread: &Thread,
        SocketRequest { descriptor, operation }: SocketRequest,
    ) -> Handling {
        let Some(socket) = thread.copy_descriptor(descriptor) else { return Ok(Handled::Continues) };
        set_nodelay(&socket);
        if matches!(operation, SocketOperation::Listen) {
            self.breakpoints.note_listening(thread.process);
        }
        if let Some(membership) = &mut self.membership
            && let Some(handled) =
                membership.handle(thread, &socket, operation, self.machine.as_ref(), self.clock.now_ns())?
        {
            return Ok(handled);
        }
        Ok(match operation {
            SocketOperation::Connect(_) => readiness::connect(thread, socket, attempts!(self)),
            SocketOperation::Bind(_) | SocketOperation::Listen => Handled::Continues,
        })
    }
}
