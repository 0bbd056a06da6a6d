//! The [`Workload`] trait, which generates a script for each client and turns script steps into operations.

use std::borrow::Cow;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_checker::{Check, Event, ProcessId, Pruning, Spec, Violation};

use crate::choice::WorkloadChoice;
use crate::decide::Decide;

/// A step in a client's script.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptedStep<T> {
    /// The step id, unique within the plan. It keys every random decision about the step, and does not change when
    /// other steps are removed.
    pub id: u32,
    /// The pause before the step, in simulated milliseconds.
    pub pause_ms: u32,
    /// The operation to issue, which may contain placeholders for values known only at run time.
    pub step: T,
}

/// The sequence of steps that one client executes.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientScript<T> {
    /// The steps, in the order the client issues them.
    pub steps: Vec<ScriptedStep<T>>,
}

/// How many client scripts to generate, and how long they are.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ScriptSize {
    /// The number of concurrent clients.
    pub clients: u32,
    /// The number of steps per client.
    pub steps_per_client: u32,
    /// The mean pause before a step, in simulated milliseconds. Each pause is between 0 and twice the mean.
    pub pause_ms_mean: u32,
}

/// The state of a client when it issues a step.
#[derive(Clone, Debug)]
pub struct IssueContext<'a, R> {
    /// The zero-based client index.
    pub client: u32,
    /// The time since the clients started, in milliseconds. A seed may run this clock faster or slower, to vary how long keys live.
    pub now_ms: u64,
    /// The client's observations so far.
    pub seen: &'a R,
}

/// Defines the operations that clients issue and the checks applied to the resulting history.
pub trait Workload: Sync + 'static {
    /// The sequential specification of the system under test.
    type Spec: Spec;
    /// A script step: an operation with placeholders for values that are known only at run time.
    type Step: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Sync + 'static;
    /// What a client remembers from earlier results, used to fill in the placeholders in its script steps.
    type Memory: Default + Debug + 'static;

    /// Returns the name of the workload on the command line, such as `register`.
    fn name(&self) -> &str;

    /// Returns the name and settings that identify this workload in a plan.
    fn choice(&self) -> WorkloadChoice {
        WorkloadChoice::parse(self.name())
    }

    /// Returns the number of keys in use at a time, or 0 if the workload has no keys.
    fn keys(&self) -> u32 {
        0
    }

    /// Returns the sequential specification of the system under test.
    fn spec(&self) -> Self::Spec;

    /// Returns the object that an operation touches. Used to measure contention, since a run proves little if
    /// operations on the same object rarely overlap.
    fn object<'a>(&self, op: &'a <Self::Spec as Spec>::Op) -> Option<Cow<'a, str>> {
        self.spec().partition(op)
    }

    /// Generates a script for each client.
    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<Self::Step>>;

    /// Validates a script step, which may have been edited by hand.
    ///
    /// # Errors
    ///
    /// Returns a message that describes the problem and the valid values.
    fn check_step(&self, _step: &Self::Step) -> Result<(), String> {
        Ok(())
    }

    /// Builds the concrete operation for a step at the time it is issued.
    fn operation(
        &self,
        step: &ScriptedStep<Self::Step>,
        issuer: &IssueContext<'_, Self::Memory>,
    ) -> <Self::Spec as Spec>::Op;

    /// Records the result of an operation in the client's observations. `ret` is `None` if the result is unknown.
    fn remember(
        &self,
        _memory: &mut Self::Memory,
        _op: &<Self::Spec as Spec>::Op,
        _ret: Option<&<Self::Spec as Spec>::Ret>,
    ) {
    }

    /// Returns a side-effect-free operation that tests whether the system is responding.
    fn ping(&self) -> <Self::Spec as Spec>::Op;

    /// Returns one operation for every key in use at `now_ms`. They must succeed within a limited time after all
    /// faults have ended. `next_id` returns unused step ids.
    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<<Self::Spec as Spec>::Op>;

    /// Returns how long to wait for updates to propagate before the final reads, in simulated milliseconds.
    fn convergence_ms(&self) -> u64 {
        0
    }

    /// Returns false if servers can respond without talking to each other, in which case network faults may have no
    /// effect.
    fn needs_messages(&self) -> bool {
        true
    }

    /// Returns reads that cover everything the `issued` operations may have changed. These reads are sent to every
    /// server at the end of the run.
    fn final_reads(&self, issued: &[<Self::Spec as Spec>::Op]) -> Vec<<Self::Spec as Spec>::Op>;

    /// Returns the checks to apply to a run's history.
    fn checks(&self) -> Vec<Box<dyn Check<Self::Spec>>>;

    /// Encodes an operation or its result for a history file.
    fn encode(&self, op: &<Self::Spec as Spec>::Op, ret: Option<&<Self::Spec as Spec>::Ret>) -> Encoded {
        let value = ret.map_or_else(|| serde_json::to_value(op), serde_json::to_value);
        Encoded { function: "operation".into(), key: None, value: value.unwrap_or_default() }
    }

    /// Returns true if the operation ran but its precondition failed, as in a compare-and-set mismatch. History files
    /// show it as a failure, but its result is still checked.
    fn is_mismatch(&self, _ret: &<Self::Spec as Spec>::Ret) -> bool {
        false
    }

    /// Returns true if an operation is meant to change data, whatever its result is. A run records this for each
    /// operation. By default, it holds unless `spec` tells the checker's search that the operation is read-only.
    fn is_write(&self, spec: &Self::Spec, op: &<Self::Spec as Spec>::Op) -> bool {
        !spec.pruning().is_read_only(op, None)
    }

    /// Returns true if a step only reads. A workload may say so only if any client can issue any of its steps, and its
    /// final reads have no side effects.
    fn is_read(&self, _step: &Self::Step) -> bool {
        false
    }

    /// Returns how many consecutive values each step id reserves, if the system only stores those values. Plans may then
    /// use large ids, whose values can be traced through messages and files.
    fn values_per_step(&self) -> Option<u32> {
        None
    }

    /// Returns this workload's overrides of the default run behaviour.
    fn run_rules(&self) -> RunRules {
        RunRules::default()
    }

    /// Returns the follow-up to a final read, if its result calls for one, such as a poll for more records.
    fn next_final_read(
        &self,
        _op: &<Self::Spec as Spec>::Op,
        _ret: &<Self::Spec as Spec>::Ret,
    ) -> Option<<Self::Spec as Spec>::Op> {
        None
    }

    /// Returns the `nth` round of operations after the final reads, counted from 0, or `None` to end the run. The
    /// previous round has completed. `next_id` returns unused step ids.
    fn final_round(
        &self,
        _nth: usize,
        _next_id: &mut dyn FnMut() -> u32,
    ) -> Option<(FinalRound, Vec<<Self::Spec as Spec>::Op>)> {
        None
    }

    /// Returns true if the run has certainly failed already, so that further waiting is pointless.
    fn has_failed(&self) -> bool {
        false
    }

    /// Returns the operation to retry with after the recovery operation `op` got no response. `next_id` returns unused
    /// step ids.
    fn next_attempt(
        &self,
        op: <Self::Spec as Spec>::Op,
        _next_id: &mut dyn FnMut() -> u32,
    ) -> <Self::Spec as Spec>::Op {
        op
    }

    /// Returns how long a client waits before it issues a recovery operation or a final read, in milliseconds.
    fn delay_ms(&self, _op: &<Self::Spec as Spec>::Op) -> u64 {
        0
    }

    /// Receives each event of the run's history as it is recorded, with the simulated time.
    fn observe(&self, _event: &Event<<Self::Spec as Spec>::Op, <Self::Spec as Spec>::Ret>, _now_ms: u64) {}

    /// Returns true while the system is known to be working on this process's operation, or on any operation if the
    /// process is `None`. The run's timeouts do not fire in the meantime, so the workload must enforce its own.
    fn is_in_progress(&self, _process: Option<ProcessId>) -> bool {
        false
    }

    /// Returns the violation to record when the run times out: the generic `hang`, unless the workload knows the reason.
    fn liveness_violation(&self, hang: Violation, _had_faults: bool) -> Violation {
        hang
    }
}

/// How a round of operations after the final reads is issued.
#[derive(Clone, Copy, Debug)]
pub enum FinalRound {
    /// The operations go to every server, like the final reads.
    Reads,
    /// One client issues the operations, and each must get a response within the recovery timeout.
    Recovery,
    /// Like `Recovery`, but on each server and without failover. It covers the functions that succeeded on that server
    /// and on another one before the first fault, which shows that they do not need a leader.
    RecoveryOnEachServer,
    /// The round has no operations, and lasts this many simulated milliseconds.
    Pause(u64),
}

/// Workload-specific overrides of the default run behaviour. Times are in simulated milliseconds.
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct RunRules {
    /// True if a client keeps using the same server after an error.
    pub keeps_server: bool,
    /// True if a single successful operation keeps a run from being vacuous, because the user controls the load.
    pub is_one_operation_enough: bool,
    /// True if the last server is exempt from faults, and all clients connect to it.
    pub spares_last_server: bool,
    /// If set, clients connect only to these servers. Bit 0 stands for the first server.
    pub server_mask: Option<u64>,
    /// True if the workload has no side-effect-free operation to probe with. The system then gets a fixed startup time.
    pub has_no_ping: bool,
    /// True if the workload runs no clients.
    pub has_no_clients: bool,
    /// Extra time allowed for the system's first response, on top of the default.
    pub start_extra_ms: u64,
    /// Extra time allowed for the final reads, on top of the default.
    pub final_reads_extra_ms: u64,
    /// The minimum timeout for the probes at the start of a run, and for its final reads.
    pub probe_timeout_ms: u64,
}

/// An operation or its result, as written to `history.jsonl`.
#[derive(Clone, Debug, PartialEq)]
pub struct Encoded {
    /// The name of the function, such as `read` or `append`.
    pub function: Cow<'static, str>,
    /// The key that the operation touches, if it has one.
    pub key: Option<String>,
    /// The argument of the operation, or the value that it returned.
    pub value: serde_json::Value,
}
