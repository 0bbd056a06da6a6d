//! Memory-mapped files. Each mapped file has a shadow copy in a memfd, which backs its mappings.
//!
//! Writes go to both the simulated file and its shadow copy. Stores through a shared mapping are detected by comparing
//! the two before a read, an fsync or a crash.
//!
//! The mappings themselves are real. Software may remap, protect and unmap them, so `msync` queries the kernel for the
//! current mappings.

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::fs::File;
use std::io;
use std::ops::Range;
use std::os::fd::{AsRawFd, FromRawFd};
use std::os::unix::fs::{FileExt, MetadataExt};

use squall_host::disk::{Disk, Inode};
use squall_host::kernel;

use super::call::{Argument, Errno, Syscall, SyscallResult};
use super::files;
use super::threads::Node;

/// The chunk size for comparing a mapped file with its shadow copy, in bytes.
const PAGE_BYTES: usize = 4_096;

/// A memfd copy of a simulated file, which backs the file's memory mappings.
struct ShadowFile {
    memory: File,
    /// The memfd's inode number, which identifies it in the kernel's list of mappings.
    number: u64,
    /// True if the file has ever had a shared mapping that is writable or could be made writable.
    is_shared: bool,
}

/// A node's memory-mapped files.
#[derive(Default)]
pub(super) struct Mappings(RefCell<BTreeMap<Inode, ShadowFile>>);

/// A shared mapping of a file's shadow copy.
struct Mapping {
    addresses: Range<u64>,
    /// The file offset of the mapping's first byte.
    offset: u64,
    /// The shadow copy's [inode number](ShadowFile::number).
    number: u64,
}

impl Mapping {
    /// Parses a line of the procfs `maps` file, such as `7f10-7f20 rw-s 00001000 00:01 73 /memfd:squall (deleted)`.
    fn parse_maps_line(line: &str) -> Option<Self> {
        let fields = line.strip_suffix("/memfd:squall (deleted)")?.split_whitespace();
        let [addresses, access, offset, _device, number] = fields.collect::<Vec<_>>().try_into().ok()?;
        let hexadecimal = |digits| u64::from_str_radix(digits, 16).ok();
        if !access.ends_with('s') {
            return None;
        }
        let (start, end) = addresses.split_once('-')?;
        Some(Self {
            addresses: hexadecimal(start)?..hexadecimal(end)?,
            offset: hexadecimal(offset)?,
            number: number.parse().ok()?,
        })
    }
}

/// Simulates `msync`, which syncs only the pages in the given range.
pub(super) fn sync(node: &Node, call: &Syscall) -> SyscallResult {
    // Let the kernel reject unaligned or unmapped ranges.
    call.pass()?;
    let [start, length] = [0, 1].map(|index| call.arguments()[index].size() as u64);
    for (inode, bytes) in node.mappings.mapped_at(&(start..start + length))? {
        files::sync_part(node, inode, &bytes, true)?;
    }
    Ok(0)
}

impl ShadowFile {
    fn new(disk: &mut Disk, inode: Inode) -> io::Result<Self> {
        // SAFETY: the name is NUL-terminated, and nothing else owns the new descriptor.
        let memory = match unsafe { libc::memfd_create(c"squall".as_ptr(), libc::MFD_CLOEXEC) } {
            -1 => return Err(io::Error::last_os_error()),
            // SAFETY: as above.
            descriptor => unsafe { File::from_raw_fd(descriptor) },
        };
        memory.set_len(disk.metadata(inode).length)?;
        let mut page = [0; PAGE_BYTES];
        for at in disk.written_pages(inode) {
            let count = disk.load(inode, at, &mut page)?;
            memory.write_all_at(&page[..count], at)?;
        }
        Ok(Self { number: memory.metadata()?.ino(), memory, is_shared: false })
    }

    /// Writes the shadow copy's modified pages back to the simulated disk.
    fn write_back(&self, disk: &mut Disk, inode: Inode) -> io::Result<()> {
        if !self.is_shared {
            return Ok(());
        }
        let (mut old, mut new, mut at) = ([0; PAGE_BYTES], [0; PAGE_BYTES], 0);
        loop {
            // SAFETY: the call only moves the file offset, to skip a hole.
            let data = unsafe { libc::lseek(self.memory.as_raw_fd(), at, libc::SEEK_DATA) };
            let Ok(start) = u64::try_from(data) else { break };
            let count = disk.load(inode, start, &mut old)?;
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
    /// Simulates `mmap` for a file.
    pub(super) fn map(
        &self,
        disk: &mut Disk,
        inode: Inode,
        is_writable: bool,
        call: &Syscall,
    ) -> SyscallResult {
        let mut shadows = self.0.borrow_mut();
        let shadow = match shadows.entry(inode) {
            Entry::Occupied(entry) => entry.into_mut(),
            Entry::Vacant(entry) => {
                disk.open(inode);
                entry.insert(ShadowFile::new(disk, inode)?)
            }
        };
        assert_eq!(call.number(), libc::SYS_mmap);
        let [address, length, access, flags, _, offset] = call.arguments();
        if !is_writable && access.has(libc::PROT_WRITE) && flags.has(libc::MAP_SHARED) {
            return Err(Errno(libc::EACCES));
        }
        let descriptor = Argument::new(shadow.memory.as_raw_fd());
        // SAFETY: this is the caller's own `mmap` call, with a different descriptor.
        let start =
            unsafe { call.like(libc::SYS_mmap, &[address, length, access, flags, descriptor, offset]) }
                .pass()?;
        shadow.is_shared |= is_writable && flags.has(libc::MAP_SHARED);
        Ok(start)
    }

    /// Returns the file ranges that shared mappings expose within an address range.
    fn mapped_at(&self, addresses: &Range<u64>) -> io::Result<Vec<(Inode, Range<u64>)>> {
        let shadows = self.0.borrow();
        let part = |mapping: Mapping| {
            let (inode, _) = shadows.iter().find(|(_, shadow)| shadow.number == mapping.number)?;
            let place = |address: u64| {
                mapping.offset + address.clamp(mapping.addresses.start, mapping.addresses.end)
                    - mapping.addresses.start
            };
            Some((*inode, place(addresses.start)..place(addresses.end)))
                .filter(|(_, bytes)| !bytes.is_empty())
        };
        let list = std::fs::read("/proc/self/maps")?;
        Ok(String::from_utf8_lossy(&list)
            .lines()
            .filter_map(Mapping::parse_maps_line)
            .filter_map(part)
            .collect())
    }

    /// Mirrors a file change to the file's shadow copy, if it has one.
    pub(super) fn repeat(
        &self,
        inode: Inode,
        change: impl FnOnce(&File) -> io::Result<()>,
    ) -> io::Result<()> {
        self.0.borrow().get(&inode).map_or(Ok(()), |shadow| change(&shadow.memory))
    }

    /// Writes data stored through a file's mappings back to the simulated disk.
    pub(super) fn write_back(&self, disk: &mut Disk, inode: Inode) -> io::Result<()> {
        self.0.borrow().get(&inode).map_or(Ok(()), |shadow| shadow.write_back(disk, inode))
    }

    pub(super) fn write_back_all(&self, host: usize) {
        for (inode, shadow) in self.0.borrow().iter() {
            let _ = kernel::with(|kernel| shadow.write_back(kernel.disk_of(host), *inode));
        }
    }
}
