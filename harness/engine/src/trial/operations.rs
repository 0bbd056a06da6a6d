//! The operations of a run: their history, and those that clients must still issue after the chaos phase.
//!
//! The step loop uses the trait [`Operations`], so that it is compiled once and not for every workload.

use std::collections::VecDeque;
use std::rc::Rc;

use squall_model::node::Micros;
use squall_workloads::Workload;

use super::judge::judge;
use super::outcome::Outcome;
use super::plan::{Minima, Plan};
use super::recorder::{OpOf, Recorder};
use super::rules::TrialRules;

/// The operations of a run: their history, and those that clients must still issue.
pub(crate) struct WorkloadOperations<W: Workload> {
    workload: Rc<W>,
    pub(crate) recorder: Recorder<W>,
    /// The operations that must succeed after all faults have ended, and that no client has taken yet.
    pub(crate) required: VecDeque<OpOf<W>>,
    /// The final reads that each client has not issued yet, by the index of the client.
    pub(crate) final_reads: Vec<VecDeque<OpOf<W>>>,
    /// The next id for an operation outside the scripts.
    next_id: u32,
}

impl<W: Workload> WorkloadOperations<W> {
    pub(crate) fn new(workload: Rc<W>, plan: &Plan<W::Step>) -> Self {
        let ids = plan.script.iter().flat_map(|script| script.steps.iter().map(|step| step.id));
        let steps = plan.script.iter().map(|script| script.steps.len()).sum();
        Self {
            recorder: Recorder::new(Rc::clone(&workload), steps),
            workload,
            required: VecDeque::new(),
            final_reads: plan.script.iter().map(|_| VecDeque::new()).collect(),
            next_id: ids.max().map_or(0, |id| id + 1),
        }
    }

    /// Returns the operation that follows an attempt without an answer.
    pub(crate) fn next_attempt(&mut self, op: OpOf<W>) -> OpOf<W> {
        self.workload.next_attempt(op, &mut || {
            self.next_id += 1;
            self.next_id - 1
        })
    }
}

/// The operations of a run, as the step loop uses them, whatever their workload is.
pub(crate) trait Operations {
    /// Returns the number of operations that clients have issued so far.
    fn issued(&self) -> usize;

    /// Requires an operation on every key that is in use at `now_ms`.
    fn require_recovery(&mut self, now_ms: u64);

    /// Returns the number of required operations that no client has taken yet.
    fn required(&self) -> usize;

    /// Requires final reads of every key. One client per server gets them all, so that every server answers.
    fn require_final_reads(&mut self, servers: usize);

    /// Returns the time to wait before the final reads, in simulated milliseconds.
    fn convergence_ms(&self) -> u64;

    /// Returns true if there are final reads that no client has taken yet.
    fn has_final_reads(&self) -> bool;

    /// Records an event of a fault in the history. `what` is `begin`, `end` or `withheld`.
    fn record_fault(&mut self, time: Micros, what: &str, description: String, target: Option<String>);

    /// Checks the history and adds the result to the outcome of the run; see [`judge`]. The history is empty afterwards.
    fn judge(
        &mut self,
        minima: Option<Minima>,
        chaos_operations: usize,
        trial: &TrialRules,
        outcome: &mut Outcome,
    );
}

impl<W: Workload> Operations for WorkloadOperations<W> {
    fn issued(&self) -> usize {
        self.recorder.invoked().count()
    }

    fn require_recovery(&mut self, now_ms: u64) {
        let mut id = self.next_id;
        let mut next_id = || {
            id += 1;
            id - 1
        };
        self.required = self.workload.recovery(now_ms, &mut next_id).into();
        self.next_id = id;
    }

    fn required(&self) -> usize {
        self.required.len()
    }

    fn require_final_reads(&mut self, servers: usize) {
        let issued: Vec<OpOf<W>> = self.recorder.invoked().cloned().collect();
        let reads = self.workload.final_reads(&issued);
        for final_reads in self.final_reads.iter_mut().take(servers) {
            *final_reads = reads.iter().cloned().collect();
        }
    }

    fn convergence_ms(&self) -> u64 {
        self.workload.convergence_ms()
    }

    fn has_final_reads(&self) -> bool {
        !self.final_reads.iter().all(VecDeque::is_empty)
    }

    fn record_fault(&mut self, time: Micros, what: &str, description: String, target: Option<String>) {
        self.recorder.nemesis(time, what, description, target);
    }

    fn judge(
        &mut self,
        minima: Option<Minima>,
        chaos_operations: usize,
        trial: &TrialRules,
        outcome: &mut Outcome,
    ) {
        let recorder = std::mem::replace(&mut self.recorder, Recorder::new(Rc::clone(&self.workload), 0));
        judge(&*self.workload, recorder, minima, chaos_operations, trial, outcome);
    }
}
