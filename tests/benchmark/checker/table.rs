//! The result table of the checker's benchmark.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;

/// The time and memory that one measured process took.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(super) struct Measured {
    pub(super) cpu_us: u64,
    pub(super) wall_us: u64,
    /// The peak memory, or 0 if the operating system does not report it.
    pub(super) peak_kb: u64,
    pub(super) operations: u64,
    pub(super) verdict: Option<Verdict>,
}

impl Measured {
    /// Combines two measurements, keeping the minimum CPU time, wall-clock time and peak memory.
    pub(super) fn best(self, other: Self) -> Self {
        Self {
            cpu_us: self.cpu_us.min(other.cpu_us),
            wall_us: self.wall_us.min(other.wall_us),
            peak_kb: self.peak_kb.min(other.peak_kb),
            ..self
        }
    }
}

/// The measurements for one history. Each is taken in a separate process.
#[derive(Clone, Debug)]
pub(super) struct MeasuredRow {
    pub(super) name: String,
    /// Time and memory to read the history without checking it.
    pub(super) read: Measured,
    /// Time and memory to read the history and sort its timestamps, as a baseline.
    pub(super) sort: Measured,
    /// Time and memory to read and check the history on one thread.
    pub(super) one: Measured,
    /// Time and memory to read and check the history on two threads.
    pub(super) two: Measured,
}

const HEADER: [&str; 9] = [
    "history",
    "operations",
    "read s",
    "read+sort s",
    "check s",
    "/ read+sort",
    "ns/op",
    "wall s (1, 2 threads)",
    "MB",
];

impl MeasuredRow {
    /// Returns the ratio of the checking time to the time needed just to read and sort the history.
    fn sort_ratio(&self) -> f64 {
        seconds(self.one.cpu_us) / seconds(self.sort.cpu_us).max(f64::MIN_POSITIVE)
    }

    fn cells(&self) -> Vec<String> {
        vec![
            self.name.clone(),
            self.one.operations.to_string(),
            format!("{:.3}", seconds(self.read.cpu_us)),
            format!("{:.3}", seconds(self.sort.cpu_us)),
            format!("{:.3}", seconds(self.one.cpu_us)),
            format!("{:.2}", self.sort_ratio()),
            (self.one.cpu_us * 1000 / self.one.operations.max(1)).to_string(),
            format!("{:.3}, {:.3}", seconds(self.one.wall_us), seconds(self.two.wall_us)),
            (self.one.peak_kb / 1024).to_string(),
        ]
    }
}

/// Formats the measurements as a table, followed by an explanation of its columns.
pub(super) fn table(measured: &[MeasuredRow]) -> String {
    let rows: Vec<_> = [HEADER.map(String::from).to_vec()]
        .into_iter()
        .chain(measured.iter().map(|row| row.cells().to_vec()))
        .collect();
    let width = |column: usize| rows.iter().map(|row| row[column].len()).max().unwrap_or(0);
    let cell = |(column, text): (usize, &String)| format!("{text:0$}  ", width(column));
    let line =
        |row: &Vec<String>| row.iter().enumerate().map(cell).collect::<String>().trim_end().to_owned() + "\n";
    let table: String = rows.iter().map(line).collect();
    format!("{table}\nTimes are CPU time of whole processes; MB is the peak memory on one thread.\n")
}

fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(cpu_us: u64, wall_us: u64) -> Measured {
        let verdict = Some(Verdict::Valid);
        Measured { cpu_us, wall_us, peak_kb: 120_000, operations: 1_000_000, verdict }
    }

    #[test]
    fn a_row_compares_checking_with_reading_and_sorting() {
        let row = MeasuredRow {
            name: "register".to_owned(),
            read: measured(150_000, 150_000),
            sort: measured(200_000, 200_000),
            one: measured(350_000, 350_000),
            two: measured(350_000, 175_000),
        };
        let cells = ["register", "1000000", "0.150", "0.200", "0.350", "1.75", "350", "0.350, 0.175", "117"];
        assert_eq!(row.cells(), cells);
    }
}
