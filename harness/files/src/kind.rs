//! The kinds of file that Squall writes to a path of the user's choice, and how it recognizes each one again.

use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};

use crate::checksum;

/// The number of bytes at the start of a file that hold its signature.
const HEAD_BYTES: u64 = 16 << 10;
/// The beginning of every receipt.
pub(crate) const RECEIPT: &str = "squall wrote ";

/// A kind of file. A file replaces only one of its own kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum FileKind {
    /// An HTML page.
    Page,
    /// The proofs of `check --certificate`.
    Certificate,
    /// The graph of `check --dot`.
    Graph,
    /// An lcov tracefile.
    Coverage,
    /// The events of a run, in either format of `export`.
    Export,
    /// The baseline of `mutants`.
    Baseline,
    /// One plan, or one plan in each line.
    Plan,
    /// A history. Users write the same formats, so a hidden receipt next to the file holds its checksum.
    History,
    /// A cached result of calibration.
    Measurement,
}

impl FileKind {
    pub(crate) fn label(self) -> &'static str {
        match self {
            Self::Page => "a report",
            Self::Certificate => "a certificate",
            Self::Graph => "a graph",
            Self::Coverage => "a coverage file",
            Self::Export => "an export",
            Self::Baseline => "a baseline",
            Self::Plan => "a plan",
            Self::History => "a history",
            Self::Measurement => "a measurement",
        }
    }

    /// Returns true if Squall has written the file at `path` as one of this kind.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn is_kind_of(self, path: &Path) -> io::Result<bool> {
        if self == Self::History {
            let Ok(receipt) = fs::read(receipt_of(path)) else { return Ok(false) };
            return Ok(receipt == receipt_for(&fs::read(path)?).as_bytes());
        }
        let mut head = Vec::new();
        File::open(path)?.take(HEAD_BYTES).read_to_end(&mut head)?;
        head.retain(|byte| !byte.is_ascii_whitespace());
        let head = String::from_utf8_lossy(&head);
        Ok(self.signatures().iter().any(|parts| has_in_order(&head, parts)))
    }

    /// Returns the forms of this kind. Each lists the beginning of a file and some later parts, without whitespace.
    fn signatures(self) -> &'static [&'static [&'static str]] {
        match self {
            Self::Page => &[&["<!doctypehtml>", "content=\"default-src'none';", "<title>Squall:"]],
            Self::Certificate => &[&[r#"{"schema":"#, r#","history":"#, r#","model":"#, r#","verdict":"#]],
            Self::Graph => &[&["digraph{label=", "labelloc=tnode[shape=box]edge[fontsize=11]"]],
            Self::Coverage => &[&["TN:squall"]],
            Self::Export => &[
                &[r#"{"displayTimeUnit":"ms","traceEvents":[{"args":{"name":"faults"},"name":"thread_name""#],
                &[r#"{"id":0,"at_us":"#, r#","arrivals":"#, r#","sent_by":"#],
            ],
            Self::Baseline => &[&[r#"{"schema":"#, r#","hunts":["#]],
            Self::Plan => &[&[r#"{"schema":"#, r#","seed":"#, r#","key":"#, r#","config":{"mode":"#]],
            Self::Measurement => &[&[r#"{"squall_measurement":"#]],
            Self::History => &[],
        }
    }
}

/// Returns true if `text` begins with the first part, and the others follow.
fn has_in_order(text: &str, parts: &[&str]) -> bool {
    let rest = text.strip_prefix(parts[0]);
    rest.and_then(|rest| parts[1..].iter().try_fold(rest, |rest, part| Some(rest.split_once(part)?.1)))
        .is_some()
}

/// Returns the path of a file's receipt.
pub(crate) fn receipt_of(path: &Path) -> PathBuf {
    path.with_file_name(format!(".{}.squall", path.file_name().unwrap_or_default().display()))
}

/// Returns the text of the receipt for these contents.
pub(crate) fn receipt_for(bytes: &[u8]) -> String {
    format!("{RECEIPT}{}\n", checksum(bytes))
}
