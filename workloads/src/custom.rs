//! User-defined workloads, built from a specification and an operation generator.

use std::fmt;
use std::sync::Arc;

use squall_checker::{Check, Linearizable, Spec};

use crate::decide::{Decide, Draw};
use crate::script::generate_scripts;
use crate::workload::{ClientScript, IssueContext, RunRules, ScriptSize, ScriptedStep, Workload};

/// The number of operations that must succeed after all faults have ended.
const RECOVERY_OPERATIONS: usize = 3;

/// A function that generates a random operation for a given step id.
type DrawOperation<S> = Arc<dyn Fn(u32, &mut Draw) -> <S as Spec>::Op + Send + Sync>;

/// A workload of user-defined operations. Created by [`custom`].
#[derive(Clone)]
#[non_exhaustive]
pub struct CustomWorkload<S: Spec> {
    name: String,
    spec: S,
    draw: DrawOperation<S>,
    reads: Vec<S::Op>,
}

impl<S: Spec> fmt::Debug for CustomWorkload<S> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("CustomWorkload").field("name", &self.name).finish_non_exhaustive()
    }
}

/// Creates a workload whose histories must be linearizable with respect to `spec`.
///
/// `draw` generates one operation, given an id that is unique within the run and a random number generator. Unique
/// arguments make violations easier to detect and explain.
///
/// ```
/// use squall_checker::kv::{KvOp, KvSpec};
///
/// squall_workloads::custom("one-key", KvSpec::default(), |id, draw| match draw.below(2) {
///     0 => KvOp::Put { key: "k".into(), value: i64::from(id).into() },
///     _ => KvOp::Get { key: "k".into() },
/// })
/// .reads([KvOp::Get { key: "k".into() }]);
/// ```
///
/// # Panics
///
/// Panics unless `name` consists of letters, digits, `-` and `_`, because it is used as the results directory name.
pub fn custom<S: Spec>(
    name: &str,
    spec: S,
    draw: impl Fn(u32, &mut Draw) -> S::Op + Send + Sync + 'static,
) -> CustomWorkload<S> {
    let is_plain = name.chars().all(|letter| letter.is_ascii_alphanumeric() || "-_".contains(letter));
    assert!(
        is_plain && !name.is_empty(),
        "a workload name may contain only letters, digits, - and _, but got {name:?}"
    );
    CustomWorkload { name: name.into(), spec, draw: Arc::new(draw), reads: Vec::new() }
}

impl<S: Spec> CustomWorkload<S> {
    /// Registers read-only operations. A run starts once the system responds to the first of them, and ends by issuing
    /// all of them on every server to reveal lost writes. Without any, a run starts 200 ms after the servers do.
    #[must_use]
    pub fn reads(mut self, reads: impl IntoIterator<Item = S::Op>) -> Self {
        self.reads.extend(reads);
        self
    }
}

impl<S: Spec<Op: PartialEq> + Clone + 'static> Workload for CustomWorkload<S> {
    type Spec = S;
    type Step = S::Op;
    type Memory = ();

    fn name(&self) -> &str {
        &self.name
    }

    fn spec(&self) -> S {
        self.spec.clone()
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<S::Op>> {
        let drawn = |ScriptedStep { id, pause_ms, step: key }| {
            let step = (self.draw)(id, &mut Decide::new(key).at("operation", &[]));
            ScriptedStep { id, pause_ms, step }
        };
        let scripts = generate_scripts(shape, decide, Draw::u64).into_iter();
        scripts.map(|script| ClientScript { steps: script.steps.into_iter().map(drawn).collect() }).collect()
    }

    fn operation(&self, step: &ScriptedStep<S::Op>, _: &IssueContext<'_, ()>) -> S::Op {
        step.step.clone()
    }

    fn ping(&self) -> S::Op {
        self.reads.first().expect("a workload without reads has no ping").clone()
    }

    /// Generates the recovery operations from fixed seeds, so that shrinking changes only their ids.
    fn recovery(&self, _now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<S::Op> {
        let drawn = |nth| (self.draw)(next_id(), &mut Decide::new(nth).at("recovery", &[]));
        (0..).take(RECOVERY_OPERATIONS).map(drawn).collect()
    }

    fn final_reads(&self, _issued: &[S::Op]) -> Vec<S::Op> {
        self.reads.clone()
    }

    fn checks(&self) -> Vec<Box<dyn Check<S>>> {
        vec![Box::new(Linearizable)]
    }

    fn run_rules(&self) -> RunRules {
        RunRules { has_no_ping: self.reads.is_empty(), ..RunRules::default() }
    }
}
