//! Assembles a service's output into the lines that it has finished, in the order of its writes.

/// The maximum length of a line in bytes. A longer one is dropped, because a part of it could say something else.
pub(crate) const WHOLE_LINE_BYTES_MAX: usize = 64 << 10;

/// Splits new output into pieces in the order in which they were written, each with 0 for stdout or 1 for stderr. `order`
/// has the lengths of both streams whenever the program turned from one to the other.
pub(crate) fn in_written_order<'a>(streams: [&'a [u8]; 2], order: &[[usize; 2]]) -> Vec<(usize, &'a [u8])> {
    let (mut pieces, mut starts) = (Vec::new(), [0, 0]);
    for ends in order.iter().copied().chain([streams.map(<[u8]>::len)]) {
        for stream in 0..2 {
            let end = ends[stream].min(streams[stream].len());
            if end > starts[stream] {
                pieces.push((stream, &streams[stream][starts[stream]..end]));
                starts[stream] = end;
            }
        }
    }
    pieces
}

#[derive(Debug, Default)]
pub(crate) struct WholeLines {
    /// The beginning of the current line of stdout and stderr, up to one byte more than the limit.
    unfinished: [Vec<u8>; 2],
    /// The finished lines that have not been taken. `None` stands for one that was too long.
    pub(crate) finished: Vec<Option<String>>,
}

impl WholeLines {
    pub(crate) fn add(&mut self, stream: usize, bytes: &[u8]) {
        let line = &mut self.unfinished[stream];
        for piece in bytes.split_inclusive(|byte| *byte == b'\n') {
            let text = piece.strip_suffix(b"\n").unwrap_or(piece);
            line.extend(&text[..text.len().min(WHOLE_LINE_BYTES_MAX + 1 - line.len())]);
            if text.len() < piece.len() {
                self.finished
                    .push((line.len() <= WHOLE_LINE_BYTES_MAX).then(|| String::from_utf8_lossy(line).into()));
                line.clear();
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_finished_lines_come_out_in_the_order_of_their_ends() {
        let long = [vec![b'x'; WHOLE_LINE_BYTES_MAX + 5], b"\nindex 1".to_vec()].concat();
        let output = [b"b\nd\n".as_slice(), &long].concat();
        let mut lines = WholeLines::default();
        for (stream, bytes) in in_written_order([&output, b"a\nc\n"], &[[0, 2], [3, 2], [3, 4]]) {
            lines.add(stream, bytes);
        }
        let expected = [Some("a"), Some("b"), Some("c"), Some("d"), None];
        assert_eq!(lines.finished, expected.map(|line| line.map(String::from)));
    }
}
