//! Settles a soak's account. Its verdict, its exit code and the errors in its JUnit file all follow from the unmet entries.

use squall_checker::Verdict;
use squall_engine::facts::Check;
use squall_pipeline::account::UnmetEntry;
use squall_pipeline::vacuous_seeds::are_too_many;

use super::failure_groups::FailureGroup;
use super::known_causes::KnownCauses;
use super::result::SoakResult;
use crate::store::soak_host::named_files;

/// The names of the entries that JUnit lists even if they are met.
pub(crate) const ACTIVITY: &str = "enough happens to judge";
pub(crate) const COMPLETENESS: &str = "is complete";

/// What the user accepts of a soak.
#[derive(Clone, Copy, Debug)]
pub struct Tolerance<'a> {
    pub known: &'a KnownCauses,
    /// With 100, nothing makes the soak vacuous.
    pub vacuous_percent_max: f64,
    pub accepts_missing_seeds: bool,
}

impl SoakResult {
    /// Lists the unmet entries, and derives the verdict from them. Returns the warnings about lines of `--known`.
    pub fn settle(&mut self, tolerance: Tolerance<'_>) -> Vec<String> {
        let mut unmet = self.doubts(tolerance.known);
        let warnings = tolerance.known.apply(self);
        if self.shortfall.lacks_seeds() && !tolerance.accepts_missing_seeds {
            let remedy = "run the missing seeds, or merge with --partial";
            unmet.push(UnmetEntry::unknown(COMPLETENESS, self.shortfall.sentences().join("; "), remedy));
        }
        if !self.changed_files.is_empty() {
            let reason = format!(
                "files changed while the soak ran, so its seeds may have tested different systems: {}",
                named_files(&self.changed_files)
            );
            unmet.push(UnmetEntry::unknown(
                "tests one system",
                reason,
                "repeat the soak while nothing changes them",
            ));
        }
        // A new failure ends runs early, and is the thing to deal with.
        if tolerance.vacuous_percent_max < 100.0 && !self.has_new_failure() {
            unmet.extend(self.lack_of_activity(tolerance.vacuous_percent_max));
            unmet.extend(self.untested());
        }
        self.verdict = unmet.iter().map(|entry| entry.verdict).fold(self.verdict, Verdict::max);
        if !unmet.is_empty() {
            self.failure_probability_max = None;
        }
        self.unmet = unmet;
        warnings
    }

    /// Returns the verdict without the failures whose causes are known. It decides the exit code.
    pub fn verdict_without_known(&self) -> Verdict {
        let of_seeds = match self.verdict {
            Verdict::Invalid if self.has_new_failure() => Verdict::Invalid,
            Verdict::Invalid if self.verdicts.unknown > 0 => Verdict::Unknown,
            Verdict::Invalid => Verdict::Valid,
            other => other,
        };
        self.unmet.iter().map(|entry| entry.verdict).fold(of_seeds, Verdict::max)
    }

    pub(super) fn has_new_failure(&self) -> bool {
        self.groups.iter().any(|group| !group.is_known)
    }

    /// Returns an entry for each suspicion and each failed test that is not known, and notes the lines that list the others.
    fn doubts(&mut self, known: &KnownCauses) -> Vec<UnmetEntry> {
        let suspicions = self.suspicions.iter().map(|group| {
            let (title, names) = (group.suspicion.title(), group.suspicion.known_names());
            (format!("suspicion {title}"), format!("the suspicion {title} is not explained"), names)
        });
        let failed_tests = self.tests.iter().flat_map(|tests| &tests.set_aside).map(|test| {
            let names = vec![format!("test {test}"), "test".to_owned()];
            (test.clone(), format!("the test {test} has failed, with and without faults"), names)
        });
        let mut unmet = Vec::new();
        for (name, reason, names) in suspicions.chain(failed_tests) {
            let lines: Vec<usize> = names.iter().filter_map(|name| known.line_of(&self.mode, name)).collect();
            if lines.is_empty() {
                let remedy = format!("fix it, or list `{} {}` in the file of --known", self.mode, names[0]);
                unmet.push(UnmetEntry::unknown(name, reason, remedy));
            }
            self.used_known_lines.extend(lines);
        }
        unmet
    }

    fn lack_of_activity(&self, vacuous_percent_max: f64) -> Option<UnmetEntry> {
        let is_never_performed =
            |check| self.checks.iter().any(|total| total.check == check && total.never_performed().is_some());
        let has_only_ended_early = is_never_performed(Check::Recovery)
            && (self.operations.ok == 0 || self.faults.is_empty() && is_never_performed(Check::Faults));
        if has_only_ended_early && !self.groups.is_empty() {
            let reason = "known failures have ended every run before it tested anything";
            return Some(UnmetEntry::vacuous(
                ACTIVITY,
                reason,
                "fix them, or avoid the faults that cause them",
            ));
        }
        are_too_many(self.verdicts.vacuous, self.seeds, vacuous_percent_max).then(|| {
            let reason = format!("too little happened to check: {}", self.verdicts);
            UnmetEntry::vacuous(ACTIVITY, reason, "`squall run --seed` says what a vacuous seed lacks")
        })
    }

    /// Returns an entry for each declared check, assertion and command that no seed has got to.
    fn untested(&self) -> Vec<UnmetEntry> {
        if self.verdicts.unknown == self.seeds {
            return Vec::new();
        }
        let checks = (self.checks.iter()).filter_map(|total| {
            UnmetEntry::of_check(&total.check, total.never_performed()?, total.not_performed)
        });
        let assertions = self.unmet_assertions.iter().map(|assertion| {
            UnmetEntry::vacuous(
                &assertion.name,
                assertion.to_string(),
                "run more seeds, or remove the assertion",
            )
        });
        checks.chain(assertions).chain(self.failed_commands.iter().cloned()).collect()
    }
}

impl KnownCauses {
    /// Like [`mark`](Self::mark), and returns the warnings. A group also stays known if each of its seeds is.
    pub(crate) fn apply(&self, soak: &mut SoakResult) -> Vec<String> {
        let mut all = soak.groups.clone();
        self.mark(&mut all);
        for (group, marked) in soak.groups.iter_mut().zip(&all) {
            group.is_known |= marked.is_known;
        }
        for group in &soak.groups {
            let names = soak.observed_names.get(&group.title()).into_iter().flatten();
            all.extend(names.map(|name| FailureGroup { cause: name.clone(), ..group.clone() }));
        }
        soak.unmatched_known = self.unmatched(&all, &soak.used_known_lines);
        soak.unmatched_known.iter().map(|sentence| format!("warning: {sentence}")).collect()
    }
}
