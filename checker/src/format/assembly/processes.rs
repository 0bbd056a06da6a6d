//! Assigns numbers to processes that are recorded by name, such as `client-3`.
//!
//! A process with only `info` events is not a client, since operations start with `invoke`. It records faults or
//! observations.

use super::events::Process;
use crate::hash::{HashMap, HashSet, IndexMap};

/// The set of processes seen so far.
#[derive(Default)]
pub(crate) struct ProcessList {
    /// A bit set of the numbers below 64, which most files use, and which need no hashing.
    low_numbers: u64,
    other_numbers: HashSet<u64>,
    /// Maps each process name to whether it is a client.
    names: IndexMap<String, bool>,
}

/// The numbers assigned to named processes.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct ProcessNumbers {
    by_name: HashMap<String, u64>,
}

impl ProcessList {
    /// Records an event's process. `is_client` is true if only a client could have produced the event.
    #[inline]
    pub(crate) fn add(&mut self, process: &Process<'_>, is_client: bool) {
        match process {
            Process::Number(number @ ..64) => self.low_numbers |= 1 << number,
            Process::Number(number) => drop(self.other_numbers.insert(*number)),
            Process::Name(name) => match self.names.get_mut(name.as_ref()) {
                Some(known) => *known |= is_client,
                None => drop(self.names.insert(name.to_string(), is_client)),
            },
        }
    }

    /// Assigns each named client a number: the numeric suffix of its name, or else the next free number.
    pub(crate) fn numbers(&self) -> ProcessNumbers {
        let is_taken = |number: &u64| match number {
            ..64 => self.low_numbers & 1 << number != 0,
            _ => self.other_numbers.contains(number),
        };
        let clients =
            || self.names.iter().filter(|(_, is_client)| **is_client).map(|(name, _)| name.as_str());
        let mut suffixes: Vec<u64> = clients().filter_map(trailing_number).collect();
        suffixes.sort_unstable();
        suffixes.dedup();
        let is_unique = suffixes.len() == clients().count() && !suffixes.iter().any(is_taken);
        let mut free = (0..).filter(|number| !is_taken(number));
        let number = |name: &str| match trailing_number(name).filter(|_| is_unique) {
            Some(number) => number,
            None => free.next().expect("there are more numbers than events"),
        };
        let numbers: Vec<u64> = clients().map(number).collect();
        ProcessNumbers { by_name: clients().map(str::to_owned).zip(numbers).collect() }
    }
}

impl ProcessNumbers {
    /// Returns the process number, or `None` if the process is not a client.
    #[inline]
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
