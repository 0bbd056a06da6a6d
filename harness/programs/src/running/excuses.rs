//! The servers that may rightly be silent or forgetful, each for its own reason and only while that lasts.

use std::collections::BTreeMap;
use std::sync::Mutex;
use std::time::Duration;

use crate::running::progress::lock;

#[derive(Clone, Copy, Debug, Default)]
struct OfServer {
    /// True if the disk may have lost synced data, so that the server may refuse to run.
    is_corrupt: bool,
    /// True if that loss may show at any later start, unlike that of a wipe.
    is_damaged: bool,
    /// True if the next start is the first one on a new disk.
    has_new_disk: bool,
    /// The number of removals from the cluster after which the server has not been added again.
    removals: u32,
    added_at: Duration,
}

/// The excuses of all servers in a run, by node number.
#[derive(Debug, Default)]
pub(crate) struct Excuses(Mutex<BTreeMap<u32, OfServer>>);

impl Excuses {
    fn with<R>(&self, node: u32, act: impl FnOnce(&mut OfServer) -> R) -> R {
        act(lock(&self.0).entry(node).or_default())
    }

    pub(crate) fn note_corruption(&self, node: u32, is_wiped: bool) {
        self.with(node, |own| {
            own.is_corrupt = true;
            own.is_damaged = !is_wiped;
            own.has_new_disk |= is_wiped;
        });
    }

    pub(crate) fn note_removal(&self, node: u32) {
        self.with(node, |own| own.removals += 1);
    }

    /// Records that a removed server is a member again. The command that has added it may have erased its disk.
    pub(crate) fn note_addition(&self, node: u32, now: Duration) {
        self.with(node, |own| {
            own.removals -= 1;
            (own.added_at, own.has_new_disk) = (now, true);
        });
    }

    pub(crate) fn is_member(&self, node: u32) -> bool {
        self.with(node, |own| own.removals == 0)
    }

    /// Returns true if a server need not be up.
    pub(crate) fn may_be_down(&self, node: u32) -> bool {
        self.with(node, |own| own.is_corrupt || own.removals > 0)
    }

    /// Returns the last time at which any server was added again.
    pub(crate) fn last_addition(&self) -> Duration {
        lock(&self.0).values().map(|own| own.added_at).max().unwrap_or_default()
    }

    /// Records that a server starts. Returns true if it may have lost data that it had synced.
    pub(crate) fn note_start(&self, node: u32) -> bool {
        self.with(node, |own| std::mem::take(&mut own.has_new_disk) || own.is_damaged)
    }
}
