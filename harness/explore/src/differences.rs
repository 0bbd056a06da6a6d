//! Diagnoses state explosion by finding the server fields that take the most distinct values.

use std::collections::{BTreeMap, BTreeSet};

use crate::explorer::Explorer;
use crate::model::Model;

/// The maximum number of states to compare.
const STATES_MAX: usize = 500;
/// The number of fields to report.
const FIELDS: usize = 3;

impl<M: Model> Explorer<M> {
    /// Returns the fields with the most distinct values, based on the `Debug` output of the local states.
    pub fn most_different_fields(&self) -> String {
        let mut values: BTreeMap<String, BTreeSet<String>> = BTreeMap::new();
        for local in self.locals.iter().step_by(self.locals.len().div_ceil(STATES_MAX).max(1)) {
            for line in format!("{local:#?}").lines() {
                let Some((field, value)) = line.split_once(": ") else { continue };
                values.entry(field.trim().to_owned()).or_default().insert(value.to_owned());
            }
        }
        let mut fields: Vec<(usize, String)> =
            values.into_iter().map(|(field, values)| (values.len(), field)).collect();
        fields.sort_unstable_by(|one, other| other.cmp(one));
        let named = fields.into_iter().take(FIELDS).map(|(count, field)| format!("`{field}` ({count})"));
        named.collect::<Vec<_>>().join(", ")
    }
}
