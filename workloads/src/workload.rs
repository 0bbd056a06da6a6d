//! The trait [`Workload`]: it draws a script for each client and turns the steps into operations.

use std::borrow::Cow;
use std::fmt::Debug;

use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use squall_checker::{Check, ProcessId, Spec};

use crate::choice::WorkloadChoice;
use crate::decide::Decide;

#[doc(hidden)]
pub use crate::released::in_workload::*;

/// A step in the script of a client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ScriptedStep<T> {
    /// The id of the step, unique in the plan. Every random decision about the step depends on it, and it stays the
    /// same when other steps are removed.
    pub id: u32,
    /// The pause before the step, in simulated milliseconds.
    pub pause_ms: u32,
    /// The operation, possibly with placeholders.
    pub step: T,
}

/// The script of one client.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct ClientScript<T> {
    /// The steps of the client, in the order in which it issues them.
    pub steps: Vec<ScriptedStep<T>>,
}

/// The number and the length of the scripts to draw.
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
    /// The number of the client, from 0.
    pub client: u32,
    /// The simulated milliseconds since the clients began.
    pub now_ms: u64,
    /// The client's observations so far.
    pub seen: &'a R,
}

/// A workload: the operations of the clients, and the checks of the history.
pub trait Workload: Sync + 'static {
    /// The sequential specification of the system under test.
    type Spec: Spec;
    /// A step of a script: an operation with placeholders for values that only the run provides.
    type Step: Clone + Debug + PartialEq + Serialize + DeserializeOwned + Sync + 'static;
    /// A client's observations, used to fill in the placeholders.
    type Memory: Default + Debug + 'static;

    /// Returns the name of the workload on the command line, such as `register`.
    fn name(&self) -> &str;

    /// Returns the name and the settings by which a plan chooses this workload.
    #[doc(hidden)]
    fn choice(&self) -> WorkloadChoice {
        WorkloadChoice::parse(self.name())
    }

    /// Returns the number of keys in use at a time, or 0 if the workload has no keys.
    fn keys(&self) -> u32 {
        0
    }

    /// Returns the sequential specification of the system under test.
    fn spec(&self) -> Self::Spec;

    /// Returns the object that an operation touches. If operations on the same object hardly overlap, the run proves
    /// little.
    fn object<'a>(&self, op: &'a <Self::Spec as Spec>::Op) -> Option<Cow<'a, str>> {
        self.spec().partition(op)
    }

    /// Draws the scripts of all clients.
    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<Self::Step>>;

    /// Checks a step from a script that may have been edited by hand.
    ///
    /// # Errors
    ///
    /// A message that says what is wrong and what would be right.
    fn check_step(&self, _step: &Self::Step) -> Result<(), String> {
        Ok(())
    }

    /// Returns the operation for a step that is issued now.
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

    /// Returns an operation without effect, to find out if the system answers.
    fn ping(&self) -> <Self::Spec as Spec>::Op;

    /// Returns one operation for every key in use at `now_ms`. They must succeed within a limited time after all
    /// faults have ended. `next_id` returns unused step ids.
    fn recovery(&self, now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<<Self::Spec as Spec>::Op>;

    /// Returns the time that the system needs to spread updates before the final reads, in simulated milliseconds.
    fn convergence_ms(&self) -> u64 {
        0
    }

    /// Returns false if each server can answer alone. Faults of the network may then change nothing.
    fn needs_messages(&self) -> bool {
        true
    }

    /// Returns reads of everything that the `issued` operations may have changed. They run on every server at the end.
    fn final_reads(&self, issued: &[<Self::Spec as Spec>::Op]) -> Vec<<Self::Spec as Spec>::Op>;

    /// Returns the checks that judge the history of a run.
    fn checks(&self) -> Vec<Box<dyn Check<Self::Spec>>>;

    /// Returns the representation of an operation and its result in history files.
    fn encode(&self, op: &<Self::Spec as Spec>::Op, ret: Option<&<Self::Spec as Spec>::Ret>) -> Encoded {
        let value = ret.map_or_else(|| serde_json::to_value(op), serde_json::to_value);
        Encoded { function: "operation".into(), key: None, value: value.unwrap_or_default() }
    }

    /// Returns true if the operation ran and its condition was false, such as a compare-and-set that found another
    /// value. Histories show it as a failure, but the checks judge it.
    fn is_mismatch(&self, _ret: &<Self::Spec as Spec>::Ret) -> bool {
        false
    }

    /// Returns the ways in which a run of this workload differs from others.
    #[doc(hidden)]
    fn run_rules(&self) -> RunRules {
        RunRules::default()
    }

    /// Returns the final read that continues one with this result, such as the poll of further records.
    #[doc(hidden)]
    fn next_final_read(
        &self,
        _op: &<Self::Spec as Spec>::Op,
        _ret: &<Self::Spec as Spec>::Ret,
    ) -> Option<<Self::Spec as Spec>::Op> {
        None
    }

    /// Returns the operation that a client issues after this one of the recovery has had no answer. `next_id` returns unused step
    /// ids.
    #[doc(hidden)]
    fn next_attempt(
        &self,
        op: <Self::Spec as Spec>::Op,
        _next_id: &mut dyn FnMut() -> u32,
    ) -> <Self::Spec as Spec>::Op {
        op
    }

    /// Returns true while the system is known to work on the operation of this process, or of any. No time limit of the run ends
    /// meanwhile, so the workload must have one of its own.
    #[doc(hidden)]
    fn is_in_progress(&self, _process: Option<ProcessId>) -> bool {
        false
    }
}

/// The ways in which the runs of a workload differ from others. Times are in simulated milliseconds.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, Default)]
#[non_exhaustive]
pub struct RunRules {
    /// True if a client stays with its server after an error.
    pub keeps_server: bool,
    /// True if one successful operation makes a run count, because the user has chosen how much happens.
    pub is_one_operation_enough: bool,
    /// True if the last server suffers no faults, and all clients connect to it.
    pub spares_last_server: bool,
    /// True if the workload has no operation without effect. The system then has a fixed time to start.
    pub has_no_ping: bool,
    /// True if no client runs.
    pub has_no_clients: bool,
    /// The time that the system has for its first answer, beyond the usual.
    pub start_extra_ms: u64,
    /// The time that the final reads have, beyond the usual.
    pub final_reads_extra_ms: u64,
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
