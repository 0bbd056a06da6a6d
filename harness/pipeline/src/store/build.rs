//! Computes build ids from file checksums. Runs are only required to be identical within one build.

use std::fs::File;
use std::io::{self, BufRead, BufReader};
use std::path::{Path, PathBuf};
use std::sync::OnceLock;

/// The read buffer size for hashing an executable, in bytes.
const CHUNK_BYTES: usize = 1 << 16;

/// Returns this build's id: the version, plus the size and checksum of the running executable.
pub fn build_id() -> &'static str {
    static ID: OnceLock<String> = OnceLock::new();
    ID.get_or_init(|| {
        let own = std::env::current_exe().map_or_else(|_| "unknown".into(), |path| checksum(&path));
        format!("{}-{own}", env!("CARGO_PKG_VERSION"))
    })
}

/// Returns the suffix for [`build_id`] that identifies the files of the programs under test.
pub fn files_id(files: &[PathBuf]) -> String {
    files.iter().map(|path| format!("-{}", checksum(path))).collect()
}

/// Returns the part of a build id that identifies Squall itself.
pub fn squall_part(id: &str) -> String {
    id.split(['-', ' ']).take(3).collect::<Vec<_>>().join("-")
}

/// Returns true if two build ids differ in the files of the programs under test.
pub fn have_other_files(one: &str, other: &str) -> bool {
    // Skip the first three fields, which are the Squall binary's version, size and checksum.
    // Assumed fixes follow the checksums after a space, and a plan carries its own.
    let [one, other] = [one, other].map(|id| id.split(' ').next().unwrap_or(id));
    let is_same_squall = one.split('-').take(3).eq(other.split('-').take(3));
    match [one, other].map(|id| id.splitn(4, '-').nth(3)) {
        // Earlier releases list fewer inputs.
        [Some(one), Some(other)] if !is_same_squall => !one.starts_with(other) && !other.starts_with(one),
        [one, other] => one != other,
    }
}

pub fn checksum(path: &Path) -> String {
    checksum_of_file(path).unwrap_or_else(|_| "unknown".into())
}

/// Returns a file's size and checksum as a string. Reads in chunks, because an executable can be 100 MB.
fn checksum_of_file(path: &Path) -> io::Result<String> {
    let mut file = BufReader::with_capacity(CHUNK_BYTES, File::open(path)?);
    let (mut hasher, mut bytes) = (crc32fast::Hasher::new(), 0);
    loop {
        let chunk = file.fill_buf()?;
        if chunk.is_empty() {
            return Ok(format!("{bytes:x}-{:08x}", hasher.finalize()));
        }
        hasher.update(chunk);
        let length = chunk.len();
        bytes += length;
        file.consume(length);
    }
}
