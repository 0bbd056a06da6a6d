//! The causes of failure that a team knows of, and that must not fail its soaks. People write the file; Squall only reads it.
//!
//! ```text
//! # The mode, then the name of the cause, as the summary of a soak prints them.
//! paxos missed-write   # reads of a new leader
//! ```

use std::collections::BTreeSet;
use std::str::FromStr;

use super::failure_groups::FailureGroup;

/// A set of causes, each with its mode.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct KnownCauses(BTreeSet<String>);

impl KnownCauses {
    /// Marks the groups whose causes are known.
    pub fn mark(&self, groups: &mut [FailureGroup]) {
        for group in groups {
            group.is_known = self.0.contains(&group.title());
        }
    }
}

impl FromStr for KnownCauses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut causes = BTreeSet::new();
        for (number, line) in (1..).zip(text.trim_start_matches('\u{feff}').lines()) {
            let words: Vec<&str> = line.split('#').next().unwrap_or("").split_whitespace().collect();
            if words.len() == 1 {
                return Err(format!(
                    "line {number} has one word; write a mode and a cause, such as `paxos missed-write`"
                ));
            }
            causes.extend((!words.is_empty()).then(|| words.join(" ")));
        }
        Ok(Self(causes))
    }
}
