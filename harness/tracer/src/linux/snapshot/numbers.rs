//! Reads and sets a sandbox's `ns_last_pid`, which controls the PID of the next process.
//!
//! This requires a process that is inside the PID namespace and has the tracer's privileges, which programs do not
//! have.

use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::AsRawFd;
use std::os::unix::net::UnixStream;

use libc::{c_int, pid_t};

use super::kernel::{about, number};
use crate::linux::Sandbox;
use crate::linux::machine::launch;
use crate::linux::tracing::signal_mask::mask;
use crate::retry_on_signal;

/// The first of a few PIDs used for helper processes. Sandboxes rarely reach it, and it is valid on every kernel.
pub(super) const SPARE: pid_t = 32_760;
const FILE: &str = "/proc/sys/kernel/ns_last_pid";
/// The request that only reads the last PID. Any other request is a PID to set.
const READ: &str = "?";

/// A helper process that reads and writes `ns_last_pid` inside a sandbox. It exits when this value is dropped.
pub(crate) struct PidAllocator {
    helper: pid_t,
    line: UnixStream,
}

impl PidAllocator {
    pub(crate) fn of(machine: &Sandbox) -> io::Result<Self> {
        let file =
            File::options().read(true).write(true).open(machine.path(FILE.as_ref())).map_err(about(FILE))?;
        let namespace = File::open(machine.boot().about("ns/pid"))?;
        let (line, other_end) = UnixStream::pair()?;
        match launch::clone_process(&[0])?.0 {
            0 => serve(namespace.as_raw_fd(), file.as_raw_fd(), other_end.as_raw_fd()),
            helper => Ok(Self { helper, line }),
        }
    }

    pub(super) fn last(&self) -> io::Result<pid_t> {
        self.ask(READ)
    }

    pub(crate) fn set_last(&self, last: pid_t) -> io::Result<()> {
        self.ask(&last.to_string()).map(drop)
    }

    fn ask(&self, request: &str) -> io::Result<pid_t> {
        let mut answer = [0; 16];
        let sent = (&self.line).write_all(request.as_bytes());
        let length = sent.and_then(|()| retry_on_signal(|| (&self.line).read(&mut answer)));
        let last = length.and_then(|length| number(str::from_utf8(answer[..length].trim_ascii()).ok(), 10));
        let refusal = "the kernel does not let Squall choose process IDs (clone3 and ns_last_pid)";
        last.map(|last| last as pid_t).map_err(|_| io::Error::other(refusal))
    }
}

impl Drop for PidAllocator {
    fn drop(&mut self) {
        // The helper exits when its socket closes.
        let _ = self.line.shutdown(std::net::Shutdown::Both);
        launch::wait_for_end(self.helper);
    }
}

/// Forks a process into the PID namespace to serve requests until the socket closes or a request fails.
fn serve(namespace: c_int, file: c_int, line: c_int) -> ! {
    // SAFETY: these are system calls whose buffers have the given lengths. Nothing allocates memory or takes a lock.
    unsafe {
        mask(libc::SIG_SETMASK, u64::MAX);
        if libc::setns(namespace, libc::CLONE_NEWPID) != 0 {
            libc::_exit(1);
        }
        libc::dup2(line, 0);
        libc::dup2(file, 1);
        libc::syscall(libc::SYS_close_range, 2, c_int::MAX, 0);
        // Requesting an explicit PID leaves `ns_last_pid` unchanged.
        let own_number = SPARE;
        let arguments = [0, 0, 0, 0, libc::SIGCHLD as u64, 0, 0, 0, &raw const own_number as u64, 1];
        if libc::syscall(libc::SYS_clone3, arguments.as_ptr(), size_of_val(&arguments)) != 0 {
            libc::wait(std::ptr::null_mut());
            libc::_exit(0);
        }
        let mut text = [0_u8; 16];
        loop {
            let length = libc::read(0, text.as_mut_ptr().cast(), text.len());
            let sets = !text.starts_with(READ.as_bytes());
            if length <= 0 || sets && libc::pwrite(1, text.as_ptr().cast(), length as usize, 0) < 0 {
                libc::_exit(0);
            }
            let length = libc::pread(1, text.as_mut_ptr().cast(), text.len(), 0);
            if length <= 0 || libc::write(0, text.as_ptr().cast(), length as usize) < 0 {
                libc::_exit(0);
            }
        }
    }
}
