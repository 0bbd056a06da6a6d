//! Finds file locks that no descriptor shows. A `flock` or OFD lock belongs to an open file description, which a
//! mapping keeps alive after its last descriptor has been closed.

use std::collections::{BTreeMap, BTreeSet};
use std::fs::File;
use std::io;

use super::descriptors::details_of;
use super::kernel::{fields, read_text};
use super::sources::FileId;

/// Returns the files that have a lock that none of the `open` files holds.
pub(super) fn held_without_descriptor(open: impl Iterator<Item = File>) -> io::Result<BTreeSet<FileId>> {
    // The kernel may repeat a line under another number if the host's locks change while they are read.
    let all = read_text("/proc/locks")?;
    let mut unexplained: BTreeMap<&str, FileId> = all.lines().filter_map(parse).collect();
    for file in open {
        for (lock, _) in fields(&details_of(&file)?, "lock:").filter_map(parse) {
            unexplained.remove(lock);
        }
    }
    Ok(unexplained.into_values().collect())
}

/// Parses a line such as `1: FLOCK ADVISORY WRITE 12 00:2a:45 0 EOF` into the text after its number, and its file.
fn parse(line: &str) -> Option<(&str, FileId)> {
    let (_, lock) = line.split_once(": ")?;
    let ["FLOCK" | "OFDLCK", _, _, _, file, ..] = lock.split_whitespace().collect::<Vec<_>>()[..] else {
        return None;
    };
    let [major, minor, inode] = file.split(':').collect::<Vec<_>>()[..] else { return None };
    let device = libc::makedev(u32::from_str_radix(major, 16).ok()?, u32::from_str_radix(minor, 16).ok()?);
    Some((lock, (device, inode.parse().ok()?)))
}
