//! What a soak or trial set out to test, and whether it did. Its verdict is never better than that of an unmet entry.

use std::fmt;

use serde::Serialize;
use squall_checker::Verdict;
use squall_engine::facts::{Check, Omission, Remedy};
use squall_engine::trial::ServerActivity;

/// The number of seeds from which it is no chance that none of them has performed a check.
pub const SEEDS_MIN: u64 = 5;

/// Something that was to be tested or ruled out, and was not.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct UnmetEntry {
    /// The name of its case in JUnit.
    pub name: String,
    /// Vacuous if something was not tested, and unknown if something may be wrong.
    pub verdict: Verdict,
    pub reason: String,
    /// The one change that settles it.
    pub remedy: String,
}

impl fmt::Display for UnmetEntry {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}; {}", self.reason, self.remedy)
    }
}

impl UnmetEntry {
    pub fn vacuous(name: impl Into<String>, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { name: name.into(), verdict: Verdict::Vacuous, reason: reason.into(), remedy: remedy.into() }
    }

    pub fn unknown(name: impl Into<String>, reason: impl Into<String>, remedy: impl Into<String>) -> Self {
        Self { verdict: Verdict::Unknown, ..Self::vacuous(name, reason, remedy) }
    }

    /// Returns the entry for a check that none of so many `seeds` has performed, if the user has asked for it or relies
    /// on it. What the flags exclude is no entry, and neither is what a few seeds have missed by chance.
    pub fn of_check(check: &Check, omission: &Omission, seeds: u64) -> Option<Self> {
        let remedy = match (check, omission.remedy) {
            (_, Remedy::FixFailure) => return None,
            (_, Remedy::MoreSeeds) if seeds < SEEDS_MIN => return None,
            (Check::Faults, _) => "select faults that have something to act on",
            (Check::Fault(_), _) => "remove it from the selected faults",
            (Check::Availability, Remedy::Configuration) => {
                "set `may_be_down = 1` in the cluster file, or `may_be_down = 0` if the cluster needs all its servers"
            }
            (Check::Durability(_), _) => "remove its other mounts, or select `all,-power-loss,-disk`",
            (Check::LogRule(_), _) => "compare the pattern with log.txt, or remove the rule",
            (Check::Replicas, Remedy::MoreSeeds) | (Check::Function(_), _) => {
                "run more or longer seeds, or remove it"
            }
            (Check::Command(_), Remedy::MoreSeeds) => "make it end sooner, or raise --duration",
            (Check::Command(_), Remedy::RepairOrRemove) => "make it end, or raise `command_timeout_s`",
            (Check::Command(_) | Check::Suspicion(_), _) => "change the cluster file",
            (Check::Availability, Remedy::RepairOrRemove) => "remove it from the cluster file",
            (Check::Test(_), Remedy::RepairOrRemove) => {
                "give each of its runs its own data, or leave it out of the command"
            }
            (Check::Page(_), Remedy::RepairOrRemove) => "fix it, or set the port's `app_protocol` to `tcp`",
            (Check::Monitor, Remedy::RepairOrRemove) => {
                "replace them with assertions in the nodes, or remove .as_processes()"
            }
            (_, Remedy::RepairOrRemove) => "repair or remove it",
            _ => return None,
        };
        Some(Self::vacuous(
            if let Check::Test(name) = check { name.clone() } else { format!("tests {check}") },
            format!("no seed tested {check}, because {}", omission.reason),
            remedy,
        ))
    }

    /// Returns an entry for the maintenance commands, and for the operator's, if they have only failed in the runs that had
    /// this activity in all. A crash may kill a few. `notes` says where their errors are.
    pub fn of_failed_commands(all: &ServerActivity, notes: &str) -> Vec<Self> {
        let kinds = [
            ("maintenance", all.maintenance_done == 0 && all.maintenance_failed > 0),
            ("operator", all.actions_done == 0 && all.actions_begun >= SEEDS_MIN),
        ];
        let entry = |(kind, _): (&str, bool)| {
            Self::vacuous(
                format!("runs the {kind} commands"),
                format!("no {kind} command has succeeded"),
                format!("{notes} say why; fix or remove them"),
            )
        };
        kinds.into_iter().filter(|(_, has_failed)| *has_failed).map(entry).collect()
    }
}

/// Adds a run's counts of maintenance and operator commands to `all`. The sums saturate, because stored seed records may
/// have been edited.
pub fn add_commands(all: &mut ServerActivity, run: &ServerActivity) {
    all.maintenance_begun = all.maintenance_begun.saturating_add(run.maintenance_begun);
    all.maintenance_done = all.maintenance_done.saturating_add(run.maintenance_done);
    all.maintenance_failed = all.maintenance_failed.saturating_add(run.maintenance_failed);
    all.actions_begun = all.actions_begun.saturating_add(run.actions_begun);
    all.actions_done = all.actions_done.saturating_add(run.actions_done);
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_declared_check_is_unmet_unless_chance_or_the_flags_explain_it() {
        for (check, remedy, seeds, is_unmet) in [
            (Check::LogRule("a".into()), Remedy::Configuration, 1, true),
            (Check::LogRule("a".into()), Remedy::FixFailure, 9, false),
            (Check::Faults, Remedy::MoreSeeds, 4, false),
            (Check::Faults, Remedy::MoreSeeds, 5, true),
            (Check::Availability, Remedy::Configuration, 1, true),
            (Check::Availability, Remedy::OtherFaults, 9, false),
            (Check::Availability, Remedy::MoreSeeds, 9, false),
            (Check::Replicas, Remedy::Configuration, 9, false),
            (Check::Test("a".into()), Remedy::Configuration, 9, false),
            (Check::Test("a".into()), Remedy::RepairOrRemove, 1, true),
        ] {
            let omission = Omission { remedy, reason: String::new() };
            assert_eq!(
                UnmetEntry::of_check(&check, &omission, seeds).is_some(),
                is_unmet,
                "{check} {remedy:?}"
            );
        }
    }
}
