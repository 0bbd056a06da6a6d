//! The standard streams of a program. They are pipes whose other ends never block, with buffers of any size behind them.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{Read, Write};

use crate::linux::snapshot::Translation;
use crate::linux::threads::progress::Progress;

/// The number of bytes that are read from a pipe at once.
const PIECE_BYTES: usize = 1 << 14;

/// The tracer's ends of the three streams.
#[derive(Debug)]
pub(crate) struct Streams<D = File> {
    input: D,
    /// The bytes of the standard input that its pipe has no room for.
    pending_input: VecDeque<u8>,
    output: Stream<D>,
    errors: Stream<D>,
}

/// A stream to which a program writes.
#[derive(Debug)]
struct Stream<D = File> {
    pipe: D,
    bytes: Vec<u8>,
    /// The number of all bytes that the program has written.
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
        })
    }
}

impl Streams {
    pub(crate) fn new(input: File, output: File, errors: File) -> Self {
        let stream = |pipe| Stream { pipe, bytes: Vec::new(), total: 0 };
        Self { input, pending_input: VecDeque::new(), output: stream(output), errors: stream(errors) }
    }

    pub(crate) fn write_input(&mut self, bytes: &[u8]) {
        self.pending_input.extend(bytes);
    }

    /// Moves as much of the input into its pipe as fits.
    pub(crate) fn feed_input(&mut self, progress: &mut Progress) {
        while !self.pending_input.is_empty() {
            let (first, _) = self.pending_input.as_slices();
            // An error says that the pipe is full for now, or that the program has closed it.
            let Ok(written) = self.input.write(first) else { return };
            self.pending_input.drain(..written);
            progress.note_event();
        }
    }

    /// Empties the pipes if the program may have written to them. That makes room for a thread that waits to write.
    pub(crate) fn collect_if_written(&mut self, progress: &mut Progress) {
        if progress.take_write() {
            self.collect();
            progress.note_event();
        }
    }

    /// Takes everything out of the pipes.
    pub(crate) fn collect(&mut self) {
        self.output.collect();
        self.errors.collect();
    }

    /// Returns the number of bytes that the program has written to both streams.
    pub(crate) fn written_bytes(&self) -> u64 {
        self.output.total + self.errors.total
    }

    pub(crate) fn take_output(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.output.bytes)
    }

    pub(crate) fn take_errors(&mut self) -> Vec<u8> {
        std::mem::take(&mut self.errors.bytes)
    }
}

impl Stream {
    fn collect(&mut self) {
        let mut buffer = [0; PIECE_BYTES];
        // An error says that the pipe is empty for now, and so does a piece that is not full.
        while let Ok(count) = self.pipe.read(&mut buffer) {
            self.bytes.extend_from_slice(&buffer[..count]);
            self.total += count as u64;
            if count < PIECE_BYTES {
                return;
            }
        }
    }
}
