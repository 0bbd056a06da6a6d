//! Reads the parts of a large source in parallel. The result does not depend on the number of parts.
//!
//! A part may begin in the middle of an event that spans several lines. That is an error in one of the parts. So
//! after any error the whole source is read again in one piece, which also finds the first error.

use std::ops::Range;

use memchr::{memchr_iter, memrchr};

use crate::format::error::FormatError;
use crate::format::source::Source;
use crate::parallel;

/// The least size of a part in bytes. Smaller ones are not worth a thread.
const PART_BYTES_MIN: usize = 1 << 20;

/// Splits a text into parts of whole lines, at most one per thread.
pub(crate) fn split_lines(text: &str, threads: usize) -> Vec<Range<usize>> {
    let count = threads.min(text.len() / PART_BYTES_MIN).max(1);
    let begin = |number: usize| match number {
        _ if number == count => text.len(),
        _ => memrchr(b'\n', &text.as_bytes()[..text.len() / count * number]).map_or(0, |newline| newline + 1),
    };
    (0..count).map(|number| begin(number)..begin(number + 1)).collect()
}

/// The result of reading one part of a source. Its lines are counted from the beginning of the part.
pub(crate) trait Piece: Send {
    /// Adds the number of lines before the part to every line.
    fn add_lines(&mut self, lines: u64);
}

/// Reads a part of a source, which begins at a line.
pub(crate) type PartReader<'r, P> = &'r (dyn Fn(Range<usize>) -> Result<P, FormatError> + Sync);

/// Reads a source part by part. If `is_whole` is true, it cannot be split.
pub(crate) fn read<P: Piece>(
    source: Source<'_>,
    is_whole: bool,
    read: PartReader<'_, P>,
) -> Result<Vec<P>, FormatError> {
    let parts = split_lines(source.text, if is_whole { 1 } else { source.limits.threads });
    if parts.len() > 1 {
        let pieces = parallel::map_range(parts.len(), parts.len(), |number| read(parts[number].clone()));
        if let Ok(mut pieces) = pieces.into_iter().collect::<Result<Vec<_>, _>>() {
            let mut lines_before = 0;
            for (part, piece) in parts.iter().zip(&mut pieces) {
                piece.add_lines(lines_before);
                lines_before += memchr_iter(b'\n', &source.text.as_bytes()[part.clone()]).count() as u64;
            }
            return Ok(pieces);
        }
    }
    Ok(vec![read(0..source.text.len())?])
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parts_have_whole_lines_and_cover_the_text() {
        let line = "x".repeat(99_999) + "\n";
        for (lines, threads) in [(0, 4), (1, 4), (60, 1), (60, 3), (60, 9)] {
            let text = line.repeat(lines) + "last";
            let parts = split_lines(&text, threads);
            assert!(parts.len() <= threads.max(1) && (parts.len() > 1) == (lines > 1 && threads > 1));
            assert_eq!(parts.iter().map(|part| &text[part.clone()]).collect::<String>(), text);
            assert!(parts.iter().skip(1).all(|part| text[..part.start].ends_with('\n')));
        }
    }
}
