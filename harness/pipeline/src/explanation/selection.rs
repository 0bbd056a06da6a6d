//! Selects the steps of an explanation, for every kind of system and failure.
//!
//! The evidence comes first: every event that a sentence mentions. The path of the write or the ids follows, and then
//! the faults and elections, but only up to the damage.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{CheckKind, SharedSort, ViolationKind};
use squall_engine::facts::{ServerEvent, ServerEventKind, TraceEvent};
use squall_engine::nemesis::{Family, FaultSpec};
use squall_engine::trial::{BranchResults, FaultEpisode, RunResult};

use super::facts::assertion::{FailedAssertion, ids_of};
use super::facts::failure::{Failure, shown_operations};
use super::facts::path::{Fact, Stage};
use super::facts::traffic::{REACTION_US_MAX, payload_text};
use super::facts::write_trace::WriteTrace;
use super::facts::{Ending, RecordedOperation, RecordedRun, STEP_US, is_boot};
use super::hypothesis::Hypothesis;
use super::step::{Step, abridged};
use super::suspects::losses::names_file;
use crate::claims::Claim;
use crate::observed::roles::{Role, RoleSource};

/// If nodes report their own events, a few of those are enough: this many steps, of which this many are faults.
const REPORTED_STEPS_MAX: usize = 6;
const REPORTED_FAULTS_MAX: usize = 2;
/// The maximum number of faults, role changes, restarts or calls to list.
const CONTEXT_MAX: usize = 8;
/// Up to this many faults are shown even on a terminal.
const FEW_FAULTS_MAX: usize = 4;
/// The maximum number of steps for one id, and for the same kind of action on it. Polling would fill the page.
const ID_STEPS_MAX: usize = 24;
const REPEATS_MAX: usize = 3;
/// The maximum number of lost changes, of places at which threads wait for a lock, and of unusual log lines.
const LOSSES_MAX: usize = 4;
const LOCK_WAITS_MAX: usize = 4;
const LINES_MAX: usize = 3;
/// The number of elections, and of messages, to show before a panic or an exit.
const BEFORE_EXIT_MAX: usize = 2;

/// How important a step is, most important first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Rank {
    /// The failure itself, or an event that a sentence mentions.
    Evidence,
    /// One of a few faults, or the election of the named server.
    Opportunity,
    /// An event on the way there.
    Path,
    /// A fault or an election that may have given the opportunity.
    Context,
    Background,
}

struct Selection<'f> {
    failure: &'f Failure<'f>,
    run: &'f RecordedRun<'f>,
    hypothesis: &'f Hypothesis,
    steps: Vec<(Rank, Step)>,
    /// The period whose context matters. It ends with the damage.
    from_us: u64,
    to_us: u64,
}

/// Returns the steps in sequence. The log lines of a similar `passing` run are not relevant.
pub(super) fn select(
    failure: &Failure<'_>,
    hypothesis: &Hypothesis,
    evidence: Vec<Step>,
    passing: Option<&RunResult>,
) -> Vec<(Rank, Step)> {
    let run = failure.run;
    let mut selection =
        Selection { failure, run, hypothesis, steps: Vec::new(), from_us: 0, to_us: hypothesis.at_us };
    selection.add(Rank::Evidence, wrong_results(failure));
    selection.add(Rank::Evidence, evidence);
    let evidence_count = selection.steps.len();
    selection.add(Rank::Path, hypothesis.details.clone());
    if let Some(write) = &failure.write {
        selection.add_path_of_write(write);
    } else if let Some(assertion) = &failure.assertion {
        selection.add_paths_of_ids(assertion);
    } else if !failure.violation.is_from(CheckKind::Panic) && failure.exit().is_none() {
        selection.add_waits();
        selection.from_us = selection.steps.iter().map(|(_, step)| step.at_us).min().unwrap_or(0);
    }
    // The rules for these have selected their own faults. Those that hit a cluster that is stuck say nothing.
    let is_complete = failure.violation.is_from(CheckKind::Scenario) || run.has_programs && failure.is_hang();
    if !is_complete && (run.has_programs || failure.write.is_some()) {
        selection.add_faults();
        selection.add_roles();
    } else if !is_complete {
        selection.add_reported_context();
        selection.steps.truncate(REPORTED_STEPS_MAX.max(evidence_count));
    }
    selection.add_last_messages();
    selection.add_disk_events(is_complete);
    selection.add_unusual_lines(passing);
    selection.add(Rank::Context, point_of_no_return(&run.outcome.futures));
    selection.steps.sort_shared_by_key(|(_, step)| step.sequence);
    selection.steps
}

/// Returns the responses, the exit or the failed call that the violation consists of.
fn wrong_results(failure: &Failure<'_>) -> Vec<Step> {
    let run = failure.run;
    if let Some(exit) = failure.exit() {
        return vec![Step::traced(run, exit).worded(format!("{} exits", exit.node)).after_last_lines()];
    }
    if let Some(FailedAssertion { check, is_command, .. }) = &failure.assertion {
        let text = match check.ending {
            _ if *is_command => format!("{check} fails"),
            Ending::Answered => format!("the assertion fails in {check}"),
            _ => {
                format!("{check} gets no result in time, but its client program reports the failed assertion")
            }
        };
        return Step::ends(check, text).into_iter().collect();
    }
    if let Some(write) = &failure.write {
        let both = [(write.disputed.witness, write.outcome), (write.disputed.reader, write.read)];
        // A leader behind a proxy counts only if it sent the result.
        let response = both.map(|(operation, exchange)| match exchange.proxy {
            Some(proxy) if std::ptr::eq(operation, write.disputed.write) => {
                Step::answer(run, proxy, operation, None)
                    .with_suffix(&format!(" (after a message from {})", exchange.node))
            }
            Some(proxy) => Step::answer(run, exchange.response, operation, None)
                .with_suffix(&format!(" (apparently through {})", proxy.node)),
            None => Step::answer(run, exchange.response, operation, None),
        });
        return response.into();
    }
    // The headline for a transaction cycle refers to transactions by number.
    let has_numbers = failure.violation.is_from(CheckKind::Transactions) && failure.missed.is_none();
    let answers = shown_operations(run, failure.violation).into_iter().rev().filter_map(|id| {
        let step = answer(run, run.operations.get(id)?)?;
        Some(if has_numbers { step.with_suffix(&format!(" (T{id})")) } else { step })
    });
    answers.collect()
}

fn answer(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Step> {
    let result = operation.result.as_deref().unwrap_or("done");
    match &operation.answer {
        Some(answer) => {
            // The client may have accepted the response to a different request.
            let answered = answer.request.and_then(|request| run.owner(request)).unwrap_or(operation);
            Some(Step::answer(run, run.response(operation)?, answered, Some(result)))
        }
        // The trace does not show which server responded.
        None if operation.ending == Ending::Answered => Step::ends(
            operation,
            format!("client {} gets the response to {}: {result}", operation.client, operation.call),
        ),
        None => None,
    }
}

impl<'a> Selection<'a> {
    /// Adds the steps that are not there yet.
    fn add(&mut self, rank: Rank, steps: impl IntoIterator<Item = Step>) {
        for step in steps {
            if !self.steps.iter().any(|(_, known)| step.repeats(known)) {
                self.steps.push((rank, step));
            }
        }
    }

    /// Adds the first time that each server reached each stage, and the messages that preceded the decisive actions.
    fn add_path_of_write(&mut self, write: &WriteTrace<'_>) {
        let (run, Hypothesis { party, at_us, .. }) = (self.run, self.hypothesis);
        let (acknowledged_us, read_us) = (write.outcome.response.time, write.read.response.time);
        let damaged_us = acknowledged_us.max(*at_us);
        let is_missed = |message: &TraceEvent| {
            message.arrivals.is_empty()
                && message.peer.as_ref().is_some_and(|peer| write.path.first_copy(peer, damaged_us).is_none())
        };
        let is_shown = |fact: &&Fact<'_>| match fact.stage {
            Stage::Received => fact.at_us <= read_us || fact.node == party,
            Stage::Written => fact.at_us <= damaged_us,
            Stage::Sent => fact.at_us <= damaged_us && fact.message().is_some_and(is_missed),
            Stage::Removed | Stage::Lost => {
                fact.at_us <= read_us && write.path.files(fact.node, fact.at_us).is_empty()
            }
            Stage::Logged | Stage::Fsynced | Stage::Acknowledged => false,
        };
        let mut seen = BTreeSet::new();
        for fact in write.path.facts.iter().filter(is_shown) {
            let receiver = if fact.stage == Stage::Sent {
                fact.message().and_then(|sent| sent.peer.as_deref())
            } else {
                None
            };
            if seen.insert((receiver.unwrap_or(fact.node), fact.stage)) {
                self.add(Rank::Path, [Step::of_write(write, fact)]);
            }
        }
        let holders = if write.shows_files { write.path.holders(damaged_us) } else { Vec::new() };
        let boots = holders.into_iter().filter_map(|node| {
            run.events_of(node, write.path.on(node, damaged_us).next()?.at_us, damaged_us)
                .find(|event| is_boot(event))
        });
        self.add(Rank::Path, abridged(boots.map(|boot| Step::restart(write, boot)), CONTEXT_MAX, "restarts"));

        let before_damage = if *at_us == read_us {
            write.read.last_input(&run.traffic)
        } else if *at_us == acknowledged_us || run.crash(party, *at_us, *at_us).is_some() {
            None
        } else {
            run.traffic.last_arrival(party, at_us.saturating_sub(REACTION_US_MAX), *at_us)
        };
        let prompts = write.outcome.last_input(&run.traffic).into_iter().chain(before_damage);
        self.add(
            Rank::Context,
            prompts.map(|message| Step::message(run, message, None).with_suffix(" (possibly unrelated)")),
        );
        if *at_us == read_us && write.read.request.time < read_us {
            self.add(Rank::Context, [Step::request(run, write.read.request, write.disputed.reader)]);
        }

        // The period begins with the write, or with the election that replaced one of the two servers.
        let replacements =
            [&write.outcome, &write.read].map(|exchange| write.replacement(exchange, acknowledged_us));
        self.from_us = replacements
            .iter()
            .flatten()
            .map(|[_, next]| next.at_us)
            .fold(write.disputed.write.invoked_us, u64::min);
        // The next election or the loss of the last copy makes the damage permanent, and later events add nothing.
        let end_us = run.elections(damaged_us, read_us).next().map_or(read_us, |next| next.at_us);
        self.to_us =
            write.erased_us().map_or(end_us, |erased_us| end_us.min(erased_us.max(damaged_us) + STEP_US));
    }

    /// Adds the calls with the traced ids, and what the services did with those ids, backwards from the failed call.
    fn add_paths_of_ids(&mut self, assertion: &FailedAssertion<'_>) {
        let (run, check) = (self.run, assertion.check);
        self.to_us = assertion.failed_us();
        if assertion.is_command || !ids_of(run, check).is_empty() {
            self.add(Rank::Evidence, [Step::calls(check)]);
        }
        for path in assertion.paths() {
            let mut counts = BTreeMap::new();
            // A journal copies the id in every transaction, so only a node's single file counts.
            let is_copy = |fact: &&Fact<'_>| {
                let others = path.files(fact.node, fact.at_us);
                fact.file().is_some_and(|file| others.iter().any(|other| *other != file))
                    && path.first(fact.node, Stage::Written, fact.at_us).map(Fact::file) != Some(fact.file())
            };
            let shown = path.actions().into_iter().rev().filter(|fact| !is_copy(fact)).filter(|fact| {
                let message = fact
                    .message()
                    .map(|message| (&message.peer, payload_text(message).split([' ', '·']).next()));
                let count = counts.entry((fact.node, fact.stage, fact.file(), message)).or_insert(0);
                *count += 1;
                *count <= REPEATS_MAX
            });
            let steps = shown.map(|fact| Step::fact(run, &path, fact, check));
            self.add(Rank::Path, abridged(steps, ID_STEPS_MAX, &format!("steps with {}", path.id.text)));
        }
        let (own, others): (Vec<_>, Vec<_>) = assertion.shown().partition(|one| assertion.has_id(one));
        for (rank, calls) in [(Rank::Path, own), (Rank::Context, others)] {
            self.add(rank, abridged(calls.into_iter().map(Step::calls), CONTEXT_MAX, "calls"));
        }
        let results = assertion
            .shown()
            .filter(|one| one.ended_us <= check.ended_us)
            .filter_map(|one| completion(run, one));
        self.add(Rank::Context, abridged(results, CONTEXT_MAX, "results"));
        // A service that keeps its state in memory loses it in its first crash, which is therefore always shown.
        let crashes = run.outcome.nodes.iter().filter_map(|node| run.crash(node, 0, assertion.failed_us()));
        self.add(Rank::Path, crashes.map(|crash| Step::crash(run, crash)));
    }

    /// Adds what is waiting in a Rust system that hangs.
    fn add_waits(&mut self) {
        let run = self.run;
        if self.failure.is_hang() && !run.has_programs {
            let waits = run
                .events(0, u64::MAX)
                .filter(|event| matches!(event.what, ServerEventKind::LockWait { .. }));
            self.add(Rank::Path, waits.take(LOCK_WAITS_MAX).map(|wait| Step::event(run, wait)));
            self.add(
                Rank::Path,
                run.unanswered().map(|waiting| Step::begins(waiting).with_suffix(", which gets no response")),
            );
        }
    }

    /// Adds the last faults, change of leader and change of configuration.
    fn add_reported_context(&mut self) {
        let run = self.run;
        let faults = run.faults(self.from_us, self.to_us).rev().take(REPORTED_FAULTS_MAX);
        self.add(Rank::Context, faults.map(|fault| Step::fault(run, fault)));
        let during = run.traffic.within(self.from_us, self.to_us);
        let election = during.iter().rfind(|entry| entry.is_one_of(&["leader-elected", "view-acknowledged"]));
        let configuration =
            during.iter().rfind(|entry| entry.kind == "configured" && entry.node == self.hypothesis.party);
        self.add(
            Rank::Context,
            election.into_iter().chain(configuration).map(|entry| Step::traced(run, entry)),
        );
    }

    /// Adds the faults that may have mattered, and the others if they are few. The decisive one may have ended long ago.
    fn add_faults(&mut self) {
        let run = self.run;
        // If the cause is confirmed, a fault with no known effect would only mislead.
        let begun =
            run.faults(0, self.to_us).filter(|fault| fault.effective > 0 || run.outcome.proof.is_none());
        let (relevant, others): (Vec<_>, Vec<_>) = begun.partition(|fault| self.matters(fault));
        let shows_others = relevant.is_empty() || relevant.len() + others.len() <= CONTEXT_MAX;
        let listed = |faults: Vec<&FaultEpisode>| {
            abridged(faults.into_iter().map(|fault| Step::fault(run, fault)), CONTEXT_MAX, "faults")
        };
        let rank = |count, usual| if count <= FEW_FAULTS_MAX { Rank::Opportunity } else { usual };
        let rank_of_others = rank(relevant.len() + others.len(), Rank::Background);
        self.add(rank(relevant.len(), Rank::Context), listed(relevant));
        if shows_others {
            self.add(rank_of_others, listed(others));
        }
    }

    /// Returns true for an outage in the period, and for a fault that has crashed a server or held up a shown message.
    fn matters(&self, fault: &FaultEpisode) -> bool {
        let (run, party) = (self.run, &self.hypothesis.party);
        let has_crashed =
            |node: &String| run.crash(node, fault.start_us.saturating_sub(STEP_US), self.to_us).is_some();
        let is_held_up = |(_, step): &(Rank, Step)| {
            let Claim::Traced { event, .. } = &step.claim else { return false };
            let sent = run.traffic.sending(event).unwrap_or(event);
            sent.faults.contains(&fault.id)
                && !matches!(sent.arrivals[..], [at_us] if at_us <= sent.time + REACTION_US_MAX)
        };
        match fault.family {
            _ if fault.end_us.is_some_and(|end_us| end_us < self.from_us) => false,
            _ if matches!(fault.fault, Some(FaultSpec::Server(_))) => {
                fault.targets.contains(party) && has_crashed(party)
            }
            Family::Partition | Family::Process => true,
            Family::Disk => fault.effective > 0 && fault.targets.iter().any(has_crashed),
            // A clock can only matter to a lease.
            Family::Clock => self.failure.write.as_ref().is_some_and(|write| {
                self.hypothesis.at_us == write.read.response.time
                    && self.from_us < write.disputed.write.invoked_us
            }),
            _ => self.steps.iter().any(is_held_up),
        }
    }

    /// Adds the elections and leaders' step-downs in the period, and the elections of those who led before it.
    fn add_roles(&mut self) {
        let (run, times) = (self.run, self.from_us..=self.to_us);
        // The services of an application have no leader, however their traffic looks.
        let wins = run.roles().iter().filter(|change| {
            change.role == Role::Leader
                && (change.source != RoleSource::Traffic || self.failure.write.is_some())
        });
        let ends = wins.clone().filter_map(|win| {
            run.step_down(win).filter(|end| run.crash(&win.node, win.at_us, end.at_us).is_none())
        });
        let mut changes: Vec<_> =
            wins.clone().chain(ends).filter(|change| times.contains(&change.at_us)).collect();
        changes.extend(wins.clone().rfind(|win| win.at_us < *times.start()));
        if let Some(write) = &self.failure.write {
            changes.extend(
                [&write.outcome, &write.read].into_iter().filter_map(|exchange| exchange.leadership(run)),
            );
        }
        let own = changes.iter().filter(|one| one.role == Role::Leader && one.node == self.hypothesis.party);
        self.add(Rank::Opportunity, own.max_by_key(|win| win.at_us).map(|win| Step::role(run, win)));
        let steps =
            abridged(changes.into_iter().map(|change| Step::role(run, change)), CONTEXT_MAX, "role changes");
        self.add(Rank::Context, steps);
    }

    /// Adds the first message that the named server got from a replaced leader and, before an exit, its last ones.
    fn add_last_messages(&mut self) {
        let (run, Hypothesis { party, at_us, .. }) = (self.run, self.hypothesis);
        let has_exited = self.failure.exit().is_some() || self.failure.violation.is_from(CheckKind::Panic);
        if run.is_built_in || !has_exited && self.failure.write.is_none() {
            return;
        }
        let first =
            run.message_of_replaced_leader(party, *at_us).filter(|message| message.time >= self.from_us);
        self.add(
            Rank::Path,
            first.map(|message| {
                Step::message(run, message, None).with_suffix(" (its first since it was replaced)")
            }),
        );
        if has_exited {
            let last = run.traffic.arrivals(party, 0, *at_us).rev().take(BEFORE_EXIT_MAX);
            self.add(
                Rank::Background,
                last.map(|message| Step::message(run, message, None).with_suffix(" (possibly unrelated)")),
            );
        }
        if has_exited && !run.has_programs {
            self.add(
                Rank::Context,
                run.elections(0, *at_us).rev().take(BEFORE_EXIT_MAX).map(|change| Step::role(run, change)),
            );
        }
    }

    /// Adds the first error of each kind on each file and boot, the first hung fsync, and what a power loss discarded.
    fn add_disk_events(&mut self, is_complete: bool) {
        let (run, mut errors, mut seen) = (self.run, Vec::new(), BTreeSet::new());
        let to_us = if self.failure.write.is_some() { self.to_us } else { self.failure.at_us() };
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
        self.add(Rank::Path, abridged(errors, 2 * CONTEXT_MAX, "disk errors"));
        let hung = run.spans(0, to_us).find(|span| span.is_hung_sync() && span.end_us() >= self.from_us);
        self.add(Rank::Context, hung.map(|span| Step::event(run, span.event)));
        // The paths of programs show what their files have lost, but those of Rust systems are not searched.
        let is_traced =
            run.has_programs && (self.failure.write.is_some() || self.failure.assertion.is_some());
        let shows_loss = self
            .steps
            .iter()
            .any(|(_, step)| matches!(&step.claim, Claim::Server(event) if event.what.is_loss()));
        if !is_complete && !is_traced && !shows_loss && !self.failure.is_internal() {
            self.add(Rank::Context, self.lost_changes().into_iter().map(|event| Step::event(run, event)));
        }
    }

    /// Returns the changes that one power loss in the period discarded: the first after a missed write, or else the last.
    fn lost_changes(&self) -> Vec<&'a ServerEvent> {
        let (run, violation) = (self.run, self.failure.violation);
        // A loss is timestamped with the simulation step at whose end the power fails.
        let mut losses: Vec<_> = run
            .events(self.from_us.saturating_sub(STEP_US), self.to_us)
            .filter(|event| event.what.is_loss())
            .collect();
        // If the failing program lost data itself, other servers' losses would only mislead.
        let is_own = |event: &&ServerEvent| {
            self.hypothesis.party.is_empty() || self.hypothesis.party == run.server_of(event)
        };
        if violation.is(ViolationKind::Exit) || run.has_programs && losses.iter().any(is_own) {
            losses.retain(is_own);
        }
        let is_after_write = self.failure.missed.is_some() || self.failure.write.is_some();
        let chosen = if is_after_write { losses.first() } else { losses.last() }
            .map(|event| (event.time_us, event.server));
        losses.retain(|event| Some((event.time_us, event.server)) == chosen);
        // The server's last log lines may mention the missing file.
        losses.sort_shared_by_key(|event| {
            !matches!(&event.what, ServerEventKind::Lost(loss) if loss.name().is_some_and(|path| names_file(&violation.message, path)))
        });
        losses.truncate(LOSSES_MAX);
        losses
    }

    /// Adds a few log lines that are peculiar to this run. The rule for an exit has shown its own.
    fn add_unusual_lines(&mut self, passing: Option<&RunResult>) {
        let (run, failure) = (self.run, self.failure);
        if failure.exit().is_some() || !failure.is_hang() && self.hypothesis.kind.is_local() {
            return;
        }
        let times = || self.steps.iter().map(|(_, step)| step.at_us);
        let from_us =
            times().min().max(failure.missed.map(|(write, _)| write.invoked_us)).unwrap_or(u64::MAX);
        // The reason for a hang may be logged at any later time, and its log is the only clue.
        let to_us = if failure.is_hang() { u64::MAX } else { failure.at_us() };
        let rank = if failure.write.is_none() { Rank::Path } else { Rank::Context };
        let lines = run.unusual_lines((from_us, to_us), &self.hypothesis.party, passing);
        self.add(rank, lines.iter().take(LINES_MAX).map(|line| Step::log(run, line)));
    }
}

fn completion(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Option<Step> {
    let has_result = operation.success.is_some_and(|at| !run.outcome.lines[at].value.is_null());
    let outcome = match (operation.ending, &operation.result) {
        (Ending::Answered, Some(result)) if has_result => format!("returns {result}"),
        (Ending::Answered, _) => "succeeds".into(),
        (Ending::Failed, _) => "fails".into(),
        (Ending::Unknown, _) => "ends with an unknown outcome".into(),
    };
    let function = &run.outcome.lines[operation.invocation].f;
    Step::ends(operation, format!("{function} of client {} {outcome}", operation.client))
}

/// Returns a step that marks the first checkpoint from which every tried continuation failed.
fn point_of_no_return(all: &[BranchResults]) -> Option<Step> {
    let first = all.iter().position(|futures| futures.failing == futures.runs)?;
    let BranchResults { from_ms, runs, .. } = all[first];
    let before = all[..first]
        .last()
        .map(|last| format!("; from {} ms, {} of {}", last.from_ms, last.failing, last.runs));
    let text = format!(
        "point of no return: {runs} of {runs} runs fail when resumed from here with new timing and no \
         further faults"
    );
    Some(Step::summary(from_ms.saturating_mul(1_000), text + &before.unwrap_or_default()))
}
