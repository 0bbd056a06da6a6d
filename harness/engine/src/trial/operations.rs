//! Tracks a run's operations: the history so far, and the operations that clients must issue after the chaos phase.
//!
//! The step loop and the clients use the trait [`Operations`], so that they are compiled once and not for every workload.

use std::borrow::Cow;
use std::collections::VecDeque;
use std::ops::Range;
use std::rc::Rc;

use squall_checker::{Completion, ProcessId, Pruning, Spec, Violation};
use squall_model::node::Micros;
use squall_workloads::workload::{FinalRound, RunRules};
use squall_workloads::{ClientScript, Decide, IssueContext, KEY_LIFE_MS, ScriptedStep, Workload};

use super::connector::{AnyOp, AnyRet, typed_op};
use super::judge::{has_violation, judge};
use super::keys_at_risk::{KeysAtRisk, distribute, fill_sample};
use super::plan::Minima;
use super::read_targets::ReadTargets;
use super::recorder::{EventOrigin, OpOf, Recorder, RetOf};
use super::result::RunResult;
use super::rules::TrialRules;
use super::spec::RunSpec;
use super::system_rules::SystemRules;
use crate::system::NodeName;

/// How many clients may read through one server at a time, and the fewest keys that are worth another client.
const READERS_PER_SERVER: usize = 6;
const KEYS_PER_READER: usize = 8;
/// How many of its steps a starved client repeats, and its longest pause in milliseconds from then on.
const REPEATED_STEPS_MAX: usize = 100;
const EXTENDED_PAUSE_MS_MAX: u32 = 400;
/// The number of generations of keys among which writes alternate until one succeeds.
const ALTERNATING_GENERATIONS: u64 = 8;

/// A run's operation history, and the operations that clients have yet to issue.
pub(super) struct WorkloadOperations<W: Workload> {
    workload: Rc<W>,
    spec: W::Spec,
    /// The number of steps in the plan's scripts.
    planned: usize,
    recorder: Recorder<W>,
    scripts: Vec<ClientScript<W::Step>>,
    /// What each client has observed so far, by client index.
    memories: Vec<W::Memory>,
    /// The operations that must succeed after all faults have ended and are not yet assigned to a client.
    required: VecDeque<OpOf<W>>,
    /// The final reads that each client has not issued yet, by the index of the client.
    final_reads: Vec<VecDeque<OpOf<W>>>,
    /// The final reads that any client may take, each batch with its server.
    unread_servers: VecDeque<(usize, VecDeque<OpOf<W>>)>,
    /// The id for the next operation that is not part of a client's script.
    next_id: u32,
    rules: SystemRules,
    decide: Decide,
    read_targets: ReadTargets<OpOf<W>>,
    at_risk: KeysAtRisk,
    /// How many generations of keys the next recovery operations skip, so that they overwrite nothing.
    skipped_generations: u64,
    /// While any one write suffices, the time on the workload's clock that names the first keys to try.
    any_write_from_ms: Option<u64>,
}

impl<W: Workload> WorkloadOperations<W> {
    pub(super) fn new(workload: Rc<W>, plan: &RunSpec<W::Step>) -> Self {
        let ids = plan.script.iter().flat_map(|script| script.steps.iter().map(|step| step.id));
        let steps = plan.script.iter().map(|script| script.steps.len()).sum();
        Self {
            recorder: Recorder::new(Rc::clone(&workload), steps),
            spec: workload.spec(),
            planned: steps,
            workload,
            scripts: plan.script.clone(),
            rules: plan.config.rules,
            decide: Decide::new(plan.key),
            read_targets: ReadTargets::new(),
            at_risk: KeysAtRisk::default(),
            skipped_generations: plan.config.rules.clients.key_life_ms.is_some().into(),
            any_write_from_ms: None,
            memories: plan.script.iter().map(|_| W::Memory::default()).collect(),
            required: VecDeque::new(),
            unread_servers: VecDeque::new(),
            final_reads: plan.script.iter().map(|_| VecDeque::new()).collect(),
            next_id: ids.max().map_or(0, |id| id + 1),
        }
    }

    fn reads_of_all_keys(&self) -> Vec<OpOf<W>> {
        let issued: Vec<OpOf<W>> = self.recorder.invoked().cloned().collect();
        self.workload.final_reads(&issued)
    }

    fn queue_final_reads(&mut self, server: usize, reads: Vec<OpOf<W>>) {
        match self.final_reads.get_mut(server) {
            Some(of_client) => *of_client = reads.into(),
            None if reads.is_empty() => {}
            None => self.unread_servers.push_back((server, reads.into())),
        }
    }

    /// Queues the reads of the keys at risk through every server, and optionally those of each other key through one.
    fn share_reads(&mut self, servers: usize, reads_all_keys: bool) {
        self.any_write_from_ms = None;
        let decide = Decide::new(self.rules.checks.final_reads_sample.unwrap_or_default());
        let (reads, at_risk) = (self.reads_of_all_keys(), self.at_risk.sample(&decide));
        let key = |op: &OpOf<W>| self.workload.object(op).map(Cow::into_owned);
        // A read without a key covers several, any of which may be at risk.
        let mut groups: Vec<_> = reads
            .chunk_by(|one, other| key(one).is_some() && key(one) == key(other))
            .map(|group| (key(&group[0]).is_none_or(|key| at_risk.contains(&*key)), group.to_vec()))
            .collect();
        if reads_all_keys {
            fill_sample(&mut groups, &decide);
        } else {
            groups.retain(|(is_at_risk, _)| *is_at_risk);
        }
        let first = decide.at("final-reads.server", &[]).index(servers);
        // Each concurrent operation of a client program costs a process.
        let readers = if self.rules.clients.pooled_clients { 1 } else { READERS_PER_SERVER };
        let by_server = distribute(groups, servers, first);
        for nth in 0..readers {
            for (server, groups) in by_server.iter().enumerate() {
                let batch = groups.chunks(groups.len().div_ceil(readers).max(KEYS_PER_READER)).nth(nth);
                self.unread_servers.extend(batch.map(|batch| (server, batch.concat().into())));
            }
        }
    }

    /// Returns a recovery operation for each key that is in use at a time on the workload's clock.
    fn recovery_at(&mut self, workload_ms: u64) -> Vec<OpOf<W>> {
        self.workload.recovery(workload_ms, &mut || {
            self.next_id += 1;
            self.next_id - 1
        })
    }

    /// Returns a recovery operation on a random key of the generations that follow a time on the workload's clock.
    fn write_from(&mut self, workload_ms: u64) -> Option<OpOf<W>> {
        let mut draw = self.decide.at("recovery.key", &[self.next_id.into()]);
        let mut writes = self.recovery_at(workload_ms + draw.below(ALTERNATING_GENERATIONS) * KEY_LIFE_MS);
        (!writes.is_empty()).then(|| writes.swap_remove(draw.index(writes.len())))
    }

    /// Converts a time to the workload's clock, on which each key stays active for `KEY_LIFE_MS`.
    fn workload_ms(&self, now_ms: u64) -> u64 {
        let speedup = self.rules.clients.keys_per_second.map_or(1, |count| u64::from(count.get()));
        let life_ms = self.rules.clients.key_life_ms.map_or(KEY_LIFE_MS, |life_ms| life_ms.get().into());
        now_ms * speedup * KEY_LIFE_MS / life_ms
    }
}

/// The completion of an operation.
pub(super) struct OperationEnd {
    pub(super) client: usize,
    pub(super) completion: Completion<AnyRet>,
    /// The reason for a failure or an unknown outcome.
    pub(super) error: Option<String>,
    /// The operation's index in the client's script, or `None` if it is not scripted.
    pub(super) step: Option<usize>,
    /// True during the final reads, where a result may require a follow-up read.
    pub(super) is_final: bool,
}

/// The workload-independent interface to a run's operations, used by the step loop and the clients.
pub(super) trait Operations {
    /// Returns the number of clients.
    fn clients(&self) -> usize;

    fn run_rules(&self) -> RunRules;

    /// Returns true while an operation of `process` (or of any process, if `None`) is known to be in progress. That
    /// time does not count towards timeouts.
    fn is_in_progress(&self, process: Option<ProcessId>) -> bool;

    /// See [`Workload::liveness_violation`].
    fn liveness_violation(&self, hang: Violation, had_faults: bool) -> Violation;

    /// Returns true if the history has reached its size limit, in which case clients stop.
    fn is_full(&self) -> bool;

    /// Returns an operation without side effects, to test whether the system responds.
    fn ping(&self) -> AnyOp;

    /// Returns the pause before a step of a client's script, in milliseconds; `None` after the last step.
    fn pause_ms(&self, client: usize, step: usize) -> Option<u32>;

    /// Returns the operation that a script step produces at `now_ms` into the chaos phase.
    fn scripted(&self, client: usize, step: usize, now_ms: u64) -> AnyOp;

    /// Returns true if a step of a client's script only reads.
    fn is_read(&self, client: usize, step: usize) -> bool;

    /// Returns true if an operation with this result may have changed the state, as far as the specification knows.
    /// It is less exact than [`Workload::is_write`].
    fn may_have_written(&self, op: &AnyOp, ret: Option<&AnyRet>) -> bool;

    /// Discards what `client` has observed in its earlier operations.
    fn forget(&mut self, client: usize);

    /// Dequeues an operation that must succeed after all faults have ended.
    fn take_required(&mut self) -> Option<AnyOp>;

    fn take_final_read(&mut self, client: usize) -> Option<AnyOp>;

    /// Gives a client a batch of final reads, if possible those of the server `preferred`, and returns their server.
    fn take_unread_server(&mut self, client: usize, preferred: Option<usize>) -> Option<usize>;

    /// Returns the operation to retry with after `op` got no response.
    fn next_attempt(&mut self, op: &AnyOp) -> AnyOp;

    /// See [`Workload::delay_ms`].
    fn delay_ms(&self, op: &AnyOp) -> u64;

    fn record_invocation(&mut self, origin: EventOrigin<'_>, op: &AnyOp);

    /// Records the completion of an operation, and lets its client act on it.
    fn record_completion(&mut self, origin: EventOrigin<'_>, op: &AnyOp, end: OperationEnd);

    /// Returns the number of operations that clients have issued so far.
    fn issued(&self) -> usize;

    /// Returns the number of steps in the plan's scripts.
    fn planned(&self) -> usize;

    /// Returns true if enough operations have succeeded, one of them after the first `warm_up` operations.
    fn has_enough_successes(&self, minima: Minima, warm_up: usize) -> bool;

    /// Shortens the pauses of the scripts. With `repeats`, each client also issues its first steps again, with new ids.
    fn extend_scripts(&mut self, repeats: bool);

    /// Queues a recovery operation for every key that is in use at `now_ms`.
    fn require_recovery(&mut self, now_ms: u64);

    /// Like `require_recovery`, but each retry uses another key, because a server that is down may own some of them.
    fn require_any_write(&mut self, now_ms: u64);

    /// Returns a write to one of the keys that come into use after `now_ms`, if the workload has one.
    fn any_write(&mut self, now_ms: u64) -> Option<AnyOp>;

    /// Queues reads of the keys at risk through each of the first `servers` servers.
    fn require_reads_at_risk(&mut self, servers: usize);

    /// Queues the final reads of one key through each of the first `servers` servers.
    fn require_reads_of(&mut self, key: &str, servers: usize);

    /// Returns the number of queued recovery operations, which must succeed after all faults have ended.
    fn required(&self) -> usize;

    /// Queues final reads of every key on the first `servers` servers.
    fn require_final_reads(&mut self, servers: usize);

    /// Queues the operations of a round after the final reads; see [`Workload::final_round`].
    fn require_final_round(&mut self, nth: usize, servers: &[NodeName]) -> Option<FinalRound>;

    /// See [`Workload::has_failed`].
    fn has_failed(&self) -> bool;

    /// Returns true if the checks of the history so far find a violation.
    fn has_violation(&self, trial: &TrialRules) -> bool;

    /// Returns the time to wait before the final reads, in simulated milliseconds.
    fn convergence_ms(&self) -> u64;

    /// Returns true if any final reads are still queued.
    fn has_final_reads(&self) -> bool;

    /// Records a fault event in the history. `what` is `begin`, `end` or `withheld`.
    fn record_fault(&mut self, time: Micros, what: &str, description: String, target: Option<String>);

    /// Checks the history and adds the result to the outcome of the run; see [`judge`]. The history is empty afterwards.
    fn judge(
        &mut self,
        minima: Option<Minima>,
        under_faults: Range<usize>,
        trial: &TrialRules,
        outcome: &mut RunResult,
    );
}

impl<W: Workload> Operations for WorkloadOperations<W> {
    fn clients(&self) -> usize {
        self.scripts.len()
    }

    fn run_rules(&self) -> RunRules {
        self.workload.run_rules()
    }

    fn is_in_progress(&self, process: Option<ProcessId>) -> bool {
        self.workload.is_in_progress(process)
    }

    fn liveness_violation(&self, hang: Violation, had_faults: bool) -> Violation {
        self.workload.liveness_violation(hang, had_faults)
    }

    fn has_failed(&self) -> bool {
        self.workload.has_failed()
    }

    fn has_violation(&self, trial: &TrialRules) -> bool {
        has_violation(&*self.workload, &self.recorder, trial)
    }

    fn is_full(&self) -> bool {
        self.recorder.is_full()
    }

    fn ping(&self) -> AnyOp {
        Box::new(self.workload.ping())
    }

    fn pause_ms(&self, client: usize, step: usize) -> Option<u32> {
        Some(self.scripts[client].steps.get(step)?.pause_ms)
    }

    fn scripted(&self, client: usize, step: usize, now_ms: u64) -> AnyOp {
        let scripted = &self.scripts[client].steps[step];
        if self.rules.clients.targeted_reads
            && self.workload.is_read(&scripted.step)
            && let Some(read) =
                self.read_targets.choose(&mut self.decide.at("script.read", &[scripted.id.into()]))
        {
            return Box::new(read.clone());
        }
        let issuer = IssueContext {
            client: u32::try_from(client).expect("bounded"),
            now_ms: self.workload_ms(now_ms),
            seen: &self.memories[client],
        };
        Box::new(self.workload.operation(scripted, &issuer))
    }

    fn is_read(&self, client: usize, step: usize) -> bool {
        self.workload.is_read(&self.scripts[client].steps[step].step)
    }

    fn may_have_written(&self, op: &AnyOp, ret: Option<&AnyRet>) -> bool {
        let ret = ret.map(|ret| ret.downcast_ref::<RetOf<W>>().expect("a run has one workload"));
        !self.spec.pruning().is_read_only(typed_op::<W>(op), ret)
    }

    fn forget(&mut self, client: usize) {
        self.memories[client] = W::Memory::default();
    }

    fn take_required(&mut self) -> Option<AnyOp> {
        Some(Box::new(self.required.pop_front()?))
    }

    fn take_final_read(&mut self, client: usize) -> Option<AnyOp> {
        Some(Box::new(self.final_reads[client].pop_front()?))
    }

    fn next_attempt(&mut self, op: &AnyOp) -> AnyOp {
        if let Some(write) = self.any_write_from_ms.and_then(|from_ms| self.write_from(from_ms)) {
            return Box::new(write);
        }
        Box::new(self.workload.next_attempt(typed_op::<W>(op).clone(), &mut || {
            self.next_id += 1;
            self.next_id - 1
        }))
    }

    fn record_invocation(&mut self, origin: EventOrigin<'_>, op: &AnyOp) {
        self.recorder.invoke(origin, typed_op::<W>(op).clone());
    }

    fn record_completion(&mut self, origin: EventOrigin<'_>, op: &AnyOp, end: OperationEnd) {
        let op = typed_op::<W>(op);
        let completion = match end.completion {
            Completion::Ok(ret) => {
                Completion::Ok(*ret.downcast::<RetOf<W>>().expect("a run has one workload"))
            }
            Completion::Fail => Completion::Fail,
            Completion::Info => Completion::Info,
        };
        let ret = if let Completion::Ok(ret) = &completion { Some(ret) } else { None };
        if end.step.is_some() {
            self.workload.remember(&mut self.memories[end.client], op, ret);
        }
        if self.rules.clients.targeted_reads
            && end.step.is_some_and(|step| !self.is_read(end.client, step))
            && ret.is_none_or(|ret| !self.workload.is_mismatch(ret))
            && let Some(read) = self.workload.final_reads(std::slice::from_ref(op)).pop()
        {
            self.read_targets.note_write(read, ret.is_some());
        }
        if self.rules.checks.final_reads_sample.is_some() && !matches!(completion, Completion::Fail) {
            let reads = self.workload.final_reads(std::slice::from_ref(op));
            if let Some(key) = reads.first().and_then(|read| self.workload.object(read)) {
                self.at_risk.note_write(key.into_owned(), ret.is_some());
            }
        }
        if let Some(next) =
            ret.filter(|_| end.is_final).and_then(|ret| self.workload.next_final_read(op, ret))
        {
            self.final_reads[end.client].push_front(next);
        }
        self.recorder.complete(origin, op, completion, end.error);
    }

    fn delay_ms(&self, op: &AnyOp) -> u64 {
        self.workload.delay_ms(typed_op::<W>(op))
    }

    fn issued(&self) -> usize {
        self.recorder.invoked().count()
    }

    fn planned(&self) -> usize {
        self.planned
    }

    fn has_enough_successes(&self, minima: Minima, warm_up: usize) -> bool {
        let (all, issued) = (self.recorder.successes_from(0), self.issued());
        all >= minima.ok
            && 100 * all >= minima.ok_percent * issued as u64
            && (minima.ok_percent == 0 || warm_up == issued || self.recorder.successes_from(warm_up) > 0)
    }

    fn extend_scripts(&mut self, repeats: bool) {
        for script in &mut self.scripts {
            let repeated = script.steps.iter().take(if repeats { REPEATED_STEPS_MAX } else { 0 }).cloned();
            for step in repeated.collect::<Vec<_>>() {
                script.steps.push(ScriptedStep { id: self.next_id, ..step });
                self.next_id += 1;
            }
            script.steps.iter_mut().for_each(|step| step.pause_ms = step.pause_ms.min(EXTENDED_PAUSE_MS_MAX));
        }
    }

    fn require_recovery(&mut self, now_ms: u64) {
        let writes = self.recovery_at(self.workload_ms(now_ms) + self.skipped_generations * KEY_LIFE_MS);
        self.required.extend(writes);
        self.skipped_generations += 1;
        self.any_write_from_ms = None;
    }

    fn require_any_write(&mut self, now_ms: u64) {
        self.skipped_generations += 1;
        self.require_recovery(now_ms);
        self.any_write_from_ms = Some(self.workload_ms(now_ms) + self.skipped_generations * KEY_LIFE_MS);
        self.skipped_generations += ALTERNATING_GENERATIONS;
    }

    fn any_write(&mut self, now_ms: u64) -> Option<AnyOp> {
        // A write to a key that is in use could mask the loss of an earlier one.
        Some(Box::new(self.write_from(self.workload_ms(now_ms) + KEY_LIFE_MS)?))
    }

    fn require_reads_at_risk(&mut self, servers: usize) {
        self.share_reads(servers, false);
        self.skipped_generations += 1;
    }

    fn require_reads_of(&mut self, key: &str, servers: usize) {
        let mut reads = self.reads_of_all_keys();
        reads.retain(|read| self.workload.object(read).is_some_and(|own| *own == *key));
        self.unread_servers.extend((0..servers).map(|server| (server, reads.clone().into())));
    }

    fn required(&self) -> usize {
        self.required.len()
    }

    fn require_final_reads(&mut self, servers: usize) {
        if self.rules.checks.final_reads_sample.is_some() {
            return self.share_reads(servers, true);
        }
        let reads = self.reads_of_all_keys();
        (0..servers).for_each(|server| self.queue_final_reads(server, reads.clone()));
    }

    fn require_final_round(&mut self, nth: usize, servers: &[NodeName]) -> Option<FinalRound> {
        let mut round = None;
        for (server, name) in servers.iter().enumerate() {
            let (kind, mut operations) = self.workload.final_round(nth, &mut || {
                self.next_id += 1;
                self.next_id - 1
            })?;
            operations.retain(|op| match kind {
                FinalRound::Reads | FinalRound::Pause(_) => true,
                FinalRound::Recovery => server == 0,
                FinalRound::RecoveryOnEachServer => {
                    let working =
                        self.recorder.servers_before_faults(&self.workload.encode(op, None).function);
                    working.len() > 1 && working.contains(name.as_str())
                }
            });
            self.queue_final_reads(server, operations);
            round = Some(kind);
        }
        round
    }

    fn take_unread_server(&mut self, client: usize, preferred: Option<usize>) -> Option<usize> {
        let position = self.unread_servers.iter().position(|(server, _)| Some(*server) == preferred);
        let (server, reads) = self.unread_servers.remove(position.unwrap_or(0))?;
        self.final_reads[client] = reads;
        Some(server)
    }

    fn convergence_ms(&self) -> u64 {
        self.workload.convergence_ms()
    }

    fn has_final_reads(&self) -> bool {
        !self.final_reads.iter().all(VecDeque::is_empty) || !self.unread_servers.is_empty()
    }

    fn record_fault(&mut self, time: Micros, what: &str, description: String, target: Option<String>) {
        if what != "withheld" {
            self.at_risk.note_fault();
        }
        self.recorder.nemesis(time, what, description, target);
    }

    fn judge(
        &mut self,
        minima: Option<Minima>,
        under_faults: Range<usize>,
        trial: &TrialRules,
        outcome: &mut RunResult,
    ) {
        let recorder = std::mem::replace(&mut self.recorder, Recorder::new(Rc::clone(&self.workload), 0));
        judge(&*self.workload, recorder, minima, under_faults, trial, outcome);
    }
}
