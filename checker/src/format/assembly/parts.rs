//! Reads a large source in parallel chunks and forwards the events in order. The result does not depend on the number
//! of chunks, and only a few chunks are in memory at once.
//!
//! A chunk boundary may fall inside a multi-line event, which causes a parse error in one of the chunks. After any
//! error, the source is therefore reread as a single chunk, which also finds the earliest error.

use std::ops::Range;
use std::sync::Mutex;

use memchr::{memchr_iter, memrchr};

use super::events::Events;
use crate::format::error::FormatError;
use crate::format::source::Source;
use crate::parallel;

/// The minimum chunk size in bytes. Smaller chunks are not worth a thread.
const PART_BYTES_MIN: usize = 1 << 20;
/// The maximum number of chunks in memory at once.
const PARTS_AT_ONCE_MAX: usize = 8;

/// Splits `text` at line boundaries into at most `count_max` chunks.
pub(crate) fn split_lines(text: &str, count_max: usize) -> Vec<Range<usize>> {
    let count = count_max.min(text.len() / PART_BYTES_MIN).max(1);
    let (mut parts, mut start) = (Vec::with_capacity(count), 0);
    for number in 1..count {
        let (before, limit) = (text.len() / count * (number - 1), text.len() / count * number);
        let end =
            memrchr(b'\n', &text.as_bytes()[before..limit]).map_or(start, |newline| before + newline + 1);
        parts.push(start..end);
        start = end;
    }
    parts.push(start..text.len());
    parts
}

/// A reader's output for one chunk, other than its events. Line numbers are relative to the start of the chunk.
pub(crate) trait ChunkOutput: Send {
    /// Shifts all line numbers by `lines`, the number of lines before the chunk.
    fn add_lines(&mut self, lines: u64);
}

/// Consumes events in file order.
pub(crate) trait EventSink<'a> {
    /// Consumes the next batch, leaving `events` empty.
    fn take(&mut self, events: &mut Events<'a>);
}

impl<'a> EventSink<'a> for Events<'a> {
    fn take(&mut self, events: &mut Events<'a>) {
        self.events.append(&mut events.events);
        self.fault_events += std::mem::take(&mut events.fault_events);
        self.log_messages += std::mem::take(&mut events.log_messages);
    }
}

/// A function that reads one chunk, starting at a line boundary, and passes its events to a sink.
pub(crate) type PartReader<'r, 'a, P> =
    &'r (dyn Fn(Range<usize>, &mut dyn EventSink<'a>) -> Result<P, FormatError> + Sync);

/// Reads a source chunk by chunk into a new sink. If `is_whole` is true, the source is not split.
pub(crate) fn read<'a, P: ChunkOutput, S: EventSink<'a>>(
    source: Source<'_>,
    is_whole: bool,
    read: PartReader<'_, 'a, P>,
    new_sink: &dyn Fn() -> S,
) -> Result<(Vec<P>, S), FormatError> {
    let threads = if is_whole { 1 } else { source.limits.threads.min(PARTS_AT_ONCE_MAX) };
    if threads > 1 && source.text.len() >= 2 * PART_BYTES_MIN {
        let mut sink = new_sink();
        if let Ok(pieces) = read_in_parallel(source.text, threads, read, &mut sink) {
            return Ok((pieces, sink));
        }
    }
    let mut sink = new_sink();
    Ok((vec![read(0..source.text.len(), &mut sink)?], sink))
}

fn read_in_parallel<'a, P: ChunkOutput>(
    text: &str,
    threads: usize,
    read: PartReader<'_, 'a, P>,
    sink: &mut dyn EventSink<'a>,
) -> Result<Vec<P>, FormatError> {
    let (mut pieces, mut lines_before) = (Vec::new(), 0);
    // Reuse the buffers across chunks, because the OS has to zero freshly allocated memory.
    let lists: Vec<Mutex<Events<'a>>> = (0..threads).map(|_| Mutex::default()).collect();
    let list = |number: usize| lists[number].lock().expect("a panic of a reader ends the reading");
    for parts in split_lines(text, usize::MAX).chunks(threads) {
        let results = parallel::map_range(parts.len(), threads, |number| {
            let lines = memchr_iter(b'\n', &text.as_bytes()[parts[number].clone()]).count();
            let mut events = list(number);
            events.make_room(lines);
            read(parts[number].clone(), &mut *events).map(|piece| (piece, lines as u64))
        });
        for (number, result) in results.into_iter().enumerate() {
            let ((mut piece, lines), mut events) = (result?, list(number));
            piece.add_lines(lines_before);
            events.events.iter_mut().for_each(|event| event.line += lines_before);
            sink.take(&mut events);
            pieces.push(piece);
            lines_before += lines;
        }
    }
    Ok(pieces)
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
