//! Chooses among unknown fields that could all hold a missing argument or result.
//!
//! ```text
//! op,value,region,got
//! put,oak,east,
//! get,,west,oak        `region` and `got` are both filled for reads, but only `got` repeats what was written
//! ```
//!
//! The choice only ranks suggested fixes. It never affects a check unless the user passes the suggested flag.

use super::names::{Part, hinted_part};
use super::profile::{Fact, Profile, Sample, Tally};
use crate::format::ambiguity::MapPairs;
use crate::hash::HashSet;
use crate::value::Value;

/// The unknown fields that may contain a missing argument or result, and the statistics used to rank them.
pub(crate) struct CandidateFields<'r> {
    pub(crate) fields: Vec<(&'r str, &'r Profile)>,
    /// A sample of the first write arguments.
    pub(crate) written: &'r Sample,
    pub(crate) file: Tally,
}

/// A score for how likely a field is to hold an argument or result. Criteria are listed strongest first.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Fit {
    /// True if the field is a candidate for the read result, and over a quarter of its distinct values were written.
    repeats_writes: bool,
    has_fitting_name: bool,
    names_no_other_part: bool,
    is_no_flag: bool,
    is_sometimes_empty: bool,
    /// The number of distinct values that are both written and read.
    shared: usize,
}

impl CandidateFields<'_> {
    /// Picks the fields most likely to contain the missing argument or result `part`, and returns their `--map`
    /// entries. The chosen fields are never set in the same record.
    pub(crate) fn choose(&self, part: Part) -> MapPairs {
        let mut left = self.fields.clone();
        left.retain(|(_, field)| !field.where_lacking(part).is_empty());
        let mut pairs = MapPairs::new();
        while let Some(&(name, best)) =
            left.iter().rev().max_by_key(|(name, field)| self.fit(name, field, part))
        {
            pairs.push((part.name(), name.to_owned()));
            // Only arguments may span several fields, because appends and writes may use different ones. Another field
            // that is set only in reads without a result just explains why the result is missing.
            left.retain(|(_, other)| {
                part == Part::Value && !other.where_lacking(part).meets(best.where_lacking(part))
            });
        }
        pairs
    }

    fn fit(&self, name: &str, field: &Profile, part: Part) -> Fit {
        let counterparts: HashSet<&Value> = match part {
            Part::Value => {
                self.fields.iter().flat_map(|(_, any)| any.where_lacking(Part::Output).values()).collect()
            }
            Part::Output => self.written.values().collect(),
            _ => HashSet::default(),
        };
        let own: HashSet<&Value> = field.where_lacking(part).values().collect();
        let (shared, hint) = (own.intersection(&counterparts).count(), hinted_part(name));
        Fit {
            repeats_writes: part == Part::Output && shared * 4 > own.len(),
            has_fitting_name: hint == Some(part),
            names_no_other_part: hint.is_none_or(|hint| hint == Part::Value),
            is_no_flag: field.tally.facts.has(Fact::NoFlag),
            is_sometimes_empty: field.tally.records < self.file.records,
            shared,
        }
    }
}
