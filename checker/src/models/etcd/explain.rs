//! Turns a dead end of the etcd search into a violation message.

use super::CheckFailure;
use super::facts::Fact;
use super::schedule::{Gap, Schedule, Step};
use super::store::Contradiction;
use crate::history::OpId;
use crate::phrases::brief;
use crate::verdict::ViolationKind;

/// The maximum number of possible values of a key that a message lists.
const LISTED_MAX: usize = 2;

/// The schedule step at which the search got stuck, and the contradiction found there. The contradiction is `None` for
/// a revision gap that no write can fill.
pub(super) type DeadEnd = (usize, Option<Contradiction>);

/// Builds a violation from the contradiction that stopped the search. The message starts with `preface`.
pub(super) fn explain(
    schedule: &Schedule<'_>,
    (index, contradiction): DeadEnd,
    preface: &str,
) -> CheckFailure {
    let history = schedule.history;
    let (id, revision) = match &schedule.steps[index] {
        Step::Request { id, revision, .. } => (*id, revision),
        Step::Gap(gap) => return explain_gap(schedule, gap, preface),
    };
    let mut witness = Vec::new();
    let state = match contradiction.expect("a request ends a search only by a contradiction") {
        Contradiction::Key(key, contents) => {
            let words =
                contents.iter().map(|entry| entry.as_ref().map_or("absent".to_owned(), ToString::to_string));
            let mut words = words.take(LISTED_MAX).collect::<Vec<_>>().join(" or ");
            if contents.len() > LISTED_MAX {
                words += &format!(" or one of {} other values", contents.len() - LISTED_MAX);
            }
            let writer = last_writer(schedule, index, &key);
            witness.extend(writer);
            let cause =
                writer.map(|writer| format!("; its last acknowledged write is {}", history.by(writer)));
            format!("the key {} is {words}{}", brief(&format!("{key:?}")), cause.unwrap_or_default())
        }
        Contradiction::Count(least, most) if least == most => {
            format!("the number of keys in the range is {least}")
        }
        Contradiction::Count(least, most) => format!("the range has {least} to {most} keys"),
        Contradiction::Conditions => "all its conditions are true".to_owned(),
        Contradiction::Lease(lease) => format!("the lease {lease} does not exist"),
    };
    let message = format!("{preface}{} is inconsistent with revision {revision}: {state}", history.by(id));
    CheckFailure::invalid(ViolationKind::WrongResponse, message, witness.into_iter().chain([id]))
}

fn explain_gap(schedule: &Schedule<'_>, gap: &Gap<'_>, preface: &str) -> CheckFailure {
    let (revision, by) = (gap.revision, |id| schedule.history.by(id));
    let Some((key, _, reader)) = gap.pins.first() else {
        let message = format!(
            "{preface}no write can have created revision {revision}, which {} has passed",
            by(gap.deadline.1)
        );
        return CheckFailure::invalid(ViolationKind::Phantom, message, [gap.deadline.1]);
    };
    let message = format!(
        "{preface}{} shows {} with revision {revision}, but no write can have created it",
        by(*reader),
        brief(&format!("{key:?}"))
    );
    let suppliers =
        schedule.candidates.iter().filter(|it| it.branches.iter().any(|branch| gap.is_supplied_by(branch)));
    let readers = gap.pins.iter().map(|(.., reader)| *reader);
    CheckFailure::invalid(
        ViolationKind::Phantom,
        message,
        readers.chain(suppliers.take(1).map(|candidate| candidate.id)).chain([*reader]),
    )
}

/// Returns the last completed request that wrote `key` before step `before`.
fn last_writer(schedule: &Schedule<'_>, before: usize, key: &str) -> Option<OpId> {
    let writes = |fact: &Fact| fact.writes() && fact.key().is_some_and(|written| **written == *key);
    schedule.steps[..before].iter().rev().find_map(|step| match step {
        Step::Request { id, facts, .. } => facts.iter().any(writes).then_some(*id),
        Step::Gap(_) => None,
    })
}
