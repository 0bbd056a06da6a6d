//! What the probes observe, and the effect that each fault must have on their observations.

use std::collections::BTreeSet;

use serde::Deserialize;

pub(super) const NODES: u64 = 4;

/// Something that a probe saw. Times are milliseconds on the clock of the node that read them.
#[derive(Clone, Copy, Debug, PartialEq, Deserialize)]
pub(super) enum Seen {
    Boot,
    Tick,
    Message {
        from: u64,
        sent_ms: i64,
    },
    Garbled,
    /// The number of records in the file at boot, after a write, and after an fsync.
    Loaded {
        records: usize,
        is_intact: bool,
    },
    Written(usize),
    Synced(usize),
    ReadError,
    WriteError,
    SyncError,
}

#[derive(Debug, Default)]
pub(super) struct Observations {
    /// The node, its time, and what it saw.
    pub(super) seen: Vec<(u64, i64, Seen)>,
    pub(super) has_indeterminate_operation: bool,
    /// True for a sans-IO node. Its disk stops it at an error, and cuts off a torn record.
    pub(super) has_record_disk: bool,
}

impl Observations {
    fn times(&self, node: u64, what: Seen) -> Vec<i64> {
        self.seen.iter().filter(|one| (one.0, one.2) == (node, what)).map(|one| one.1).collect()
    }

    fn has(&self, what: Seen) -> bool {
        !self.times(2, what).is_empty()
    }

    fn boots(&self) -> Vec<usize> {
        (1..=NODES).map(|node| self.times(node, Seen::Boot).len()).collect()
    }

    /// Returns the time between the restarts of the first and the last node, if every node has restarted.
    fn restart_spread_ms(&self) -> Option<i64> {
        (self.boots() == [2; 4])
            .then(|| (self.times(1, Seen::Boot)[1] - self.times(NODES, Seen::Boot)[1]).abs())
    }

    fn tick_intervals(&self) -> Vec<i64> {
        self.times(2, Seen::Tick).windows(2).map(|pair| pair[1] - pair[0]).collect()
    }

    /// Returns the time of sending and the latency of each message on a link, in order of arrival.
    fn messages(&self, sender: u64, to: u64) -> Vec<(i64, i64)> {
        let message = |&(node, at_ms, what): &(u64, i64, Seen)| match what {
            Seen::Message { from, sent_ms } if (from, node) == (sender, to) => {
                Some((sent_ms, at_ms - sent_ms))
            }
            _ => None,
        };
        self.seen.iter().filter_map(message).collect()
    }

    pub(super) fn late(&self, from: u64, to: u64, latency_ms: i64) -> usize {
        self.messages(from, to).iter().filter(|message| message.1 >= latency_ms).count()
    }

    fn sent_times(&self, from: u64, to: u64) -> Vec<i64> {
        BTreeSet::from_iter(self.messages(from, to).iter().map(|message| message.0)).into_iter().collect()
    }

    /// Counts the periods in which a link lost several messages in a row.
    fn gaps(&self, from: u64, to: u64) -> usize {
        self.sent_times(from, to).windows(2).filter(|pair| pair[1] - pair[0] > 55).count()
    }

    fn is_reordered(&self) -> bool {
        !self.messages(1, 2).is_sorted_by_key(|message| message.0)
    }

    /// Returns true if exactly these links lost messages.
    fn cuts(&self, is_cut: impl Fn(u64, u64) -> bool) -> bool {
        (1..=NODES)
            .all(|from| (1..=NODES).all(|to| from == to || is_cut(from, to) == (self.gaps(from, to) > 0)))
    }

    /// Returns the numbers of records that were synced and written before a restart, and found after it.
    fn records_at_restart(&self) -> Option<[usize; 3]> {
        let (mut synced, mut written) = (0, 0);
        for (_, _, what) in &self.seen {
            match *what {
                Seen::Written(count) => written = count,
                Seen::Synced(count) => synced = count,
                Seen::Loaded { records, .. } if written > 0 => return Some([synced, written, records]),
                _ => {}
            }
        }
        None
    }

    fn has_lost_unsynced(&self) -> bool {
        self.records_at_restart().is_some_and(|[synced, written, found]| (synced..written).contains(&found))
    }

    fn has_damaged_record(&self) -> bool {
        self.seen.iter().any(|one| matches!(one.2, Seen::Loaded { is_intact: false, .. }))
    }

    fn has_slow_sync(&self) -> bool {
        self.seen.iter().any(|&(_, at_ms, what)| {
            matches!(what, Seen::Synced(count) if self.times(2, Seen::Written(count))[0] + 100 <= at_ms)
        })
    }

    fn has_disk_error(&self, error: Seen) -> bool {
        if self.has_record_disk { self.boots() == [1, 2, 1, 1] } else { self.has(error) }
    }
}

type Check = fn(&Observations) -> bool;

/// Returns an instance of a kind of fault, and its effect. Faults that only the built-in cluster supports have no probe.
pub(super) fn example(kind: &str) -> (&'static str, Option<Check>) {
    let (fault, check): (_, Check) = match kind {
        "isolate" => ("isolate n2", |seen| seen.cuts(|from, to| from == 2 || to == 2)),
        "leader-alone" => ("isolate leader", |seen| seen.cuts(|from, to| from == 1 || to == 1)),
        "halves" => ("split n1, n2 | rest", |seen| seen.cuts(|from, to| (from < 3) != (to < 3))),
        "random-halves" => ("split n1, n3 | n2, n4", |seen| seen.cuts(|from, to| from % 2 != to % 2)),
        "majority-minority" => ("split n3 | rest", |seen| seen.cuts(|from, to| from == 3 || to == 3)),
        "ring" => ("ring", |seen| seen.cuts(|from, to| from.abs_diff(to) == 2)),
        "bridge" => ("bridge over n2", |seen| {
            [(1, 4), (1, 2), (2, 4)].map(|(from, to)| seen.gaps(from, to)) == [1, 0, 0]
        }),
        "deaf" => ("deaf n2", |seen| seen.cuts(|_, to| to == 2)),
        "mute" => ("mute n2", |seen| seen.cuts(|from, _| from == 2)),
        "flapping" => ("flapping n2 cut 100ms connected 100ms", |seen| seen.gaps(1, 2) == 2),
        "swizzle" => ("swizzle n1, n2 restore n2, n1", |seen| seen.cuts(|from, to| from < 3 || to < 3)),
        "client-cut" => ("client-cut all clients from all servers", |seen| seen.has_indeterminate_operation),
        "client-crash" => ("client-crash c0", |seen| seen.has_indeterminate_operation),
        "loss" => ("loss 70% from n1 to n2", |seen| seen.cuts(|from, to| (from, to) == (1, 2))),
        "duplication" => {
            ("duplication 100% from n1 to n2", |seen| seen.messages(1, 2).len() > seen.sent_times(1, 2).len())
        }
        "reordering" => ("reordering 50% from n1 to n2", Observations::is_reordered),
        "delay" => ("delay 100ms between servers", |seen| seen.late(1, 2, 50) > 1 && seen.late(2, 1, 50) > 1),
        "slow-direction" => {
            ("delay 100ms from n1", |seen| seen.late(1, 2, 50) > 1 && seen.late(2, 3, 50) == 0)
        }
        "corruption" => {
            ("corruption 100% from n1 to n2", |seen| seen.has(Seen::Garbled) || seen.gaps(1, 2) > 0)
        }
        "hold" => {
            ("hold message 2 from n1 to n2", |seen| seen.late(1, 2, 300) == 1 && seen.late(1, 2, 50) == 1)
        }
        "crash" => ("crash n2", |seen| seen.boots() == [1, 2, 1, 1] && seen.gaps(1, 2) == 1),
        "crash-loop" => ("crash-loop n2 down 50ms up 150ms", |seen| seen.boots() == [1, 3, 1, 1]),
        "crash-all" => ("crash-all", |seen| seen.restart_spread_ms().is_some_and(|time_ms| time_ms < 50)),
        "rolling-restart" => ("rolling-restart down 50ms", |seen| seen.restart_spread_ms() > Some(200)),
        "pause" => {
            ("pause n2", |seen| seen.late(1, 2, 300) > 1 && seen.gaps(1, 2) == 0 && seen.gaps(2, 1) == 1)
        }
        "slow" => ("slow n2 by 50000us", |seen| {
            seen.late(1, 2, 18) > 0 || seen.tick_intervals().iter().any(|time_ms| *time_ms > 35)
        }),
        "clock-jump" => {
            ("clock-jump n2 by +9s", |seen| seen.tick_intervals().iter().any(|time_ms| *time_ms > 9_000))
        }
        "clock-drift" => ("clock-drift n2 by +500000ppm", |seen| seen.late(1, 2, 50) > seen.late(1, 2, 150)),
        "clock-strobe" => ("clock-strobe n2 by +9s every 50ms", |seen| {
            seen.tick_intervals().iter().filter(|time_ms| **time_ms < 0).count() > 1
        }),
        _ => return disk_example(kind),
    };
    (fault, Some(check))
}

fn disk_example(kind: &str) -> (&'static str, Option<Check>) {
    let loses_synced: Check =
        |seen| seen.records_at_restart().is_some_and(|[synced, _, found]| (1..synced).contains(&found));
    let (fault, check): (_, Check) = match kind {
        "lose-unsynced" => ("lose-unsynced n2 by 300ms", Observations::has_lost_unsynced),
        "torn-write" => ("torn-write n2 by 300ms", |seen| {
            if seen.has_record_disk { seen.has_lost_unsynced() } else { seen.has_damaged_record() }
        }),
        "lying-sync" => ("lying-sync n2", loses_synced),
        "truncate" => ("truncate n2 by 3 records", loses_synced),
        "failed-sync" => ("failed-sync n2", |seen| seen.has_disk_error(Seen::SyncError)),
        "failed-sync-restart" => ("failed-sync-restart n2", |seen| seen.has_disk_error(Seen::SyncError)),
        "slow-sync" => ("slow-sync n2 by 100ms", Observations::has_slow_sync),
        "bit-flip" => ("bit-flip n2", Observations::has_damaged_record),
        "disk-full" => ("disk-full n2", |seen| seen.has_disk_error(Seen::WriteError)),
        "wipe" => ("wipe n2", |seen| matches!(seen.records_at_restart(), Some([(1..), _, 0]))),
        "read-error" => ("read-error n2 after 0 reads", |seen| seen.has(Seen::ReadError)),
        "filter" => return ("filter accept between servers", None),
        "join" => return ("reconfigure join g2", None),
        "leave" => return ("reconfigure leave g1", None),
        "move" => return ("reconfigure move s0 to g2", None),
        "storm" => return ("storm leave g1, join g1", None),
        _ => panic!("the fault {kind} has no example; add one"),
    };
    (fault, Some(check))
}
