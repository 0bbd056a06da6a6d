//! The coverage stored for each seed: the events that the run reached, by fault family.
//!
//! Seed records must stay small, so each event is a single bit and occurrences are not counted. Bit positions follow
//! this build's event numbering, and `soak.json` prevents other builds from reading them.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::Family;
use squall_engine::sim::{Coverage, CoverageCell};
use squall_engine::trial::{RunResult, ServerActivity};
use squall_model::protocols::EVENT_KINDS;

/// The JSON key for "no fault was active".
const NO_FAULT: &str = "none";

/// The number of coverage columns: one per fault family, plus one for "no fault".
const COLUMNS: usize = Family::ALL.len() + 1;

// JSON parsers represent integers exactly only up to 2^53.
const _: () = assert!(EVENT_KINDS.len() <= 53, "every event needs a bit");

/// One bit set per fault family, holding the events that occurred while a fault of that family was active.
///
/// Bit n represents entry n of [`EVENT_KINDS`]. In JSON, the key `none` contains the events that occurred while no
/// fault was active.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "WrittenEvents", into = "WrittenEvents")]
pub struct ReachedEvents {
    bits: [u64; COLUMNS],
    /// Activity counters for a run of external servers, whose protocol events Squall does not know.
    pub(crate) servers: Option<ServerActivity>,
}

/// The JSON representation of the reached events.
#[derive(Serialize, Deserialize)]
struct WrittenEvents {
    #[serde(flatten)]
    bits: BTreeMap<String, u64>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    servers: Option<ServerActivity>,
}

impl From<ReachedEvents> for WrittenEvents {
    fn from(reached: ReachedEvents) -> Self {
        let bits = BTreeMap::from(reached).into_iter().map(|(name, bits)| (name.into(), bits)).collect();
        Self { bits, servers: reached.servers }
    }
}

impl TryFrom<WrittenEvents> for ReachedEvents {
    type Error = String;

    fn try_from(WrittenEvents { bits, servers }: WrittenEvents) -> Result<Self, String> {
        Ok(Self { servers, ..bits.try_into()? })
    }
}

/// Lists the columns of the bit sets in order: "no fault", then the families.
fn columns() -> impl Iterator<Item = Option<Family>> {
    [None].into_iter().chain(Family::ALL.map(Some))
}

fn name(column: Option<Family>) -> &'static str {
    column.map_or(NO_FAULT, Family::name)
}

impl ReachedEvents {
    pub(super) fn from_result(outcome: &RunResult) -> Self {
        Self { servers: outcome.activity, ..Self::from(&outcome.coverage) }
    }

    /// Iterates over the reached (event, fault family) pairs.
    pub fn cells(self) -> impl Iterator<Item = CoverageCell> {
        let events = |bits: u64| {
            let kinds = EVENT_KINDS.iter().enumerate();
            kinds.filter(move |(event, _)| bits >> event & 1 == 1).map(|(_, kind)| *kind)
        };
        columns().zip(self.bits).flat_map(move |(family, bits)| events(bits).map(move |kind| (kind, family)))
    }

    /// Returns true if no event was reached, or coverage was not recorded.
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl From<&Coverage> for ReachedEvents {
    fn from(coverage: &Coverage) -> Self {
        let mut reached = Self::default();
        for (kind, family) in coverage.cells.keys() {
            // Users' nodes can also report custom events.
            let Some(event) = EVENT_KINDS.iter().position(|known| known == kind) else { continue };
            let column = columns().position(|known| known == *family).expect("every family has a column");
            reached.bits[column] |= 1 << event;
        }
        reached
    }
}

impl From<ReachedEvents> for BTreeMap<&'static str, u64> {
    fn from(reached: ReachedEvents) -> Self {
        columns().map(name).zip(reached.bits).filter(|(_, bits)| *bits != 0).collect()
    }
}

impl TryFrom<BTreeMap<String, u64>> for ReachedEvents {
    type Error = String;

    fn try_from(read: BTreeMap<String, u64>) -> Result<Self, Self::Error> {
        let mut reached = Self::default();
        for (text, bits) in read {
            let column = columns().position(|column| name(column) == text);
            let column = column.ok_or_else(|| format!("unknown fault family {text:?}"))?;
            if bits >> EVENT_KINDS.len() != 0 {
                return Err(format!(
                    "the stored set of reached events, {bits:#x}, has bits beyond the {} known events",
                    EVENT_KINDS.len()
                ));
            }
            reached.bits[column] = bits;
        }
        Ok(reached)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn written_coverage_is_read_back_and_unknown_families_and_events_are_refused() {
        let cells = [("booted", None), ("chosen", None), ("chosen", Some(Family::Disk))];
        let coverage = Coverage { cells: cells.map(|cell| (cell, 7)).into(), ..Coverage::default() };
        let reached = ReachedEvents::from(&coverage);
        assert_eq!(reached.cells().collect::<Vec<_>>(), cells);
        let text = serde_json::to_string(&reached).expect("plain data");
        assert_eq!(text, r#"{"disk":128,"none":129}"#);
        assert_eq!(serde_json::from_str::<ReachedEvents>(&text).expect("as it was written"), reached);
        for (wrong, why) in [
            (r#"{"weather":1}"#, "unknown fault family \"weather\""),
            (r#"{"none":9007199254740992}"#, "bits beyond"),
            (r#"{"none":-1}"#, "invalid value"),
        ] {
            let error = serde_json::from_str::<ReachedEvents>(wrong).expect_err("rejected").to_string();
            assert!(error.contains(why), "{error}");
        }
        assert!(ReachedEvents::default().is_empty() && !reached.is_empty());
    }
}
