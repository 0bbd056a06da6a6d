//! Rules about a failed assertion or test command.
//!
//! Squall does not know what the assertion means. These rules point out what is suspicious in any application: an id
//! that a power loss has erased or a request has overwritten, a repeated action, a lost job and a silent worker.

use std::collections::BTreeMap;

use squall_checker::SharedSort;
use squall_engine::facts::{TraceEvent, TraceStep, traceable};
use squall_engine::nemesis::Family;
use squall_engine::trial::FaultEpisode;
use squall_model::machine::path_pattern;
use squall_report::Stage;

use crate::claims::Claim;
use crate::explanation::facts::assertion::{FailedAssertion, ids_of};
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::logs::raw_line;
use crate::explanation::facts::path::{Fact, Path, Place};
use crate::explanation::facts::traffic::{commands, excerpt, quote_around, segment, values};
use crate::explanation::facts::{RecordedOperation, RecordedRun, is_boot};
use crate::explanation::fault_in_words;
use crate::explanation::hypothesis::{Culprit, Hypothesis, Kind, Suspects};
use crate::explanation::statement::{Statement, say};
use crate::explanation::step::Step;
use crate::explanation::words::after;
use crate::observed::log_line::readable;

/// The maximum number of lost changes to show, and how long after them a removal may be part of the recovery.
const LOSSES_MAX: usize = 3;
const RECOVERY_US: u64 = 5_000_000;
/// The function that runs a whole test command, and the number of words of its output that name a group.
const WHOLE_SUITE: &str = "suite";
const OUTPUT_WORDS_MAX: usize = 12;

/// Narrows the suspects of a hypothesis. Lost data is one only if a file has lost an id, or if files do not show it.
pub(super) fn compatible_suspects(
    assertion: &FailedAssertion<'_>,
    paths: &[Path<'_>],
    own: Suspects,
) -> Suspects {
    let is_kept = |path: &Path<'_>| {
        path.facts.iter().any(|fact| fact.stage == Stage::Written) && !path.facts.iter().any(Fact::is_removal)
    };
    if own != Suspects::All || assertion.is_command {
        own
    } else if !paths.is_empty() && paths.iter().all(is_kept) {
        Suspects::None
    } else {
        Suspects::LostData
    }
}

/// Identifies the failure of a test command whose tests have no names by its output, with `*` for each number. Its end is
/// readable but may be a mere count of tests, so a checksum stands for the rest.
pub(super) fn output_of_suite(failure: &Failure<'_>) -> Option<Culprit> {
    let function = &failure.run.outcome.lines[failure.assertion.as_ref()?.check.invocation].f;
    if function != WHOLE_SUITE {
        return None;
    }
    let masked = path_pattern(&failure.violation.message);
    let words: Vec<&str> = masked.split_whitespace().collect();
    let (start, end) = words.split_at(words.len().saturating_sub(OUTPUT_WORDS_MAX));
    Some(Culprit::Message(match start {
        [] => end.join(" "),
        _ => format!("[{:08x}] {}", crc32fast::hash(start.join(" ").as_bytes()), end.join(" ")),
    }))
}

fn is_request(message: &TraceEvent) -> bool {
    segment(message).is_some_and(|segment| !segment.is_reply)
}

/// Detects a power loss after which an id left a node's files for good, at once or during the recovery.
pub(super) fn loss(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, id, actions) = (assertion.run, &path.id.text, path.actions());
    if run.outcome.fails_without_loss {
        return None;
    }
    actions.iter().filter(|gone| gone.is_removal()).find_map(|gone| {
        let (node, file) = (gone.node, gone.file()?);
        let stored = actions.iter().rfind(|other| other.node == node && !other.is_removal())?;
        let events =
            run.events_of(node, stored.at_us.max(gone.at_us.saturating_sub(RECOVERY_US)), gone.at_us);
        let losses: Vec<_> = events.filter(|event| event.what.is_loss()).take(LOSSES_MAX).collect();
        let lost_us = losses.first()?.time_us;
        let sentence = if gone.stage == Stage::Lost {
            say!("{node} lost {id} from {file} in a power loss")
        } else {
            say!("{node} removed {id} from {file} {} a power loss", after(lost_us, gone.at_us))
                .citing(losses.into_iter().map(|event| Step::event(run, event)))
        };
        let crash = run.crash(node, lost_us, lost_us).map(|crash| Step::crash(run, crash));
        let sentence = sentence.citing(crash).citing([Step::fact(run, path, gone, assertion.check)]);
        Some(Hypothesis::new(Kind::Unnamed, (node, lost_us), sentence).suspecting(Suspects::LostData))
    })
}

/// One command of a request, split at its first id.
struct Command<'a> {
    message: &'a TraceEvent,
    text: &'a str,
    /// The text before the first id, which holds the verb and the key: `SET cart [`.
    prefix: &'a str,
    ids: Vec<u32>,
}

impl<'a> Command<'a> {
    fn new(message: &'a TraceEvent, text: &'a str) -> Option<Self> {
        let ids = traceable::find(text.as_bytes());
        let prefix = &text[..ids.iter().filter_map(|id| text.find(&id.to_string())).min()?];
        Some(Self { message, text, prefix, ids })
    }
}

/// Detects a command that resembles the last one with the id but lacks it, after which the id is never returned.
pub(super) fn overwrite(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, to_us, id) = (assertion.run, assertion.failed_us(), &path.id);
    let messages = |what| run.traffic.between_servers(0, to_us).filter(move |one| one.what == what);
    let mut requests: Vec<Command<'_>> = Vec::new();
    for message in messages(TraceStep::Receive).filter(|one| is_request(one)) {
        requests.extend(commands(message).into_iter().filter_map(|text| Command::new(message, text)));
    }
    let last = requests.iter().rposition(|one| id.is_in(one.text))?;
    let (stored, store) = (&requests[last], &requests[last].message.node);
    let is_similar = |one: &&Command<'_>| one.message.node == *store && one.prefix == stored.prefix;
    let next = requests[last + 1..].iter().find(is_similar)?;
    let at_us = next.message.time;
    let replies: Vec<_> =
        messages(TraceStep::Send).filter(|one| one.node == *store && one.time > at_us).collect();
    // A queue gets similar requests too, but each has one id, which is handed out once.
    let is_register = requests.iter().filter(is_similar).any(|one| one.ids.len() > 1)
        || replies.iter().filter(|one| *values(one) == next.ids).count() > 1;
    let has_crashed = run.crash(store, stored.message.time, at_us).is_some();
    if !is_register || has_crashed || replies.iter().any(|one| id.is_in_message(one)) {
        return None;
    }
    let (writer, first_writer, id) = (next.message.peer.as_ref()?, stored.message.peer.as_ref()?, &id.text);
    let (quote, later) = (quote_around(next.text, None), after(stored.message.time, at_us));
    let sentence = say!(
        "{writer} apparently overwrote {id}: {store} received \"{quote}\" from it {later} a similar request with {id} from \
         {first_writer}, and sent {id} to no server afterwards"
    );
    let sentence =
        sentence.claiming(at_us, Claim::Silent { node: store.clone(), id: Some(id.clone()), to_us }).citing(
            [Step::message(run, stored.message, Some(id.clone())), Step::message(run, next.message, None)],
        );
    let fault = run.faults(0, at_us).rfind(|fault| fault.targets.contains(writer));
    Some(
        Hypothesis::new(Kind::Unnamed, (writer, at_us), sentence)
            .with_details(fault.map(|fault| Step::fault(run, fault))),
    )
}

/// Returns the receiver and the text of a request that is recorded in full, or the text of a log line.
fn action<'a>(fact: &Fact<'a>) -> Option<(Option<&'a str>, String)> {
    match fact.place {
        Place::Log(event) => Some((None, readable(raw_line(event)?))),
        Place::Message(message) if segment(message).is_none_or(|segment| !segment.is_reply) => {
            let whole = excerpt(message).filter(|excerpt| !excerpt.is_cut)?;
            Some((message.peer.as_deref(), whole.text.trim_matches('·').into()))
        }
        _ => None,
    }
}

/// Detects a log line or a request that occurred twice, although only one operation had its id.
pub(super) fn repetition(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, check, id) = (assertion.run, assertion.check, &path.id);
    if assertion.shown().chain([check]).filter(|one| ids_of(run, one).contains(id)).count() > 1 {
        return None;
    }
    // A check may ask about the id as often as it runs.
    let is_during_check = |fact: &Fact<'_>| {
        let mut checks = run.operations.iter().filter(|one| one.call == check.call);
        checks.any(|one| one.invoked_us <= fact.at_us && Some(fact.at_us) <= one.ended_us)
    };
    let (mut earlier, mut repeats) = (BTreeMap::new(), Vec::new());
    for second in path.actions() {
        if let Some(action) = action(second)
            && let Some(first) = earlier.insert(action.clone(), second)
            && !(is_during_check(first) && is_during_check(second))
        {
            repeats.push((first, second, action, run.crash(first.node, first.at_us, second.at_us)));
        }
    }
    // A repetition across a crash is the most telling, and a log line says more than a request.
    let (first, second, (receiver, text), crash) = repeats
        .into_iter()
        .min_by_key(|(_, _, (receiver, _), crash)| (crash.is_none(), receiver.is_some()))?;
    let quote = quote_around(&text, Some(&id.text));
    let action =
        receiver.map_or_else(|| format!("logged \"{quote}\""), |to| format!("sent \"{quote}\" to {to}"));
    let (node, first_ms, second_ms) = (first.node, first.at_us / 1_000, second.at_us / 1_000);
    let crashed = crash.map(|crash| say!(", crashed").citing([Step::crash(run, crash)]));
    let other = if second.node == node { String::new() } else { format!(" {}", second.node) };
    let sentence =
        say!("{node} {action} at {first_ms} ms{}, and{other} did so again at {second_ms} ms", crashed)
            .claiming(second.at_us, Claim::Repeats { id: id.text.clone(), first_us: first.at_us })
            .citing([first, second].map(|fact| Step::fact(run, path, fact, check)));
    Some(Hypothesis::new(Kind::Unnamed, (second.node, second.at_us), sentence).suspecting(Suspects::None))
}

/// The last message between servers that has an id, if its receiver has not stored the id since.
struct Handover<'p> {
    fact: &'p Fact<'p>,
    message: &'p TraceEvent,
    receiver: &'p str,
}

impl<'p> Handover<'p> {
    fn find(assertion: &FailedAssertion<'_>, path: &'p Path<'p>) -> Option<Self> {
        let fact = path.actions().into_iter().rfind(|one| one.stage == Stage::Sent)?;
        let message = fact.message()?;
        let receiver = message.peer.as_deref()?;
        let mut facts = path.on(receiver, assertion.failed_us());
        let is_stored = facts.any(|one| one.stage == Stage::Written && one.at_us >= fact.at_us);
        (!is_stored).then_some(Self { fact, message, receiver })
    }

    /// Completes a clause about the message with the fact that it is the last one.
    fn sentence(&self, assertion: &FailedAssertion<'_>, path: &Path<'_>, clause: Statement) -> Statement {
        let (node, id) = (self.receiver.into(), Some(path.id.text.clone()));
        say!("{}, and no later message between servers has that id", clause)
            .claiming(self.fact.at_us, Claim::Silent { node, id, to_us: assertion.failed_us() })
            .citing([Step::fact(assertion.run, path, self.fact, assertion.check)])
    }

    /// Returns the fault that dropped the message or else, among those on the receiver or the whole network that were
    /// active from then until `to_us`, the one that began nearest to it.
    fn fault<'a>(&self, run: &RecordedRun<'a>, to_us: u64) -> Option<&'a FaultEpisode> {
        let (sent_us, is_dropped) = (self.fact.at_us, self.message.arrivals.is_empty());
        let faults = run.faults(sent_us, to_us).filter(|fault| {
            if is_dropped {
                return self.message.faults.contains(&fault.id);
            }
            fault.effective > 0
                && (fault.targets.is_empty() || fault.targets.iter().any(|own| own == self.receiver))
        });
        faults.min_by_key(|fault| fault.start_us.abs_diff(sent_us))
    }
}

/// Detects a server that was down when it was sent the last message with the id, or that crashed afterwards.
pub(super) fn crashed_holder(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, id, handover) = (assertion.run, &path.id.text, Handover::find(assertion, path)?);
    let (sender, holder, sent_us) = (handover.fact.node, handover.receiver, handover.fact.at_us);
    let switch = run
        .events_of(holder, 0, sent_us.saturating_sub(1))
        .rfind(|event| is_boot(event) || event.what.is_crash());
    let earlier_crash = switch.filter(|event| event.what.is_crash());
    let crash = earlier_crash.or_else(|| run.crash(holder, sent_us, assertion.failed_us()))?;
    let fate = if earlier_crash.is_some() {
        "was down when".into()
    } else if handover.message.arrivals.is_empty() {
        return None;
    } else {
        format!("crashed {}", after(sent_us, crash.time_us))
    };
    let clause = say!("{holder} {fate} {sender} sent it {id}").citing([Step::crash(run, crash)]);
    let mut hypothesis =
        Hypothesis::new(Kind::Unnamed, (holder, sent_us), handover.sentence(assertion, path, clause));
    // The job may have been lost long before the crash.
    if let Some(fault) = handover.fault(run, crash.time_us).filter(|fault| fault.start_us >= sent_us) {
        let (later, words) =
            (after(sent_us, run.outcome.acting_times(fault).0), fault_in_words(fault, &run.outcome.nodes));
        let sentence = say!("before that crash, a fault began {later} the message: {words}");
        hypothesis.sentences.push(sentence.citing([Step::fault(run, fault)]));
    }
    Some(hypothesis)
}

/// Names the server that last had the id, if a fault of any kind hit that server or its message.
pub(super) fn last_holder(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, id, handover) = (assertion.run, &path.id.text, Handover::find(assertion, path)?);
    let (sender, receiver, sent_us) = (handover.fact.node, handover.receiver, handover.fact.at_us);
    let fault = handover.fault(run, assertion.failed_us())?;
    let (sent_ms, fault_ms) = (sent_us / 1_000, run.outcome.acting_times(fault).0 / 1_000);
    let (holder, clause, lead) = if handover.message.arrivals.is_empty() {
        let clause = say!("{sender} sent {id} to {receiver} at {sent_ms} ms, but the message was dropped");
        (sender, clause, "the fault that hit it".into())
    } else {
        let clause = say!("{receiver} was sent {id} by {sender} at {sent_ms} ms");
        (receiver, clause, format!("the nearest fault on {receiver} or the whole network"))
    };
    let words = fault_in_words(fault, &run.outcome.nodes);
    let sentence = say!("{lead} began at {fault_ms} ms: {words}").citing([Step::fault(run, fault)]);
    let mut hypothesis =
        Hypothesis::new(Kind::Unnamed, (holder, sent_us), handover.sentence(assertion, path, clause));
    hypothesis.sentences.push(sentence);
    Some(hypothesis.inconclusive())
}

/// Detects a server that never got the id, and whose requests to other servers ended around the time of an outage.
pub(super) fn silent_worker(assertion: &FailedAssertion<'_>, path: &Path<'_>) -> Option<Hypothesis> {
    let (run, to_us, actions) = (assertion.run, assertion.failed_us(), path.actions());
    let mut silent = Vec::new();
    for node in run.outcome.nodes.iter().filter(|node| actions.iter().all(|one| one.node != **node)) {
        let mut messages = run.traffic.between_servers(0, to_us);
        let last = messages.rfind(|one| one.what == TraceStep::Send && one.node == *node);
        let Some(last) = last.filter(|last| is_request(last)) else { continue };
        let outages = run
            .faults(last.time, to_us)
            .filter(|fault| matches!(fault.family, Family::Process | Family::Partition));
        if let Some(fault) = outages.min_by_key(|fault| fault.start_us.abs_diff(last.time)) {
            silent.push((node, last, fault, run.last_line(node, 0, to_us).map(|line| Step::log(run, &line))));
        }
    }
    let (node, last, fault, line) =
        silent.into_iter().max_by_key(|(.., line)| line.as_ref().map(|line| line.at_us))?;
    let (last_ms, fault_ms, outage) = (
        last.time / 1_000,
        run.outcome.acting_times(fault).0 / 1_000,
        fault_in_words(fault, &run.outcome.nodes),
    );
    let sentence = say!("{node} sent no data to other servers after {last_ms} ms. The nearest outage began at {fault_ms} ms: {outage}")
        .claiming(last.time, Claim::Silent { node: node.clone(), id: None, to_us })
        .citing([Step::message(run, last, None), Step::fault(run, fault)]);
    let at_us = line.as_ref().map_or(last.time, |line| line.at_us);
    Some(Hypothesis::new(Kind::Unnamed, (node, at_us), sentence).with_details(line))
}

/// Says only whether calls with the traced ids overlapped. If the failed call has such an id, it must be one of them.
pub(super) fn unexplained_assertion(failure: &Failure<'_>) -> Option<Hypothesis> {
    let assertion = failure.assertion.as_ref()?;
    let (run, check) = (assertion.run, assertion.check);
    let mut hypothesis = Hypothesis::unexplained("", assertion.failed_us());
    if assertion.ids.is_empty() && !assertion.is_command && output_of_suite(failure).is_none() {
        hypothesis.sentences.push(say!("the assertion mentions no id that could be traced"));
    }
    let mut calls: Vec<_> =
        assertion.operations_with_ids().into_iter().map(|index| &run.operations[index]).collect();
    calls.retain(|call| call.success.is_some());
    calls.sort_shared_by_key(|call| call.invoked_us);
    let overlap = |pair: &[&RecordedOperation; 2]| {
        Some(pair[1].invoked_us) < pair[0].ended_us && Some(pair[0].invoked_us) < pair[1].ended_us
    };
    let pair = if ids_of(run, check).is_empty() {
        calls.windows(2).map(|pair| [pair[0], pair[1]]).find(overlap)
    } else {
        calls.iter().map(|call| [*call, check]).rfind(overlap)
    };
    if let Some(pair) = pair {
        let [one, other] =
            pair.map(|call| format!("{} of client {}", run.outcome.lines[call.invocation].f, call.client));
        hypothesis
            .sentences
            .push(say!("the calls {one} and {other} overlapped").citing(pair.map(Step::calls)));
    }
    Some(hypothesis)
}
