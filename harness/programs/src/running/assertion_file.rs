//! The file to which a program and its child processes write their assertions.
//!
//! The Antithesis SDKs for Go and Rust truncate this file on startup, so the same path leads each writer to a separate
//! file.

use std::fs::{self, File};
use std::io::{self, BufRead, BufReader, Read, Seek, SeekFrom};
use std::path::Path;

use squall_tracer::WriterFiles;

/// The name of the assertion output file.
pub(crate) const FILE_NAME: &str = "sdk.jsonl";
/// The maximum length of an assertion line, in bytes.
const LINE_BYTES_MAX: u64 = 64 << 20;
/// The open-file count at which even files that have not grown are checked for completion.
const IDLE_FILES_MAX: usize = 16;

/// Reads a program's assertion output, which is stored as one file per writer.
#[derive(Debug)]
pub(crate) struct AssertionFile {
    files: WriterFiles,
    /// The number of per-writer files discovered so far.
    known: u64,
    /// The files that may still grow, each with the number of bytes that were read.
    open: Vec<(u64, Option<u64>)>,
}

/// The saved read position in a program's assertion files.
#[derive(Clone, Debug)]
pub(crate) struct ReadPosition {
    current: u64,
    known: u64,
    open: Vec<(u64, Option<u64>)>,
}

impl AssertionFile {
    /// Creates the directory and the assertion file in it.
    pub(crate) fn new(directory: &Path) -> Result<Self, String> {
        let path = directory.join(FILE_NAME);
        let files = fs::create_dir_all(directory).and_then(|()| WriterFiles::create(&path));
        let files = files.map_err(|error| format!("has no file for its assertions: {error}"))?;
        // Older projects use this file name.
        #[cfg(unix)]
        let _ = std::os::unix::fs::symlink(FILE_NAME, directory.join("sdk.json"));
        Ok(Self { files, known: 0, open: Vec::new() })
    }

    /// Reads the Antithesis lines completed since the last call. A writer's last line counts as complete once the
    /// writer is done.
    pub(crate) fn take_lines(&mut self) -> Vec<String> {
        let count = self.files.count();
        self.open.extend((self.known..count).map(|number| (number, None)));
        self.known = count;
        let (files, has_many, mut lines) = (&self.files, self.open.len() > IDLE_FILES_MAX, Vec::new());
        self.open.retain_mut(|(number, position)| {
            let Ok(length) = fs::metadata(files.file(*number)).map(|file| file.len()) else { return false };
            if *position == Some(length) && !has_many {
                return true;
            }
            // A writer may truncate its own file.
            let position = position.insert(position.filter(|position| *position <= length).unwrap_or(0));
            !read(files, *number, position, &mut lines).unwrap_or(false)
        });
        lines
    }

    pub(crate) fn read_position(&self) -> ReadPosition {
        ReadPosition { current: self.files.current(), known: self.known, open: self.open.clone() }
    }

    /// Resumes reading from a saved position in a restored copy of the directory.
    pub(crate) fn resume(
        directory: &Path,
        ReadPosition { current, known, open }: ReadPosition,
    ) -> io::Result<Self> {
        Ok(Self { files: WriterFiles::resume(&directory.join(FILE_NAME), current)?, known, open })
    }
}

/// Reads lines starting at `position` and advances it. If the file is complete, deletes it and returns true.
#[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
fn read(files: &WriterFiles, number: u64, position: &mut u64, lines: &mut Vec<String>) -> io::Result<bool> {
    let mut file = File::open(files.file(number))?;
    let is_complete = files.is_complete(number, &file);
    file.seek(SeekFrom::Start(*position))?;
    let (mut reader, mut line) = (BufReader::new(file), Vec::new());
    loop {
        line.clear();
        let length = reader.by_ref().take(LINE_BYTES_MAX).read_until(b'\n', &mut line)? as u64;
        if length == 0 || !(is_complete || line.ends_with(b"\n") || length == LINE_BYTES_MAX) {
            break;
        }
        *position += length;
        let text = String::from_utf8_lossy(&line);
        lines.extend(text.contains("\"antithesis_").then(|| text.trim_end().to_owned()));
    }
    if is_complete {
        fs::remove_file(files.file(number))?;
    }
    Ok(is_complete)
}

#[cfg(all(test, target_os = "linux"))]
mod tests {
    use std::io::Write;

    use super::*;

    #[test]
    #[expect(clippy::disallowed_methods, reason = "the files belong to a machine under test")]
    fn lines_are_read_once_and_whole_whatever_other_writers_do() {
        let directory = tempfile::tempdir().expect("a directory");
        let mut file = AssertionFile::new(directory.path()).expect("a file");
        assert!(file.take_lines().is_empty());
        let path = directory.path().join(FILE_NAME);
        let mut first = File::create(&path).expect("a file");
        first.write_all(b"\"antithesis_1\nan event\n\"antithesis_").expect("space");
        fs::write(&path, "\"antithesis_2\n").expect("space");
        fs::write(&path, "\"antithesis_3 without a line break").expect("space");
        assert_eq!(
            file.take_lines(),
            ["\"antithesis_1", "\"antithesis_2", "\"antithesis_3 without a line break"]
        );
        assert!(file.take_lines().is_empty());
        first.write_all(b"4\n").expect("space");
        assert_eq!(file.take_lines(), ["\"antithesis_4"]);
    }
}
