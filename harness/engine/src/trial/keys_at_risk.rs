//! Decides through which servers each key is read at the end of a run of servers.
//!
//! Every key is read through one server, which shows a lost write. The keys at risk are read through all of them, which
//! shows a replica that has diverged. Those are the keys that were written while a fault began or ended, those whose
//! write had an unknown outcome, and the last ones.

use std::collections::{BTreeSet, VecDeque};

use squall_workloads::Decide;

/// How many acknowledged writes before a fault's start or end are at risk, and how many after it.
const NEIGHBOURS: usize = 2;
/// At most this many of the latest keys at risk are read through every server, and as many of the earlier ones.
const HALF_SAMPLE: usize = 8;

/// The final reads cover this many keys through every server, which in a small run are all of them.
const FINAL_SAMPLE: usize = 32;

/// The keys that a fault may have left on only some servers.
#[derive(Debug, Default)]
pub(super) struct KeysAtRisk {
    /// The keys in the order in which they came at risk.
    keys: Vec<String>,
    /// The keys of the latest acknowledged writes.
    latest: VecDeque<String>,
    /// How many of the next acknowledged writes are at risk.
    following: usize,
}

impl KeysAtRisk {
    pub(super) fn note_write(&mut self, key: String, is_acknowledged: bool) {
        if !is_acknowledged {
            self.keys.push(key);
        } else if self.following > 0 {
            self.following -= 1;
            self.keys.push(key);
        } else {
            self.latest.push_front(key);
            self.latest.truncate(NEIGHBOURS);
        }
    }

    /// Records that a fault has begun or ended.
    pub(super) fn note_fault(&mut self) {
        self.keys.extend(self.latest.drain(..).rev());
        self.following = NEIGHBOURS;
    }

    /// Returns the keys to read through every server.
    pub(super) fn sample(&self, decide: &Decide) -> BTreeSet<&str> {
        let mut seen = BTreeSet::new();
        let newest_first = self.latest.iter().chain(self.keys.iter().rev()).map(String::as_str);
        let mut keys: Vec<&str> = newest_first.filter(|key| seen.insert(*key)).collect();
        if let Some(earlier) = keys.get_mut(HALF_SAMPLE..) {
            decide.at("final-reads", &[]).shuffle(earlier);
        }
        keys.into_iter().take(2 * HALF_SAMPLE).collect()
    }
}

/// Treats further keys as if they were at risk, until the sample of the final reads is full.
pub(super) fn fill_sample<R>(groups: &mut [(bool, R)], decide: &Decide) {
    let room = FINAL_SAMPLE.saturating_sub(groups.iter().filter(|(is_at_risk, _)| *is_at_risk).count());
    let mut others: Vec<_> = groups.iter_mut().filter(|(is_at_risk, _)| !is_at_risk).collect();
    decide.at("final-reads.others", &[]).shuffle(&mut others);
    others.into_iter().take(room).for_each(|(is_at_risk, _)| *is_at_risk = true);
}

/// Returns the reads for each server. `groups` holds the reads of each key, and whether that key is at risk.
pub(super) fn distribute<R: Clone>(
    groups: Vec<(bool, Vec<R>)>,
    servers: usize,
    first: usize,
) -> Vec<Vec<Vec<R>>> {
    let mut by_server = vec![Vec::new(); servers];
    let mut next = first;
    for (is_at_risk, reads) in groups {
        if is_at_risk {
            by_server.iter_mut().for_each(|own| own.push(reads.clone()));
        } else {
            by_server[next % servers].push(reads);
            next += 1;
        }
    }
    by_server
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_writes_next_to_a_fault_the_unacknowledged_ones_and_the_last_ones_are_at_risk() {
        let mut risk = KeysAtRisk::default();
        for key in 0..30 {
            if key == 10 {
                risk.note_fault();
            }
            risk.note_write(format!("{key:02}"), key != 20);
        }
        let expected = ["08", "09", "10", "11", "20", "28", "29"];
        assert_eq!(Vec::from_iter(risk.sample(&Decide::new(1))), expected);

        (100..400).for_each(|key| risk.note_write(key.to_string(), false));
        let sample = risk.sample(&Decide::new(1));
        assert_eq!(sample.len(), 2 * HALF_SAMPLE);
        assert!(
            sample.contains("399") && sample.iter().any(|key| ("100".."300").contains(key)),
            "{sample:?}"
        );
    }

    #[test]
    fn every_key_is_read_through_one_server_and_a_key_at_risk_through_all() {
        let groups = (0..5).map(|key| (key == 1, vec![key])).collect();
        let flat: Vec<Vec<i32>> = distribute(groups, 3, 0).iter().map(|own| own.concat()).collect();
        assert_eq!(flat, [vec![0, 1, 4], vec![1, 2], vec![1, 3]]);
    }
}
