//! Tells a storm that a fault has provoked from a burst that the cluster has anyway, such as a batch job.

use std::collections::BTreeSet;
use std::sync::Mutex;

use squall_engine::facts::{Finding, SuspicionKind};
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{RunContext, RunOptions, RunResult, RunSpec, Simulator, SnapshotUse};

use super::progress::lock;

/// The time by which the run without faults outlasts the one with them, in simulated milliseconds.
const EXTRA_MS: u64 = 2_000;

/// The digests of the runs whose storm is known to need a fault, so that their reruns need no control.
#[derive(Debug, Default)]
pub(crate) struct ProvokedStorms(Mutex<BTreeSet<String>>);

fn is_storm(finding: &Finding) -> bool {
    matches!(finding, Finding::Suspicion(suspicion) if suspicion.kind == SuspicionKind::Storm)
}

/// Runs a plan with `run`. If it has a storm, and so has the same plan without faults, runs it again with storms accepted.
pub(crate) fn run_with_storm_control<T: Clone>(
    plan: &RunSpec<T>,
    context: &RunContext,
    ProvokedStorms(provoked): &ProvokedStorms,
    run: &dyn Fn(&RunSpec<T>, &RunContext) -> RunResult,
) -> RunResult {
    let discard_calls = context.calls.as_ref().map(squall_engine::trial::CallRecord::savepoint);
    let mut outcome = run(plan, context);
    // A variation of a failing plan is confirmed by another run before it counts.
    let is_variation = context.snapshots == SnapshotUse::Checkpoints;
    if context.skips_recovery || is_variation || !outcome.findings.0.iter().any(is_storm) {
        return outcome;
    }
    if !plan.config.rules.checks.tolerates_storms && !plan.faults.is_empty() {
        if lock(provoked).contains(&outcome.digest) {
            return outcome;
        }
        let mut tolerant = plan.clone();
        tolerant.config.rules.checks.tolerates_storms = true;
        let mut control = RunSpec { faults: Vec::new(), lost_messages: Vec::new(), ..tolerant.clone() };
        control.config.duration_ms = (outcome.simulated_us / 1_000 + EXTRA_MS).min(DURATION_MS_MAX);
        let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
        let purpose = Some("checks whether a burst of messages needs a fault");
        let without_faults = run(&control, &RunContext { skips_recovery: true, purpose, ..options.into() });
        outcome.cpu_time += without_faults.cpu_time;
        if !without_faults.findings.0.iter().any(is_storm) {
            // An interrupted control has shown nothing.
            lock(provoked).extend(without_faults.is_repeatable.then(|| outcome.digest.clone()));
            return outcome;
        }
        discard_calls.iter().for_each(|discard| discard());
        let cpu_time = outcome.cpu_time;
        outcome = run(&tolerant, context);
        outcome.cpu_time += cpu_time;
    }
    for finding in outcome.findings.0.iter_mut().filter(|finding| is_storm(finding)) {
        *finding = Finding::note(
            "the cluster has bursts of messages even without faults, so storms were not judged".into(),
        );
    }
    outcome
}
