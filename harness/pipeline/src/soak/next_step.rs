//! Suggests the narrowest way past a group of failures, which follows from the conclusion about its example.
//!
//! A shallow bug hides deeper ones: a missing fsync fails nearly every seed that has a power loss. But the next bug
//! usually needs crashes and partitions too, so excluding those is the last resort.

use std::cmp::Reverse;

use squall_engine::nemesis::{Family, FaultName, FaultSelection};
use squall_engine::trial::run_summary::shell_quote;

use super::config::SoakConfig;
use super::evidence::Evidence;
use super::known_causes::KnownCauses;
use crate::experiment::ExperimentConfig;
use crate::explanation::Culprit;
use crate::invocation::Invocation;

const POWER_LOSS: FaultName = FaultName::Kind("lose-unsynced");
const TORN_WRITE: FaultName = FaultName::Kind("torn-write");
const FAILED_SYNC: FaultName = FaultName::Kind("failed-sync");
/// The exclusions that take away the faults that most bugs need.
const BROAD: [FaultName; 3] = [POWER_LOSS, FaultName::Kind("crash"), FaultName::Family(Family::Partition)];
/// The file that is suggested for `--known` if the soak has none.
const KNOWN_FILE: &str = "known-causes.txt";

/// Advice on how to reach the next bug.
#[doc(hidden)]
#[derive(Clone, Debug)]
pub struct NextStep {
    /// A sentence about the remedy. It ends with a colon.
    pub text: String,
    /// The shell command that precedes the subcommand, with its `&&`.
    preparation: String,
    /// The subcommand to run, with its flags.
    words: String,
}

/// A group of failures to get past.
pub(super) struct Obstacle<'a> {
    pub(super) example: &'a Evidence,
    /// The directory in which the example is stored.
    pub(super) directory: &'a str,
    /// All stored failures of the group.
    pub(super) all: Vec<&'a Evidence>,
    /// The line of `--known` that covers the group.
    pub(super) known_line: &'a str,
    /// True if listing the group as known would leave few seeds for other bugs.
    pub(super) fails_most_seeds: bool,
}

impl NextStep {
    /// Returns the advice for a group, if there is any.
    pub(super) fn find(config: &SoakConfig, known: &KnownCauses, obstacle: &Obstacle<'_>) -> Option<Self> {
        let (requested, example) = (&config.requested, obstacle.example);
        let soak = |requested: &ExperimentConfig| soak_words(config, requested, known.path.as_deref());
        let (conclusion, has_faults) = (&example.conclusion, !example.faults.is_empty());
        if !conclusion.assumed_syncs.is_empty() {
            let flag = |pattern: &String| format!(" --assume-synced={}", shell_quote(pattern));
            let flags: String = conclusion.assumed_syncs.iter().map(flag).collect();
            let text = "To look for other bugs as if the missing fsync were there:";
            return Some(Self::new(text, soak(requested) + &flags));
        }
        if requested.plan.is_some() || requested.scenario.is_some() {
            return Some(Self::as_known(config, known, obstacle, ""));
        }
        if !has_faults {
            return Some(Self::as_known(config, known, obstacle, "This failure needs no fault. "));
        }
        if example.is_from_boot && conclusion.is_during_boot {
            let text = "This failure follows a fault during the first boot. To look for other bugs, add \
                        `boot_faults = false` to the cluster file:";
            return Some(Self::new(text, soak(requested)));
        }
        let Some(name) = obstacle.fault_to_exclude() else {
            let text = "To find out which faults this failure needs:";
            return Some(if example.is_shrunk {
                Self::as_known(config, known, obstacle, "")
            } else {
                Self::new(text, format!("shrink {}", shell_quote(obstacle.directory)))
            });
        };
        let needs = if example.needed.contains(&name) { "needs" } else { "may need" };
        let finding = format!("This failure {needs} a fault of the kind {}", name.as_excluded());
        let selection =
            requested.nemesis.as_deref().unwrap_or("all").parse::<FaultSelection>().ok()?.without(name);
        if selection.check(&example.topology).is_err() {
            let reason = format!("{finding}, and --nemesis selects no other kind. ");
            return Some(Self::as_known(config, known, obstacle, &reason));
        }
        if BROAD.contains(&name) && !obstacle.fails_most_seeds {
            let reason = format!("{finding}, as many bugs do. ");
            return Some(Self::as_known(config, known, obstacle, &reason));
        }
        let without = ExperimentConfig { nemesis: Some(selection.to_string()), ..requested.clone() };
        Some(Self::new(&format!("{finding}. To look for other bugs without it:"), soak(&without)))
    }

    fn new(text: &str, words: String) -> Self {
        Self { text: text.into(), preparation: String::new(), words }
    }

    /// Returns the advice to list the group in the file of `--known`.
    fn as_known(config: &SoakConfig, known: &KnownCauses, obstacle: &Obstacle<'_>, reason: &str) -> Self {
        let path = known.path.as_deref().unwrap_or(KNOWN_FILE);
        // The last line of the user's file may lack its line break.
        let format = if known.path.is_some() { r"\n%s\n" } else { r"%s\n" };
        let (line, file) = (shell_quote(obstacle.known_line), shell_quote(path));
        let words = soak_words(config, &config.requested, Some(path));
        Self {
            preparation: format!("printf '{format}' {line} >> {file} && "),
            ..Self::new(&format!("{reason}To look for other bugs, list this one as known:"), words)
        }
    }

    /// Returns the shell command to run.
    pub fn command(&self, invocation: &Invocation) -> String {
        format!("{}{}", self.preparation, invocation.command(&self.words))
    }
}

/// Returns the subcommand for the seeds of `config` with other settings.
fn soak_words(config: &SoakConfig, requested: &ExperimentConfig, known: Option<&str>) -> String {
    let range = &config.seeds.range;
    let seeds = (!config.seeds.is_endless()).then(|| format!(" --seeds {}..{}", range.start, range.end));
    let known = known.map(|path| format!(" --known={}", shell_quote(path)));
    format!("soak{}{}{}", requested.flags(), seeds.unwrap_or_default(), known.unwrap_or_default())
}

impl Obstacle<'_> {
    /// Returns the exclusion that avoids the example and most of its group, or `None` if nothing singles one out.
    fn fault_to_exclude(&self) -> Option<FaultName> {
        let example = self.example;
        let count_in = |failure: &Evidence, name: &FaultName| {
            failure.faults.iter().filter(|planned| planned.fault.avoided_by().contains(name)).count()
        };
        let of_culprit = match example.conclusion.culprit {
            Some(Culprit::FailedSync(_)) => Some(FAILED_SYNC),
            Some(Culprit::InterruptedWrite(_)) => Some(TORN_WRITE),
            _ => None,
        };
        if let Some(name) = of_culprit.filter(|name| count_in(example, name) > 0) {
            return Some(name);
        }
        let mut candidates = example.needed.clone();
        if candidates.is_empty() {
            // Without a run that shows which fault is needed, only an exclusion of all of them is sure to help.
            candidates.extend(example.faults.iter().flat_map(|planned| planned.fault.avoided_by()));
            candidates.retain(|name| count_in(example, name) == example.faults.len());
            candidates.retain(|name| example.is_shrunk || !BROAD.contains(name));
        }
        if example.conclusion.fails_without_loss {
            candidates.retain(|name| ![POWER_LOSS, TORN_WRITE].contains(name));
        }
        let avoided =
            |name: &FaultName| self.all.iter().filter(|failure| count_in(failure, name) > 0).count();
        // A narrow exclusion is worth a few failures that it does not avoid.
        let is_narrow = |name: &FaultName| !BROAD.contains(name) && 2 * avoided(name) > self.all.len();
        candidates.into_iter().min_by_key(|name| (!is_narrow(name), Reverse(avoided(name))))
    }
}
