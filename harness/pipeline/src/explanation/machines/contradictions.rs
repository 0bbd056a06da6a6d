//! Shows the log lines that contradict each other, and what happened to their servers in between.

use squall_engine::facts::{Finding, QuotedLine, ServerEvent, ServerEventKind, without_colours};

use super::{Failure, SHOWN_MAX};
use crate::explanation::cause::Cause;
use crate::explanation::step::Step;

/// Returns the two lines of a violation that the servers' logs prove.
pub(super) fn quoted_lines<'a>(failure: &Failure<'a>) -> Option<&'a [QuotedLine; 2]> {
    failure.run.outcome.findings.0.iter().find_map(|finding| match finding {
        Finding::Contradiction { kind, lines } if *kind == failure.violation.kind => Some(lines),
        _ => None,
    })
}

/// Returns what the trace shows about a violation inside the servers, which no operation of a client is part of.
pub(super) fn observation(failure: &Failure<'_>) -> Cause {
    let (run, events) = (failure.run, &failure.run.outcome.node_events);
    let Some([earlier, later]) = quoted_lines(failure) else {
        return Cause::new(String::new(), String::new(), run.outcome.simulated_us);
    };
    let logged = |quoted: &QuotedLine| {
        events.iter().find(|event| {
            let ServerEventKind::Output { line, .. } = &event.what else { return false };
            (event.server, event.time_us / 1_000) == (quoted.server, quoted.time_us / 1_000)
                && without_colours(line).starts_with(&quoted.text)
        })
    };
    let is_between = |event: &&ServerEvent| (earlier.time_us..=later.time_us).contains(&event.time_us);
    let crashes =
        events.iter().filter(is_between).filter(|event| event.what.is_crash()).rev().take(SHOWN_MAX);
    let mut cause = Cause::new(run.outcome.nodes[later.server].clone(), String::new(), later.time_us);
    cause.steps = logged(earlier)
        .into_iter()
        .chain(crashes)
        .chain(logged(later))
        .map(|event| Step::event(run, event))
        .collect();
    cause
}
