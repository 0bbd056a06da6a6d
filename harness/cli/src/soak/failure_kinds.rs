//! Decides which failures of a soak are similar, and whether one may take over the diagnosis of another.

use std::collections::BTreeSet;

use squall_pipeline::diagnosis::FinishedRun;
use squall_pipeline::explanation::name_of_mistake;
use squall_soak::soak::{Condition, FailureDetails, KnownCauses, SeedRecord};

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
        let keeps_culprit = match (&kind.culprit, &culprit) {
            // A lost write often only decides whether a recovery meets its bug, so an exit's message outranks a file.
            (Some(Condition::Message(_)), Some(Condition::File(_))) => kind.is_final,
            (_, shown) => shown.is_none(),
        };
        let keeps_culprit = keeps_culprit && name == kind.observed;
        Self { name, culprit: if keeps_culprit { kind.culprit.clone() } else { culprit } }
    }

    /// Returns true if the own run of another failure shows this group's cause too. `suspected` has the names that its
    /// suspects would give it, and `needs_lost_data` reruns it without the losses of its disks.
    pub(super) fn is_shown_by(
        &self,
        record: &SeedRecord,
        suspected: &BTreeSet<String>,
        needs_lost_data: impl FnOnce() -> bool,
    ) -> bool {
        let details = record.details.clone().unwrap_or_default();
        let is_own = |name: &String| name_of_mistake(name) == name_of_mistake(&self.name);
        let has_name = record.cause().iter().chain(suspected).any(is_own);
        match &self.culprit {
            culprit if *culprit == details.culprit => has_name,
            // A suspect without a name is a loss that a long run cannot link to the failure.
            Some(file @ Condition::File(_)) => {
                (has_name || suspected.contains("")) && file.holds(&details) && needs_lost_data()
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
