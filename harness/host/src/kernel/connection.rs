//! The state of a TCP connection. `streams` and `keepalive` implement the protocol.

use std::collections::VecDeque;
use std::io;
use std::net::SocketAddr;
use std::task::Waker;

use super::SocketOptions;
use super::keepalive::Timers;

/// The flow-control window: the maximum number of bytes written but not yet read by the peer.
pub(super) const WINDOW_BYTES: usize = 256 << 10;

/// A TCP segment, carrying either data or a control message.
#[derive(Debug)]
pub(super) enum Segment {
    Connect,
    Accept,
    Data(Vec<u8>),
    End,
    Reset,
}

impl Segment {
    pub(super) fn kind(&self) -> &'static str {
        match self {
            Self::Connect => "tcp-connect",
            Self::Accept => "tcp-accept",
            Self::Data(_) => "tcp-data",
            Self::End => "tcp-end",
            Self::Reset => "tcp-reset",
        }
    }

    pub(super) fn bytes(&self) -> &[u8] {
        if let Self::Data(bytes) = self { bytes } else { &[] }
    }
}

/// A segment in flight.
#[derive(Debug)]
pub(super) struct SentSegment {
    pub(super) segment: Segment,
    /// The time at which the segment arrives or, if it is lost, is retransmitted.
    pub(super) due_ms: u64,
    pub(super) is_lost: bool,
    /// The time of the first transmission.
    pub(super) sent_ms: u64,
    /// True for a later piece of a message that has already arrived.
    pub(super) is_piece: bool,
    /// The network's ticket, while the segment waits for a slow link.
    pub(super) throttle_ticket: Option<usize>,
}

impl SentSegment {
    pub(super) fn new(segment: Segment, sent_ms: u64, due_ms: u64) -> Self {
        Self { segment, due_ms, is_lost: false, sent_ms, is_piece: false, throttle_ticket: None }
    }

    /// Returns true for a message with data that will arrive when it is due.
    pub(super) fn is_data_in_flight(&self) -> bool {
        !self.is_lost && !self.is_piece && !self.segment.bytes().is_empty()
    }
}

/// One side of a connection.
#[derive(Debug)]
pub(super) struct End {
    pub(super) host: usize,
    pub(super) address: SocketAddr,
    /// True while the host's software holds this endpoint open.
    pub(super) is_open: bool,
    pub(super) error: Option<io::ErrorKind>,
    /// True once a call has returned `error`.
    is_error_reported: bool,
    pub(super) options: SocketOptions,
    pub(super) timers: Timers,
    /// Received data that has not been read yet.
    pub(super) inbox: VecDeque<Vec<u8>>,
    /// The number of bytes already read from the first received chunk.
    pub(super) read: usize,
    /// True if the peer has shut down its write half.
    pub(super) has_ended: bool,
    /// True if this endpoint has shut down its write half.
    pub(super) is_shut_down: bool,
    /// The number of bytes that this side has written and the other has not read.
    pub(super) unread: usize,
    /// The send queue: segments that have not reached the peer yet.
    pub(super) send_queue: VecDeque<SentSegment>,
    /// The time at which a slow link finished carrying the last segment, in microseconds.
    pub(super) carried_us: u64,
    pub(super) readers: Vec<Waker>,
    pub(super) writers: Vec<Waker>,
}

impl End {
    pub(super) fn new(host: usize, address: SocketAddr, is_open: bool) -> Self {
        Self {
            host,
            address,
            is_open,
            error: None,
            is_error_reported: false,
            options: SocketOptions::default(),
            timers: Timers::default(),
            inbox: VecDeque::new(),
            read: 0,
            has_ended: false,
            is_shut_down: false,
            unread: 0,
            send_queue: VecDeque::new(),
            carried_us: 0,
            readers: Vec::new(),
            writers: Vec::new(),
        }
    }

    pub(super) fn is_window_full(&self) -> bool {
        self.unread >= WINDOW_BYTES
    }

    /// Returns the number of bytes that have arrived and have not been read.
    pub(super) fn arrived_bytes(&self) -> usize {
        self.inbox.iter().map(Vec::len).sum::<usize>() - self.read
    }

    /// Takes the pending error. Linux reports it only once: later reads return EOF, and writes fail with `EPIPE`.
    pub(super) fn take_error(&mut self) -> Option<io::ErrorKind> {
        if self.is_error_reported {
            return None;
        }
        let error = self.error?;
        self.is_error_reported = true;
        Some(error)
    }
}

/// A TCP connection.
#[derive(Debug)]
pub(super) struct Connection {
    pub(super) generation: u64,
    /// True once the connecting side has learned that the connection was accepted.
    pub(super) is_established: bool,
    pub(super) ends: [End; 2],
}
