//! Decides which failures of a soak are similar, and whether one may take over the diagnosis of another.

use std::collections::BTreeSet;

use squall_checker::CheckKind;
use squall_pipeline::diagnosis::FinishedRun;
use squall_pipeline::explanation::{is_symptom, name_of_mistake};
use squall_soak::soak::{Condition, FailureDetails, FaultKinds, KnownCauses, SeedRecord};

/// The key of similar failures: what their own runs show, before any diagnosis.
#[derive(Clone, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Kind {
    mode: String,
    pub(super) observed: String,
    pub(super) culprit: Option<Condition>,
    /// The lines of `--known` whose conditions hold.
    conditions: Vec<usize>,
    /// True if no diagnosis can find a better culprit.
    is_final: bool,
    /// For any other failure: the names that counterfactual runs could confirm, and whether a file has lost data.
    suspected: BTreeSet<String>,
    has_losses: bool,
}

impl Kind {
    pub(super) fn of(record: &SeedRecord, suspected: &BTreeSet<String>, known: &KnownCauses) -> Self {
        let culprit = record.details.as_ref().and_then(|details| details.culprit.clone());
        let is_final = record.has_final_culprit();
        Self {
            suspected: if is_final { BTreeSet::new() } else { suspected.clone() },
            has_losses: !is_final && record.details.as_ref().is_some_and(FailureDetails::has_files),
            conditions: known.conditions_met(record),
            is_final,
            culprit,
            ..Self::named(&record.run.mode, &record.cause().unwrap_or_default())
        }
    }

    /// Returns the kind of the failures that have only a name.
    pub(super) fn named(mode: &str, name: &str) -> Self {
        Self { mode: mode.into(), observed: name.into(), ..Self::default() }
    }

    /// Returns the name under which a failure counts towards the quota. Known ones leave room for the others.
    pub(super) fn quota_name(&self, cause: &str) -> String {
        match &self.culprit {
            _ if !self.conditions.is_empty() => format!("{cause} {:?}", self.conditions),
            Some(culprit) => format!("{cause} {culprit}"),
            None if self.has_losses => format!("{cause} after a power loss"),
            None => cause.into(),
        }
    }
}

/// The name and the culprit that a diagnosis has given a failure.
#[derive(Clone)]
pub(super) struct Group {
    pub(super) name: String,
    pub(super) culprit: Option<Condition>,
}

impl Group {
    /// Returns the group that a diagnosed run shows, for a failure of this kind.
    pub(super) fn of(run: &FinishedRun, kind: &Kind) -> Self {
        let name = run.cause_name().unwrap_or_else(|| kind.observed.clone());
        let culprit = run.explained.as_ref().and_then(Condition::of);
        // A lost write often only decides whether a recovery meets its bug, so an exit's message outranks a file. The
        // run has that message too, because shrinking keeps it.
        let is_exit = kind.is_final
            && name == kind.observed
            && matches!(
                (&kind.culprit, &culprit),
                (Some(Condition::Message(_)), Some(Condition::File(_)) | None)
            );
        Self { name, culprit: if is_exit { kind.culprit.clone() } else { culprit } }
    }

    /// Gives a group of programs that has only a symptom the faults that its shrunk run needs, which takes reruns.
    pub(super) fn find_needs(&mut self, shrunk: &FinishedRun) {
        // A broken invariant or log rule names its mistake.
        let is_rule = shrunk.outcome.first_violation().is_some_and(|first| first.is_from(CheckKind::Monitor));
        if self.culprit.is_none() && is_symptom(&self.name) && !is_rule && shrunk.system.has_programs() {
            self.culprit = FaultKinds::needed_by(shrunk).map(Condition::Needs);
        }
    }

    /// Returns true if the own run of another failure shows this group's cause too. `suspected` has the names that its
    /// suspects would give it. `is_borne_out` reruns it without what the group's culprit says it needs.
    pub(super) fn is_shown_by(
        &self,
        record: &SeedRecord,
        (suspected, faults): (&BTreeSet<String>, &FaultKinds),
        is_borne_out: impl FnOnce(&Condition) -> bool,
    ) -> bool {
        let details = record.details.clone().unwrap_or_default();
        let is_own = |name: &String| name_of_mistake(name) == name_of_mistake(&self.name);
        let has_name = record.cause().iter().chain(suspected).any(is_own);
        match &self.culprit {
            culprit if *culprit == details.culprit => has_name,
            // A suspect without a name is a loss that a long run cannot link to the failure.
            Some(file @ Condition::File(_)) => {
                (has_name || suspected.contains("")) && file.holds(&details) && is_borne_out(file)
            }
            Some(needs @ Condition::Needs(kinds)) => {
                has_name && details.culprit.is_none() && kinds.are_among(faults) && is_borne_out(needs)
            }
            Some(Condition::Message(_)) | None => false,
        }
    }

    pub(super) fn apply_to(&self, record: &mut SeedRecord) {
        if record.cause().as_ref() != Some(&self.name) {
            record.observed_name = record.observed_name.take().or(record.cause());
            record.cause_name = Some(self.name.clone());
        }
        if let Some(details) = &mut record.details {
            (details.culprit, details.is_diagnosed) = (self.culprit.clone(), true);
        }
    }
}
