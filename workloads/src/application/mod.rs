//! The `application` workload, whose operations, invariants and final checks a user's client program declares.
//!
//! The client only declares and executes them. The plan holds each call and its arguments, so they shrink and replay.
//! After the faults, an operation must succeed again. Then each final check is retried until it holds, and each
//! invariant is called once more. The rounds in `ending` follow.

mod calls_so_far;
mod checks;
mod declarations;
mod ending;
mod exact_numbers;
mod operation;
mod test_suite;

use std::ops::Range;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};

use serde_json::{Value as Json, json};
use squall_checker::{Check, Event, ProcessId};

use crate::decide::Decide;
use crate::script::{element, generate_scripts, weighted};
pub use crate::test_call::{ErrorResponse, Excuse, TestCall, TestOutcome};
use crate::workload::{
    ClientScript, Encoded, FinalRound, IssueContext, RunRules, ScriptSize, ScriptedStep, Workload,
};
use calls_so_far::CallsSoFar;
pub use checks::ModelProgram;
use declarations::Generator;
pub use declarations::{Declarations, Function, FunctionKind};
pub use exact_numbers::{unwrap_numbers, wrap_integers, wrap_numbers};
pub use operation::{ApplicationOp, ApplicationRet, ApplicationSpec, ApplicationStep};
use test_suite::TestRules;
pub use test_suite::{Limitation, TestFacts};

/// The name of the workload.
pub const APPLICATION: &str = "application";
/// The timeout for the setup function and for the checks at the end, which may send a request for each operation.
pub const PROBE_TIMEOUT_MS: u64 = 30_000;
/// The pause before a retry doubles from the first of these to the second, in milliseconds.
const FIRST_DELAY_MS: u64 = 250;
const DELAY_MS_MAX: u64 = 4_000;

/// The `application` workload.
#[derive(Clone, Debug)]
pub struct Application {
    declarations: Arc<Declarations>,
    model: Arc<dyn ModelProgram>,
    /// The history of the current run, which all clones share.
    calls: Arc<Mutex<CallsSoFar>>,
    /// The quiet period of the current run in milliseconds, or `None` if it ends after the first final checks.
    quiet_ms: Option<u64>,
    /// The facts about the functions, if they are a project's existing tests.
    tests: Option<Arc<TestFacts>>,
    test_rules: TestRules,
}

impl Application {
    /// Creates the workload. `model` is started only if the client declares one.
    ///
    /// # Errors
    ///
    /// Returns the first mistake in the declarations, phrased to follow "the client declares".
    pub fn new(declarations: Declarations, model: Arc<dyn ModelProgram>) -> Result<Self, String> {
        match declarations.mistake() {
            Some(mistake) => Err(mistake),
            None => Ok(Self {
                declarations: declarations.into(),
                model,
                calls: Arc::default(),
                quiet_ms: None,
                tests: None,
                test_rules: TestRules::default(),
            }),
        }
    }

    /// Returns the same workload with an empty history.
    #[must_use]
    pub fn for_new_run(&self, quiet_ms: Option<u64>) -> Self {
        Self { calls: Arc::default(), quiet_ms, ..self.clone() }
    }

    pub fn declarations(&self) -> &Declarations {
        &self.declarations
    }

    /// Returns the call of the setup function, if there is one.
    pub fn setup(&self) -> Option<ApplicationOp> {
        self.declarations.of_kind(FunctionKind::Setup).next().map(probe)
    }

    /// Returns the operations so far, as a final check receives them.
    pub fn history(&self) -> Json {
        let is_operation = |op: &ApplicationOp| self.function(&op.function).kind == FunctionKind::Operation;
        self.calls().to_json(|op| is_operation(op) && op.missing_source.is_none())
    }

    /// Records what the client program returned for a call, whether or not the caller still waits for it.
    pub fn note_result(&self, process: ProcessId, op: &ApplicationOp, result: ApplicationRet) {
        self.calls().add_reported(process, op, result);
    }

    /// Returns true if a function was called within a period, and none of those calls ran to its end.
    pub fn never_completed(&self, function: &Function, period_ms: &Range<u64>) -> bool {
        self.calls().never_completed(&function.name, period_ms)
    }

    /// Returns true if an assertion of the function has failed.
    pub fn has_failed_in(&self, function: &Function) -> bool {
        self.calls().failed_assertions().any(|(_, op, _)| op.function == function.name)
    }

    /// Returns true if the run's plan predates exact numbers, so that its digest depends on their rounding.
    pub fn rounds_numbers(&self) -> bool {
        self.quiet_ms.is_none()
    }

    fn calls(&self) -> MutexGuard<'_, CallsSoFar> {
        self.calls.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn function(&self, name: &str) -> &Function {
        self.declarations.find(name).expect("the plan's steps were checked")
    }

    fn unique_values_per_step(&self) -> u32 {
        let counts = self.declarations.functions.iter().map(|function| function.unique_arguments().count());
        u32::try_from(counts.fold(1, usize::max)).expect("few arguments")
    }

    /// Fills in a step's unique arguments, and those that come from earlier operations.
    fn call_of(&self, id: u32, step: &ApplicationStep) -> ApplicationOp {
        let (function, calls) = (self.function(&step.f), self.calls());
        let mut op =
            ApplicationOp { function: step.f.clone(), args: step.args.clone(), ..Default::default() };
        let first = element(id.saturating_mul(self.unique_values_per_step()));
        for (value, name) in (first..).zip(function.unique_arguments()) {
            op.args.entry(name.clone()).or_insert(value.into());
        }
        for (name, generator) in &function.args {
            let (source, argument) = match generator {
                Generator::ResultOf(source) => (source, None),
                Generator::ArgumentOf(source, argument) => (source, Some(argument)),
                _ => continue,
            };
            // Going back further than the history reaches selects the first call, which helps shrinking.
            let back = step.args[name].as_u64().unwrap_or(0);
            let earlier = (0..=back).zip(calls.successes(source)).last();
            let value = earlier.map(|(_, (call, result))| argument.map_or(result, |name| &call.args[name]));
            if value.is_none() {
                op.missing_source = Some(source.clone());
            }
            op.args.insert(name.clone(), value.cloned().unwrap_or_default());
        }
        op
    }

    /// Returns a call that shows whether the application has recovered: preferably a write, and only of an operation
    /// that has worked before. Any single operation may have become impossible, so the attempts vary.
    fn recovery_call(&self, id: u32) -> Option<ApplicationOp> {
        let mut working = self.working_operations();
        if working.iter().any(|function| !function.is_read()) {
            working.retain(|function| !function.is_read());
        }
        let function = working[(id as usize).checked_rem(working.len())?];
        Some(self.call_of(id, &ending::recovery_step(function, id)))
    }
}

/// Returns a call without arguments, for before or after the faults.
fn probe(function: &Function) -> ApplicationOp {
    let remaining_ms = function.within_s * 1_000;
    ApplicationOp { function: function.name.clone(), is_probe: true, remaining_ms, ..Default::default() }
}

fn next_delay_ms(op: &ApplicationOp) -> u64 {
    (2 * op.delay_ms).clamp(FIRST_DELAY_MS, DELAY_MS_MAX)
}

impl Workload for Application {
    type Spec = ApplicationSpec;
    type Step = ApplicationStep;
    type Memory = ();

    fn name(&self) -> &'static str {
        APPLICATION
    }

    fn spec(&self) -> ApplicationSpec {
        ApplicationSpec
    }

    fn script(&self, shape: &ScriptSize, decide: &Decide) -> Vec<ClientScript<ApplicationStep>> {
        let scripted = self.declarations.functions.iter().filter(|function| function.is_scripted());
        let mix: Vec<_> = scripted.map(|function| (function.weight.into(), function)).collect();
        if mix.iter().all(|(weight, _)| *weight == 0) {
            // No test can run during faults.
            return vec![ClientScript { steps: Vec::new() }; shape.clients as usize];
        }
        generate_scripts(shape, decide, |draw| {
            let function = weighted(draw, &mix);
            ApplicationStep { f: function.name.clone(), args: function.draw_arguments(draw) }
        })
    }

    fn check_step(&self, step: &ApplicationStep) -> Result<(), String> {
        let ApplicationStep { f, args } = step;
        let Some(function) = self.declarations.find(f).filter(|function| function.is_scripted()) else {
            return Err(format!(
                "the plan calls {f:?}, but the client declares no such operation or invariant"
            ));
        };
        if let Some(name) = args.keys().find(|name| !function.args.contains_key(*name)) {
            return Err(format!("the plan passes {name:?} to {f}, which has no such argument"));
        }
        function.args.iter().try_for_each(|(name, generator)| match (generator, args.get(name)) {
            (Generator::ResultOf(_) | Generator::ArgumentOf(..), Some(back)) if !back.is_u64() => {
                Err(format!("the argument {name:?} of {f} must say how many calls to go back, such as 0"))
            }
            (Generator::Unique, _) | (_, Some(_)) => Ok(()),
            (_, None) => Err(format!("the plan calls {f} without its argument {name:?}")),
        })
    }

    fn operation(&self, step: &ScriptedStep<ApplicationStep>, _: &IssueContext<'_, ()>) -> ApplicationOp {
        match self.test_to_repeat() {
            Some(function) => ApplicationOp { function, ..Default::default() },
            None => self.call_of(step.id, &step.step),
        }
    }

    fn is_write(&self, _: &ApplicationSpec, op: &ApplicationOp) -> bool {
        self.declarations.find(&op.function).is_some_and(|function| !function.is_read())
    }

    /// Returns a call that connects, and runs no function: any of them may need the effects of an operation.
    fn ping(&self) -> ApplicationOp {
        ApplicationOp { is_probe: true, ..Default::default() }
    }

    fn recovery(&self, _now_ms: u64, next_id: &mut dyn FnMut() -> u32) -> Vec<ApplicationOp> {
        let is_decided = self.calls().has_violation();
        self.recovery_call(next_id()).into_iter().filter(|_| !is_decided).collect()
    }

    fn next_attempt(&self, op: ApplicationOp, next_id: &mut dyn FnMut() -> u32) -> ApplicationOp {
        let delay_ms = next_delay_ms(&op);
        let other = match self.function(&op.function) {
            function if function.kind != FunctionKind::Operation => None,
            function if op.is_probe => Some(self.required_call(function, op.fixed.clone(), next_id())),
            _ => self.recovery_call(next_id()),
        };
        ApplicationOp { delay_ms, ..other.unwrap_or(op) }
    }

    fn final_reads(&self, _issued: &[ApplicationOp]) -> Vec<ApplicationOp> {
        if self.calls().has_violation() {
            return Vec::new();
        }
        self.all_checks()
    }

    fn final_round(
        &self,
        nth: usize,
        next_id: &mut dyn FnMut() -> u32,
    ) -> Option<(FinalRound, Vec<ApplicationOp>)> {
        self.round(nth, next_id)
    }

    fn has_failed(&self) -> bool {
        self.calls().failed_assertions().next().is_some()
    }

    fn next_final_read(&self, op: &ApplicationOp, ret: &ApplicationRet) -> Option<ApplicationOp> {
        let delay_ms = next_delay_ms(op).min(op.remaining_ms);
        (matches!(ret, ApplicationRet::Violation(_)) && delay_ms > 0).then(|| ApplicationOp {
            delay_ms,
            remaining_ms: op.remaining_ms - delay_ms,
            ..op.clone()
        })
    }

    fn delay_ms(&self, op: &ApplicationOp) -> u64 {
        op.delay_ms
    }

    fn observe(&self, event: &Event<ApplicationOp, ApplicationRet>, now_ms: u64) {
        self.calls().add(event, now_ms);
    }

    fn checks(&self) -> Vec<Box<dyn Check<ApplicationSpec>>> {
        let mut all: Vec<Box<dyn Check<_>>> = vec![Box::new(checks::Assertions(self.clone()))];
        if self.declarations.model {
            all.push(Box::new(checks::Model(self.declarations.clone(), self.model.clone())));
        }
        all
    }

    fn encode(&self, op: &ApplicationOp, ret: Option<&ApplicationRet>) -> Encoded {
        let value = match ret {
            None if op.args.is_empty() => Json::Null,
            None => json!(op.args),
            Some(ApplicationRet::Value(result)) => result.clone(),
            Some(ApplicationRet::Violation(assertion)) => json!({ "violation": assertion }),
        };
        Encoded {
            function: op.function.to_string().into(),
            key: None,
            value: exact_numbers::for_history(&value),
        }
    }

    fn values_per_step(&self) -> Option<u32> {
        Some(self.unique_values_per_step())
    }

    fn run_rules(&self) -> RunRules {
        RunRules {
            // One round at the end has all tests.
            probe_timeout_ms: PROBE_TIMEOUT_MS + self.tests.as_ref().map_or(0, |facts| facts.total_ms),
            final_reads_extra_ms: PROBE_TIMEOUT_MS.max(self.declarations.longest_within_ms()),
            ..RunRules::default()
        }
    }
}
