//! A node's simulated disk: a log of records whose unsynced suffix may be lost in a crash.
//!
//! Each record has a length and a checksum. Every fsync appends a marker that can be found without trusting record
//! lengths. A bad record before an intact marker had been synced, so it is corrupt. A bad record after the last marker
//! is a torn write, and is truncated when the disk is opened.

use crc32fast::hash as checksum;
use squall_durability::DiskConditions;
use squall_model::node::Stored;

use crate::nemesis::DiskLoss;

/// The magic bytes of the marker that each fsync appends. Long enough not to occur in a record by accident.
const MARKER: [u8; 8] = *b"\xf5SQ-SYNC";
const MARKER_BYTES: usize = MARKER.len() + 8 + 4;
const HEADER_BYTES: usize = 8;

/// The simulated disk of one node: the bytes that were written, and how many of them survive a crash.
#[derive(Clone, Debug)]
pub(crate) struct Disk {
    bytes: Vec<u8>,
    /// The number of bytes that survive a crash.
    synced: usize,
    /// The end offset of each unsynced record and marker, in order.
    unsynced_ends: Vec<usize>,
    syncs: u64,
    capacity: usize,
    faults: DiskConditions,
}

/// A failed write or fsync, which stops the node.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DiskFailed;

impl Disk {
    /// Creates an empty disk that holds at most `capacity` bytes.
    pub(crate) fn new(capacity: usize) -> Self {
        Self {
            bytes: Vec::new(),
            synced: 0,
            unsynced_ends: Vec::new(),
            syncs: 0,
            capacity,
            faults: DiskConditions::default(),
        }
    }

    /// Replaces the disk's active faults.
    pub(crate) fn set_faults(&mut self, faults: DiskConditions) {
        self.faults = faults;
    }

    /// Returns the number of bytes on the disk.
    pub(crate) fn len(&self) -> usize {
        self.bytes.len()
    }

    /// Appends a record, which the next fsync makes durable.
    pub(crate) fn append(&mut self, record: &[u8]) -> Result<(), DiskFailed> {
        let end = self.bytes.len() + HEADER_BYTES + record.len();
        if self.faults.fullness.is_some() || end + MARKER_BYTES > self.capacity {
            return Err(DiskFailed);
        }
        write_record(&mut self.bytes, record);
        self.unsynced_ends.push(end);
        Ok(())
    }

    /// Syncs the disk: all records that were written before survive a crash.
    pub(crate) fn sync(&mut self) -> Result<(), DiskFailed> {
        if self.faults.failing_syncs.is_some() {
            return Err(DiskFailed);
        }
        self.syncs += 1;
        write_marker(&mut self.bytes, self.syncs);
        if self.faults.syncs_lie {
            self.unsynced_ends.push(self.bytes.len());
        } else {
            self.keep_all();
        }
        Ok(())
    }

    /// Syncs all but the last `records` records, which were written after the fsync started.
    pub(crate) fn sync_all_but(&mut self, records: u64) -> Result<(), DiskFailed> {
        let covered = self.unsynced_ends.len().saturating_sub(index(records));
        let later_ends = self.unsynced_ends.split_off(covered);
        let later = self.bytes.split_off(self.unsynced_ends.last().copied().unwrap_or(self.synced));
        let covered_bytes = self.bytes.len();
        let synced = self.sync();
        // The fsync marker goes before the later records.
        let marker_bytes = self.bytes.len() - covered_bytes;
        self.unsynced_ends.extend(later_ends.iter().map(|end| end + marker_bytes));
        self.bytes.extend(later);
        self.assert_consistent();
        synced
    }

    /// Marks all bytes on the disk as durable, so that they survive a crash.
    fn keep_all(&mut self) {
        self.synced = self.bytes.len();
        self.unsynced_ends.clear();
    }

    /// Asserts that the unsynced records follow the durable bytes in order and extend to the end of the disk.
    fn assert_consistent(&self) {
        assert!(self.unsynced_ends.is_sorted(), "records are written one after the other");
        assert!(
            self.unsynced_ends.first().is_none_or(|end| *end > self.synced),
            "no record is both durable and not"
        );
        assert_eq!(
            self.unsynced_ends.last().unwrap_or(&self.synced),
            &self.bytes.len(),
            "every byte is in a record"
        );
    }

    /// Replaces the whole content atomically and durably, like writing, syncing and renaming a new file.
    pub(crate) fn replace(&mut self, records: &[Vec<u8>]) -> Result<(), DiskFailed> {
        let bytes: usize = records.iter().map(|record| record.len() + HEADER_BYTES).sum();
        if self.faults.fullness.is_some()
            || self.faults.failing_syncs.is_some()
            || bytes + MARKER_BYTES > self.capacity
        {
            return Err(DiskFailed);
        }
        self.bytes.clear();
        for record in records {
            write_record(&mut self.bytes, record);
        }
        self.syncs += 1;
        write_marker(&mut self.bytes, self.syncs);
        self.keep_all();
        Ok(())
    }

    /// Simulates a crash, which may lose unsynced bytes. `pick(n)` returns a random number below `n`.
    pub(crate) fn crash(&mut self, loss: DiskLoss, mut pick: impl FnMut(u64) -> u64) {
        self.assert_consistent();
        let cut = match loss {
            DiskLoss::Nothing => self.bytes.len(),
            DiskLoss::Unsynced => match pick(self.unsynced_ends.len() as u64 + 1) {
                0 => self.synced,
                kept => self.unsynced_ends[index(kept - 1)],
            },
            DiskLoss::Torn => {
                let unsynced = self.bytes.len() - self.synced;
                if unsynced == 0 { self.synced } else { self.synced + index(pick(unsynced as u64)) }
            }
        };
        assert!(cut >= self.synced, "a crash keeps all durable bytes");
        self.bytes.truncate(cut);
        self.keep_all();
    }

    /// Flips one bit in a synced record, chosen with `pick`. Returns false if the disk has no suitable record.
    pub(crate) fn flip_bit(&mut self, mut pick: impl FnMut(u64) -> u64) -> bool {
        let mut spans = scan(&self.bytes[..self.synced]).records;
        // Records after the last marker were never synced, so a bit flip there would look like a torn write.
        let marker = (0..self.synced).rev().find(|&at| marker_at(&self.bytes, at)).unwrap_or(0);
        spans.retain(|(_, end)| *end <= marker);
        if spans.is_empty() {
            return false;
        }
        let (start, end) = spans[index(pick(spans.len() as u64))];
        let bit = index(pick(((end - start) * 8) as u64));
        self.bytes[start + bit / 8] ^= 1 << (bit % 8);
        true
    }

    /// Removes the last `records` durable records and everything after them.
    pub(crate) fn truncate(&mut self, records: usize) {
        let spans = scan(&self.bytes[..self.synced]).records;
        let keep = spans.len().saturating_sub(records);
        let cut = spans.get(keep).map_or(self.bytes.len(), |(start, _)| *start);
        self.bytes.truncate(cut);
        self.synced = self.synced.min(cut);
        self.unsynced_ends.clear();
    }

    /// Removes all records from the disk.
    pub(crate) fn wipe(&mut self) {
        self.bytes.clear();
        self.keep_all();
    }

    /// Opens the disk at boot: truncates any torn write, appends a marker, and returns all records.
    pub(crate) fn open(&mut self) -> Vec<Stored<Vec<u8>>> {
        let scanned = scan(&self.bytes);
        self.bytes.truncate(scanned.end);
        if !self.bytes.is_empty() {
            self.syncs += 1;
            write_marker(&mut self.bytes, self.syncs);
        }
        self.keep_all();
        scanned.stored
    }
}

fn index(number: u64) -> usize {
    usize::try_from(number).expect("an index")
}

fn write_record(bytes: &mut Vec<u8>, record: &[u8]) {
    let length = u32::try_from(record.len()).expect("records are small");
    bytes.extend_from_slice(&length.to_le_bytes());
    bytes.extend_from_slice(&checksum(record).to_le_bytes());
    bytes.extend_from_slice(record);
}

fn write_marker(bytes: &mut Vec<u8>, number: u64) {
    let start = bytes.len();
    bytes.extend_from_slice(&MARKER);
    bytes.extend_from_slice(&number.to_le_bytes());
    let sum = checksum(&bytes[start..]);
    bytes.extend_from_slice(&sum.to_le_bytes());
}

fn marker_at(bytes: &[u8], at: usize) -> bool {
    bytes.get(at..at + MARKER_BYTES).is_some_and(|marker| {
        marker.starts_with(&MARKER) && checksum(&marker[..16]) == read_u32(&marker[16..])
    })
}

fn read_u32(bytes: &[u8]) -> u32 {
    u32::from_le_bytes(bytes[..4].try_into().expect("four bytes"))
}

/// The intact and corrupt records found on a disk.
struct Scan {
    stored: Vec<Stored<Vec<u8>>>,
    /// The start and end of each intact record, without its header.
    records: Vec<(usize, usize)>,
    /// The length of the readable prefix, in bytes. Anything after it is a torn write.
    end: usize,
}

/// Reads all records and markers. A bad record is corrupted if an intact marker follows it anywhere; otherwise it is a
/// torn write, and reading ends.
fn scan(bytes: &[u8]) -> Scan {
    let mut result = Scan { stored: Vec::new(), records: Vec::new(), end: 0 };
    let mut at = 0;
    while at < bytes.len() {
        if marker_at(bytes, at) {
            at += MARKER_BYTES;
            result.end = at;
            continue;
        }
        if let Some(end) = record_end(bytes, at) {
            let payload = &bytes[at + HEADER_BYTES..end];
            if checksum(payload) == read_u32(&bytes[at + 4..]) {
                result.stored.push(Stored { record: Some(payload.to_vec()), intact: true });
                result.records.push((at + HEADER_BYTES, end));
                at = end;
                result.end = at;
                continue;
            }
        }
        let Some(marker) = (at..bytes.len()).find(|&at| marker_at(bytes, at)) else { break };
        // The length may be corrupt too, so trust it only if the record ends before the marker.
        let plausible = record_end(bytes, at).filter(|&end| end <= marker);
        let end = plausible.unwrap_or(marker);
        let payload = plausible.map(|end| bytes[at + HEADER_BYTES..end].to_vec());
        result.stored.push(Stored { record: payload, intact: false });
        at = end;
        result.end = at;
    }
    result
}

fn record_end(bytes: &[u8], at: usize) -> Option<usize> {
    let header = bytes.get(at..at + HEADER_BYTES)?;
    let end = at + HEADER_BYTES + read_u32(header) as usize;
    (end <= bytes.len()).then_some(end)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn disk(records: &[&[u8]]) -> Disk {
        let mut disk = Disk::new(1 << 20);
        for record in records {
            disk.append(record).unwrap();
        }
        disk
    }

    fn texts(stored: &[Stored<Vec<u8>>]) -> Vec<String> {
        let text = |bytes: &Vec<u8>| String::from_utf8_lossy(bytes).into_owned();
        stored
            .iter()
            .map(|s| {
                format!("{}{}", s.record.as_ref().map_or("?".into(), text), if s.intact { "" } else { "!" })
            })
            .collect()
    }

    #[test]
    fn a_sync_does_not_keep_later_records() {
        for (kept, expected) in [(0, &["a"][..]), (1, &["a", "b"]), (2, &["a", "b", "c"])] {
            let mut disk = disk(&[b"a", b"b", b"c"]);
            disk.sync_all_but(2).unwrap();
            disk.crash(DiskLoss::Unsynced, |_| kept);
            assert_eq!(texts(&disk.open()), expected);
        }
    }

    #[test]
    fn a_crash_keeps_synced_records_and_a_prefix_of_the_others() {
        for kept in 0..=2 {
            let mut disk = disk(&[b"a", b"b"]);
            disk.sync().unwrap();
            disk.append(b"c").unwrap();
            disk.append(b"d").unwrap();
            disk.crash(DiskLoss::Unsynced, |choices| {
                assert_eq!(choices, 3);
                kept
            });
            assert_eq!(texts(&disk.open()), ["a", "b", "c", "d"][..2 + usize::try_from(kept).unwrap()]);
        }
    }

    #[test]
    fn a_torn_write_is_cut_off_and_stays_cut_off() {
        let mut whole = disk(&[b"first"]);
        whole.sync().unwrap();
        whole.append(b"second").unwrap();
        for at in 0..14 {
            let mut disk = whole.clone();
            disk.crash(DiskLoss::Torn, |_| at);
            assert_eq!(texts(&disk.open()), ["first"], "torn after {at} bytes");
            disk.append(b"third").unwrap();
            disk.sync().unwrap();
            assert_eq!(texts(&disk.open()), ["first", "third"]);
        }
    }

    #[test]
    fn a_flipped_bit_corrupts_a_record_and_never_ends_the_log() {
        let mut whole = disk(&[b"first", b"second"]);
        whole.sync().unwrap();
        whole.append(b"third").unwrap();
        whole.sync().unwrap();
        for bit in 0..(HEADER_BYTES + 5) * 8 {
            let mut disk = whole.clone();
            disk.bytes[bit / 8] ^= 1 << (bit % 8);
            let stored = disk.open();
            assert!(stored.iter().any(|s| !s.intact), "bit {bit} unnoticed");
            assert_eq!(texts(&stored).last().unwrap(), "third", "bit {bit} read as an end");
        }
    }

    #[test]
    fn records_of_a_lying_sync_are_lost_in_a_crash() {
        let mut disk = disk(&[b"a"]);
        disk.set_faults(DiskConditions { syncs_lie: true, ..DiskConditions::default() });
        disk.sync().unwrap();
        disk.crash(DiskLoss::Unsynced, |_| 0);
        assert!(disk.open().is_empty());
    }

    /// In an unsynced record, a flipped bit would look like a torn write.
    #[test]
    fn bits_flip_in_synced_records_only() {
        let mut disk = disk(&[b"a"]);
        disk.sync().unwrap();
        disk.append(b"b").unwrap();
        disk.crash(DiskLoss::Nothing, |_| 0);
        for pick in 0..2 {
            let mut copy = disk.clone();
            assert!(copy.flip_bit(|choices| pick % choices));
            let intact: Vec<bool> = copy.open().iter().map(|stored| stored.intact).collect();
            assert_eq!(intact, [false, true]);
        }
        let mut unsynced = Disk::new(1_000);
        unsynced.append(b"b").unwrap();
        unsynced.crash(DiskLoss::Nothing, |_| 0);
        assert!(!unsynced.flip_bit(|_| 0), "nothing was ever synced");
    }

    #[test]
    fn writes_to_a_full_disk_and_syncs_of_a_failing_one_return_errors() {
        let mut disk = Disk::new(64);
        assert_eq!(disk.append(&[0; 64]), Err(DiskFailed));
        disk.set_faults(DiskConditions {
            failing_syncs: Some(squall_durability::FailingSyncs::All),
            ..DiskConditions::default()
        });
        assert_eq!(disk.sync(), Err(DiskFailed));
    }

    #[test]
    fn truncation_removes_durable_records() {
        let mut disk = disk(&[b"a", b"b", b"c"]);
        disk.sync().unwrap();
        disk.truncate(2);
        assert_eq!(texts(&disk.open()), ["a"]);
    }

    #[test]
    fn a_replacement_is_durable_at_once() {
        let mut disk = disk(&[b"a"]);
        disk.replace(&[b"x".to_vec(), b"y".to_vec()]).unwrap();
        disk.crash(DiskLoss::Unsynced, |_| 0);
        assert_eq!(texts(&disk.open()), ["x", "y"]);
    }
}
