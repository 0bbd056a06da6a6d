//! Parses the list of known failure causes, which do not fail a soak. Users write this file, and Squall only reads it.
//!
//! ```text
//! # The mode, then the name of the cause, as the summary of a soak prints them.
//! paxos missed-write   # reads of a new leader
//! cause  single executed-twice: 3 seeds
//! ```
//!
//! The last line was pasted from a summary. Matching ignores case and line ending style, and treats `_` as `-`.

use std::collections::BTreeMap;
use std::str::FromStr;

use super::result::SoakResult;
use crate::explanation::{broader_names, name_of_violation};

use super::failure_groups::FailureGroup;
use squall_engine::trial::SystemMode;

/// The maximum edit distance at which an observed cause is suggested for an unmatched line.
const TYPOS_MAX: usize = 3;

/// A set of known failure causes, each qualified by its mode.
#[derive(Clone, Debug, Default)]
pub struct KnownCauses {
    /// Maps each normalized title to the line on which it first appears.
    lines: BTreeMap<String, usize>,
}

impl PartialEq for KnownCauses {
    fn eq(&self, other: &Self) -> bool {
        self.lines.keys().eq(other.lines.keys())
    }
}

impl Eq for KnownCauses {}

impl KnownCauses {
    /// Marks each failure group whose cause is in this list as known.
    pub fn mark(&self, groups: &mut [FailureGroup]) {
        for group in groups {
            group.is_known = titles(group).iter().any(|title| self.lines.contains_key(title));
        }
    }

    /// Like [`mark`](Self::mark), and returns the warnings. A group is also known under the names that it had before
    /// counterfactual runs, because earlier releases confirmed and refuted fewer causes.
    #[doc(hidden)]
    pub fn apply(&self, soak: &mut SoakResult) -> Vec<String> {
        self.mark(&mut soak.groups);
        let mut all = soak.groups.clone();
        for group in &mut soak.groups {
            let Some(names) = soak.observed_names.get(&group.title()) else { continue };
            let mut observed: Vec<_> =
                names.iter().map(|name| FailureGroup { cause: name.clone(), ..group.clone() }).collect();
            self.mark(&mut observed);
            group.is_known |= observed.iter().all(|one| one.is_known);
            all.extend(observed);
        }
        self.warnings(&all)
    }

    /// Returns a warning for each listed cause that matches no failure group, in file order.
    #[doc(hidden)]
    pub fn warnings(&self, groups: &[FailureGroup]) -> Vec<String> {
        let found: Vec<String> = groups.iter().flat_map(titles).collect();
        let mut unused: Vec<_> = self.lines.iter().filter(|(title, _)| !found.contains(title)).collect();
        unused.sort_by_key(|(_, number)| **number);
        let warning = |(title, number): (&String, &usize)| {
            let is_near = |other: &&String| {
                !self.lines.contains_key(*other) && strsim::damerau_levenshtein(title, other) <= TYPOS_MAX
            };
            let advice = match found.iter().find(is_near) {
                Some(near) => format!("did you mean `{near}`?"),
                None => "remove it if the bug is fixed".to_owned(),
            };
            format!("warning: no seed failed with `{title}`, listed on line {number} of --known; {advice}")
        };
        unused.into_iter().map(warning).collect()
    }
}

/// Returns the normalized titles that match a group. For a user's system, broader names such as `missed-write` and the
/// name of the violation also match.
fn titles(group: &FailureGroup) -> Vec<String> {
    let of_violation = name_of_violation(&group.check, &group.kind);
    let mut names = vec![group.cause.as_str()];
    if !SystemMode::from_name(&group.mode).description().is_protocol_known {
        names.push(&of_violation);
        names.extend(broader_names(&group.cause));
    }
    names.into_iter().map(|name| fold(&format!("{} {name}", group.mode))).collect()
}

/// Normalizes a title: lowercases it, replaces `_` with `-` and collapses whitespace.
fn fold(title: &str) -> String {
    title.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase().replace('_', "-")
}

/// Extracts the title from a normalized line, stripping the label and seed count that a summary adds.
fn title(line: &str) -> &str {
    let is_count = |text: &str| {
        let (count, noun) = text.trim().split_once(' ').unwrap_or_default();
        count.bytes().all(|byte| byte.is_ascii_digit()) && matches!(noun, "seed" | "seeds")
    };
    let line = line.rsplit_once(':').filter(|(_, end)| is_count(end)).map_or(line, |(start, _)| start.trim());
    let unlabelled = ["known cause ", "cause "].into_iter().find_map(|label| line.strip_prefix(label));
    // A mode may be called `cause`.
    unlabelled.filter(|rest| rest.contains(' ')).unwrap_or(line)
}

impl FromStr for KnownCauses {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        let mut lines = BTreeMap::new();
        let text = text.trim_start_matches('\u{feff}').replace("\r\n", "\n");
        for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
            let line = fold(line.split('#').next().unwrap_or(""));
            if line.is_empty() {
                continue;
            }
            let title = title(&line);
            if !title.contains(' ') {
                return Err(format!(
                    "line {number} has one word; write a mode and a cause, such as `paxos missed-write`"
                ));
            }
            lines.entry(title.to_owned()).or_insert(number);
        }
        Ok(Self { lines })
    }
}
