//! Parses `/proc/PID/maps` to find the file that backs an address.

use std::fs::File;
use std::ops::Range;

use libc::pid_t;

use super::memory::Address;

/// A point-in-time list of a process's memory mappings. Empty if the process is gone.
#[derive(Debug)]
pub(crate) struct Mappings(String);

/// An address range and its backing file.
#[derive(Debug)]
pub(crate) struct Mapping<'a> {
    pub(crate) addresses: Range<u64>,
    pub(crate) is_shared: bool,
    pub(crate) is_code: bool,
    /// The file and offset at which the mapping starts.
    pub(crate) start: FilePlace,
    /// The path of the file, as the process sees it.
    pub(crate) path: &'a str,
}

/// A file and an offset in it. Anonymous shared memory also counts as a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct FilePlace {
    pub(crate) device: u64,
    pub(crate) inode: u64,
    pub(crate) offset: u64,
}

impl Mappings {
    pub(crate) fn read(thread: pid_t) -> Self {
        Self(
            String::from_utf8_lossy(&std::fs::read(format!("/proc/{thread}/maps")).unwrap_or_default())
                .into(),
        )
    }

    /// Iterates over the file-backed mappings.
    pub(crate) fn iter(&self) -> impl Iterator<Item = Mapping<'_>> {
        self.0.lines().filter_map(Mapping::parse)
    }
}

impl<'a> Mapping<'a> {
    fn parse(line: &'a str) -> Option<Self> {
        let hexadecimal = |field: &str| u64::from_str_radix(field, 16).ok();
        let (path, mut fields) = (&line[line.find('/')?..], line.split(' '));
        let ((start, end), permissions, offset) =
            (fields.next()?.split_once('-')?, fields.next()?, fields.next()?);
        let (major, minor) = fields.next()?.split_once(':')?;
        let device = libc::makedev(hexadecimal(major)? as u32, hexadecimal(minor)? as u32);
        Some(Self {
            addresses: hexadecimal(start)?..hexadecimal(end)?,
            is_shared: permissions.ends_with('s'),
            is_code: permissions.contains('x'),
            start: FilePlace { device, inode: fields.next()?.parse().ok()?, offset: hexadecimal(offset)? },
            path,
        })
    }

    /// Opens the backing file, resolving its path in the thread's root.
    pub(crate) fn open(&self, thread: pid_t) -> Option<File> {
        let (root, path) = super::roots::split(thread, self.path.as_ref());
        // Anonymous mappings have no path.
        self.path.starts_with('/').then(|| File::open(format!("{root}/{}", path.display())).ok())?
    }

    /// Returns the file byte range that backs the part of `addresses` inside this mapping.
    pub(crate) fn bytes_behind(&self, addresses: &Range<u64>) -> Range<u64> {
        let Range { start, end } = self.addresses;
        let offset = |address: u64| self.start.offset + (address.clamp(start, end) - start);
        offset(addresses.start)..offset(addresses.end)
    }
}

/// Returns the file and offset that back an address, or `None` if the memory is private.
pub(crate) fn shared_place(thread: pid_t, Address(address): Address) -> Option<FilePlace> {
    let mappings = Mappings::read(thread);
    let mapping =
        mappings.iter().find(|mapping| mapping.is_shared && mapping.addresses.contains(&address))?;
    Some(FilePlace { offset: mapping.bytes_behind(&(address..address)).start, ..mapping.start })
}
