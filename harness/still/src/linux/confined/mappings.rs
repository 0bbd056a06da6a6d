//! Files that are mapped into memory. Each has a twin in real memory, which the mappings show.
//!
//! Writes go to both. What software stores through a shared mapping is found by comparing, before a read, a sync or a crash.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::FileExt;

use squall_host::disk::{Disk, Inode};
use squall_host::kernel;

use super::call::{Answer, Argument, Call};

/// The number of bytes that are compared at a time.
const PAGE_BYTES: usize = 4_096;

/// The twin of a file.
struct Twin {
    memory: File,
    /// The addresses of the mappings through which software can write.
    shared: Vec<Range<usize>>,
}

/// The mapped files of a node.
#[derive(Default)]
pub(super) struct Mappings(RefCell<BTreeMap<Inode, Twin>>);

impl Twin {
    fn new(disk: &mut Disk, inode: Inode) -> io::Result<Self> {
        // SAFETY: the name ends with a zero, and nothing else owns the new descriptor.
        let memory = match unsafe { libc::memfd_create(c"squall".as_ptr(), libc::MFD_CLOEXEC) } {
            -1 => return Err(io::Error::last_os_error()),
            // SAFETY: as above.
            descriptor => unsafe { File::from_raw_fd(descriptor) },
        };
        memory.set_len(disk.metadata(inode).length)?;
        let mut page = [0; PAGE_BYTES];
        for at in disk.written_pages(inode) {
            let count = disk.read(inode, at, &mut page)?;
            memory.write_all_at(&page[..count], at)?;
        }
        Ok(Self { memory, shared: Vec::new() })
    }

    /// Writes the pages to the disk in which the twin differs.
    fn write_back(&self, disk: &mut Disk, inode: Inode) -> io::Result<()> {
        let (mut old, mut new, mut at) = ([0; PAGE_BYTES], [0; PAGE_BYTES], 0);
        while !self.shared.is_empty() {
            // SAFETY: the call only moves the place of a descriptor, here over a hole.
            let data = unsafe { libc::lseek(self.memory.as_raw_fd(), at, libc::SEEK_DATA) };
            let Ok(start) = u64::try_from(data) else { break };
            let count = disk.read(inode, start, &mut old)?;
            self.memory.read_exact_at(&mut new[..count], start)?;
            if old[..count] != new[..count] {
                disk.store(inode, Some(start), &new[..count])?;
            }
            at = data + PAGE_BYTES as i64;
        }
        Ok(())
    }
}

impl Mappings {
    /// Answers `mmap` of a file.
    pub(super) fn map(&self, disk: &mut Disk, inode: Inode, is_writable: bool, call: &Call) -> Answer {
        let mut twins = self.0.borrow_mut();
        let twin = match twins.entry(inode) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                disk.open(inode);
                entry.insert(Twin::new(disk, inode)?)
            }
        };
        assert_eq!(call.number(), libc::SYS_mmap);
        let [address, length, access, flags, _, offset] = call.arguments();
        let descriptor = Argument::new(twin.memory.as_raw_fd());
        // SAFETY: this is the call of the software, for another file.
        let start =
            unsafe { call.like(libc::SYS_mmap, &[address, length, access, flags, descriptor, offset]) }
                .pass()?;
        if is_writable && access.has(libc::PROT_WRITE) && flags.has(libc::MAP_SHARED) {
            twin.shared.push(start as usize..start as usize + length.size());
        }
        Ok(start)
    }

    /// Returns the file that was last mapped for writing at an address.
    pub(super) fn file_at(&self, address: usize) -> Option<Inode> {
        let twins = self.0.borrow();
        let has_it = |twin: &Twin| twin.shared.iter().any(|range| range.contains(&address));
        twins.iter().rfind(|(_, twin)| has_it(twin)).map(|(inode, _)| *inode)
    }

    /// Repeats a change of a file in its twin, if it has one.
    pub(super) fn repeat(
        &self,
        inode: Inode,
        change: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<()> {
        self.0.borrow().get(&inode).map_or(Ok(()), |twin| change(&twin.memory))
    }

    /// Hands the disk what software has stored in the mappings of a file.
    pub(super) fn write_back(&self, disk: &mut Disk, inode: Inode) -> io::Result<()> {
        self.0.borrow().get(&inode).map_or(Ok(()), |twin| twin.write_back(disk, inode))
    }

    pub(super) fn write_back_all(&self, host: usize) {
        for (inode, twin) in self.0.borrow().iter() {
            let _ = kernel::with(|kernel| twin.write_back(kernel.disk_of(host), *inode));
        }
    }
}
