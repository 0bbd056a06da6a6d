//! The rounds that follow the first final checks: every operation must work again, and the checks must keep holding.
//!
//! Checks precede each round of operations, which could overwrite the evidence of a lost write. They also follow it,
//! because a worker may have stopped although its API accepts requests.

use std::collections::BTreeMap;

use serde_json::Value as Json;

use super::declarations::{Function, FunctionKind};
use super::operation::{ApplicationOp, ApplicationStep};
use super::{Application, probe};
use crate::decide::Decide;
use crate::workload::{FinalRound, Workload};

/// How often the invariants are called during the quiet period.
const QUIET_ROUNDS: u64 = 8;
/// An argument with up to this many values may select a shard, a tenant or a provider, so each value must work again.
const VARIANTS_MAX: u64 = 8;

#[derive(Clone, Copy)]
enum Round {
    /// Each interrupted test runs once, whatever its result, so that its teardown removes what it has left.
    CleanUp,
    EachOperation(FinalRound),
    Pause,
    Invariants,
    AllChecks,
    EachVariant,
}

fn rounds(has_tests: bool) -> impl Iterator<Item = Round> {
    let quiet = (1..QUIET_ROUNDS).flat_map(|_| [Round::Pause, Round::Invariants]);
    let last = [Round::Pause, Round::AllChecks, Round::EachVariant, Round::AllChecks];
    let first = [FinalRound::Recovery, FinalRound::RecoveryOnEachServer].map(Round::EachOperation);
    has_tests.then_some(Round::CleanUp).into_iter().chain(first).chain(quiet).chain(last)
}

impl Application {
    pub(super) fn round(
        &self,
        nth: usize,
        next_id: &mut dyn FnMut() -> u32,
    ) -> Option<(FinalRound, Vec<ApplicationOp>)> {
        let quiet_ms = self.quiet_ms.filter(|_| !self.has_failed())?;
        let (mut calls, rounds) = (Vec::new(), || rounds(self.has_tests()));
        let Some(round) = rounds().nth(nth) else {
            let test = self.last_tests().nth(nth - rounds().count())?;
            return Some((FinalRound::Recovery, vec![self.required_call(test, BTreeMap::new(), next_id())]));
        };
        let kind = match round {
            // A test chooses its server itself.
            Round::EachOperation(kind @ FinalRound::RecoveryOnEachServer) if self.has_tests() => kind,
            Round::CleanUp => {
                for test in self.interrupted_tests() {
                    calls.push(ApplicationOp { function: test.name.clone(), ..Default::default() });
                }
                FinalRound::Recovery
            }
            Round::Pause => FinalRound::Pause(quiet_ms.div_ceil(QUIET_ROUNDS)),
            Round::Invariants => {
                calls.extend(self.declarations.of_kind(FunctionKind::Invariant).map(probe));
                FinalRound::Reads
            }
            Round::AllChecks => {
                calls = self.all_checks();
                FinalRound::Reads
            }
            Round::EachOperation(kind) => {
                for function in self.working_operations() {
                    calls.push(self.required_call(function, BTreeMap::new(), next_id()));
                }
                kind
            }
            Round::EachVariant => {
                for function in self.working_operations() {
                    for fixed in self.variants(function) {
                        calls.push(self.required_call(function, fixed, next_id()));
                    }
                }
                FinalRound::Recovery
            }
        };
        Some((kind, calls))
    }

    /// Returns a call of each final check and of each invariant.
    pub(super) fn all_checks(&self) -> Vec<ApplicationOp> {
        let kinds = [FunctionKind::FinalCheck, FunctionKind::Invariant];
        kinds.into_iter().flat_map(|kind| self.declarations.of_kind(kind)).map(probe).collect()
    }

    /// Returns the operations that have succeeded at least once. Tests have done so in calibration.
    pub(super) fn working_operations(&self) -> Vec<&Function> {
        let operations = self.declarations.of_kind(FunctionKind::Operation);
        if self.has_tests() {
            return operations.filter(|test| self.limitation(test).is_none()).collect();
        }
        operations.filter(|function| self.calls().successes(&function.name).next().is_some()).collect()
    }

    /// Returns a call that must get a response. Its arguments vary between attempts, except for the `fixed` ones.
    pub(super) fn required_call(
        &self,
        function: &Function,
        fixed: BTreeMap<String, Json>,
        id: u32,
    ) -> ApplicationOp {
        let mut step = recovery_step(function, id);
        step.args.extend(fixed.clone());
        ApplicationOp { is_probe: true, fixed, ..self.call_of(id, &step) }
    }

    /// Returns combinations of the arguments with few values. Each has succeeded, and together they have every value
    /// that has.
    fn variants(&self, function: &Function) -> Vec<BTreeMap<String, Json>> {
        let mut variants: Vec<BTreeMap<String, Json>> = Vec::new();
        for (call, _) in self.calls().successes(&function.name) {
            let mut args = call.args.clone();
            args.retain(|name, _| function.args[name].has_at_most(VARIANTS_MAX));
            let is_new = |(name, value): (&String, &Json)| variants.iter().all(|known| known[name] != *value);
            if variants.is_empty() || args.iter().any(is_new) {
                variants.push(args);
            }
        }
        variants
    }
}

pub(super) fn recovery_step(function: &Function, id: u32) -> ApplicationStep {
    let args = function.draw_arguments(&mut Decide::new(0).at("application.recovery", &[id.into()]));
    ApplicationStep { f: function.name.clone(), args }
}
