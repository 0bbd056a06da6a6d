//! Gives a running program a descriptor that the tracer has opened, by injecting syscalls as a restore does.

use std::fs::File;
use std::io;

use libc::c_int;

use super::descriptors::table::send_descriptor;
use super::remote::Remote;
use crate::linux::threads::thread::Thread;
use crate::linux::tracing::ptrace;

/// Installs `file` at a thread's lowest free descriptor, and returns that number. The thread must be stopped at syscall
/// entry, and the caller must then skip the syscall, which restores the registers.
pub(crate) fn give_descriptor(thread: &Thread, file: &File, closes_on_exec: bool) -> io::Result<c_int> {
    let blocked = ptrace::blocked_signals(thread.id);
    let flags = libc::MSG_DONTWAIT | if closes_on_exec { libc::MSG_CMSG_CLOEXEC } else { 0 };
    let number = pass(thread, file, flags);
    ptrace::block_signals(thread.id, blocked);
    number
}

fn pass(thread: &Thread, file: &File, flags: c_int) -> io::Result<c_int> {
    let remote = &mut Remote::new(thread.id);
    let [ends] = remote
        .ask(libc::SYS_socketpair, |place| [libc::AF_UNIX as u64, libc::SOCK_DGRAM as u64, 0, place])?;
    let (sender, receiver) = (ends as c_int, ends >> 32);
    let socket = thread.copy_descriptor(sender).ok_or_else(io::Error::last_os_error)?;
    // The file arrives at the number that the sender leaves free.
    remote.queue(libc::SYS_close, &[sender as u64])?;
    let message = send_descriptor(&socket, file, remote)?;
    remote.queue(libc::SYS_recvmsg, &[receiver, message, flags as u64])?;
    remote.call(libc::SYS_close, &[receiver])?;
    Ok(sender)
}
