//! The shared mappings of a process: which file lies behind an address.

use libc::pid_t;

use super::memory::Address;

/// A place in a file that a process has mapped, and shares with others.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct SharedPlace {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) offset: u64,
}

/// Returns the place behind an address; `None` if its memory is private. Anonymous shared memory is a file, too.
pub(crate) fn shared_place(thread: pid_t, Address(address): Address) -> Option<SharedPlace> {
    let maps = std::fs::read(format!("/proc/{thread}/maps")).ok()?;
    let hexadecimal = |field: &str| u64::from_str_radix(field, 16).ok();
    String::from_utf8_lossy(&maps).lines().find_map(|line| {
        let mut fields = line.split(' ');
        let (range, permissions) = (fields.next()?, fields.next()?);
        let (start, end) = range.split_once('-').filter(|_| permissions.ends_with('s'))?;
        let (start, end) = (hexadecimal(start)?, hexadecimal(end)?);
        let offset =
            hexadecimal(fields.next().filter(|_| (start..end).contains(&address))?)? + (address - start);
        let (major, minor) = fields.next()?.split_once(':')?;
        let device = libc::makedev(hexadecimal(major)? as u32, hexadecimal(minor)? as u32);
        Some(SharedPlace { device, inode: fields.next()?.parse().ok()?, offset })
    })
}
