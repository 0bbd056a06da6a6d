//! Words the header of a report: what is wrong, the evidence, and the cause.

use serde::Serialize;
use squall_checker::isolation::{Anomaly, CycleScope};
use squall_checker::{CheckKind, Verdict, Violation, ViolationKind};

use super::data::Meta;
use crate::page_data::PageData;
use crate::phrases::{capitalized, failed_check, pluralize};

/// The maximum length of a sentence that serves as a title, in characters.
const TITLE_CHARS_MAX: usize = 200;

/// The lines at the top of a report.
#[derive(Debug, Serialize)]
pub(super) struct Header {
    /// The verdict as the terminal prints it: `invalid: the history is not linearizable`.
    heading: String,
    /// What is wrong, in a few plain words.
    title: String,
    /// What was tested: `redis-server (redis.toml), 3 nodes, workload register, seed 0x1`.
    subject: String,
    /// The observation that the verdict rests on.
    evidence: String,
    /// The cause of a violation, or a sentence that says why none is given. An invariant's sentence needs neither.
    cause: Option<String>,
    /// The names and signs in the steps that a new reader may not know, each with its meaning.
    notation: Vec<(String, &'static str)>,
}

pub(super) fn header(data: &PageData) -> Header {
    let Meta { verdict, workload, mode, seed, .. } = &data.meta;
    let system = match (mode, &data.system) {
        (None, system) => system.as_deref().unwrap_or("recorded history").to_owned(),
        (Some(_), Some(system)) => format!("{system}, workload {workload}"),
        (Some(mode), None) => format!("{mode}, workload {workload}"),
    };
    let subject = seed.as_ref().map_or_else(|| system.clone(), |seed| format!("{system}, seed {seed}"));
    let Some(violation) = data.violations.first() else {
        let (title, evidence) = without_violation(&data.meta);
        let heading = format!("{verdict}: {workload}");
        return Header { heading, title: title.into(), subject, evidence, cause: None, notation: Vec::new() };
    };
    let complaint =
        data.complaint.clone().unwrap_or_else(|| format!("{workload}{}", failed_check(workload, violation)));
    let explanation = data.explanation.as_ref();
    let sentence =
        explanation.map_or_else(|| capitalized(&violation.message), |known| known.headline.clone());
    let is_breach = violation.is_from(CheckKind::Monitor) && !violation.is(ViolationKind::Exit);
    // A program's output, which such a sentence may quote, is too long for a title.
    let (title, evidence) =
        if is_breach && sentence.chars().count() <= TITLE_CHARS_MAX && !sentence.contains('\n') {
            let evidence = "This violates an invariant, which is checked after each step of a server.";
            (sentence.trim_end_matches('.').to_owned(), evidence.to_owned())
        } else {
            (title(violation, &complaint), sentence)
        };
    let cause = match explanation.and_then(|known| known.cause.clone()) {
        Some(cause) => Some(cause),
        // The title already says what the server did wrong.
        None if is_breach => None,
        None if mode.is_some() => Some("Squall has not identified the cause.".into()),
        None => {
            Some("Unknown: a history records what the clients observed, not what the servers did.".into())
        }
    };
    let heading = format!("{verdict}: {complaint}");
    Header { heading, title, subject, evidence, cause, notation: notation(data, violation) }
}

fn notation(data: &PageData, violation: &Violation) -> Vec<(String, &'static str)> {
    let key = violation.key.iter().filter(|key| !key.is_empty());
    let mut terms: Vec<_> = key.map(|key| (key.clone(), "the key in question")).collect();
    if data.has_ballots {
        terms.push(("2.n1".into(), "a ballot: election round 2, started by n1"));
        terms.push(("slot".into(), "a position in the replicated log"));
    }
    if data.meta.mode.is_none() && !data.faults.is_empty() {
        terms.push(("faults".into(), "copied from the history; servers are not drawn"));
    }
    if let Some(first) = violation.operations.first()
        && data.explanation.is_none()
    {
        let meaning =
            if violation.is_from(CheckKind::Transactions) { "a transaction" } else { "an operation" };
        terms.push((violation.name_of(*first), meaning));
        terms.push(("->".into(), "the result of a read"));
        terms.extend((!violation.edges.is_empty()).then(|| ("<".into(), "must come before")));
    }
    terms
}

/// Names a violation in plain words. `complaint` is the clause of the headline.
fn title(violation: &Violation, complaint: &str) -> String {
    let words = match (CheckKind::named(&violation.check), ViolationKind::named(&violation.kind)) {
        (Some(CheckKind::ExactlyOnce), Some(ViolationKind::Duplicated)) => "An append was applied twice",
        (_, Some(ViolationKind::Duplicated)) => "An operation took effect twice",
        (_, Some(ViolationKind::Stale)) => "A read returned stale data",
        (_, Some(ViolationKind::Lost)) => "An acknowledged write is missing",
        (_, Some(ViolationKind::LostUpdate)) => "An update was lost",
        (_, Some(ViolationKind::Reordered)) => "Operations took effect in the wrong order",
        (_, Some(ViolationKind::Phantom)) => "A read returned a value that did not exist",
        (_, Some(ViolationKind::Forked)) => "Two reads contradict each other",
        (_, Some(ViolationKind::FalseMismatch)) => "A compare-and-set failed that should have succeeded",
        (_, Some(ViolationKind::NotLinearizable)) => "No order of the operations explains their results",
        (_, Some(ViolationKind::Hang)) => "The system did not answer in time",
        (_, Some(ViolationKind::Exit)) => "A program exited",
        (Some(CheckKind::Panic), _) => "A node panicked",
        (Some(CheckKind::Transactions), _)
            if violation.kind == Anomaly::G2Item(CycleScope::Dependencies).name() =>
        {
            "Transactions missed each other's writes"
        }
        (Some(CheckKind::Transactions), _) => "Transactions were not isolated",
        // These kinds have the names that the user gave them.
        (None | Some(CheckKind::LogRule), None) if !violation.kind_repeats_check() => {
            return format!(
                "{}: {}",
                capitalized(complaint).trim_end_matches('.'),
                violation.kind_as_phrase()
            );
        }
        _ => return capitalized(complaint).trim_end_matches('.').into(),
    };
    words.into()
}

/// Returns the title and the evidence of a report that has no violation.
fn without_violation(meta: &Meta) -> (&'static str, String) {
    let counts = meta.counts;
    let operations = pluralize(
        (counts.ok as u64).saturating_add(counts.fail as u64).saturating_add(counts.info as u64),
        "operation",
    );
    let reasons =
        meta.checks.iter().filter_map(|check| Some(format!("{}: {}", check.name, check.reason.as_ref()?)));
    let reasons = reasons.collect::<Vec<_>>().join("; ");
    let reasons_or = |other: &str| capitalized(if reasons.is_empty() { other } else { &reasons });
    match meta.verdict {
        Verdict::Valid => {
            let checks = pluralize(meta.checks.len() as u64, "check");
            ("No violation was found", format!("{checks} passed on {operations}."))
        }
        Verdict::Unknown => ("The checks reached no verdict", reasons_or("a limit was reached first")),
        Verdict::Vacuous => ("Too little happened to check", reasons_or("too few operations completed")),
        Verdict::Invalid => ("A check failed", reasons_or(&format!("a check failed on {operations}"))),
    }
}
