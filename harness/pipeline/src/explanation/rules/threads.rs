//! Shows where the threads of stuck servers wait.

use std::cmp::Reverse;

use squall_checker::SharedSort;
use squall_engine::facts::{ServerEvent, ServerEventKind};
use squall_model::machine::{Awaited, WaitingThreads};

use crate::explanation::facts::RecordedRun;
use crate::explanation::hypothesis::Hypothesis;
use crate::explanation::statement::say;
use crate::explanation::step::Step;

/// The maximum number of places to show at which threads wait.
const PLACES_MAX: usize = 4;

fn waiting_threads(event: &ServerEvent) -> Option<(&ServerEvent, &WaitingThreads)> {
    if let ServerEventKind::Waiting(threads) = &event.what { Some((event, threads)) } else { None }
}

/// Adds the places at which threads are blocked, and those on the `stuck` servers that no other server has. The others are
/// typical of an idle server.
pub(super) fn with_waiting_threads(
    mut hypothesis: Hypothesis,
    run: &RecordedRun<'_>,
    stuck: &[&str],
) -> Hypothesis {
    let all: Vec<_> = run.outcome.node_events.iter().filter_map(waiting_threads).collect();
    let is_blocked = |threads: &WaitingThreads| threads.awaited <= Awaited::ChannelSend;
    let is_unique =
        |threads: &WaitingThreads| all.iter().filter(|(_, other)| other.stack == threads.stack).count() == 1;
    let first_blocked = all
        .iter()
        .filter(|(_, threads)| is_blocked(threads))
        .min_by_key(|(_, threads)| (threads.awaited, Reverse(threads.count)));
    let is_suspect = |event: &ServerEvent| {
        stuck.contains(&run.server_of(event))
            || first_blocked.is_some_and(|(own, _)| own.server == event.server)
    };
    let mut places = all.clone();
    places.retain(|(event, threads)| is_blocked(threads) || is_suspect(event) && is_unique(threads));
    places.sort_shared_by_key(|(_, threads)| (threads.awaited, Reverse(threads.count)));
    if let Some(&(event, threads)) = places.first().filter(|(_, threads)| is_blocked(threads)) {
        if hypothesis.party.is_empty() {
            let server = run.server_of(event);
            let innermost =
                WaitingThreads { stack: threads.stack.iter().take(1).cloned().collect(), ..*threads };
            hypothesis.party = server.into();
            hypothesis.sentences.push(
                say!("on {server} at the end of the run, {innermost}").citing([Step::event(run, event)]),
            );
        }
        // The holder of a lock is on the same server, and waits for something else or for another lock.
        places.retain(|(own, threads)| own.server == event.server || is_blocked(threads));
    }
    if places.len() > PLACES_MAX {
        // Many places can queue for one lock, and must leave room for its holder.
        let holder = places.iter().position(|(_, threads)| threads.awaited != Awaited::Lock);
        places.swap(PLACES_MAX - 1, holder.unwrap_or(0).max(PLACES_MAX - 1));
    }
    hypothesis.with_details(places.into_iter().take(PLACES_MAX).map(|(event, _)| Step::event(run, event)))
}
