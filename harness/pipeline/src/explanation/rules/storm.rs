//! The rule about a message storm, which shows one whole exchange of its loop.

use squall_checker::ViolationKind;
use squall_engine::facts::{TraceEvent, TraceStep};

use crate::explanation::facts::RecordedRun;
use crate::explanation::facts::failure::Failure;
use crate::explanation::facts::traffic::REACTION_US_MAX;
use crate::explanation::hypothesis::{Hypothesis, Kind};
use crate::explanation::statement::say;
use crate::explanation::step::Step;
use crate::explanation::words::listed;

/// The number of the last messages among which the busiest link is sought.
const LATEST: usize = 200;
/// The number of messages after which an exchange is cut off.
const EXCHANGE_MAX: usize = 6;

/// Follows the storm's last message back to an earlier one on the same link.
pub(super) fn exchange(failure: &Failure<'_>) -> Option<Hypothesis> {
    let run = if failure.violation.is(ViolationKind::Storm) { failure.run } else { return None };
    let last = last_on_busiest_link(run)?;
    let mut exchange = vec![last];
    while exchange.len() < EXCHANGE_MAX
        && let Some(earlier) = arrival_before(run, exchange[0])
    {
        exchange.insert(0, earlier);
        if is_on_same_link(earlier, last) {
            break;
        }
    }
    let steps = exchange.iter().map(|arrival| Step::message(run, arrival, None));
    let (sender, receiver) = (last.peer.as_ref()?, &last.node);
    let sentence = if exchange.len() > 1 && is_on_same_link(exchange[0], last) {
        let servers: Vec<_> = exchange[1..].iter().map(|arrival| arrival.node.as_str()).collect();
        say!("the last steps show one round of the messages between {}", listed(&servers))
    } else if exchange.len() == 1 {
        say!("the last step is the last message from {sender} to {receiver}")
    } else {
        say!("the last steps lead to the last message from {sender} to {receiver}")
    };
    Some(Hypothesis::new(Kind::Unnamed, (sender, last.time), sentence.citing(steps)).inconclusive())
}

fn is_on_same_link(one: &TraceEvent, other: &TraceEvent) -> bool {
    (&one.node, &one.peer) == (&other.node, &other.peer)
}

fn last_on_busiest_link<'a>(run: &RecordedRun<'a>) -> Option<&'a TraceEvent> {
    let arrivals = run.traffic.between_servers(0, u64::MAX).filter(|entry| entry.what == TraceStep::Receive);
    let latest: Vec<_> = arrivals.rev().take(LATEST).collect();
    let count = |one: &&TraceEvent| latest.iter().filter(|other| is_on_same_link(one, other)).count();
    latest.iter().rev().copied().max_by_key(count)
}

/// Returns the last message that a server had received shortly before it sent the one that has arrived.
fn arrival_before<'a>(run: &RecordedRun<'a>, arrival: &TraceEvent) -> Option<&'a TraceEvent> {
    let sending = run.traffic.sending(arrival)?;
    let from_us = sending.time.saturating_sub(REACTION_US_MAX);
    let mut earlier = run
        .traffic
        .between_servers(from_us, sending.time)
        .rev()
        .skip_while(|entry| !std::ptr::eq(*entry, sending));
    earlier.find(|entry| entry.what == TraceStep::Receive && entry.node == sending.node)
}
