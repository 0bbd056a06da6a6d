//! Reads files with one record per line. The last line may be incomplete if the writer was killed.
//!
//! Lines are streamed, so memory use is independent of the file size. The caller parses them.

use std::fs::File;
use std::io::{BufRead, BufReader, Read};
use std::path::Path;

use squall_files::results::StoreError;

/// The maximum line length, in bytes.
const LINE_BYTES_MAX: u64 = 1 << 20;

/// The state at the end of a line-delimited file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct LinesEnd {
    /// The total size of all complete lines, in bytes.
    pub(super) complete_bytes: u64,
    /// True if an incomplete line follows the complete ones.
    pub(super) is_torn: bool,
}

/// Reads a file line by line and passes each line to `take`, with its offset in the file.
///
/// # Errors
///
/// Returns an error if the file cannot be read or `take` rejects a complete line.
pub(super) fn read_lines(
    path: &Path,
    take: &mut dyn FnMut(u64, &str) -> Result<(), String>,
) -> Result<LinesEnd, StoreError> {
    let refused = || StoreError::refused("read", path);
    let mut reader = BufReader::new(File::open(path).map_err(refused())?);
    let (mut line, mut number, mut complete_bytes) = (Vec::new(), 0, 0);
    loop {
        line.clear();
        number += 1;
        let read = (&mut reader).take(LINE_BYTES_MAX).read_until(b'\n', &mut line).map_err(refused())?;
        let malformed =
            |message: String| StoreError::Malformed { path: path.to_owned(), line: number, message };
        if line.last() != Some(&b'\n') {
            if read as u64 == LINE_BYTES_MAX {
                return Err(malformed(format!("the line is longer than {LINE_BYTES_MAX} bytes")));
            }
            return Ok(LinesEnd { complete_bytes, is_torn: read > 0 });
        }
        line.pop();
        let text = std::str::from_utf8(&line).map_err(|error| malformed(error.to_string()))?;
        take(complete_bytes, text).map_err(malformed)?;
        complete_bytes += read as u64;
    }
}

#[cfg(test)]
#[expect(clippy::disallowed_methods, reason = "tests prepare their own files")]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Result<(Vec<(u64, String)>, LinesEnd), String> {
        let directory = tempfile::tempdir().expect("a directory");
        let path = directory.path().join("lines");
        std::fs::write(&path, bytes).expect("written");
        let mut lines = Vec::new();
        let mut take = |offset, line: &str| {
            if line == "wrong" {
                return Err("refused".into());
            }
            lines.push((offset, line.to_owned()));
            Ok(())
        };
        let end = read_lines(&path, &mut take).map_err(|error| error.to_string())?;
        Ok((lines, end))
    }

    #[test]
    fn an_incomplete_last_line_is_reported() {
        let (lines, end) = read(b"one\ntwo\nthr").expect("readable");
        assert_eq!(lines, [(0, "one".to_owned()), (4, "two".to_owned())]);
        assert_eq!(end, LinesEnd { complete_bytes: 8, is_torn: true });
        assert_eq!(read(b"one\n").expect("readable").1, LinesEnd { complete_bytes: 4, is_torn: false });
        assert_eq!(read(b"").expect("readable").1, LinesEnd { complete_bytes: 0, is_torn: false });
    }

    #[test]
    fn an_error_names_the_line() {
        let error = read(b"one\nwrong\ntwo\n").expect_err("rejected");
        assert!(error.contains("lines:2: refused"), "{error}");
        assert!(read(b"\xff\xff\n").expect_err("no text").contains("lines:1: "));
        assert!(read(&vec![b'x'; 2 << 20]).expect_err("too long").contains("longer than"));
    }
}
