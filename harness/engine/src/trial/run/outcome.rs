//! Turns a run that has stopped into its result: checks the history, collects the records, and computes the digest.

use std::hash::Hasher;

use siphasher::sip128::{Hasher128, SipHasher13};
use squall_checker::Verdict;
use squall_model::encoding::encode_onto;

use super::hosts::RunHosts;
use super::stop::Stop;
use super::{Run, inconclusive, names};
use crate::facts::{Finding, Findings, SERVER_EVENTS_MAX};
use crate::trial::phase::RunPhase;
use crate::trial::recorder::HistoryLine;
use crate::trial::result::RunResult;

/// The note added to a run whose nodes all share one thread.
pub const ONE_THREAD: &str = "nodes and checks may share a thread-local variable, so they run on one thread. Only the files and sockets \
    of squall::host are then simulated, and no threads. To get the others, share state through the fields of the System";

/// Returns the result of a run. `stop` is the reason why it ended before its last phase.
pub(super) fn conclude(run: Run<'_>, stop: Option<Stop>) -> RunResult {
    // Variables are dropped in reverse order, so the system and its world end before the clients' state.
    let Run { plan, context, clients, mut faults, hosts, phases, activity, checks, .. } = run;
    let (is_complete, has_breach) = (stop.is_none(), checks.has_breach());
    let is_in_storm = matches!(stop, Some(Stop::ViolationInStorm));
    let has_too_many_messages = matches!(stop, Some(Stop::MessageLimit(_)));
    // A run that stops without evidence could be judged valid.
    let (findings, has_evidence) = match stop {
        Some(Stop::Findings(findings)) => {
            let has_findings = !findings.is_empty();
            (findings, has_findings)
        }
        Some(Stop::MessageLimit(words)) => (vec![Finding::Undecided { words }], true),
        Some(Stop::Escape) => (Vec::new(), squall_libc_shim::escape().is_some()),
        Some(Stop::Breach) => (Vec::new(), has_breach),
        // The check of the history finds it again.
        Some(Stop::ViolationInStorm) => (Vec::new(), true),
        // The machines have told the caller why, and it discards this result.
        Some(Stop::StartOver) => (Vec::new(), true),
        // The caller has asked for only this part of the run.
        Some(Stop::EndOfSchedule | Stop::EndOfChaos) | None => (Vec::new(), true),
    };
    let fault_notes = faults.count_effects(&plan.config, &hosts);
    let gap = inconclusive::reason(&findings, plan.config.system().starts_itself, phases.current(), &hosts);
    let (check_results, breach) = checks.finish(&findings, faults.episodes());
    // The gap comes first, because it explains the other findings. It also stands for any later gaps.
    let others = findings.into_iter().filter(|finding| !finding.is_gap());
    let RunHosts { simulation, world, system, names, .. } = hosts;
    let mut outcome = RunResult {
        findings: Findings(gap.into_iter().chain(others).chain(breach).collect()),
        check_results,
        has_too_many_messages,
        outside_model: faults.is_outside_model(),
        faults: faults.into_episodes(),
        phases: phases.starts_us(),
        simulated_us: simulation.now().0,
        recovery_us: phases.recovery_us(),
        turmoil_datagrams: system.turmoil_datagrams(),
        ..RunResult::empty(names)
    };
    outcome.findings.add_notes(context.rules.has_one_thread.then(|| ONE_THREAD.to_owned()));

    // The simulation records every panic on this thread, and would swallow one of the checker.
    drop(simulation);
    assert_eq!(is_complete, phases.current() == RunPhase::Done, "a run ends early only for a reason");
    assert!(has_evidence, "the result shows why the run has stopped");
    let (required, under_faults) = (activity.required(), activity.under_faults());
    clients.history().borrow_mut().judge(required, under_faults, &context.rules, &mut outcome);
    assert!(!is_in_storm || outcome.verdict() >= Verdict::Unknown, "a violation stays one");
    if plan.config.rules.scripted {
        // A scenario has its own assertions, so a short history does not make it vacuous.
        outcome.findings.0.retain(|finding| !matches!(finding, Finding::TooLittle { .. }));
    }

    let mut world = world.borrow_mut();
    outcome.digest = digest(plan.key, &outcome.lines, world.digest());
    outcome.node_events = world.node_events();
    outcome.messages = world.message_counts();
    outcome.node_states = world.node_states();
    (outcome.trace, outcome.cuts) = world.take_trace().finish(&mut outcome.node_events);
    if let Some(last) = outcome.node_events.get(SERVER_EVENTS_MAX - 1) {
        outcome.cuts.cut_server_events(last.time_us);
    }
    outcome.coverage = world.take_coverage();
    outcome.findings.add_notes(world.bounds_hit());
    // Renaming follows the digest, so that the digest does not depend on the names in faults.
    names::in_records(&plan.config.names, &mut outcome);
    outcome.findings.add_notes(fault_notes);
    outcome
}

/// Returns the hash of a history and of the world's events. Stored plans must keep it in every release.
fn digest(key: u64, lines: &[HistoryLine], of_world: Option<u128>) -> String {
    let mut digest = SipHasher13::new_with_keys(key, 1);
    let mut bytes = Vec::new();
    for line in lines {
        bytes.clear();
        encode_onto(line, &mut bytes);
        digest.write(&bytes);
    }
    if let Some(of_world) = of_world {
        digest.write(&of_world.to_le_bytes());
    }
    format!("{:032x}", digest.finish128().as_u128())
}
