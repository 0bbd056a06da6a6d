//! Runs the `health` workload, and reports what it has and has not tested.
//!
//! A Compose file does not say whether a service is a worker or a one-off job. If a service exits with code 0 after a
//! fault, in any workload, a control run without faults decides: a job finishes there too.

use std::time::Duration;

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_engine::facts::{Check, CheckState, Finding, Remedy};
use squall_engine::trial::limits::DURATION_MS_MAX;
use squall_engine::trial::{RunContext, RunOptions, RunResult, RunSpec, Simulator};
use squall_workloads::test_commands::{CommandStep, TestCommands};

use crate::ServerSystem;
use crate::clients::command_run::PROBE_EXTRA_MS;
use crate::clients::health_client::{Health, HealthWatch};
use crate::clients::pages::{Page, PageError};
use squall_cluster_file::role::CompletionPolicy;

/// The time by which a control run outlasts the run with faults, in simulated milliseconds.
const CONTROL_EXTRA_MS: u64 = 60_000;

/// The note attached to every run.
const NOT_TESTED: &str = "only startup and recovery were tested: no client ran, and no history was checked; \
    `squall init --application` writes a client for that";

/// A function that runs a plan, and also returns what it saw of the services.
type WatchedRun<'a, T> = &'a dyn Fn(&RunSpec<T>, &RunContext) -> (RunResult, HealthWatch);

impl ServerSystem {
    pub(crate) fn run_health(
        &self,
        health: &TestCommands,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> RunResult {
        let (mut outcome, watch) =
            self.run_watched(plan, context, &|plan, context| self.watch_health(health, plan, context));
        if let (Health::Stable(since), Some(healed_at)) = (&watch.health, watch.healed_at) {
            // The time spent observing healthy machines is not part of their recovery.
            let recovery_us =
                u64::try_from(since.saturating_sub(healed_at).as_micros()).expect("a bounded time");
            outcome.recovery_us = Some((recovery_us, recovery_us));
            if outcome.check_results.get(&Check::Health).is_none() {
                outcome.check_results.set(Check::Health, CheckState::Held);
            }
            let checked = watch.pages.iter().filter(|page| page.worked_at.is_some());
            outcome.findings.add_notes(checked.map(|Page { url, .. }| {
                format!("the page {url} was checked, but only for a status below 500")
            }));
        } else {
            let rejected = watch.pages.iter().filter(|page| page.worked_at.is_none() && page.rejections > 0);
            outcome.findings.add_notes(rejected.map(|Page { url, .. }| format!("Squall has requested {url} and got no HTTP response; if that harms the service, set the port's `app_protocol`")));
        }
        outcome.findings.add(Finding::note(NOT_TESTED.to_owned()));
        for role in self.unchecked_roles() {
            let state = CheckState::not_performed(Remedy::Configuration, "the service has none");
            outcome.check_results.set(Check::HealthCheck(role.into()), state);
        }
        outcome
    }

    /// Returns the names of the roles that are subject to faults and have no health check.
    fn unchecked_roles(&self) -> Vec<&str> {
        let roles = (1..=self.cluster.nodes).map(|node| self.cluster.role(node));
        let mut names: Vec<_> =
            roles.filter(|role| role.check.is_none()).map(|role| role.name.as_str()).collect();
        names.dedup();
        names
    }

    /// Runs a plan. Faults wait for `setup_complete`, unless health checks show that all machines are ready.
    fn watch_health(
        &self,
        health: &TestCommands,
        plan: &RunSpec<CommandStep>,
        context: &RunContext,
    ) -> (RunResult, HealthWatch) {
        let setup_ms = match self.cluster.signals_setup.get() {
            Some(signals) => signals.then(|| self.cluster.command_timeout.as_secs() * 1_000),
            None => (!self.unchecked_roles().is_empty()).then_some(PROBE_EXTRA_MS),
        };
        let (outcome, end) = self.run_branch(health, (None, None), setup_ms, plan, context);
        (outcome, end.watch)
    }

    /// Runs a plan with `run`, and judges the services that have finished.
    pub(crate) fn run_watched<T: Clone>(
        &self,
        plan: &RunSpec<T>,
        context: &RunContext,
        run: WatchedRun<'_, T>,
    ) -> (RunResult, HealthWatch) {
        let (mut outcome, watch) = run(plan, context);
        if matches!(watch.health, Health::Stable(_)) {
            for Page { url, worked_at, error, .. } in &watch.pages {
                // Without clients, the pages are the only traffic. A 501 says that the service has no pages at all.
                let is_broken =
                    !watch.has_clients && matches!(error, PageError::Status(code) if *code != 501);
                let remedy = if is_broken { Remedy::RepairOrRemove } else { Remedy::Configuration };
                let never = || CheckState::not_performed(remedy, format!("it never worked: it {error}"));
                outcome
                    .check_results
                    .set(Check::Page(url.clone()), worked_at.map_or_else(never, |_| CheckState::Held));
            }
        }
        self.check_finished(&watch, &mut outcome, &|outcome| run_control(plan, run, outcome));
        (outcome, watch)
    }

    /// Adds a finding for each service that has finished, although nothing declares it a job.
    fn check_finished(
        &self,
        watch: &HealthWatch,
        outcome: &mut RunResult,
        run_control: &dyn Fn(&mut RunResult) -> HealthWatch,
    ) {
        let injected = outcome.faults.iter().filter(|fault| fault.withheld.is_none());
        let first_fault = injected.map(|fault| Duration::from_micros(fault.start_us)).min();
        let mut control = None;
        for (node, finished) in &watch.finished {
            if self.cluster.role(*node).ending == CompletionPolicy::Always {
                continue;
            }
            let (name, output_tail) = (self.cluster.name(*node), &finished.output_tail);
            let control = if first_fault.is_some_and(|time| time <= finished.at) {
                &*control.get_or_insert_with(|| run_control(outcome))
            } else {
                watch
            };
            let exit =
                format!("the service {name} exited with code 0 after a fault and did not stay up again");
            outcome.findings.add(match control.health {
                _ if control.finished.contains_key(node) => {
                    Finding::note(format!("{name} exited with code 0, and counts as a finished job{output_tail}"))
                }
                Health::Stable(_) => {
                    let message = format!("{exit}, although it keeps running without faults{output_tail}");
                    outcome.check_results.set(Check::Health, CheckState::Failed);
                    Violation::of(CheckKind::Health, ViolationKind::Exit, message).into()
                }
                _ => Finding::Undecided {
                    words: format!("{exit}. It may be a job, but a longer run without faults failed; try `--nemesis none` with a longer `--duration`"),
                },
            });
        }
        let has_exited = |node| watch.finished.get(&node).is_some_and(|service| !service.is_periodic);
        if !watch.has_clients && (1..=self.cluster.nodes).all(has_exited) {
            let words = "every service that faults can reach has exited, so none was left to test; check their commands and logs";
            outcome.findings.0.insert(0, Finding::TooLittle { words: words.into() });
        }
    }
}

/// Runs the plan without its faults, for longer than `outcome` took, and adds the CPU time to `outcome`.
fn run_control<T: Clone>(plan: &RunSpec<T>, run: WatchedRun<'_, T>, outcome: &mut RunResult) -> HealthWatch {
    let mut plan = RunSpec { faults: Vec::new(), lost_messages: Vec::new(), ..plan.clone() };
    plan.config.duration_ms = (outcome.simulated_us / 1_000 + CONTROL_EXTRA_MS).min(DURATION_MS_MAX);
    plan.config.rules.checks.quiet_ms = plan.config.rules.checks.quiet_ms.and(Some(0));
    let options = RunOptions { simulator: Simulator::EventLoop, ..RunOptions::default() };
    let context = RunContext { purpose: Some("checks which services are jobs"), ..options.into() };
    let (control, watch) = run(&plan, &context);
    outcome.cpu_time += control.cpu_time;
    watch
}
