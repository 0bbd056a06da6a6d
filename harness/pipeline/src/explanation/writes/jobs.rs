//! Observations about the usual failures of locks and queues: an overwritten value, a lost job and a silent worker.

use squall_engine::facts::{ServerEventKind, TraceEvent, TraceStep};
use squall_engine::nemesis::Family;

use super::ids::{Action, Appearance, Id};
use super::{after, events_of};
use crate::claims::Claim;
use crate::explanation::cause::Cause;
use crate::explanation::record::{RecordedRun, STEP_US};
use crate::explanation::step::Step;
use crate::explanation::traffic::{payload_text, quote, segment, values};
use crate::explanation::{fault_in_words, logs};

/// How long after it has received a job a worker may still be working on it, in microseconds.
const WORK_US_MAX: u64 = 5_000_000;

fn is_request(message: &TraceEvent) -> bool {
    segment(message).is_some_and(|segment| !segment.is_reply)
}

/// Returns the text before a message's first id, which holds its command and key: `SET cart [`.
fn command(message: &TraceEvent) -> Option<&str> {
    let text = payload_text(message);
    Some(&text[..values(message).iter().filter_map(|value| text.find(&value.to_string())).min()?])
}

/// Detects a request that resembles the last one with the id but lacks it, after which the id is never returned.
pub(super) fn overwrite(run: &RecordedRun<'_>, id: &Id, to_us: u64) -> Option<Cause> {
    let messages = |what| run.traffic.between_servers(0, to_us).filter(move |one| one.what == what);
    let requests: Vec<_> = messages(TraceStep::Receive).filter(|one| is_request(one)).collect();
    let last = requests.iter().rposition(|one| id.is_in_message(one))?;
    let (stored, prefix) = (requests[last], command(requests[last])?);
    let is_similar = |one: &&&TraceEvent| one.node == stored.node && command(one) == Some(prefix);
    let next = *requests[last + 1..].iter().find(is_similar)?;
    let replies: Vec<_> =
        messages(TraceStep::Send).filter(|one| one.node == stored.node && one.time > next.time).collect();
    // A queue gets similar requests too, but each has one id, which is handed out once.
    let is_register = requests.iter().filter(is_similar).any(|one| values(one).len() > 1)
        || replies.iter().filter(|one| values(one) == values(next)).count() > 1;
    if !is_register || replies.iter().any(|one| id.is_in_message(one)) {
        return None;
    }
    let (store, writer, id) = (&stored.node, next.peer.as_ref()?, &id.text);
    run.claim(next.time, Claim::Silent { node: store.clone(), id: Some(id.clone()), to_us });
    let text = format!(
        "{writer} apparently overwrote {id}: {store} received \"{}\" from it {} a similar request with {id} from {}, \
         and sent {id} to no server afterwards",
        quote(next, None),
        after(stored.time, next.time),
        stored.peer.as_ref()?
    );
    let mut cause = Cause::new(writer.clone(), text, next.time).shown_by(Step::message(run, next, None));
    let fault = run.faults(0, next.time).rfind(|fault| fault.targets.contains(writer));
    cause.steps.extend(fault.map(|fault| Step::fault(run, fault)));
    Some(cause)
}

/// Detects a server that was down, or soon crashed, when it was sent the last message with the id.
pub(super) fn last_holder(
    run: &RecordedRun<'_>,
    id: &Id,
    path: &[Appearance<'_>],
    to_us: u64,
) -> Option<Cause> {
    let last = path.iter().rfind(|one| matches!(one.action, Action::Sends { .. }))?;
    let (Action::Sends { to: holder, .. }, sent_us) = (last.action, last.step.at_us) else { return None };
    let switch = events_of(run.outcome, holder, 0, sent_us.saturating_sub(1))
        .rfind(|event| matches!(event.what, ServerEventKind::Boot { .. } | ServerEventKind::Crash { .. }));
    let later = events_of(run.outcome, holder, sent_us, to_us.min(sent_us + WORK_US_MAX));
    let crash = switch.into_iter().chain(later).find(|event| event.what.is_crash())?;
    if path.iter().any(|one| one.node == holder && one.is_write() && one.step.at_us >= sent_us) {
        return None;
    }
    run.claim(sent_us, Claim::Silent { node: holder.into(), id: Some(id.text.clone()), to_us });
    let fate = if crash.time_us < sent_us {
        "was down when".into()
    } else {
        format!("crashed {}", after(sent_us, crash.time_us))
    };
    let text = format!(
        "{holder} {fate} {} sent it {}, and no later message between servers has that id",
        last.node, id.text
    );
    let fault = run.faults(0, crash.time_us + STEP_US).rfind(|fault| fault.start_us >= crash.time_us);
    let crash = fault.map_or_else(|| Step::event(run, crash), |fault| Step::fault(run, fault));
    Some(Cause::new(holder.into(), text, sent_us).shown_by(last.step.clone()).shown_by(crash))
}

/// Detects a server that never got the id, and whose requests to other servers ended around the time of an outage.
pub(super) fn silent_worker(run: &RecordedRun<'_>, path: &[Appearance<'_>], to_us: u64) -> Option<Cause> {
    let silent =
        run.outcome.nodes.iter().filter(|node| path.iter().all(|one| one.node != **node)).filter_map(
            |node| {
                let mut sent = run
                    .traffic
                    .between_servers(0, to_us)
                    .filter(|one| one.what == TraceStep::Send && one.node == *node);
                let last = sent.next_back().filter(|last| is_request(last))?;
                let outages = run
                    .faults(last.time, to_us)
                    .filter(|fault| matches!(fault.family, Family::Process | Family::Partition));
                let fault = outages.min_by_key(|fault| fault.start_us.abs_diff(last.time))?;
                Some((node, last, fault, logs::last_line(run, node, 0, to_us)))
            },
        );
    let (node, last, fault, line) = silent.max_by_key(|(.., line)| line.as_ref().map(|line| line.at_us))?;
    run.claim(last.time, Claim::Silent { node: node.clone(), id: None, to_us });
    let text = format!(
        "{node} sent no data to other servers after {} ms. The nearest outage began at {} ms: {}",
        last.time / 1_000,
        fault.start_us / 1_000,
        fault_in_words(fault, &run.outcome.nodes)
    );
    let at_us = line.as_ref().map_or(last.time, |line| line.at_us);
    let steps = [Step::message(run, last, None), Step::fault(run, fault)].into_iter().chain(line).collect();
    Some(Cause { steps, ..Cause::new(node.clone(), text, at_us) })
}
