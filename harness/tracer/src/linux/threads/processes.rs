//! Tracks a program's processes and their memory usage.

use std::collections::BTreeMap;
use std::rc::Rc;

use libc::pid_t;

use crate::linux::machine::launch;
use crate::linux::tracing::copies::DescriptorTable;
use crate::linux::tracing::status::Status;

use super::thread::Thread;

/// The memory page size on this platform.
const PAGE_BYTES: u64 = 4_096;

/// A program's live processes, keyed by PID as seen by the tracer.
#[derive(Debug)]
pub(crate) struct Processes {
    /// The stopped helper processes that launched the main process. Empty once the program has terminated.
    ancestors: Vec<pid_t>,
    first: pid_t,
    all: BTreeMap<pid_t, Process>,
    pub(super) memory_bytes_max: u64,
}

#[derive(Debug)]
struct Process {
    /// The PID as seen by the program.
    own_id: pid_t,
    descriptors: Rc<DescriptorTable>,
}

impl Processes {
    pub(crate) fn new(first: pid_t, ancestors: Vec<pid_t>, memory_bytes_max: u64) -> Self {
        assert!(!ancestors.contains(&first), "the first process is not its own ancestor");
        Self { ancestors, first, all: BTreeMap::new(), memory_bytes_max }
    }

    /// Promotes the oldest other process to be the main process. Returns false if there is none.
    pub(crate) fn pass_on(&mut self) -> bool {
        let others = self.all.iter().filter(|(id, _)| **id != self.first);
        let successor = others.min_by_key(|(_, process)| process.own_id).map(|(id, _)| *id);
        self.first = successor.unwrap_or(self.first);
        successor.is_some()
    }

    /// Returns the main process: the initial one or its successor. The program terminates when this process exits.
    pub(crate) fn first(&self) -> pid_t {
        self.first
    }

    /// Returns the PIDs of all processes, main process first.
    pub(crate) fn ids(&self) -> Vec<pid_t> {
        let others = self.all.keys().copied().filter(|process| *process != self.first);
        std::iter::once(self.first).chain(others).collect()
    }

    /// Translates a tracer-side PID into the PID that the program sees. Returns `None` if the process has exited.
    pub(crate) fn own_id(&self, process: pid_t) -> Option<pid_t> {
        self.all.get(&process).map(|process| process.own_id)
    }

    /// Translates a PID as seen by the program into the tracer-side PID.
    pub(crate) fn find(&self, own_id: pid_t) -> Option<pid_t> {
        self.all.iter().find(|(_, process)| process.own_id == own_id).map(|(id, _)| *id)
    }

    /// Creates the tracer state for a new thread, and registers its process if that is new too.
    pub(crate) fn adopt(&mut self, id: pid_t) -> Thread {
        let status = Status::read(id);
        let own_id = status.own_id().unwrap_or(id);
        let process = status.process().unwrap_or(id);
        // During a restore, a thread may be added before its thread group leader.
        let of_process =
            || if id == process { own_id } else { Status::read(process).own_id().unwrap_or(process) };
        let new = || Process { own_id: of_process(), descriptors: Rc::new(DescriptorTable::of(process)) };
        let descriptors = &self.all.entry(process).or_insert_with(new).descriptors;
        Thread::new(id, own_id, process, Rc::clone(descriptors))
    }

    /// Removes a process that has exited.
    pub(crate) fn remove(&mut self, process: pid_t) {
        assert_ne!(process, self.first, "the first process ends with the whole program");
        self.all.remove(&process);
    }

    /// Removes all processes and returns their PIDs.
    pub(crate) fn take_all(&mut self) -> Vec<pid_t> {
        std::mem::take(&mut self.all).into_keys().collect()
    }

    /// Kills the helper processes that launched the program, which destroys its namespace.
    pub(crate) fn end_ancestors(&mut self) {
        assert!(self.all.is_empty(), "a namespace ends only after the processes that are traced in it");
        for ancestor in self.ancestors.drain(..) {
            launch::end(ancestor);
        }
    }

    /// Returns an error message if the program exceeds its memory limit.
    pub(crate) fn excess(&self) -> Option<String> {
        self.excess_over(self.memory_bytes_max)
    }

    /// Returns an error message if the program exceeds twice its memory limit. This protects the host from a CPU-bound
    /// thread. The check is driven by real time, so it leaves smaller overruns to the next deterministic check.
    pub(crate) fn runaway(&self) -> Option<String> {
        self.excess_over(self.memory_bytes_max.saturating_mul(2))
    }

    fn excess_over(&self, bytes_max: u64) -> Option<String> {
        let exceeds = |bytes: fn(pid_t) -> u64| self.all.keys().copied().map(bytes).sum::<u64>() > bytes_max;
        // RSS is a cheap upper bound, so check it first.
        let is_too_large = exceeds(resident_bytes) && exceeds(charged_bytes);
        is_too_large.then(|| format!("it uses more than {} MB of memory", self.memory_bytes_max >> 20))
    }
}

/// Returns a process's proportional set size (PSS) for the memory that Linux cannot reclaim: anonymous and shared
/// memory pages.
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

/// Returns a process's resident set size, including shared pages.
fn resident_bytes(process: pid_t) -> u64 {
    let statistics = std::fs::read_to_string(format!("/proc/{process}/statm")).unwrap_or_default();
    let pages: Option<u64> = statistics.split(' ').nth(1).and_then(|pages| pages.parse().ok());
    pages.unwrap_or_default() * PAGE_BYTES
}
