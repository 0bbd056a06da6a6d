//! Saves and restores a process's address space: its mappings and the pages that are not backed by a file.

use std::collections::BTreeSet;
use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;

use libc::{c_int, pid_t};
use squall_durability::PAGE_BYTES;

use super::protection_keys::ProtectionKeys;
use super::{RestoreContext, statistics};
use crate::linux::snapshot::descriptors::table::FdChannel;
use crate::linux::snapshot::kernel::{bytes_of, number, read_text};
use crate::linux::snapshot::refuse;
use crate::linux::snapshot::remote::Remote;
use crate::linux::snapshot::sources::{FileId, Source, UnlinkedFiles};
use crate::linux::snapshot::store::{Content, Store, joined};
use crate::linux::time::page::{SPARE_CODE, SPARE_DATA};
use crate::linux::tracing::memory::{Address, Memory};

/// Maps `VmFlags` mnemonics in `/proc/PID/smaps` to the corresponding `mmap` and `madvise` arguments.
const PROTECTIONS: [(&str, c_int); 3] =
    [("rd", libc::PROT_READ), ("wr", libc::PROT_WRITE), ("ex", libc::PROT_EXEC)];
const FLAGS: [(&str, c_int); 2] = [("gd", libc::MAP_GROWSDOWN), ("nr", libc::MAP_NORESERVE)];
const ADVICE: [(&str, c_int); 5] = [
    ("dc", libc::MADV_DONTFORK),
    ("wf", libc::MADV_WIPEONFORK),
    ("dd", libc::MADV_DONTDUMP),
    ("hg", libc::MADV_HUGEPAGE),
    ("nh", libc::MADV_NOHUGEPAGE),
];
/// The `/proc/PID/pagemap` bits for a present or swapped page.
const EXISTS: u64 = 1 << 63 | 1 << 62;
/// The `/proc/PID/pagemap` bits for a guard page, and for that or a file-backed page.
const IS_GUARD: u64 = 1 << 58;
const IS_NOT_OWN: u64 = 1 << 61 | IS_GUARD;
const MADV_GUARD_INSTALL: u64 = 102;
/// The number of pages queried at once.
const PAGES_PER_BATCH: usize = 2_048;
/// The `/proc/PID/stat` field numbers, in `prctl_mm_map` order. That file omits the program break, which goes at index
/// `HEAP_END`.
const MM_MAP_FIELDS: [usize; 11] = [26, 27, 45, 46, 47, 47, 28, 48, 49, 50, 51];
const HEAP_END: usize = 5;

pub(super) struct AddressSpace {
    areas: Vec<Area>,
    /// The bounds of the code, the heap, the stack, the arguments and the environment.
    mm_map: [u64; MM_MAP_FIELDS.len()],
    auxiliary_vector: Vec<u8>,
    keys: ProtectionKeys,
}

struct Area {
    addresses: Range<u64>,
    backing: Backing,
    file: FileId,
    offset: u64,
    is_shared: bool,
    flags: String,
    has_own_pages: bool,
    is_swapped: bool,
    protection_key: u64,
    /// The address ranges that `MADV_GUARD_INSTALL` has made inaccessible.
    guards: Vec<Range<u64>>,
    content: Content,
}

#[derive(PartialEq)]
enum Backing {
    Anonymous,
    File(Source),
    /// The System V shared memory segment with this ID.
    Segment(u64),
    /// An AIO ring created by `io_setup`, with its capacity in events.
    Ring(u64),
    /// A mapping that every process starts with, such as the vDSO or the time page.
    Given,
}

impl AddressSpace {
    pub(super) fn save(
        remote: &mut Remote,
        locked: &BTreeSet<FileId>,
        unlinked: &mut UnlinkedFiles,
        store: &mut Store,
    ) -> io::Result<Self> {
        let process = remote.id;
        let page_map = File::open(format!("/proc/{process}/pagemap"))?;
        let forced = File::open(format!("/proc/{process}/mem"))?;
        // Try the fast read first, then fall back to one that ignores page protections.
        let read = |at, room: &mut [u8]| {
            Memory::of(process).read_into(Address(at), room).or_else(|_| forced.read_exact_at(room, at))
        };
        let mut areas = areas_of(process, "smaps")?;
        if areas.iter().any(|area| locked.contains(&area.file)) {
            return refuse("a mapped file with a lock that no descriptor holds");
        }
        for area in &mut areas {
            let (Range { start, end }, offset) = (area.addresses.clone(), area.offset);
            match area.backing {
                Backing::File(Source::Unlinked(id)) if area.is_shared => {
                    let read = |at, room: &mut [u8]| read(at - offset + start, room);
                    unlinked.keep_mapped(
                        (id, offset + end - start),
                        area.used_pages(remote)?,
                        read,
                        store,
                    )?;
                }
                Backing::Ring(_) => {
                    let field = |nth: u64| Memory::of(process).read_u32(Address(start + 4 * nth));
                    let (room, head, tail) = (field(1)?, field(2)?, field(3)?);
                    if head != tail {
                        return refuse("unconsumed asynchronous I/O completions");
                    }
                    area.backing = Backing::Ring(room.into());
                }
                // This is usually a library that was extracted, loaded and then deleted.
                Backing::File(Source::Unlinked(_)) => {
                    (area.backing, area.offset) = (Backing::Anonymous, 0);
                    area.content = store.keep(area.has("rd").then_some(start..end), read)?;
                }
                _ if !area.is_shared && (area.has_own_pages || area.is_swapped) => {
                    let is_own = |bits| bits & EXISTS != 0 && bits & IS_NOT_OWN == 0;
                    area.content = store.keep(joined(area.pages_with(&page_map, is_own)?), read)?;
                }
                _ => {}
            }
            // Linux has marked such mappings since 6.19. Before that, guards are found in those that have been written.
            if area.has("gu") || area.has_own_pages && area.has("wr") {
                area.guards = joined(area.pages_with(&page_map, |bits| bits & IS_GUARD != 0)?);
            }
        }
        let mut mm_map = statistics(process, MM_MAP_FIELDS)?;
        mm_map[HEAP_END] = remote.call(libc::SYS_brk, &[0])?;
        let keys = ProtectionKeys::read(remote, areas.iter().filter_map(Area::own_key));
        Ok(Self { areas, mm_map, keys, auxiliary_vector: fs::read(format!("/proc/{process}/auxv"))? })
    }

    /// Restores the saved memory into a process that has just loaded the original executable.
    pub(super) fn restore(
        &self,
        remote: &mut Remote,
        fd_channel: &FdChannel,
        context: &RestoreContext<'_>,
    ) -> io::Result<()> {
        for Area { addresses, backing, .. } in areas_of(remote.id, "maps")? {
            if backing != Backing::Given {
                remote.queue(libc::SYS_munmap, &[addresses.start, addresses.end - addresses.start])?;
            } else if !self.areas.iter().any(|old| old.backing == backing && old.addresses == addresses) {
                return refuse("a kernel-provided mapping at an unexpected address");
            }
        }
        self.keys.allocate(remote)?;
        let mut arrived = None;
        for area in &self.areas {
            if let Backing::File(source) = &area.backing {
                let access = if area.is_shared && area.has("mw") { libc::O_RDWR } else { libc::O_RDONLY };
                if arrived.replace((source, access)) != Some((source, access)) {
                    fd_channel.pass(remote, &context.files.open(source, context.machine, access)?)?;
                }
            }
            area.map(remote)?;
        }
        self.keys.free_others(remote)?;
        let vector = remote.place(&self.auxiliary_vector);
        // Setting `exe_fd`, the high half of the last word, to -1 leaves the executable unchanged.
        let layout =
            [&self.mm_map[..], &[vector, self.auxiliary_vector.len() as u64 | u64::MAX << 32]].concat();
        let (place, length) = (remote.place_words(&layout), size_of_val(&layout[..]) as u64);
        remote.call(libc::SYS_prctl, &[libc::PR_SET_MM as u64, libc::PR_SET_MM_MAP as u64, place, length])?;

        let forced = File::options().write(true).open(format!("/proc/{}/mem", remote.id))?;
        let write = |at, bytes: &[u8]| {
            Memory::of(remote.id).write(Address(at), bytes).or_else(|_| forced.write_all_at(bytes, at))
        };
        self.areas.iter().try_for_each(|area| context.store.give(&area.content, write))
    }
}

impl Area {
    /// Parses a line of `/proc/PID/maps`.
    fn parse(line: &str) -> io::Result<Self> {
        let pair = |word: Option<&str>, separator| -> io::Result<(u64, u64)> {
            let (first, second) = word.and_then(|word| word.split_once(separator)).unzip();
            Ok((number(first, 16)?, number(second, 16)?))
        };
        let mut words = line.splitn(6, ' ');
        let (start, end) = pair(words.next(), '-')?;
        let is_shared = words.next().is_some_and(|permissions| permissions.ends_with('s'));
        let offset = number(words.next(), 16)?;
        let (major, minor) = pair(words.next(), ':')?;
        let id = (libc::makedev(major as u32, minor as u32), number(words.next(), 10)?);
        let backing = match words.next().unwrap_or_default().trim_start() {
            name if name.starts_with("[v") || (start..end).contains(&SPARE_DATA.start) => Backing::Given,
            name if name.starts_with("/[aio]") => Backing::Ring(0),
            name if name.starts_with("/SYSV") => Backing::Segment(id.1),
            name if name.starts_with('/') => Backing::File(Source::new(name.as_ref(), id)),
            _ if is_shared => Backing::File(Source::Unlinked(id)),
            _ => Backing::Anonymous,
        };
        let (flags, has_own_pages, is_swapped, content) = Default::default();
        Ok(Self {
            addresses: start..end,
            backing,
            file: id,
            offset,
            is_shared,
            flags,
            has_own_pages,
            is_swapped,
            protection_key: 0,
            guards: Vec::new(),
            content,
        })
    }

    fn has(&self, flag: &str) -> bool {
        self.flags.contains(flag)
    }

    /// Returns the key that the program has given the mapping. The kernel gives execute-only ones a key of its own.
    fn own_key(&self) -> Option<u64> {
        let is_execute_only = self.has("ex") && !self.has("rd") && !self.has("wr");
        (self.protection_key > 0 && !is_execute_only).then_some(self.protection_key)
    }

    fn arguments<const N: usize>(&self, table: [(&str, c_int); N]) -> impl Iterator<Item = u64> {
        table.into_iter().filter(|(flag, _)| self.has(flag)).map(|(_, argument)| argument as u64)
    }

    /// Splits the mapping's page numbers into batches.
    fn pieces(&self) -> impl Iterator<Item = Range<u64>> {
        let (first, end) = (self.addresses.start / PAGE_BYTES, self.addresses.end / PAGE_BYTES);
        (first..end).step_by(PAGES_PER_BATCH).map(move |start| start..end.min(start + PAGES_PER_BATCH as u64))
    }

    /// Returns the pages whose bits in `/proc/PID/pagemap` are selected.
    fn pages_with(&self, page_map: &File, is_selected: impl Fn(u64) -> bool) -> io::Result<Vec<u64>> {
        let mut pages = Vec::new();
        for piece in self.pieces() {
            let mut entries = vec![[0; 8]; (piece.end - piece.start) as usize];
            page_map.read_exact_at(entries.as_flattened_mut(), 8 * piece.start)?;
            let bits = piece.zip(entries.into_iter().map(u64::from_ne_bytes));
            pages.extend(bits.filter(|(_, bits)| is_selected(*bits)).map(|(page, _)| page));
        }
        Ok(pages)
    }

    /// Returns the pages of a shared mapping's backing file that any process has touched. Reading the others would
    /// allocate them.
    fn used_pages(&self, remote: &mut Remote) -> io::Result<Vec<u64>> {
        let mut pages = Vec::new();
        for piece in self.pieces() {
            let (start, length) = (piece.start * PAGE_BYTES, (piece.end - piece.start) * PAGE_BYTES);
            let marks: [u64; PAGES_PER_BATCH / 8] =
                remote.ask(libc::SYS_mincore, |place| [start, length, place])?;
            let used = piece.zip(bytes_of(&marks)).filter(|(_, mark)| mark & 1 == 1 || self.is_swapped);
            pages.extend(
                used.map(|(page, _)| page - self.addresses.start / PAGE_BYTES + self.offset / PAGE_BYTES),
            );
        }
        Ok(pages)
    }

    /// Recreates the mapping in a tracee that has just been passed the backing file.
    fn map(&self, remote: &mut Remote) -> io::Result<()> {
        let (start, length) = (self.addresses.start, self.addresses.end - self.addresses.start);
        let kind = match self.backing {
            Backing::Given => return Ok(()),
            Backing::Ring(room) => {
                // The kernel doubles the capacity, and picks an address that may overlap the target range.
                let [chosen] = remote.ask(libc::SYS_io_setup, |place| [room.saturating_sub(2) / 2, place])?;
                let (aside, flags) = (SPARE_CODE.end, (libc::MREMAP_MAYMOVE | libc::MREMAP_FIXED) as u64);
                remote.queue(libc::SYS_mremap, &[chosen, length, length, flags, aside])?;
                return remote.queue(libc::SYS_mremap, &[aside, length, length, flags, start]);
            }
            Backing::Segment(id) => {
                let flags = if self.has("wr") { 0 } else { libc::SHM_RDONLY };
                return remote.queue(libc::SYS_shmat, &[id, start, flags as u64]);
            }
            Backing::Anonymous => libc::MAP_PRIVATE | libc::MAP_ANONYMOUS,
            Backing::File(_) if self.is_shared => libc::MAP_SHARED,
            Backing::File(_) => libc::MAP_PRIVATE,
        };
        let flags = (kind | libc::MAP_FIXED) as u64 | self.arguments(FLAGS).sum::<u64>();
        let protection = self.arguments(PROTECTIONS).sum();
        remote.queue(libc::SYS_mmap, &[start, length, protection, flags, FdChannel::ARRIVAL, self.offset])?;
        self.arguments(ADVICE)
            .try_for_each(|advice| remote.queue(libc::SYS_madvise, &[start, length, advice]))?;
        if let Some(key) = self.own_key() {
            remote.queue(libc::SYS_pkey_mprotect, &[start, length, protection, key])?;
        }
        for guard in &self.guards {
            remote.queue(libc::SYS_madvise, &[guard.start, guard.end - guard.start, MADV_GUARD_INSTALL])?;
        }
        // Locking on fault leaves the pages that the program has not touched out of later snapshots.
        if self.has("lo") {
            remote.queue(libc::SYS_mlock2, &[start, length, libc::MLOCK_ONFAULT.into()])?;
        }
        if self.has("sl") {
            remote.queue(libc::SYS_mseal, &[start, length])?;
        }
        Ok(())
    }
}

/// Reads a process's mappings from `maps`, or from `smaps` for more detail.
fn areas_of(process: pid_t, file: &str) -> io::Result<Vec<Area>> {
    let mut areas: Vec<Area> = Vec::new();
    for line in read_text(format!("/proc/{process}/{file}"))?.lines() {
        let (name, value) = line.split_once(' ').unwrap_or((line, ""));
        match (name, areas.last_mut()) {
            ("Anonymous:", Some(area)) => area.has_own_pages = value.trim() != "0 kB",
            ("Swap:", Some(area)) => area.is_swapped = value.trim() != "0 kB",
            ("ProtectionKey:", Some(area)) => area.protection_key = number(Some(value.trim()), 10)?,
            ("VmFlags:", _) if value.contains("ht") => return refuse("hugetlbfs pages"),
            ("VmFlags:", Some(area)) => area.flags = value.into(),
            _ if name.ends_with(':') => {}
            _ => areas.push(Area::parse(line)?),
        }
    }
    Ok(areas)
}
