//! Formats the summary of a soak for browsers and for continuous integration.
//!
//! [`index`] returns an HTML page, [`junit()`] returns JUnit XML, and [`annotations`] and [`step_summary`] return
//! GitHub Actions output. All are pure functions of the summary.

mod bugs;
mod github;
mod junit;
mod mutants;
mod page;

pub use bugs::bugs_page;
pub use github::{annotations_for, step_summary_for};
pub use junit::{junit_for, junit_with_error};
pub use mutants::mutants_page;
use squall_pipeline::invocation::Invocation;
use squall_report::pluralize;

use crate::soak::{FailureGroup, SoakResult};
use page::SOAK_STYLE;

pub use page::{duration, index_for};

/// Returns the fault kinds in the shrunk plan of a group's example, joined by "and".
fn fault_words(group: &FailureGroup) -> String {
    match group.faults.as_deref() {
        None => "not shrunk".into(),
        Some([]) => "without any fault".into(),
        Some(kinds) => kinds.join(" and "),
    }
}

/// Formats seeds as hexadecimal numbers, separated by commas.
fn seed_list(seeds: &[u64]) -> String {
    seeds.iter().map(|seed| format!("{seed:#x}")).collect::<Vec<_>>().join(", ")
}

/// Formats the upper bound on the failure probability as a percentage, or returns a dash if there is no bound.
fn format_confidence(failure_probability_max: Option<f64>) -> String {
    match failure_probability_max {
        Some(bound) => format!("under {} %", two_digits(100.0 * bound)),
        None => "–".into(),
    }
}

/// Formats a number with about two significant digits.
pub fn two_digits(number: f64) -> String {
    let digits = [10.0, 1.0, 0.1, 0.01].iter().position(|bound| number >= *bound).unwrap_or(5);
    format!("{number:.digits$}")
}

/// Returns the command that replays a group's example or, if none is stored, runs its first seed. An ellipsis
/// is a placeholder for the soak's flags.
fn command(invocation: &Invocation, group: &FailureGroup) -> String {
    match (&group.example, group.first_seeds.first()) {
        (Some(example), _) => {
            let shrunk = if example.shrunk.is_some() { "/shrunk" } else { "" };
            invocation.replay(&format!("{}{shrunk}", example.results))
        }
        (None, Some(seed)) => invocation.command(&format!("run … --seed {seed}")),
        (None, None) => String::new(),
    }
}

#[cfg(test)]
mod tests;

/// Formats a message that `count` seeds have an unknown verdict, and why.
fn unknown_seeds(count: u64, soak: &SoakResult) -> String {
    let common = if soak.verdicts.unknown == soak.seeds { soak.common_notes.first() } else { None };
    let reason = common.map_or("see each seed's notes in seeds.jsonl for the cause", String::as_str);
    format!("{}: {reason}", pluralize(count, "unknown seed"))
}
