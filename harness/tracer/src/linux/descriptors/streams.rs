//! A program's stdin, stdout and stderr. Each is a pipe whose tracer end is non-blocking and backed by an unbounded
//! buffer.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Write};

use crate::linux::snapshot::{Translation, count};
use crate::linux::threads::progress::Progress;

/// The chunk size for reading from a pipe.
const PIECE_BYTES: usize = 1 << 14;

/// The tracer's ends of the stdin, stdout and stderr pipes.
#[derive(Debug)]
pub(crate) struct Streams<D = File> {
    input: D,
    /// Input that does not fit in the stdin pipe yet.
    pending_input: VecDeque<u8>,
    output: Stream<D>,
    errors: Stream<D>,
    /// The inode of the pipe that the program has last written to.
    last_pipe: u64,
    /// The lengths of stdout and stderr whenever the program turned to another pipe, since they were last taken.
    turns: Vec<[usize; 2]>,
}

/// A program's stdout or stderr.
#[derive(Debug)]
struct Stream<D = File> {
    pipe: D,
    bytes: Vec<u8>,
    /// The total number of bytes that the program has written to this stream.
    total: u64,
}

impl<D> Streams<D> {
    pub(crate) fn translate<E>(&self, by: &Translation<'_, D, E>) -> std::io::Result<Streams<E>> {
        let stream = |Stream { pipe, bytes, total }: &Stream<D>| {
            (by.descriptor)(pipe).map(|pipe| Stream { pipe, bytes: bytes.clone(), total: *total })
        };
        Ok(Streams {
            input: (by.descriptor)(&self.input)?,
            pending_input: self.pending_input.clone(),
            output: stream(&self.output)?,
            errors: stream(&self.errors)?,
            last_pipe: 0,
            turns: self.turns.clone(),
        })
    }
}

impl Streams {
    pub(crate) fn new(input: File, output: File, errors: File) -> Self {
        let stream = |pipe| Stream { pipe, bytes: Vec::new(), total: 0 };
        Self {
            input,
            pending_input: VecDeque::new(),
            output: stream(output),
            errors: stream(errors),
            last_pipe: 0,
            turns: Vec::new(),
        }
    }

    pub(crate) fn write_input(&mut self, bytes: &[u8]) {
        self.pending_input.extend(bytes);
    }

    /// Writes as much pending input as fits into the stdin pipe.
    pub(crate) fn feed_input(&mut self, progress: &mut Progress) {
        while !self.pending_input.is_empty() {
            let (first, _) = self.pending_input.as_slices();
            // An error means that the pipe is full, or that the program closed it.
            let Ok(written) = self.input.write(first) else { return };
            self.pending_input.drain(..written);
            progress.note_event();
        }
    }

    /// Records that the program is about to write to the pipe with this inode, so that the order of its output is known.
    /// The pipes are not drained, which would change when a writer blocks.
    pub(crate) fn note_write(&mut self, pipe: u64) {
        if std::mem::replace(&mut self.last_pipe, pipe) != pipe {
            let lengths = [self.output.length(), self.errors.length()];
            if lengths != self.turns.last().copied().unwrap_or_default() {
                self.turns.push(lengths);
            }
        }
    }

    /// Drains the output pipes if the program may have written to them, which unblocks any waiting writer.
    pub(crate) fn collect_if_written(&mut self, progress: &mut Progress) {
        if progress.take_write() {
            self.collect();
            progress.note_event();
        }
    }

    /// Drains the stdout and stderr pipes into their buffers.
    pub(crate) fn collect(&mut self) {
        self.output.collect();
        self.errors.collect();
    }

    /// Returns the total number of bytes written to stdout and stderr.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.output.total + self.errors.total
    }

    pub(crate) fn output_order(&self) -> &[[usize; 2]] {
        &self.turns
    }

    pub(crate) fn take_output(&mut self) -> Vec<u8> {
        self.turns.clear();
        std::mem::take(&mut self.output.bytes)
    }

    pub(crate) fn take_errors(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.errors.bytes)
    }
}

impl Stream {
    /// Returns the number of bytes in the buffer and in the pipe.
    fn length(&self) -> usize {
        self.bytes.len() + count(&self.pipe, libc::FIONREAD).unwrap_or(0)
    }

    fn collect(&mut self) {
        let mut buffer = [0; PIECE_BYTES];
        // An error or a short read means that the pipe is empty for now.
        while let Ok(count) = self.pipe.read(&mut buffer) {
            self.bytes.extend_from_slice(&buffer[..count]);
            self.total += count as u64;
            if count < PIECE_BYTES {
                return;
            }
        }
    }
}
