//! A soak's coverage table: protocol events by fault family.
//!
//! Each cell counts the runs in which the event occurred while a fault of that family was active. A *hole* is a
//! possible combination that no run reached, which indicates a gap in the nemesis or the search. Events that the mode
//! cannot produce are listed with the reason.

use std::collections::BTreeMap;
use std::fmt::Write;

use serde::{Serialize, Serializer};
use squall_engine::nemesis::Family;
use squall_engine::sim::CoverageCell;
use squall_model::protocols::{EVENT_KINDS, Mode};

use super::reached_events::ReachedEvents;

/// Counts the runs of one mode by event and fault family.
///
/// The JSON form contains the counts under `coverage`, the `holes`, and the `impossible` events grouped by reason.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CoverageTable {
    mode: Mode,
    cells: BTreeMap<CoverageCell, u64>,
}

impl CoverageTable {
    /// Creates an empty table.
    pub fn new(mode: Mode) -> Self {
        Self { mode, cells: BTreeMap::new() }
    }

    /// Records the (event, fault family) pairs that a run reached, and returns how many of them are new.
    pub fn add(&mut self, reached: ReachedEvents) -> usize {
        let mut first_reached = 0;
        for cell in reached.cells() {
            let runs = self.cells.entry(cell).or_default();
            first_reached += usize::from(*runs == 0);
            *runs += 1;
        }
        first_reached
    }

    /// Returns the mode of the cluster whose runs are counted.
    pub fn mode(&self) -> Mode {
        self.mode
    }

    /// Returns the columns: `None` for "no fault", then the fault families that apply to the mode.
    pub fn families(&self) -> Vec<Option<Family>> {
        // Cluster faults reconfigure groups, which exist only in `sharded` mode.
        let is_possible = |family: &Family| *family != Family::Cluster || self.mode == Mode::Sharded;
        [None].into_iter().chain(Family::ALL.into_iter().filter(is_possible).map(Some)).collect()
    }

    /// Returns one row per possible event, with the run count for each column. A count of 0 is a coverage gap.
    pub fn rows(&self) -> Vec<(&'static str, Vec<u64>)> {
        let families = self.families();
        let runs = |event, family: &Option<Family>| self.cells.get(&(event, *family)).copied().unwrap_or(0);
        let row = |event| (event, families.iter().map(|family| runs(event, family)).collect());
        let is_possible = |event: &&str| impossible(self.mode, event).is_none();
        EVENT_KINDS.iter().copied().filter(is_possible).map(row).collect()
    }

    /// Returns how many (event, fault family) combinations were reached, and how many are possible.
    pub fn reached_and_possible(&self) -> (usize, usize) {
        let runs: Vec<u64> = self.rows().into_iter().flat_map(|(_, runs)| runs).collect();
        (runs.iter().filter(|runs| **runs > 0).count(), runs.len())
    }

    /// Describes each coverage hole, such as `booted under partition`.
    pub fn holes(&self) -> Vec<String> {
        let families = self.families();
        let holes = |(event, runs): (&str, Vec<u64>)| {
            let holes = runs.into_iter().zip(&families).filter(|(runs, _)| *runs == 0);
            holes.map(|(_, family)| in_words(event, *family)).collect::<Vec<_>>()
        };
        self.rows().into_iter().flat_map(holes).collect()
    }

    /// Summarizes the coverage holes, collapsing an empty column or row into one item, such as `anything under disk` or
    /// `booted`.
    pub fn holes_summarized(&self) -> Vec<String> {
        let (families, rows) = (self.families(), self.rows());
        let is_empty = |column: usize| rows.iter().all(|(_, runs)| runs[column] == 0);
        let (empty, others): (Vec<usize>, Vec<usize>) = (0..families.len()).partition(|at| is_empty(*at));
        let name = |column: &usize| families[*column].map_or("no fault", Family::name);
        let mut holes: Vec<String> =
            empty.iter().map(|column| format!("anything under {}", name(column))).collect();
        for (event, runs) in &rows {
            let missing: Vec<&usize> = others.iter().filter(|column| runs[**column] == 0).collect();
            if !missing.is_empty() && missing.len() == others.len() {
                holes.push((*event).to_owned());
            } else {
                holes.extend(missing.into_iter().map(|column| in_words(event, families[*column])));
            }
        }
        holes
    }

    /// Lists pairs that were observed even though `impossible` rules them out, which means that the rule is wrong.
    pub fn refuted(&self) -> Vec<String> {
        let is_impossible = |cell: &&CoverageCell| impossible(self.mode, cell.0).is_some();
        self.cells.keys().filter(is_impossible).map(|(event, family)| in_words(event, *family)).collect()
    }

    /// Returns the events that the mode cannot produce, by reason.
    pub fn impossible(&self) -> BTreeMap<&'static str, Vec<&'static str>> {
        let mut reasons: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
        for event in EVENT_KINDS {
            if let Some(reason) = impossible(self.mode, event) {
                reasons.entry(reason).or_default().push(event);
            }
        }
        reasons
    }

    /// Formats the table for a terminal, followed by the coverage gaps and the events that the mode cannot produce.
    pub fn text(&self) -> String {
        let mut text = format!("{:<22}", "runs with");
        for family in self.families() {
            let _ = write!(text, " {:>9}", family.map_or("none", Family::name));
        }
        for (event, runs) in self.rows() {
            let _ = write!(text, "\n{event:<22}");
            for runs in runs {
                let runs = if runs == 0 { "-".to_owned() } else { runs.to_string() };
                let _ = write!(text, " {runs:>9}");
            }
        }
        text + "\n" + &self.notes()
    }

    /// Formats the coverage gaps and the events that the mode cannot produce, each line with its line break.
    pub fn notes(&self) -> String {
        let holes = self.holes();
        let holes = if holes.is_empty() { "none".to_owned() } else { holes.join(", ") };
        let mut text = format!("holes: {holes}\n");
        let refuted = self.refuted();
        if !refuted.is_empty() {
            let _ = writeln!(text, "listed as impossible, but seen: {}", refuted.join(", "));
        }
        for (reason, events) in self.impossible() {
            let _ = writeln!(text, "impossible: {} ({reason})", events.join(", "));
        }
        text
    }
}

impl Serialize for CoverageTable {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        #[derive(Serialize)]
        struct CoverageJson<'a> {
            mode: &'a str,
            coverage: BTreeMap<&'a str, BTreeMap<&'a str, u64>>,
            holes: Vec<String>,
            impossible: BTreeMap<&'a str, Vec<&'a str>>,
        }
        let mut coverage: BTreeMap<_, BTreeMap<_, _>> = BTreeMap::new();
        let name = |family: Option<Family>| family.map_or("none", Family::name);
        // Every row has the same fields, whichever cells the seeds have happened to reach.
        let empty_row: BTreeMap<_, _> = self.families().into_iter().map(|family| (name(family), 0)).collect();
        for ((event, family), runs) in &self.cells {
            coverage.entry(*event).or_insert_with(|| empty_row.clone()).insert(name(*family), *runs);
        }
        let (holes, impossible) = (self.holes(), self.impossible());
        CoverageJson { mode: self.mode.name(), coverage, holes, impossible }.serialize(serializer)
    }
}

/// Returns the reason why a mode cannot produce an event, or `None` if it can. The reasons are released JSON keys.
///
/// Any possible event can occur under every fault family and with no fault active. This includes `snapshot-restored`,
/// because a server that is paused during a restart resumes after the last fault has ended.
fn impossible(mode: Mode, event: &str) -> Option<&'static str> {
    let of_views = ["view-chosen", "view-acked", "server-started", "view-entered", "state-installed"];
    let of_copies = ["view-acknowledged", "operation-performed", "operation-completed"];
    let is_of_views = of_views.contains(&event) || of_copies.contains(&event);
    let is_of_shards = event.starts_with("shard-")
        || event.starts_with("transaction-")
        || ["configuration-made", "configured", "transfer-sent"].contains(&event);
    let is_of_all = ["booted", "executed", "reply-sent"].contains(&event);
    match mode {
        Mode::Single if !is_of_all => Some("one server neither elects nor copies"),
        Mode::Paxos | Mode::Sharded if is_of_views => Some("an event of primary and backup"),
        Mode::Paxos if is_of_shards => Some("an event of shards and transactions"),
        Mode::PrimaryBackup if !is_of_views && !is_of_all => Some("an event of ballots and logs"),
        _ => None,
    }
}

fn in_words(event: &str, family: Option<Family>) -> String {
    format!("{event} under {}", family.map_or("no fault", Family::name))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn table(mode: Mode, cells: &[(CoverageCell, u64)]) -> CoverageTable {
        CoverageTable { mode, cells: cells.iter().copied().collect() }
    }

    #[test]
    fn the_table_lists_holes_and_impossible_events() {
        let table = table(Mode::Single, &[(("booted", None), 3), (("executed", Some(Family::Link)), 12)]);
        let text = table.text();
        assert!(text.contains("booted                         3         -"), "{text}");
        assert!(
            text.contains("holes: booted under partition") && text.contains("impossible: candidate"),
            "{text}"
        );
        assert!(!text.contains("but seen"), "{text}");
        let families = ["partition", "process", "clock", "disk"].map(|name| format!("anything under {name}"));
        let pairs = ["booted under link", "executed under no fault"].map(str::to_owned);
        assert_eq!(
            table.holes_summarized(),
            [&families[..], &pairs[..], &["reply-sent".to_owned()][..]].concat()
        );
        assert_eq!((table.reached_and_possible(), table.holes().len()), ((2, 18), 16));
    }

    #[test]
    fn an_event_that_was_seen_refutes_the_reason_why_it_is_impossible() {
        let empty = table(Mode::Paxos, &[]);
        let text = empty.text();
        assert!(
            text.contains("snapshot-restored under no fault") && !text.contains("view-chosen under"),
            "{text}"
        );
        assert_eq!(empty.refuted(), Vec::<String>::new());
        let wrong = table(Mode::Paxos, &[(("snapshot-restored", None), 1), (("view-chosen", None), 2)]);
        assert_eq!(wrong.refuted(), ["view-chosen under no fault"]);
    }

    #[test]
    fn the_json_holds_runs_holes_and_reasons() {
        let table = table(Mode::Single, &[(("booted", None), 3), (("booted", Some(Family::Disk)), 2)]);
        let json = serde_json::to_value(&table).expect("plain data");
        assert_eq!(
            json["coverage"]["booted"],
            serde_json::json!({ "none": 3, "partition": 0, "link": 0, "process": 0, "clock": 0, "disk": 2 })
        );
        assert_eq!(
            (json["mode"].as_str(), json["holes"][0].as_str()),
            (Some("single"), Some("booted under partition"))
        );
        assert!(json["impossible"]["one server neither elects nor copies"].is_array(), "{json}");
    }
}
