//! Groups transactions into sessions, one per process, in issue order.
//!
//! An indeterminate transaction may take effect after its process's next transaction. It is therefore ordered after the
//! session's earlier committed transactions, but not before any later ones.

use super::observations::{NONE, Observations};
use crate::hash::HashMap;

/// The transactions that took effect, grouped by process.
pub(super) struct Sessions {
    /// The transactions of all processes, stored contiguously per process.
    members: Vec<u32>,
    /// Each process's start offset in `members`, followed by the end offset.
    starts: Vec<u32>,
    /// For each transaction, the previous committed transaction in its session, or [`NONE`].
    pub(super) previous: Vec<u32>,
}

impl Sessions {
    pub(super) fn new(observations: &Observations<'_>) -> Self {
        let history = observations.history;
        let mut numbers: HashMap<u64, u32> = HashMap::default();
        let mut session_of = vec![NONE; history.len()];
        // For each process, the number of its transactions and the last committed one.
        let mut sessions: Vec<(u32, u32)> = Vec::new();
        let mut previous = vec![NONE; history.len()];
        for id in 0..history.count() {
            if !observations.took_effect[id as usize] {
                continue;
            }
            let next = u32::try_from(sessions.len()).expect("fewer than transactions");
            let number = *numbers.entry(history.stored(id).process).or_insert(next);
            if number == next {
                sessions.push((0, NONE));
            }
            let (count, latest) = &mut sessions[number as usize];
            (session_of[id as usize], previous[id as usize]) = (number, *latest);
            *count += 1;
            if history.is_committed(id) {
                *latest = id;
            }
        }
        let mut starts = Vec::with_capacity(sessions.len() + 1);
        let mut end = 0;
        for (count, _) in &sessions {
            starts.push(end);
            end += count;
        }
        starts.push(end);
        let (mut next, mut members) = (starts.clone(), vec![0; end as usize]);
        for (id, session) in (0u32..).zip(&session_of).filter(|(_, session)| **session != NONE) {
            members[next[*session as usize] as usize] = id;
            next[*session as usize] += 1;
        }
        Self { members, starts, previous }
    }

    /// Iterates over the sessions, yielding each process's transactions in issue order.
    pub(super) fn iter(&self) -> impl Iterator<Item = &[u32]> {
        self.starts.windows(2).map(|range| &self.members[range[0] as usize..range[1] as usize])
    }
}
