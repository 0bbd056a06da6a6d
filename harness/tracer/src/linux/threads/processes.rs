//! The processes of a program, and the memory that they use.

use std::collections::BTreeMap;
use std::rc::Rc;

use libc::pid_t;

use crate::linux::machine::launch;
use crate::linux::tracing::copies::DescriptorTable;
use crate::linux::tracing::status::Status;

use super::thread::Thread;

/// The size of a page of memory on this platform.
const PAGE_BYTES: u64 = 4_096;

/// The processes of a program that have not ended, by their numbers as the tracer sees them.
#[derive(Debug)]
pub(crate) struct Processes {
    /// The stopped processes that have started the first one; empty when everything has ended.
    ancestors: Vec<pid_t>,
    first: pid_t,
    all: BTreeMap<pid_t, Process>,
    pub(super) memory_bytes_max: u64,
}

#[derive(Debug)]
struct Process {
    /// Its number, as the program sees it.
    own_id: pid_t,
    descriptors: Rc<DescriptorTable>,
}

impl Processes {
    pub(crate) fn new(first: pid_t, ancestors: Vec<pid_t>, memory_bytes_max: u64) -> Self {
        assert!(!ancestors.contains(&first), "the first process is not its own ancestor");
        Self { ancestors, first, all: BTreeMap::new(), memory_bytes_max }
    }

    /// Lets the oldest of the other processes take the place of the first one. Returns false if there is none.
    pub(crate) fn pass_on(&mut self) -> bool {
        let others = self.all.iter().filter(|(id, _)| **id != self.first);
        let heir = others.min_by_key(|(_, process)| process.own_id).map(|(id, _)| *id);
        self.first = heir.unwrap_or(self.first);
        heir.is_some()
    }

    /// Returns the process with which the program began, or that has taken its place. The program ends with it.
    pub(crate) fn first(&self) -> pid_t {
        self.first
    }

    /// Returns all processes, the first one first.
    pub(crate) fn ids(&self) -> Vec<pid_t> {
        let others = self.all.keys().copied().filter(|process| *process != self.first);
        std::iter::once(self.first).chain(others).collect()
    }

    /// Returns the number of a process as the program sees it; `None` if it has ended.
    pub(crate) fn own_id(&self, process: pid_t) -> Option<pid_t> {
        self.all.get(&process).map(|process| process.own_id)
    }

    /// Returns the process that the program sees under a number.
    pub(crate) fn find(&self, own_id: pid_t) -> Option<pid_t> {
        self.all.iter().find(|(_, process)| process.own_id == own_id).map(|(id, _)| *id)
    }

    /// Returns a thread that has just been created, and adds its process if that is new.
    pub(crate) fn adopt(&mut self, id: pid_t) -> Thread {
        let status = Status::read(id);
        let own_id = status.own_id().unwrap_or(id);
        let process = status.process().unwrap_or(id);
        // A thread of a snapshot may come before the first one of its process.
        let of_process =
            || if id == process { own_id } else { Status::read(process).own_id().unwrap_or(process) };
        let new = || Process { own_id: of_process(), descriptors: Rc::new(DescriptorTable::of(process)) };
        let descriptors = &self.all.entry(process).or_insert_with(new).descriptors;
        Thread::new(id, own_id, process, Rc::clone(descriptors))
    }

    /// Forgets a process that has ended.
    pub(crate) fn remove(&mut self, process: pid_t) {
        assert_ne!(process, self.first, "the first process ends with the whole program");
        self.all.remove(&process);
    }

    /// Forgets all processes, and returns their numbers.
    pub(crate) fn take_all(&mut self) -> Vec<pid_t> {
        std::mem::take(&mut self.all).into_keys().collect()
    }

    /// Ends the processes that have started the program, and with them its namespace.
    pub(crate) fn end_ancestors(&mut self) {
        assert!(self.all.is_empty(), "a namespace ends only after the processes that are traced in it");
        for ancestor in self.ancestors.drain(..) {
            launch::end(ancestor);
        }
    }

    /// Returns a sentence if the program uses more memory than it may.
    pub(crate) fn excess(&self) -> Option<String> {
        self.excess_over(self.memory_bytes_max)
    }

    /// Does the same for twice the limit. It protects the host while a thread computes: such a look comes by real time, so it must
    /// leave a smaller excess to the next look that is the same in every run.
    pub(crate) fn runaway(&self) -> Option<String> {
        self.excess_over(self.memory_bytes_max.saturating_mul(2))
    }

    fn excess_over(&self, bytes_max: u64) -> Option<String> {
        let exceeds = |bytes: fn(pid_t) -> u64| self.all.keys().copied().map(bytes).sum::<u64>() > bytes_max;
        // The first sum is cheap, and never smaller than the second.
        let is_too_large = exceeds(resident_bytes) && exceeds(charged_bytes);
        is_too_large.then(|| format!("it uses more than {} MB of memory", self.memory_bytes_max >> 20))
    }
}

/// Returns the share of a process in the memory that Linux cannot free: anonymous and shared pages, each divided by the number of
/// processes that have it.
fn charged_bytes(process: pid_t) -> u64 {
    let sums = std::fs::read_to_string(format!("/proc/{process}/smaps_rollup")).unwrap_or_default();
    let kib = |line: &str| {
        let rest = line.strip_prefix("Pss_Anon:").or_else(|| line.strip_prefix("Pss_Shmem:"))?;
        rest.split_whitespace().next()?.parse::<u64>().ok()
    };
    sums.lines()
        .filter_map(kib)
        .reduce(|sum, one| sum + one)
        .map_or_else(|| resident_bytes(process), |kib| kib << 10)
}

/// Returns the memory that a process has, with all that it shares.
fn resident_bytes(process: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{process}/statm")).unwrap_or_default();
    let pages: Option<u64> = statistics.split(' ').nth(1).and_then(|pages| pages.parse().ok());
    pages.unwrap_or_default() * PAGE_BYTES
}
