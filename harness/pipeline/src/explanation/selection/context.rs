//! Selects what else happened in the [`Scope`]: changes of leader, the effects of disk faults and stalls, and new log lines.

use std::cmp::Reverse;
use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{SharedSort, ViolationKind};
use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent, TraceKind, TraceStep, line_shape};
use squall_engine::trial::{BranchResults, RunResult};
use squall_report::Stage;

use super::{CONTEXT_MAX, Rank, Scope, Selection};
use crate::claims::Claim;
use crate::explanation::facts::STEP_US;
use crate::explanation::facts::exchange::Exchange;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::logs::{NewLine, raw_line};
use crate::explanation::facts::path::Fact;
use crate::explanation::facts::traffic::REACTION_US_MAX;
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::rules::crashes::has_served;
use crate::explanation::step::{Step, abridged};
use crate::explanation::suspects::losses::{line_names_loss, names_file};
use crate::observed::roles::{Role, RoleChange, RoleSource};

/// The maximum number of lost changes, and of new log lines.
const LOSSES_MAX: usize = 4;
const LINES_MAX: usize = 3;

/// Adds the elections and leaders' step-downs in the period, and the elections of those who led before it.
pub(super) fn add_leaders(
    selection: &mut Selection,
    failure: &Failure<'_>,
    Hypothesis { party, at_us, .. }: &Hypothesis,
    scope: &Scope,
) {
    let (run, times) = (failure.run, scope.from_us..=scope.to_us);
    if run.is_built_in {
        // These nodes word their own elections, views and configurations.
        let changes = run.traffic.within(scope.from_us, scope.to_us).iter().filter(|entry| {
            entry.is_one_of(&[TraceKind::LeaderElected, TraceKind::ViewAcknowledged])
                || entry.kind == TraceKind::Configured && entry.node == *party
        });
        let steps = changes.map(|entry| Step::traced(run, entry));
        return selection.add(Rank::Context, abridged(steps, CONTEXT_MAX / 2, "changes"));
    }
    // The services of an application have no leader, however their traffic looks.
    let wins = run.roles().iter().filter(|change| {
        change.role == Role::Leader && (change.source != RoleSource::Traffic || failure.write.is_some())
    });
    let ends = wins.clone().filter_map(|win| {
        run.step_down(win).filter(|end| run.crash(&win.node, win.at_us, end.at_us).is_none())
    });
    let mut changes: Vec<_> =
        wins.clone().chain(ends).filter(|change| times.contains(&change.at_us)).collect();
    changes.extend(wins.clone().rfind(|win| win.at_us < scope.from_us));
    if let Some(write) = &failure.write {
        changes.extend(
            [&write.outcome, &write.read].into_iter().filter_map(|exchange| exchange.leadership(run)),
        );
    }
    changes.retain(|change| !is_announced(selection, failure, change));
    let own = changes.iter().filter(|one| one.role == Role::Leader && one.node == *party);
    selection.add(Rank::Clue, own.max_by_key(|win| win.at_us).map(|win| Step::role(run, win)));
    let steps = changes.into_iter().map(|change| Step::role(run, change));
    selection.add(Rank::Path, abridged(steps, CONTEXT_MAX, "role changes"));

    if failure.has_exited() || failure.write.is_some() {
        let first =
            run.message_of_replaced_leader(party, *at_us).filter(|message| message.time >= scope.from_us);
        let step = first.map(|message| Step::message(run, message, None));
        selection.add(Rank::Path, step.map(|step| step.with_suffix(" (its first since it was replaced)")));
    }
}

/// Returns true if a role change is a step already: as the node's own event, or as a line that the violation quotes.
fn is_announced(selection: &Selection, failure: &Failure<'_>, change: &RoleChange) -> bool {
    selection.0.iter().any(|(rank, step)| {
        let is_announcement = match &step.claim {
            Claim::Server(_) => *rank == Rank::Required && change.source == RoleSource::Log,
            Claim::Traced { event, .. } => {
                event.kind == TraceKind::LeaderElected && change.role == Role::Leader
            }
            _ => false,
        };
        is_announcement && step.at_us == change.at_us && step.servers(failure.run) == [&change.node]
    })
}

/// Adds the first disk error of each kind on each file and boot.
pub(super) fn add_disk_errors(selection: &mut Selection, failure: &Failure<'_>, scope: &Scope) {
    let (run, mut errors, mut seen) = (failure.run, Vec::new(), BTreeSet::new());
    let to_us = if failure.write.is_some() { scope.to_us } else { failure.at_us() };
    for event in run.events(0, to_us) {
        match event.what {
            ServerEventKind::Boot { .. } => seen.retain(|(server, _)| *server != event.server),
            ServerEventKind::DiskError(_)
            | ServerEventKind::ReadError { .. }
            | ServerEventKind::RestartAfterFailedSync
                if seen.insert((event.server, event.what.detail())) =>
            {
                errors.push(Step::event(run, event));
            }
            _ => {}
        }
    }
    selection.add(Rank::Path, abridged(errors, 2 * CONTEXT_MAX, "disk errors"));
}

/// Adds the latest loss or error of each file that held the disputed write on the server that then lacked it. An earlier
/// tear can make a server ignore everything after it.
pub(super) fn add_damage_to_file(selection: &mut Selection, failure: &Failure<'_>, hypothesis: &Hypothesis) {
    let Some(write) = failure.write.as_ref().filter(|_| !hypothesis.kind.is_local()) else { return };
    let (run, node, read_us) = (failure.run, write.read.node, write.read.response.time);
    let facts = || write.path.on(node, read_us);
    if facts().any(|fact| fact.stage == Stage::Lost) {
        return;
    }
    for file in facts().filter_map(Fact::file).collect::<BTreeSet<_>>() {
        let damage = run.events_of(node, 0, read_us).rfind(|event| match &event.what {
            ServerEventKind::Lost(loss) => loss.name() == Some(file),
            ServerEventKind::DiskError(error) => error.file() == file,
            _ => false,
        });
        selection.add(Rank::Clue, damage.map(|event| Step::event(run, event)));
    }
}

/// Adds the last log line of each service that has gone silent with it, if that line is new. A thread that has died
/// leaves its process running, and may have said why long before the failure.
pub(super) fn add_last_lines(selection: &mut Selection, failure: &Failure<'_>, hypothesis: &Hypothesis) {
    let (run, to_us) = (failure.run, failure.at_us());
    if !(failure.assertion.is_some() || failure.is_hang()) || hypothesis.kind.is_local() {
        return;
    }
    let Some(calm_us) = run.faults(0, to_us).map(|fault| fault.start_us).min() else { return };
    let new = run.new_lines((calm_us, to_us), calm_us, None);
    let (mut last_lines, mut shapes) = (Vec::new(), BTreeSet::new());
    for node in &run.outcome.nodes {
        let Some(line) = run.last_line(node, 0, to_us) else { continue };
        let (at_us, shape) = (line.event.time_us, line_shape(&line.text));
        let is_sender = |one: &TraceEvent| one.what == TraceStep::Send && one.node == *node;
        let has_answered = has_served(run, node, at_us);
        if new.iter().any(|one| one.server == node && one.shape == shape)
            && !has_answered
            && run.traffic.between_servers(0, at_us).any(is_sender)
            && !run.traffic.between_servers(at_us + REACTION_US_MAX, to_us).any(is_sender)
            && at_us + REACTION_US_MAX < to_us
            && shapes.insert(shape)
        {
            last_lines.push(Step::log(run, &line));
        }
    }
    selection.add(Rank::Clue, last_lines.into_iter().take(LINES_MAX));
}

/// Adds the first hung fsync of the period, and its longest stall during the write, the read or an election.
pub(super) fn add_waits(
    selection: &mut Selection,
    failure: &Failure<'_>,
    hypothesis: &Hypothesis,
    scope: &Scope,
) {
    let spans = || failure.run.spans(0, scope.to_us).filter(|span| span.end_us() >= scope.from_us);
    let mut waits: Vec<_> = spans().find(|span| span.is_hung_sync()).into_iter().collect();
    if let Some(write) = failure.write.as_ref().filter(|_| !hypothesis.kind.is_local()) {
        let stalls = spans().filter(|span| {
            let (from_us, to_us) = (span.event.time_us, span.end_us());
            let overlaps = |one: &Exchange<'_>| from_us <= one.response.time && one.request.time <= to_us;
            let is_related = [write.outcome, write.read].iter().any(overlaps)
                || failure.run.elections(from_us, to_us).next().is_some();
            span.is_stall() && scope.includes(span.server) && is_related
        });
        waits.extend(stalls.max_by_key(|span| span.wait.length_ns));
    }
    selection.add(Rank::Context, waits.into_iter().map(|span| Step::event(failure.run, span.event)));
}

/// Adds the latest loss of each file that a selected log line names. Call this after selecting the lines.
pub(super) fn add_logged_losses(selection: &mut Selection, failure: &Failure<'_>) {
    let (run, mut losses) = (failure.run, Vec::<&ServerEvent>::new());
    for step in selection.steps() {
        let Claim::Server(logged) = &step.claim else { continue };
        let Some(line) = raw_line(logged) else { continue };
        let mut files = BTreeSet::new();
        for event in run.events(0, logged.time_us).rev() {
            // A client may quote the error of the server that has lost the file.
            if let ServerEventKind::Lost(loss) = &event.what
                && line_names_loss(line, loss)
                && files.insert(loss.name())
                && !losses.contains(&event)
            {
                losses.push(event);
            }
        }
    }
    selection.add(Rank::Clue, losses.into_iter().take(LOSSES_MAX).map(|event| Step::event(run, event)));
}

/// Adds the changes that one power loss in the period discarded: the first after a missed write, or else the last.
pub(super) fn add_losses(
    selection: &mut Selection,
    failure: &Failure<'_>,
    hypothesis: &Hypothesis,
    scope: &Scope,
) {
    let (run, violation) = (failure.run, failure.violation);
    // The paths of programs show what their files have lost, but those of Rust systems are not searched.
    let is_in_files = failure.write.as_ref().is_some_and(|write| write.shows_files);
    let is_traced = run.has_programs && (is_in_files || failure.assertion.is_some());
    let shows_loss =
        selection.steps().any(|step| matches!(&step.claim, Claim::Server(event) if event.what.is_loss()));
    if is_traced || shows_loss || failure.is_internal() {
        return;
    }
    // A loss is timestamped with the simulation step at whose end the power fails.
    let mut losses: Vec<_> = run
        .events(scope.from_us.saturating_sub(STEP_US), scope.to_us)
        .filter(|event| event.what.is_loss())
        .collect();
    // If the failing program lost data itself, other servers' losses would only mislead.
    let is_own =
        |event: &&ServerEvent| hypothesis.party.is_empty() || hypothesis.party == run.server_of(event);
    if violation.is(ViolationKind::Exit) || run.has_programs && losses.iter().any(is_own) {
        losses.retain(is_own);
    }
    let is_after_write = failure.missed.is_some() || failure.write.is_some();
    let chosen = if is_after_write { losses.first() } else { losses.last() }
        .map(|event| (event.time_us, event.server));
    losses.retain(|event| Some((event.time_us, event.server)) == chosen);
    // The server's last log lines may mention the missing file.
    losses.sort_shared_by_key(|event| {
            !matches!(&event.what, ServerEventKind::Lost(loss) if loss.name().is_some_and(|path| names_file(&violation.message, path)))
        });
    losses.truncate(LOSSES_MAX);
    // Such a loss may have held the value, which was not found in any file.
    let rank = match failure.write {
        _ if failure.exit().is_some() => Rank::Clue,
        Some(_) if run.has_programs => Rank::Path,
        _ => Rank::Context,
    };
    selection.add(rank, losses.into_iter().map(|event| Step::event(run, event)));
}

/// Adds a few new log lines, each once and with its count: those nearest to the damage or, in a hang, those that keep
/// repeating. The rule for an exit has shown its own.
pub(super) fn add_new_lines(
    selection: &mut Selection,
    failure: &Failure<'_>,
    hypothesis: &Hypothesis,
    scope: &Scope,
    passing: Option<&RunResult>,
) {
    let (run, is_hang) = (failure.run, failure.is_hang());
    if failure.exit().is_some() || !is_hang && hypothesis.kind.is_local() {
        return;
    }
    let first_fault_us = run.faults(0, u64::MAX).map(|fault| fault.start_us).min().unwrap_or(scope.from_us);
    // A hang may begin before the first fault, and its reason may be logged at any later time.
    let (calm_us, to_us) = if is_hang {
        (first_fault_us.min(scope.from_us), u64::MAX)
    } else {
        (first_fault_us, failure.at_us())
    };
    let mut lines = run.new_lines((scope.from_us, to_us), calm_us, passing);
    // An indented line only continues another, as the frames of a stack do.
    lines.retain(|line| scope.includes(line.server) && !line.first.text.starts_with(char::is_whitespace));
    if is_hang {
        let healed_us = run.healed_us();
        let has_stopped = |line: &NewLine<'_>| line.count == 1 || line.last_us < healed_us;
        lines.sort_shared_by_key(|line| (has_stopped(line), Reverse(line.count)));
        // The most frequent line of each server precedes the second of any, because the quiet one may be the stuck one.
        let mut counts = BTreeMap::<_, usize>::new();
        let mut ranked: Vec<_> = (lines.into_iter())
            .map(|line| (*counts.entry(line.server).and_modify(|count| *count += 1).or_default(), line))
            .collect();
        ranked.sort_shared_by_key(|(nth, line)| (has_stopped(line), *nth));
        lines = ranked.into_iter().map(|(_, line)| line).collect();
    } else {
        lines.sort_shared_by_key(|line| {
            (line.server != hypothesis.party, line.first.event.time_us.abs_diff(scope.focus_us))
        });
    }
    let mut shapes = BTreeSet::new();
    lines.retain(|line| shapes.insert(line.shape.clone()));
    let rank = match failure.write {
        _ if is_hang => Rank::Clue,
        None => Rank::Path,
        Some(_) => Rank::Context,
    };
    selection.add(rank, lines.iter().take(LINES_MAX).map(|line| Step::new_line(run, line)));
}

/// Returns the time of a checkpoint on the scale on which faults are shown. A fault acts just before its own millisecond.
pub(crate) fn shown_ms(checkpoint: &BranchResults) -> u64 {
    checkpoint.from_ms.saturating_sub(STEP_US / 1_000)
}

/// Returns a step that marks the first checkpoint from which every tried continuation failed.
pub(super) fn point_of_no_return(all: &[BranchResults]) -> Option<Step> {
    let first = all.iter().position(|futures| futures.failing == futures.runs)?;
    let (from_ms, runs) = (shown_ms(&all[first]), all[first].runs);
    let before = all[..first]
        .last()
        .map(|last| format!("; from {} ms, {} of {}", shown_ms(last), last.failing, last.runs));
    let text = format!(
        "point of no return: {runs} of {runs} runs fail when resumed from here with new timing and no \
         further faults"
    );
    Some(Step::summary(from_ms.saturating_mul(1_000), text + &before.unwrap_or_default()))
}
