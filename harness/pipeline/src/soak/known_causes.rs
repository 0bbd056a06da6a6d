//! The causes of failure that a team knows of, and that must not fail its soaks. People write the file; Squall only reads it.
//!
//! ```text
//! # The mode, then the name of the cause, as the summary of a soak prints them.
//! paxos missed-write   # reads of a new leader
//! cause  single executed-twice: 3 seeds
//! ```
//!
//! The last line is pasted from a summary. Letter case, `_` for `-` and the kind of line endings make no difference.

use std::collections::BTreeMap;
use std::str::FromStr;

use crate::story::name_of_violation;

use super::failure_groups::FailureGroup;
use squall_engine::trial::SystemMode;

/// The largest number of wrong letters in a line for which the cause of a failure is suggested.
const TYPOS_MAX: usize = 3;

/// A set of causes, each with its mode.
#[derive(Clone, Debug, Default)]
pub struct KnownCauses {
    /// The folded titles, each with the number of the first line that has it.
    lines: BTreeMap<String, usize>,
}

impl PartialEq for KnownCauses {
    fn eq(&self, other: &Self) -> bool {
        self.lines.keys().eq(other.lines.keys())
    }
}

impl Eq for KnownCauses {}

impl KnownCauses {
    /// Marks the groups whose causes are known.
    pub fn mark(&self, groups: &mut [FailureGroup]) {
        for group in groups {
            group.is_known = titles(group).iter().any(|title| self.lines.contains_key(title));
        }
    }

    /// Returns a warning for each line that matches none of the groups, in the order of the file.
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
            format!("warning: no seed failed with `{title}`, which line {number} of --known names; {advice}")
        };
        unused.into_iter().map(warning).collect()
    }
}

/// Returns the folded titles of a group. A cause in programs is also known by its violation, such as `missed-write`.
fn titles(group: &FailureGroup) -> Vec<String> {
    let has_programs = SystemMode::from_name(&group.mode).nodes().has_programs;
    let of_violation = format!("{} {}", group.mode, name_of_violation(&group.check, &group.kind));
    [group.title()]
        .into_iter()
        .chain(has_programs.then_some(of_violation))
        .map(|title| fold(&title))
        .collect()
}

/// Returns a title in lower case, with `-` for `_` and one space between its words.
fn fold(title: &str) -> String {
    title.split_whitespace().collect::<Vec<_>>().join(" ").to_lowercase().replace('_', "-")
}

/// Returns the title in a folded line, without the label and the count that a summary prints around it.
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
