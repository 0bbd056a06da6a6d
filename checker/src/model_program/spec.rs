//! Adapts a model program to `Spec`, so that it shares the search, explanations and verifier with all other models.
//!
//! A specification state is the set of possible program states. A read can shrink that set, so the search may treat
//! reads as read-only only while every set is a singleton. The check optimistically assumes this, and restarts if it
//! turns out to be false.

use std::borrow::Cow;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde::{Deserialize, Serialize};

use super::call::RecordedCall;
use super::candidates::Candidates;
use super::dialog::{AskedCall, CallKind, Dialog, InitResponse, number};
use super::{Ask, ModelProgramError};
use crate::format::Ending;
use crate::history::{Completion, History, OpId, Operation, ProcessId, op_id};
use crate::judged_history::JudgedHistory;
use crate::longest_order::{LongestOrder, longest_orders};
use crate::models::last_steps;
use crate::render::Lane;
use crate::sort::{sorted, sorted_unique};
use crate::spec::{Call, Pruning, Spec};
use crate::verdict::{Bounds, CheckOutcome, LINEARIZABLE, Verdict};
use crate::verify::{NotProven, verify_all};

/// An input-output pair. An operation keeps its output when a reduction makes it indeterminate, so the program is only
/// queried about calls that were actually recorded.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct ProgramCall {
    /// The operation, for guessing the search's position. It does not affect a step.
    id: OpId,
    number: u32,
    key: Arc<str>,
    is_read_only: bool,
}

impl ProgramCall {
    fn asked(&self) -> AskedCall {
        AskedCall { number: self.number, is_read_only: self.is_read_only }
    }
}

/// An operation identified by a numeric handle, as in the Python and Go bindings.
#[derive(Clone, Debug)]
pub(crate) struct HandledCall {
    pub(crate) number: u32,
    pub(crate) key: String,
    pub(crate) is_read_only: bool,
    pub(crate) process: ProcessId,
    pub(crate) invoked: u64,
    pub(crate) returned: Option<u64>,
    pub(crate) ending: Ending,
    /// The description, if the caller has sent it along.
    pub(crate) description: Option<Box<str>>,
}

/// A step whose result is known without a query: the handles of a state, a call and the next states, and the reason why
/// there are none.
#[derive(Debug, Deserialize)]
pub(crate) struct KnownStep(u32, u32, Vec<u32>, Option<String>);

/// A history and the model program that checks it.
#[derive(Debug)]
pub(crate) struct ProgramHistory {
    /// True if states and calls are opaque handles that only the program can describe.
    has_handles: bool,
    dialog: Mutex<Dialog>,
    /// Empty unless the program takes batches.
    candidates: Mutex<Candidates>,
    init_response: InitResponse,
    history: History<ProgramCall, ()>,
    /// True once the program has returned more than one possible state.
    has_branched: AtomicBool,
}

/// How the check treats read-only operations.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum ReadUse {
    /// The search linearizes reads as soon as they are legal, and is abandoned if the program returns several states.
    Eager,
    /// Reads get no special treatment.
    Ordinary,
    /// Reads are only removed by reductions, which is also sound for sets of states.
    Removable,
}

#[derive(Clone, Copy, Debug)]
struct ProgramSpec<'h> {
    program: &'h ProgramHistory,
    reads: ReadUse,
}

impl ProgramHistory {
    /// Queries the program for its initial states and each call's key. Any failure is reported later, by the check.
    pub(super) fn new(calls: Vec<RecordedCall>, ask: Ask) -> Self {
        let mut dialog = Dialog::new(ask);
        let init_response = dialog.query_init().unwrap_or_default();
        let numbers: Vec<u32> = calls
            .iter()
            .map(|call| number(dialog.calls.insert_full(call.question(&init_response)).0))
            .collect();
        let modeled = calls.iter().zip(&numbers).filter(|(call, _)| call.is_modeled);
        let modeled = sorted_unique(modeled.map(|(_, number)| *number));
        let mut kinds = vec![CallKind::default(); dialog.calls.len()];
        for (number, kind) in modeled.iter().zip(dialog.kinds(&modeled, &init_response)) {
            kinds[*number as usize] = kind;
        }
        let mut operations = Vec::with_capacity(calls.len());
        for (call, number) in calls.into_iter().zip(numbers) {
            let (id, kind) = (op_id(operations.len()), &kinds[number as usize]);
            let completion = call.completion(&init_response, kind);
            let op = ProgramCall { id, number, key: Arc::clone(&kind.key), is_read_only: kind.is_read_only };
            let returned = if completion == Completion::Info { None } else { call.returned };
            operations.push(Operation {
                process: call.process,
                op,
                invoked: call.invoked,
                returned,
                completion,
            });
        }
        Self::from_operations(dialog, init_response, operations, false)
    }

    /// Queries only the initial states, since the program already has the operations.
    pub(crate) fn from_handles(calls: Vec<HandledCall>, steps: &[KnownStep], ask: Ask) -> Self {
        let mut dialog = Dialog::new(ask);
        let init_response = dialog.query_init().unwrap_or_default();
        let operation = |(position, call): (usize, HandledCall)| {
            let (index, _) = dialog.calls.insert_full(format!(r#""input":{}"#, call.number));
            if let Some(text) = call.description {
                dialog.descriptions.insert(format!("{{{}}}", dialog.calls[index]), text.into());
            }
            let op = ProgramCall {
                id: op_id(position),
                number: number(index),
                key: call.key.into(),
                is_read_only: call.is_read_only,
            };
            let (returned, completion) = match call.ending {
                Ending::Ok => (call.returned, Completion::Ok(())),
                Ending::Fail => (call.returned, Completion::Fail),
                Ending::Info => (None, Completion::Info),
            };
            Operation { process: call.process, op, invoked: call.invoked, returned, completion }
        };
        let operations = calls.into_iter().enumerate().map(operation).collect();
        for KnownStep(state, call, next, why) in steps {
            if let Some(call) = dialog.calls.get_index_of(&format!(r#""input":{call}"#)) {
                dialog.learn(*state, number(call), next, why.as_deref());
            }
        }
        Self::from_operations(dialog, init_response, operations, true)
    }

    fn from_operations(
        dialog: Dialog,
        init_response: InitResponse,
        operations: Vec<Operation<ProgramCall, ()>>,
        has_handles: bool,
    ) -> Self {
        let history = History::from_sorted(operations);
        let candidates = if init_response.takes_batches {
            Candidates::new(&history, &history.partitions(|call| Some(Cow::Borrowed(&*call.key))))
        } else {
            Candidates::default()
        };
        Self {
            has_handles,
            candidates: Mutex::new(candidates),
            dialog: Mutex::new(dialog),
            has_branched: AtomicBool::new(init_response.states.len() > 1),
            init_response,
            history,
        }
    }

    /// Returns true if the program has asked for the outputs of failed and indeterminate operations.
    pub(super) fn judges_failures(&self) -> bool {
        self.init_response.judges_failures
    }

    fn dialog(&self) -> MutexGuard<'_, Dialog> {
        self.dialog.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn spec(&self, reads: ReadUse) -> ProgramSpec<'_> {
        ProgramSpec { program: self, reads }
    }

    /// Checks the history for linearizability. If the program fails after a stop was requested, the verdict is unknown.
    pub(crate) fn try_check(&self, bounds: &Bounds<'_>) -> Result<CheckOutcome, ModelProgramError> {
        let is_full = || bounds.exceeds_memory(self.dialog().bytes);
        let check = |reads| {
            let spec = self.spec(reads);
            let should_stop = || spec.is_abandoned() || is_full() || (bounds.should_stop)();
            // The program handles one query at a time.
            let bounds = Bounds { should_stop: &should_stop, threads: 1, ..bounds.clone() };
            let outcome = last_steps::check(&spec, &self.history, &bounds, &|states, call| {
                let mut dialog = self.dialog();
                let why = dialog.step(*states.first()?, call.asked(), &Vec::new)?.why?;
                Some(why.to_string())
            });
            if let Some(progress) = bounds.progress
                && spec.is_abandoned()
            {
                progress.retract_violation();
            }
            outcome
        };
        let mut outcome = check(ReadUse::Eager);
        if self.has_branched.load(Ordering::Relaxed) {
            outcome = check(ReadUse::Ordinary);
        }
        let failure = self.dialog().failure.clone();
        match failure {
            Some(_) if (bounds.should_stop)() => {
                return Ok(undecided("the model program had not responded".to_owned()));
            }
            Some(failure) => return Err(failure),
            None if outcome.verdict == Verdict::Unknown && is_full() => {
                let bound = bounds.memory_bytes_max;
                outcome.reason = Some(format!(
                    "the responses of the model program reached the limit of {bound} bytes of memory"
                ));
            }
            None => {}
        }
        Ok(outcome)
    }
}

fn undecided(reason: String) -> CheckOutcome {
    let (check, reason) = (LINEARIZABLE.to_owned(), Some(reason));
    CheckOutcome { check, verdict: Verdict::Unknown, violations: Vec::new(), reason, partitions: Vec::new() }
}

impl JudgedHistory for ProgramHistory {
    fn len(&self) -> usize {
        self.history.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        self.try_check(bounds).unwrap_or_else(|failure| undecided(failure.to_string()))
    }

    fn describe(&self, id: OpId) -> String {
        let operation = self.history.get(id);
        self.spec(ReadUse::Ordinary).describe(&operation.op, operation.ret())
    }

    fn ending(&self, id: OpId) -> Ending {
        Ending::from(&self.history.get(id).completion)
    }

    fn lane(&self, id: OpId) -> Lane {
        Lane::new(&self.spec(ReadUse::Ordinary), id, self.history.get(id))
    }

    fn longest_orders(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Vec<LongestOrder> {
        let orders = longest_orders(&self.spec(ReadUse::Ordinary), &self.history, outcome, bounds);
        // After a failure, every operation counts as legal.
        if self.dialog().failure.is_some() { Vec::new() } else { orders }
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        let verified = verify_all(&self.spec(ReadUse::Removable), &self.history, outcome, bounds);
        match self.dialog().failure {
            Some(_) => Err(NotProven::NoCertificates("the model program failed during the verification")),
            None => verified,
        }
    }
}

impl ProgramSpec<'_> {
    /// Returns true if the result of the search will not be used.
    fn is_abandoned(&self) -> bool {
        let has_branched = self.reads == ReadUse::Eager && self.program.has_branched.load(Ordering::Relaxed);
        has_branched || self.program.dialog().failure.is_some()
    }
}

impl Spec for ProgramSpec<'_> {
    type Op = ProgramCall;
    type Ret = ();
    /// The ids of the possible program states, in ascending order.
    type State = Arc<[u32]>;

    fn init(&self) -> Arc<[u32]> {
        Arc::clone(&self.program.init_response.states)
    }

    fn step(&self, states: &Arc<[u32]>, call: &ProgramCall, _: Option<&()>) -> Option<Arc<[u32]>> {
        let mut next = Vec::new();
        if !self.is_abandoned() {
            let mut dialog = self.program.dialog();
            let mut candidates = self.program.candidates.lock().unwrap_or_else(PoisonError::into_inner);
            for state in states.iter() {
                let asked = |id| self.program.history.get(id).op.asked();
                let others = || candidates.beside(*state, call.id).into_iter().map(asked).collect();
                let successors = dialog.step(*state, call.asked(), &others).unwrap_or_default();
                successors.states.iter().for_each(|after| candidates.note_step(*state, call.id, *after));
                next.extend_from_slice(&successors.states);
            }
        }
        next.sort_unstable();
        next.dedup();
        self.program.has_branched.fetch_or(next.len() > 1, Ordering::Relaxed);
        // Once a search is abandoned, treat every operation as legal so that it ends quickly without a violation.
        if self.is_abandoned() { Some(Arc::clone(states)) } else { (!next.is_empty()).then(|| next.into()) }
    }

    fn partition<'a>(&self, call: &'a ProgramCall) -> Option<Cow<'a, str>> {
        (!call.key.is_empty()).then_some(Cow::Borrowed(&call.key))
    }

    fn describe(&self, call: &ProgramCall, _: Option<&()>) -> String {
        let object = format!("{{{}}}", self.program.dialog().calls[call.number as usize]);
        if self.program.has_handles {
            return self.program.dialog().describe(&object);
        }
        let parts = crate::json_text::fields(&object).expect("a call has the fields of an object");
        let texts =
            parts.iter().filter(|(name, _)| ["input", "output"].contains(name)).map(|(_, text)| *text);
        texts.collect::<Vec<_>>().join(" -> ")
    }

    fn describe_state(&self, states: &Arc<[u32]>) -> String {
        let mut dialog = self.program.dialog();
        let text = |state: &u32| {
            let json = dialog.states[*state as usize].clone();
            if self.program.has_handles { dialog.describe(&format!(r#"{{"state":{json}}}"#)) } else { json }
        };
        sorted(states.iter().map(text)).join(" or ")
    }

    fn pruning(&self) -> &impl Pruning<Self> {
        self
    }
}

impl Pruning<Self> for ProgramSpec<'_> {
    fn is_read_only(&self, call: &ProgramCall, _: Option<&()>) -> bool {
        call.is_read_only && self.reads != ReadUse::Ordinary
    }

    fn is_interchangeable(&self, (one, _): Call<'_, Self>, (other, _): Call<'_, Self>) -> bool {
        one.number == other.number
    }

    fn state_bytes(&self, states: &Arc<[u32]>) -> usize {
        size_of_val(&**states)
    }
}
