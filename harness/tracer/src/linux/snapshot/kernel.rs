//! Helpers for checking syscall results and parsing `/proc` files.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use libc::{c_int, c_short};

use crate::linux::Sandbox;

/// Converts a negative syscall result into an error that includes the syscall's name.
pub(super) fn checked(call: &str, result: impl Into<i64>) -> io::Result<i64> {
    match result.into() {
        ..0 => Err(about(call)(io::Error::last_os_error())),
        result => Ok(result),
    }
}

/// Returns a closure that prefixes an error message with `subject`.
pub(super) fn about(subject: impl std::fmt::Display) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("{subject}: {error}"))
}

/// Reads a `/proc` file as lossy UTF-8, since names in it may contain arbitrary bytes.
pub(super) fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = fs::read(&path).map_err(about(path.as_ref().display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the trimmed remainder of each line that starts with `name`.
pub(super) fn fields<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| Some(line.strip_prefix(name)?.trim()))
}

/// Parses the last number on the line that starts with `name`. For `NSpid` and similar fields, this is the ID inside
/// the sandbox.
pub(super) fn field(text: &str, name: &str, radix: u32) -> io::Result<u64> {
    number(fields(text, name).next().and_then(|rest| rest.split_whitespace().last()), radix)
        .map_err(about(name))
}

pub(super) fn number(word: Option<&str>, radix: u32) -> io::Result<u64> {
    let number = word.and_then(|word| u64::from_str_radix(word, radix).ok());
    number.ok_or_else(|| io::Error::other("the kernel reports it in an unknown format"))
}

/// Runs an ioctl that returns a count, such as `FIONREAD`.
pub(crate) fn count(file: &File, request: libc::Ioctl) -> io::Result<usize> {
    let mut count: c_int = 0;
    // SAFETY: callers pass only ioctls that write one integer.
    checked("ioctl", unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut count) })?;
    Ok(count as usize)
}

/// Calls `fcntl` with an integer argument.
pub(super) fn control(file: &File, command: c_int, argument: c_int) -> io::Result<c_int> {
    // SAFETY: callers pass only commands that take no pointer.
    checked("fcntl", unsafe { libc::fcntl(file.as_raw_fd(), command, argument) })
        .map(|result| result as c_int)
}

/// Returns true if a non-blocking `poll` reports any of `events`.
pub(super) fn shows(file: &File, events: c_short) -> bool {
    let mut entry = libc::pollfd { fd: file.as_raw_fd(), events, revents: 0 };
    // SAFETY: exactly one entry is passed, and the call does not block.
    unsafe { libc::poll(&raw mut entry, 1, 0) };
    entry.revents & events != 0
}

/// Runs `act` on a temporary thread, so that it can irreversibly enter a namespace or chroot.
pub(super) fn on_temporary_thread<T: Send>(act: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        std::thread::Builder::new().spawn_scoped(scope, act)?.join().expect("the thread does not panic")
    })
}

/// Runs `act` in one of a machine's namespaces, such as `ns/ipc`.
pub(super) fn in_namespace<T: Send>(
    machine: &Sandbox,
    name: &str,
    act: impl FnOnce() -> io::Result<T> + Send,
) -> io::Result<T> {
    let namespace = File::open(machine.boot().about(name))?;
    on_temporary_thread(|| {
        // SAFETY: the call takes no pointers.
        checked("setns", unsafe { libc::setns(namespace.as_raw_fd(), 0) })?;
        act()
    })
}

pub(super) fn bytes_of(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}
