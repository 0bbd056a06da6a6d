//! A stored baseline of how quickly planted bugs are found, used to detect regressions.
//!
//! The number of seeds per detection is random and shifts with every change to a protocol or generator. A single bug
//! therefore regresses only above three times its baseline plus ten seeds, and the total only above twice its baseline
//! plus ten. A bug that is not found at all is always a regression.

use serde::{Deserialize, Serialize};
use squall_pipeline::record::SCHEMA;

use super::{HuntResult, MutantResults, cost_per_find};

/// A bug regresses if it needs more than this multiple of its baseline seed count, plus [`ADDITIONAL_MAX`].
const FACTOR_MAX: u64 = 3;
/// The fixed margin, in seeds, that is added to every regression threshold.
const ADDITIONAL_MAX: u64 = 10;
/// The total over all bugs regresses if it exceeds this multiple of its baseline, plus [`ADDITIONAL_MAX`].
const FACTOR_ALL_MAX: u64 = 2;

/// A stored baseline of how many seeds it took to find each planted bug.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Baseline {
    /// The version of the file format.
    pub schema: u32,
    /// The results, sorted by bug name and mode.
    pub hunts: Vec<BaselineLine>,
}

/// How many seeds it took to find one planted bug in one mode.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct BaselineLine {
    /// The name of the planted bug.
    pub bug: String,
    /// The name of the mode in which the bug was searched for.
    pub mode: String,
    /// The median number of seeds per detection, or `None` if the bug was not found.
    pub seeds_median: Option<u64>,
}

/// The error returned when a baseline file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum BaselineError {
    /// The file is not valid baseline JSON.
    #[error("line {line}, column {column}: {message}; create the file with `squall mutants --save-baseline`")]
    Malformed {
        /// The 1-based line of the error.
        line: usize,
        /// The 1-based column of the error.
        column: usize,
        /// The JSON parser's error message.
        message: String,
    },
    /// The file has an unsupported schema version.
    #[error("the file has schema {0}, not {SCHEMA}; create it again with `squall mutants --save-baseline`")]
    Schema(u32),
}

impl Baseline {
    /// Creates a baseline from measured results. If a search ran in several simulators, the first result is used.
    pub fn new(results: &MutantResults) -> Self {
        let mut hunts: Vec<BaselineLine> = results.bugs.iter().flat_map(|bug| &bug.hunts).map(line).collect();
        hunts.sort_by(|one, other| (&one.bug, &one.mode).cmp(&(&other.bug, &other.mode)));
        hunts.dedup_by(|next, first| (&next.bug, &next.mode) == (&first.bug, &first.mode));
        Self { schema: SCHEMA, hunts }
    }

    /// Parses the text of a baseline file.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is not a baseline of this format.
    pub fn parse(text: &str) -> Result<Self, BaselineError> {
        let baseline: Self =
            serde_json::from_slice(text.as_bytes()).map_err(|error| BaselineError::Malformed {
                line: error.line(),
                column: error.column(),
                message: error.to_string(),
            })?;
        if baseline.schema == SCHEMA { Ok(baseline) } else { Err(BaselineError::Schema(baseline.schema)) }
    }

    /// Serializes the baseline with one line per search, to keep diffs readable.
    pub fn text(&self) -> String {
        let line = |line: &BaselineLine| serde_json::to_string(line).expect("plain data");
        let lines: Vec<String> = self.hunts.iter().map(line).collect();
        format!(
            "{{\n  \"schema\": {},\n  \"hunts\": [\n    {}\n  ]\n}}\n",
            self.schema,
            lines.join(",\n    ")
        )
    }

    /// Compares `now` with this baseline, and describes each bug that takes significantly more seeds to find or is not
    /// found at all.
    pub fn regressions(&self, now: &Self) -> Vec<String> {
        let mut regressions = Vec::new();
        let (mut sum_then, mut sum_now) = (0_u64, 0);
        // Saturate, because the baseline numbers come from an untrusted file.
        let limit = |factor: u64, then: u64| then.saturating_mul(factor).saturating_add(ADDITIONAL_MAX);
        for then in &self.hunts {
            let is_same_search = |line: &&BaselineLine| line.bug == then.bug && line.mode == then.mode;
            let (Some(line), Some(seeds)) = (now.hunts.iter().find(is_same_search), then.seeds_median) else {
                continue;
            };
            let name = format!("{} in {}", then.bug, then.mode);
            match line.seeds_median {
                None => regressions.push(format!("{name} is no longer found; it took {seeds} seeds")),
                Some(more) => {
                    sum_then = sum_then.saturating_add(seeds);
                    sum_now += more;
                    if more > limit(FACTOR_MAX, seeds) {
                        regressions.push(format!("{name} takes {more} seeds; it took {seeds}"));
                    }
                }
            }
        }
        if sum_now > limit(FACTOR_ALL_MAX, sum_then) {
            regressions.push(format!("all together take {sum_now} seeds; they took {sum_then}"));
        }
        regressions
    }
}

fn line(result: &HuntResult) -> BaselineLine {
    let [seeds, _] = cost_per_find(std::slice::from_ref(result));
    BaselineLine {
        bug: result.hunt.bug.into(),
        mode: result.hunt.mode.into(),
        seeds_median: result.find.as_ref().map(|_| seeds.p50),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn baseline(seeds: &[Option<u64>]) -> Baseline {
        let line = |(number, seeds): (usize, &Option<u64>)| BaselineLine {
            bug: format!("bug-{number}"),
            mode: "paxos".into(),
            seeds_median: *seeds,
        };
        Baseline { schema: SCHEMA, hunts: seeds.iter().enumerate().map(line).collect() }
    }

    #[test]
    fn small_changes_are_tolerated_and_clear_regressions_are_listed() {
        let then = baseline(&[Some(1), Some(4), Some(2), None]);
        assert_eq!(Baseline::parse(&then.text()).expect("its own text"), then);
        assert_eq!(then.regressions(&then), [""; 0]);
        assert_eq!(then.regressions(&baseline(&[Some(9), Some(6), Some(1), Some(40)])), [""; 0]);
        assert_eq!(
            then.regressions(&baseline(&[None, Some(23), Some(2), None])),
            [
                "bug-0 in paxos is no longer found; it took 1 seeds",
                "bug-1 in paxos takes 23 seeds; it took 4",
                "all together take 25 seeds; they took 6",
            ]
        );
        assert_eq!(
            then.regressions(&baseline(&[])),
            [""; 0],
            "bugs that were not searched for are not compared"
        );
        assert_eq!(baseline(&[Some(u64::MAX); 2]).regressions(&then), [""; 0]);
        assert!(Baseline::parse("{}").is_err());
        assert!(Baseline::parse(&then.text().replace(": 1,", ": 9,")).is_err());
    }
}
