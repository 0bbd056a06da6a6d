//! Notices that a system keeps refusing writes, which successful reads would otherwise conceal.
//!
//! Writes may be rare, and a follower may rightly reject them. The evidence is therefore that one write has failed, and
//! that every server has failed another one a whole time limit later, without a success in between.

use std::collections::BTreeMap;

use squall_model::node::Micros;

/// The writes that have failed since the last one succeeded.
#[derive(Debug, Default)]
pub(crate) struct WriteProgress {
    /// The last time at which a write succeeded, or did not have to.
    due_since: Micros,
    /// The start of the first write that has failed since.
    failing_since: Option<Micros>,
    /// The start of the latest write that each server has failed, by index.
    latest_failures: BTreeMap<usize, Micros>,
}

impl WriteProgress {
    /// Forgets all failures, because a write has succeeded or a fault excuses them.
    pub(crate) fn reset(&mut self, now: Micros) {
        (self.due_since, self.failing_since) = (now, None);
    }

    pub(crate) fn note_failure(&mut self, server: usize, began: Micros) {
        if began >= self.due_since {
            self.failing_since.get_or_insert(began);
            self.latest_failures.insert(server, began);
        }
    }

    /// Returns true if all of the first `servers` servers have failed writes for longer than `bound`.
    pub(crate) fn is_stuck(&self, servers: usize, bound: Micros) -> bool {
        self.failing_since.is_some_and(|since| {
            let has_failed_late =
                |server| self.latest_failures.get(&server).is_some_and(|began| began.0 > since.0 + bound.0);
            (0..servers).all(has_failed_late)
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn writes_are_stuck_only_if_every_server_fails_one_long_after_the_first() {
        let (mut writes, bound) = (WriteProgress::default(), Micros(100));
        writes.note_failure(0, Micros(500));
        writes.note_failure(1, Micros(510));
        assert!(!writes.is_stuck(2, bound), "a long time without any write is no evidence");
        writes.note_failure(1, Micros(700));
        assert!(!writes.is_stuck(2, bound), "the server may be a follower");
        writes.note_failure(0, Micros(710));
        assert!(writes.is_stuck(2, bound));
        writes.reset(Micros(800));
        writes.note_failure(0, Micros(600));
        writes.note_failure(0, Micros(810));
        writes.note_failure(1, Micros(810));
        assert!(!writes.is_stuck(2, bound), "a write that began during a fault does not count");
    }
}
