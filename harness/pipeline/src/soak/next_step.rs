//! Suggests how to continue past a group of failures, usually by a soak without the fault that the group needs.
//!
//! A shallow bug hides deeper ones: a missing fsync fails nearly every seed that has a power loss.

use std::cmp::Reverse;

use squall_engine::nemesis::FaultName;
use squall_engine::nemesis::FaultSelection;
use squall_engine::trial::run_summary::shell_quote;
use squall_model::machine::path_pattern;

use super::config::SoakConfig;
use super::evidence::Evidence;
use crate::experiment::ExperimentConfig;
use crate::invocation::Invocation;

/// Advice on how to reach the next bug.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct NextStep {
    /// A sentence about the faults that the failure needs. It ends with a colon if a command follows.
    pub text: String,
    /// The subcommand to run, with its flags.
    words: Option<String>,
}

impl NextStep {
    /// Returns the advice for a group whose example is stored in `directory`, if there is any.
    pub(super) fn find(
        config: &SoakConfig,
        directory: &str,
        example: &Evidence,
        group: &[&Evidence],
    ) -> Option<Self> {
        let (requested, range) = (&config.requested, &config.seeds.range);
        let seeds = if config.seeds.is_endless() {
            String::new()
        } else {
            format!(" --seeds {}..{}", range.start, range.end)
        };
        if let Some(path) = &example.unsynced {
            let text = "To look for other bugs as if the missing fsync were there:".into();
            let flag = shell_quote(&path_pattern(path));
            return Some(Self {
                text,
                words: Some(format!("soak{}{seeds} --assume-synced={flag}", requested.flags())),
            });
        }
        if requested.plan.is_some() || requested.scenario.is_some() {
            return None;
        }
        if example.faults.is_empty() {
            let text = "This failure needs no fault, so no --nemesis avoids it.".into();
            return Some(Self { text, words: None });
        }
        let Some(name) = fault_to_exclude(example, group) else {
            let text = "To find out which faults this failure needs:".into();
            return Some(Self { text, words: Some(format!("shrink {}", shell_quote(directory))) });
        };
        let needs = if example.needed.contains(&name) { "needs" } else { "may need" };
        let finding = format!("This failure {needs} a fault of the kind {}", name.as_excluded());
        let selection =
            requested.nemesis.as_deref().unwrap_or("all").parse::<FaultSelection>().ok()?.without(name);
        if selection.check(&example.topology).is_err() {
            return Some(Self {
                text: format!("{finding}, and --nemesis selects no other kind."),
                words: None,
            });
        }
        let flags = ExperimentConfig { nemesis: Some(selection.to_string()), ..requested.clone() }.flags();
        Some(Self {
            text: format!("{finding}. To look for other bugs without it:"),
            words: Some(format!("soak{flags}{seeds}")),
        })
    }

    /// Returns the shell command to run, if there is one.
    pub fn command(&self, invocation: &Invocation) -> Option<String> {
        self.words.as_ref().map(|words| invocation.command(words))
    }
}

/// Returns the exclusion that avoids the example and most of its group, or `None` if nothing singles one out.
fn fault_to_exclude(example: &Evidence, group: &[&Evidence]) -> Option<FaultName> {
    let count_in = |failure: &Evidence, name: &FaultName| {
        failure.faults.iter().filter(|planned| planned.fault.avoided_by().contains(name)).count()
    };
    let mut candidates = example.needed.clone();
    if candidates.is_empty() {
        // Shrinking removes the faults after the failure first, so the last one that remains is the best guess.
        candidates.extend(example.faults.iter().rev().flat_map(|planned| planned.fault.avoided_by()));
        candidates.retain(|name| example.is_shrunk || count_in(example, name) == example.faults.len());
    }
    candidates
        .into_iter()
        .min_by_key(|name| Reverse(group.iter().filter(|failure| count_in(failure, name) > 0).count()))
}
