//! The intervals during which a server's thread is blocked in an fsync or a stall.

use squall_engine::facts::{ServerEvent, ServerEventKind, Wait, WaitReason};

use super::RecordedRun;

/// The minimum duration for an fsync to count as hung, in microseconds.
pub(crate) const HANGING_US: u64 = 500_000;

#[derive(Clone, Copy)]
pub(crate) struct Span<'a> {
    pub(crate) server: &'a str,
    pub(crate) wait: &'a Wait,
    pub(crate) event: &'a ServerEvent,
}

impl<'a> Span<'a> {
    pub(crate) fn end_us(self) -> u64 {
        self.event.time_us + self.wait.length_ns / 1_000
    }

    pub(crate) fn is_stall(self) -> bool {
        matches!(self.wait.reason, WaitReason::Stall { .. })
    }

    pub(crate) fn is_hung_sync(self) -> bool {
        !self.is_stall() && self.wait.length_ns / 1_000 >= HANGING_US
    }

    /// Returns a description of what the thread is fsyncing, or `None` for a stall.
    pub(crate) fn synced(self) -> Option<&'a str> {
        match &self.wait.reason {
            WaitReason::Sync { file: Some(file), .. } => Some(file),
            WaitReason::Sync { file: None, is_data_directory } => {
                Some(if *is_data_directory { "its directory" } else { "its files" })
            }
            WaitReason::Stall { .. } => None,
        }
    }

    pub(crate) fn syncs_file(self, name: &str) -> bool {
        matches!(&self.wait.reason, WaitReason::Sync { file: Some(file), .. } if file == name)
    }
}

impl<'a> RecordedRun<'a> {
    /// Returns the spans of all servers that start within a time range.
    pub(crate) fn spans(&self, from_us: u64, to_us: u64) -> impl DoubleEndedIterator<Item = Span<'a>> {
        self.events(from_us, to_us).filter_map(|event| {
            let ServerEventKind::Wait(wait) = &event.what else { return None };
            Some(Span { server: self.server_of(event), wait, event })
        })
    }
}
