//! Small means to ask the kernel: results of calls as errors, and the fields of files in `/proc`.

use std::fs::{self, File};
use std::io;
use std::os::fd::AsRawFd;
use std::path::Path;

use libc::{c_int, c_short};

/// Turns the negative result of a call into an error that names the call.
pub(super) fn checked(call: &str, result: impl Into<i64>) -> io::Result<i64> {
    match result.into() {
        ..0 => Err(about(call)(io::Error::last_os_error())),
        result => Ok(result),
    }
}

/// Returns a function that puts its subject before an error.
pub(super) fn about(subject: impl std::fmt::Display) -> impl FnOnce(io::Error) -> io::Error {
    move |error| io::Error::other(format!("{subject}: {error}"))
}

/// Reads a file of `/proc`. Names in it may be any bytes.
pub(super) fn read_text(path: impl AsRef<Path>) -> io::Result<String> {
    let bytes = fs::read(&path).map_err(about(path.as_ref().display()))?;
    Ok(String::from_utf8_lossy(&bytes).into_owned())
}

/// Returns the rest of each line that begins with a name.
pub(super) fn fields<'a>(text: &'a str, name: &'a str) -> impl Iterator<Item = &'a str> {
    text.lines().filter_map(move |line| Some(line.strip_prefix(name)?.trim()))
}

/// Returns the last number in the line that begins with a name. Of the numbers of a process, that is the one on its machine.
pub(super) fn field(text: &str, name: &str, radix: u32) -> io::Result<u64> {
    number(fields(text, name).next().and_then(|rest| rest.split_whitespace().last()), radix)
        .map_err(about(name))
}

pub(super) fn number(word: Option<&str>, radix: u32) -> io::Result<u64> {
    let number = word.and_then(|word| u64::from_str_radix(word, radix).ok());
    number.ok_or_else(|| io::Error::other("the kernel shows it in an unknown form"))
}

/// Returns the count that a request such as `FIONREAD` asks for.
pub(super) fn count(file: &File, request: libc::Ioctl) -> io::Result<usize> {
    let mut count: c_int = 0;
    // SAFETY: the callers name requests that write one number.
    checked("ioctl", unsafe { libc::ioctl(file.as_raw_fd(), request, &raw mut count) })?;
    Ok(count as usize)
}

/// Makes a call of `fcntl` whose argument is a number.
pub(super) fn control(file: &File, command: c_int, argument: c_int) -> io::Result<c_int> {
    // SAFETY: the callers name commands without a pointer.
    checked("fcntl", unsafe { libc::fcntl(file.as_raw_fd(), command, argument) })
        .map(|result| result as c_int)
}

/// Returns true if `poll` shows one of these events now.
pub(super) fn shows(file: &File, events: c_short) -> bool {
    let mut entry = libc::pollfd { fd: file.as_raw_fd(), events, revents: 0 };
    // SAFETY: there is one entry, and the call does not wait.
    unsafe { libc::poll(&raw mut entry, 1, 0) };
    entry.revents & events != 0
}

/// Calls a function on a thread of its own, which may enter what it could not leave again.
pub(super) fn apart<T: Send>(act: impl FnOnce() -> io::Result<T> + Send) -> io::Result<T> {
    std::thread::scope(|scope| {
        std::thread::Builder::new().spawn_scoped(scope, act)?.join().expect("the thread does not panic")
    })
}

pub(super) fn bytes_of(words: &[u64]) -> Vec<u8> {
    words.iter().flat_map(|word| word.to_ne_bytes()).collect()
}
