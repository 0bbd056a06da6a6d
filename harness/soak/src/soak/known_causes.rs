//! Parses the list of known failure causes, which do not fail a soak. Users write this file, and Squall only reads it.
//!
//! ```text
//! # The mode, then the name of the cause, as the summary of a soak prints them.
//! paxos missed-write   # reads of a new leader
//! servers exit message "corrupt manifest"
//! servers lost-write exactly   # only this group, and none that has a file or a narrower name
//! cause  single executed-twice: 3 seeds
//! ```
//!
//! The last line was pasted from a summary. Matching ignores case and line ending style, and treats `_` as `-`.

use std::collections::{BTreeMap, BTreeSet};
use std::str::FromStr;

use squall_engine::trial::SystemMode;
use squall_pipeline::explanation::{broader_names, name_of_mistake, name_of_violation};

use super::failure_details::Condition;
use super::failure_groups::FailureGroup;
use super::needed_faults::FaultKinds;
use super::seed_record::SeedRecord;
use crate::migrate::seeds::details_of_violation;

/// The maximum edit distance at which an observed cause is suggested for an unmatched line.
const TYPOS_MAX: usize = 3;

/// The word that ends a line which matches one group and no other.
pub(super) const EXACTLY: &str = "exactly";

/// A set of known failure causes, each qualified by its mode.
#[derive(Clone, Debug, Default)]
pub struct KnownCauses {
    /// Maps each normalized title to the line on which it first appears.
    lines: BTreeMap<String, usize>,
    /// The lines with a condition, each with its normalized title and its number.
    narrowed: Vec<(String, Condition, usize)>,
    /// Maps the group of each line that ends in [`EXACTLY`] to the line's number.
    exact: BTreeMap<(String, Option<Condition>), usize>,
    /// The file from which the list was read, for the commands that a soak suggests.
    pub(super) path: Option<String>,
}

impl PartialEq for KnownCauses {
    fn eq(&self, other: &Self) -> bool {
        self.lines.keys().eq(other.lines.keys())
            && self.exact.keys().eq(other.exact.keys())
            && self.narrowed == other.narrowed
    }
}

impl Eq for KnownCauses {}

impl KnownCauses {
    /// Records the file from which this list was read.
    #[must_use]
    pub fn read_from(self, path: &str) -> Self {
        Self { path: Some(path.into()), ..self }
    }

    /// Returns the listed names without their modes and conditions, in order.
    pub fn names(&self) -> Vec<String> {
        let names = self.lines.keys().filter_map(|title| title.split(' ').nth(1));
        names.map(String::from).collect::<BTreeSet<_>>().into_iter().collect()
    }

    /// Returns the name and the pattern of each `file` line that may describe a failure, under its own name or a
    /// `suspected` one.
    pub(super) fn file_lines<'a>(
        &self,
        record: &SeedRecord,
        suspected: impl Iterator<Item = &'a String>,
    ) -> Vec<(String, String)> {
        let (met, mut lines) = (self.conditions_met(record), Vec::new());
        for name in record.cause().into_iter().chain(suspected.cloned()) {
            let titles = titles_of_seed(&SeedRecord { cause_name: Some(name.clone()), ..record.clone() });
            for (title, condition, number) in &self.narrowed {
                if let Condition::File(pattern) = condition
                    && met.contains(number)
                    && titles.contains(title)
                    && lines.iter().all(|(_, listed)| listed != pattern)
                {
                    lines.push((name.clone(), pattern.clone()));
                }
            }
        }
        lines
    }

    /// Returns the faults of each `needs` line that has the name of a failure.
    pub(super) fn needs_lines(&self, record: &SeedRecord) -> Vec<&FaultKinds> {
        let titles = titles_of_seed(record);
        let exact = self.exact.keys().filter_map(|(title, condition)| Some((title, condition.as_ref()?)));
        let lines = exact.chain(self.narrowed.iter().map(|(title, condition, _)| (title, condition)));
        lines
            .filter_map(|(title, condition)| match condition {
                Condition::Needs(kinds) if titles.contains(title) => Some(kinds),
                _ => None,
            })
            .collect()
    }

    /// Returns true if a line may cover a failure once counterfactual runs have confirmed a cause, which has this name
    /// or an empty one. They also determine the file that a failure blames.
    pub fn may_cover(&self, mode: &str, name: &str) -> bool {
        let titles = titles_of(mode, name, name);
        titles.iter().any(|title| self.lines.contains_key(title))
            || self.exact.keys().any(|(title, _)| *title == title_of_group(mode, name))
            || self.narrowed.iter().any(|(title, condition, _)| {
                matches!(condition, Condition::File(_)) || titles.contains(title)
            })
    }

    /// Returns the number of the line that lists a name, such as that of a suspicion.
    pub(super) fn line_of(&self, mode: &str, name: &str) -> Option<usize> {
        self.lines.get(&fold(&format!("{mode} {name}"))).copied()
    }

    /// Returns true if a line without a condition covers a failure.
    pub(super) fn lists_name(&self, record: &SeedRecord) -> bool {
        titles_of_seed(record).iter().any(|title| self.lines.contains_key(title))
    }

    /// Returns the number of the line that names exactly a failure's group. A failure with suspected files has no group
    /// until its diagnosis, which may blame one of them.
    fn exact_line(&self, record: &SeedRecord) -> Option<usize> {
        let details = record.details.clone().unwrap_or_default();
        if !record.has_final_culprit() && details.has_files() && !details.is_diagnosed {
            return None;
        }
        let title = title_of_group(&record.run.mode, &record.cause()?);
        // A line without a condition covers every failure without a culprit, whichever faults it needs.
        let blamed = details.culprit.clone().filter(|culprit| !matches!(culprit, Condition::Needs(_)));
        [details.culprit, blamed].into_iter().find_map(|key| self.exact.get(&(title.clone(), key))).copied()
    }

    /// Returns the numbers of the lines that a seed shows to be in use, other than by the name of its group. A run goes
    /// on after some known violations, and then lists them last.
    pub(super) fn lines_used_by(&self, record: &SeedRecord) -> Vec<usize> {
        let later = record.run.violations.iter().skip(1).flat_map(|violation| {
            let title =
                title_of_group(&record.run.mode, &name_of_violation(&violation.check, &violation.kind));
            [self.lines.get(&title), self.exact.get(&(title, None))]
        });
        later.flatten().copied().chain(self.exact_line(record)).collect()
    }

    /// Returns the numbers of the lines whose condition a failure meets, whatever its cause.
    pub fn conditions_met(&self, record: &SeedRecord) -> Vec<usize> {
        let details = record.details.clone().or_else(|| details_of_violation(record)).unwrap_or_default();
        self.narrowed
            .iter()
            .filter(|(_, condition, _)| condition.holds(&details))
            .map(|(.., number)| *number)
            .collect()
    }

    /// Returns the name of the group for a failure that a line with a condition covers. Other failures with the same
    /// cause must not share its group, or its quota of stored runs.
    pub fn narrowed_name(&self, record: &SeedRecord) -> Option<String> {
        let (titles, met) = (titles_of_seed(record), self.conditions_met(record));
        let (title, condition, _) =
            self.narrowed.iter().find(|(title, _, number)| titles.contains(title) && met.contains(number))?;
        Some(format!("{} {condition}", title.split_once(' ')?.1))
    }

    /// Returns true if a seed has failed in a way that this list does not cover.
    pub fn is_new_failure(&self, record: &SeedRecord) -> bool {
        record.cause().is_some()
            && self.narrowed_name(record).is_none()
            && !self.lists_name(record)
            && self.exact_line(record).is_none()
    }

    /// Marks each failure group whose cause is in this list as known.
    pub fn mark(&self, groups: &mut [FailureGroup]) {
        for group in groups {
            group.is_known = titles(group).iter().any(|title| self.lines.contains_key(title));
        }
    }

    /// Returns a warning for each listed cause that matches no failure group, in file order.
    pub fn warnings(&self, groups: &[FailureGroup]) -> Vec<String> {
        self.unmatched(groups, &BTreeSet::new())
            .iter()
            .map(|sentence| format!("warning: {sentence}"))
            .collect()
    }

    /// Describes each listed cause that matches no failure group and is not among the `used` lines, in file order.
    pub(super) fn unmatched(&self, groups: &[FailureGroup], used: &BTreeSet<usize>) -> Vec<String> {
        let found: Vec<String> = groups.iter().flat_map(titles).collect();
        let mut unused: Vec<_> = self
            .lines
            .iter()
            .filter(|(title, number)| !found.contains(title) && !used.contains(number))
            .collect();
        unused.sort_by_key(|(_, number)| **number);
        let warning = |(title, number): (&String, &usize)| {
            let is_near = |other: &&String| {
                !self.lines.contains_key(*other) && strsim::damerau_levenshtein(title, other) <= TYPOS_MAX
            };
            let advice = match found.iter().find(is_near) {
                Some(near) => format!("did you mean `{near}`?"),
                None => "remove it if the bug is fixed".to_owned(),
            };
            format!("no seed failed with `{title}`, listed on line {number} of --known; {advice}")
        };
        unused.into_iter().map(warning).collect()
    }
}

fn titles(group: &FailureGroup) -> Vec<String> {
    titles_of(&group.mode, &group.cause, &name_of_violation(&group.check, &group.kind))
}

fn titles_of_seed(record: &SeedRecord) -> Vec<String> {
    let Some(violation) = record.run.violations.first() else { return Vec::new() };
    let of_violation = name_of_violation(&violation.check, &violation.kind);
    record
        .cause()
        .iter()
        .chain(&record.observed_name)
        .flat_map(|cause| titles_of(&record.run.mode, cause, &of_violation))
        .collect()
}

/// Returns the normalized titles that match a cause. For a user's system, broader names such as `missed-write` and the
/// name of the violation also match.
fn titles_of(mode: &str, cause: &str, of_violation: &str) -> Vec<String> {
    let mut names = vec![cause];
    if !SystemMode::from_name(mode).description().is_protocol_known {
        names.push(of_violation);
        names.extend(broader_names(cause));
    }
    names.into_iter().map(|name| fold(&format!("{mode} {name}"))).collect()
}

/// Returns the normalized title of the group in which a summary puts a cause.
fn title_of_group(mode: &str, cause: &str) -> String {
    let is_protocol_known = SystemMode::from_name(mode).description().is_protocol_known;
    fold(&format!("{mode} {}", if is_protocol_known { cause } else { name_of_mistake(cause) }))
}

/// Splits a line such as `servers exit message "text"` into its normalized words and its condition, if it has one.
fn split_condition(line: &str) -> Result<(String, Option<Condition>), &'static str> {
    let uncommented = line.split('#').next().unwrap_or("");
    let (start, _) = uncommented.split_once('"').unwrap_or_default();
    let folded = fold(start);
    let Some((cause, keyword @ ("file" | "message" | "needs"))) = folded.rsplit_once(' ') else {
        return Ok((fold(uncommented), None));
    };
    let quoted = &line[start.len()..];
    let mut strings = serde_json::Deserializer::from_str(quoted).into_iter::<String>();
    let text = strings.next().and_then(Result::ok).filter(|text| !text.is_empty());
    let text = text.ok_or(
        r#"has an empty or unclosed text; within quotes, write \" for a quote and \\ for a backslash"#,
    )?;
    let rest = fold(quoted[strings.byte_offset()..].split('#').next().unwrap_or(""));
    if !["", EXACTLY].contains(&title(&rest)) {
        return Err("goes on after its closing quote; write one condition per line");
    }
    Ok((format!("{cause} {}", title(&rest)).trim_end().into(), Condition::new(keyword, text)))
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
        let mut known = Self::default();
        let text = text.replace("\r\n", "\n");
        for (number, line) in (1..).zip(text.split(['\n', '\r'])) {
            let (line, condition) =
                split_condition(line).map_err(|problem| format!("line {number} {problem}"))?;
            if line.is_empty() {
                continue;
            }
            let title = title(&line);
            let Some((mode, cause)) = title.split_once(' ') else {
                return Err(format!(
                    "line {number} has one word; write a mode and a cause, such as `paxos missed-write`"
                ));
            };
            let described = condition.as_ref().map(|condition| format!(" {condition}")).unwrap_or_default();
            if let Some((cause, EXACTLY)) = cause.rsplit_once(' ') {
                known.lines.entry(fold(&format!("{mode} {cause}{described} {EXACTLY}"))).or_insert(number);
                known.exact.entry((title_of_group(mode, cause), condition)).or_insert(number);
            } else {
                known.lines.entry(fold(&format!("{title}{described}"))).or_insert(number);
                known.narrowed.extend(condition.map(|condition| (title.to_owned(), condition, number)));
            }
        }
        Ok(known)
    }
}
