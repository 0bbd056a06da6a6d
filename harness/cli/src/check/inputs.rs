//! Finds and reads the histories given on the command line: files, directories or stdin, optionally compressed.
//!
//! Directories are searched in name order for files that look like histories. In a Jepsen, Maelstrom or Squall result
//! directory, only the history file is used. Symlinks are followed only when passed on the command line.

use std::fs;
use std::io::{self, Read, Write};
use std::path::{Path, PathBuf};

use anyhow::Context;
use ruzstd::decoding::StreamingDecoder;
use squall_checker::format::{cobra_to_text, is_cobra_log};

use super::{etcd_report, maelstrom_run};

/// History file names to look for in a test's result directory, in order of preference.
const HISTORY_NAMES: [&str; 5] =
    ["history.jsonl", "history.edn", "history.json", "history.txt", "jepsen.log"];
/// File extensions that identify histories in a directory, optionally followed by `.gz` or `.zst`.
const EXTENSIONS: [&str; 8] = ["jsonl", "ndjson", "json", "edn", "log", "txt", "tsv", "csv"];
/// The maximum number of histories to collect from one directory.
const FILES_MAX: usize = 100_000;
/// The maximum directory depth to search.
const DEPTH_MAX: usize = 64;
/// The maximum size of a decompressed history, in bytes. Guards against decompression bombs.
pub(super) const BYTES_MAX: u64 = 2 << 30;
/// A history that exceeds its size limit divided by this value is measured before it is kept in memory.
const UNMEASURED_SHARE: u64 = 8;

/// The format in which a history is compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Compression {
    /// The format of `.gz` files.
    Gzip,
    /// The format of `.zst` files.
    Zstandard,
}

impl Compression {
    /// Detects the compression format from its magic bytes. Returns `None` for uncompressed data.
    fn detect(bytes: &[u8]) -> Option<Self> {
        match bytes {
            [0x1f, 0x8b, ..] => Some(Self::Gzip),
            [0x28, 0xb5, 0x2f, 0xfd, ..] => Some(Self::Zstandard),
            _ => None,
        }
    }

    /// Returns a lower bound on the decompressed size of an intact file, from gzip's last trailer or zstd's first header.
    fn declared_bytes(self, bytes: &[u8]) -> u64 {
        match self {
            Self::Gzip => bytes.last_chunk().map_or(0, |size| u32::from_le_bytes(*size).into()),
            Self::Zstandard => StreamingDecoder::new(bytes).map_or(0, |frame| frame.decoder.content_size()),
        }
    }

    /// Decompresses up to `bytes_max` bytes and returns their number. The input may have several members, like the
    /// output of `cat a.zst b.zst`.
    fn decompress(self, mut bytes: &[u8], bytes_max: u64, output: &mut dyn Write) -> io::Result<u64> {
        if self == Self::Gzip {
            return io::copy(&mut flate2::read::MultiGzDecoder::new(bytes).take(bytes_max), output);
        }
        let mut size = 0;
        while !bytes.is_empty() && size < bytes_max {
            let frame = StreamingDecoder::new(&mut bytes).map_err(io::Error::other)?;
            size += io::copy(&mut frame.take(bytes_max - size), output)?;
        }
        Ok(size)
    }

    /// Returns the name of the compression format.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Gzip => "gzip",
            Self::Zstandard => "zstd",
        }
    }
}

/// Where a history is read from.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum HistorySource {
    /// The standard input of the command.
    Stdin,
    /// A file with this path.
    File(PathBuf),
    /// A directory of Cobra logs, one per client.
    Cobra(PathBuf),
}

impl HistorySource {
    /// Returns the name to show in messages: the history's path, or `stdin`.
    pub(crate) fn name(&self) -> String {
        match self {
            Self::Stdin => "stdin".to_owned(),
            Self::File(path) | Self::Cobra(path) => path.display().to_string(),
        }
    }

    /// Reads and decompresses the history, and converts it to UTF-8. Also returns the compression format, if any.
    pub(crate) fn read(&self) -> anyhow::Result<(Vec<u8>, Option<Compression>)> {
        let name = self.name();
        let bytes = match self {
            Self::Stdin => {
                let mut bytes = Vec::new();
                io::stdin().read_to_end(&mut bytes).context("cannot read stdin")?;
                bytes
            }
            Self::File(path) if etcd_report::is_report(path) => etcd_report::read(path)?,
            Self::File(path) => fs::read(path)
                .with_context(|| format!("cannot read {name}; pass the path of a recorded history"))?,
            Self::Cobra(directory) => read_cobra(directory)?.into_bytes(),
        };
        let compression = Compression::detect(&bytes);
        let bytes = match compression {
            Some(compression) => decompressed(&name, compression, &bytes, BYTES_MAX)?,
            None => bytes,
        };
        // The checker recognizes Jepsen's binary store, and says which file to pass instead.
        if bytes.starts_with(b"JEPSEN\0") {
            return Ok((bytes, compression));
        }
        let text = squall_files::decode(&bytes).with_context(|| format!("cannot read {name}"))?;
        // Borrowed text of the same length is the file itself, and needs no copy.
        let decoded = (!std::ptr::eq(text.as_bytes(), &*bytes)).then(|| text.into_owned().into_bytes());
        Ok((with_line_feeds(decoded.unwrap_or(bytes)), compression))
    }
}

/// Turns each carriage return that ends a line by itself, as spreadsheets on a Mac write it, into a line feed.
fn with_line_feeds(mut text: Vec<u8>) -> Vec<u8> {
    let is_alone = |at: &usize| !matches!(text.get(at + 1), Some(b'\n' | b'\r'));
    let line_ends: Vec<usize> = memchr::memchr_iter(b'\r', &text).filter(is_alone).collect();
    line_ends.into_iter().for_each(|at| text[at] = b'\n');
    text
}

/// Returns the `.log` files in a directory, sorted by name.
fn logs(directory: &Path) -> Vec<PathBuf> {
    let entries = fs::read_dir(directory).into_iter().flatten().flatten();
    let files = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_file()));
    let is_log = |path: &PathBuf| path.extension().is_some_and(|extension| extension == "log");
    let mut logs: Vec<PathBuf> = files.map(|entry| entry.path()).filter(is_log).collect();
    logs.sort();
    logs
}

/// Returns true if the directory contains `.log` files and all of them are Cobra logs.
fn has_cobra_logs(directory: &Path) -> bool {
    let is_log = |path: &PathBuf| {
        let mut head = [0; 18];
        fs::File::open(path).and_then(|mut file| file.read_exact(&mut head)).is_ok() && is_cobra_log(&head)
    };
    let logs = logs(directory);
    !logs.is_empty() && logs.iter().all(is_log)
}

/// Reads the Cobra logs in a directory and converts their transactions to text.
fn read_cobra(directory: &Path) -> anyhow::Result<String> {
    let paths = logs(directory);
    let read = |path: &PathBuf| fs::read(path).with_context(|| format!("cannot read {}", path.display()));
    cobra_to_text(&paths.iter().map(read).collect::<anyhow::Result<Vec<_>>>()?).map_err(|error| {
        let context = format!("{} is not a Cobra log, or it is incomplete", paths[error.log].display());
        anyhow::Error::new(error).context(context)
    })
}

/// Decompresses a file, up to `bytes_max` bytes. A large file is measured first, so refusing it takes little memory.
fn decompressed(
    name: &str,
    compression: Compression,
    bytes: &[u8],
    bytes_max: u64,
) -> anyhow::Result<Vec<u8>> {
    let decompress = |bytes_max: u64, output: &mut dyn Write| {
        // Reading one more byte shows whether the limit is exceeded.
        compression.decompress(bytes, bytes_max + 1, output).with_context(|| {
            format!("cannot decompress {name} ({}); the file may be incomplete", compression.name())
        })
    };
    let (mut history, unmeasured_bytes_max) = (Vec::new(), bytes_max / UNMEASURED_SHARE);
    if decompress(unmeasured_bytes_max, &mut history)? <= unmeasured_bytes_max {
        return Ok(history);
    }
    let too_large = format!("{name} has more than {bytes_max} bytes when decompressed");
    anyhow::ensure!(
        compression.declared_bytes(bytes) <= bytes_max,
        "{too_large}, or is incomplete; decompress it before the check"
    );
    let size = decompress(bytes_max, &mut io::sink())?;
    anyhow::ensure!(size <= bytes_max, "{too_large}; decompress it before the check");
    history = Vec::with_capacity(usize::try_from(size)?);
    decompress(size, &mut history)?;
    Ok(history)
}

/// Resolves a command-line argument to histories: a single file, all histories in a directory, or stdin.
pub(crate) fn find_histories(argument: &Path) -> anyhow::Result<Vec<HistorySource>> {
    if argument == Path::new("-") {
        return Ok(vec![HistorySource::Stdin]);
    }
    if !argument.is_dir() {
        etcd_report::ensure_whole(argument)?;
        return Ok(vec![HistorySource::File(argument.to_owned())]);
    }
    if has_cobra_logs(argument) {
        return Ok(vec![HistorySource::Cobra(argument.to_owned())]);
    }
    let mut found = Vec::new();
    collect(argument, 0, &mut found)?;
    anyhow::ensure!(
        !found.is_empty(),
        "no history found in {}; the names of histories end in .{}, optionally followed by .gz or .zst",
        argument.display(),
        EXTENSIONS.join(", .")
    );
    Ok(found.into_iter().map(HistorySource::File).collect())
}

fn collect(directory: &Path, depth: usize, found: &mut Vec<PathBuf>) -> anyhow::Result<()> {
    if etcd_report::is_report(directory) {
        found.push(directory.to_owned());
        return Ok(());
    }
    let shown = directory.display();
    anyhow::ensure!(
        depth <= DEPTH_MAX,
        "{shown} is more than {DEPTH_MAX} directories deep; pass this directory directly"
    );
    let mut entries = Vec::new();
    for entry in fs::read_dir(directory).with_context(|| format!("cannot read the directory {shown}"))? {
        let entry = entry.with_context(|| format!("cannot read the directory {shown}"))?;
        let kind = entry.file_type().with_context(|| format!("cannot read the directory {shown}"))?;
        entries.push((entry.path(), kind));
    }
    entries.sort_by(|one, other| one.0.cmp(&other.0));
    let stored: Vec<_> = (HISTORY_NAMES.iter())
        .filter_map(|name| {
            entries.iter().find(|(path, kind)| kind.is_file() && name_without_compression(path) == Some(name))
        })
        .collect();
    let is_complete =
        |(path, _): &&&(PathBuf, fs::FileType)| stored.len() == 1 || !maelstrom_run::lacks_results(path);
    if let Some((path, _)) = stored.iter().find(is_complete).or(stored.first()) {
        found.push(path.clone());
        return Ok(());
    }
    for (path, kind) in entries {
        if kind.is_dir() {
            collect(&path, depth + 1, found)?;
        } else if kind.is_file() && may_be_history(&path) {
            anyhow::ensure!(
                found.len() < FILES_MAX,
                "there are more than {FILES_MAX} histories; check the subdirectories one by one"
            );
            found.push(path);
        }
    }
    Ok(())
}

/// Returns the file name without its `.gz` or `.zst` suffix.
fn name_without_compression(path: &Path) -> Option<&str> {
    let name = path.file_name()?.to_str()?;
    Some(name.strip_suffix(".gz").or_else(|| name.strip_suffix(".zst")).unwrap_or(name))
}

fn may_be_history(path: &Path) -> bool {
    name_without_compression(path)
        .and_then(|name| name.rsplit_once('.'))
        .is_some_and(|(_, extension)| EXTENSIONS.contains(&extension.to_ascii_lowercase().as_str()))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn gzip(bytes: &[u8]) -> Vec<u8> {
        let mut encoder = flate2::write::GzEncoder::new(Vec::new(), flate2::Compression::fast());
        encoder.write_all(bytes).expect("memory");
        encoder.finish().expect("memory")
    }

    fn zstandard(bytes: &[u8]) -> Vec<u8> {
        ruzstd::encoding::compress_to_vec(bytes, ruzstd::encoding::CompressionLevel::Fastest)
    }

    type Compress = fn(&[u8]) -> Vec<u8>;

    const COMPRESSORS: [(Compression, Compress); 2] =
        [(Compression::Gzip, gzip), (Compression::Zstandard, zstandard)];

    #[test]
    fn compressed_files_with_several_members_are_read_completely() {
        for (compression, compress) in COMPRESSORS {
            let compressed = [compress(b"one "), compress(b"two")].concat();
            assert_eq!(Compression::detect(&compressed), Some(compression));
            assert_eq!(decompressed("h", compression, &compressed, 7).expect("whole"), b"one two");
            let error = decompressed("h", compression, &compressed, 6).expect_err("too large").to_string();
            assert_eq!(error, "h has more than 6 bytes when decompressed; decompress it before the check");
        }
    }

    /// A file of a few hundred kilobytes that would decompress to 256 MB is only read up to the limit.
    #[test]
    fn decompression_stops_at_the_limit() {
        let zeros = vec![0; 1 << 20];
        for (compression, compress) in COMPRESSORS {
            let bomb = compress(&zeros).repeat(256);
            assert!(bomb.len() < 2 << 20, "{}", bomb.len());
            assert!(decompressed("bomb", compression, &bomb, 1 << 16).is_err());
        }
    }

    #[test]
    fn a_declared_size_past_the_limit_is_refused_before_the_file_is_decompressed_that_far() {
        let mut compressed =
            gzip(&(0..100_000).flat_map(|number: u32| number.to_le_bytes()).collect::<Vec<u8>>());
        // Decompression would fail in the middle.
        compressed.drain(compressed.len() / 2..compressed.len() - 4);
        let error = decompressed("h", Compression::Gzip, &compressed, 399_999).expect_err("too large");
        assert!(error.to_string().starts_with("h has more than 399999 bytes"), "{error}");
    }

    #[test]
    fn corrupt_compressed_files_never_panic() {
        let text = b"{\"process\":0,\"type\":\"invoke\",\"f\":\"read\"}\n".repeat(40);
        for (compression, compressed) in
            COMPRESSORS.map(|(compression, compress)| (compression, compress(&text)))
        {
            for end in 0..compressed.len() {
                assert!(
                    end == 0 || decompressed("h", compression, &compressed[..end], 1 << 20).is_err(),
                    "{end}"
                );
            }
            for at in 0..compressed.len() {
                for bit in 0..8 {
                    let mut changed = compressed.clone();
                    changed[at] ^= 1 << bit;
                    let _ = decompressed("h", compression, &changed, 1 << 20);
                }
            }
        }
    }
}
