//! Gives numbers to processes that are recorded with a name, such as `client-3`.
//!
//! A process whose events all have the type `info` records faults or observations: an operation begins with `invoke`.

use super::events::Process;
use crate::hash::{HashMap, HashSet, IndexMap};

/// The numbers of the processes that are recorded with a name.
#[derive(Default)]
pub(crate) struct ProcessNumbers {
    by_name: HashMap<String, u64>,
}

impl ProcessNumbers {
    /// Numbers the processes of all events, each of which says whether it is that of a client. A name gets the number at its
    /// end, or else the next free one.
    pub(crate) fn new<'p>(processes: impl Iterator<Item = (&'p Process<'p>, bool)>) -> Self {
        let (mut taken, mut names) = (HashSet::default(), IndexMap::<&str, bool>::default());
        for (process, is_client) in processes {
            match process {
                Process::Number(number) => drop(taken.insert(*number)),
                Process::Name(name) => *names.entry(name.as_ref()).or_default() |= is_client,
            }
        }
        let clients = || names.iter().filter(|(_, is_client)| **is_client).map(|(name, _)| *name);
        let mut suffixes: Vec<u64> = clients().filter_map(trailing_number).collect();
        suffixes.sort_unstable();
        suffixes.dedup();
        let is_unique = suffixes.len() == clients().count() && suffixes.iter().all(|it| !taken.contains(it));
        let mut free = (0..).filter(|number| !taken.contains(number));
        let number = |name: &str| match trailing_number(name).filter(|_| is_unique) {
            Some(number) => number,
            None => free.next().expect("there are more numbers than events"),
        };
        let numbers: Vec<u64> = clients().map(number).collect();
        Self { by_name: clients().map(str::to_owned).zip(numbers).collect() }
    }

    /// Returns the number of a process, or `None` if its events are no operations.
    pub(crate) fn get(&self, process: &Process<'_>) -> Option<u64> {
        match process {
            Process::Number(number) => Some(*number),
            Process::Name(name) => self.by_name.get(name.as_ref()).copied(),
        }
    }
}

fn trailing_number(name: &str) -> Option<u64> {
    let digits = name.len() - name.trim_end_matches(|c: char| c.is_ascii_digit()).len();
    name[name.len() - digits..].parse().ok()
}
