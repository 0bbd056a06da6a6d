//! The result table of `squall bench-check`: measured values beside the reference values.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_checker::Verdict;

use crate::cli::console;

use super::histories::{REFERENCE_SORT, Reference, SORTED};

/// A check may take this multiple of the reference time.
const CPU_RATIO_MAX: f64 = 1.2;
/// A check may take this multiple of the reference memory.
const MEMORY_RATIO_MAX: f64 = 1.5;
/// A check may take this multiple of the time for reading and sorting the same history.
const SORT_RATIO_MAX: f64 = 1.5;
/// The smallest number of operations for which times are compared. Below, most of the time is the start of the process.
const OPERATIONS_MIN: u64 = 100_000;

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
    /// Returns the smaller of both times and of both amounts of memory.
    pub(super) fn best(self, other: Self) -> Self {
        Self {
            cpu_us: self.cpu_us.min(other.cpu_us),
            wall_us: self.wall_us.min(other.wall_us),
            peak_kb: self.peak_kb.min(other.peak_kb),
            ..self
        }
    }
}

/// The measurements of one history, each from its own process.
#[derive(Clone, Debug)]
pub(super) struct MeasuredRow {
    pub(super) name: String,
    pub(super) reference: Option<Reference>,
    /// The process that only reads the history.
    pub(super) read: Measured,
    /// Time and memory of a process that only reads the history and sorts its time stamps, for comparison.
    pub(super) sort: Measured,
    /// The process that reads and checks the history on one thread.
    pub(super) one: Measured,
    /// The process that reads and checks the history on two threads.
    pub(super) two: Measured,
}

const HEADER: [&str; 11] = [
    "history",
    "operations",
    "read s",
    "read+sort s",
    "check s",
    "/ read+sort",
    "ns/op",
    "wall s (1, 2 threads)",
    "MB",
    "reference",
    "ok",
];

impl MeasuredRow {
    /// Returns the reference time converted to this machine, and the measured time, both in seconds.
    fn cpu(&self, machine_ratio: f64) -> Option<(f64, f64)> {
        let Reference { cpu, without_reading, .. } = self.reference?;
        let reading = if without_reading { self.read.cpu_us } else { 0 };
        Some((cpu.as_secs_f64() * machine_ratio, seconds(self.one.cpu_us.saturating_sub(reading))))
    }

    /// Returns the time for checking, divided by the time for reading and sorting.
    fn sort_ratio(&self) -> f64 {
        seconds(self.one.cpu_us) / seconds(self.sort.cpu_us).max(f64::MIN_POSITIVE)
    }

    /// Names the limits on time and memory that the check of the history exceeds.
    fn exceeded(&self, machine_ratio: f64) -> Vec<&'static str> {
        let mut exceeded = Vec::new();
        if self.one.operations >= OPERATIONS_MIN {
            if self.cpu(machine_ratio).is_some_and(|(reference, cpu)| cpu > reference * CPU_RATIO_MAX) {
                exceeded.push("time");
            }
            if self.sort_ratio() > SORT_RATIO_MAX {
                exceeded.push("read+sort");
            }
            if self.two.wall_us >= self.one.wall_us {
                exceeded.push("threads");
            }
        }
        let memory_kb = self.reference.and_then(|reference| reference.memory_mb).map(|mb| mb * 1024);
        if memory_kb.is_some_and(|reference| ratio(self.one.peak_kb, reference) > MEMORY_RATIO_MAX) {
            exceeded.push("memory");
        }
        exceeded
    }

    fn cells(&self, machine_ratio: f64) -> Vec<String> {
        let without_reading = self.reference.is_some_and(|reference| reference.without_reading);
        let memory = self.reference.and_then(|reference| reference.memory_mb);
        let reference = self.cpu(machine_ratio).map_or(String::new(), |(reference, cpu)| {
            let here =
                if without_reading { format!(" without reading (here {cpu:.3} s)") } else { String::new() };
            format!("{reference:.3} s{here}")
        });
        let exceeded = self.exceeded(machine_ratio);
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
            reference + &memory.map_or(String::new(), |memory| format!(", {memory} MB")),
            if exceeded.is_empty() { "yes".to_owned() } else { format!("no: {}", exceeded.join(", ")) },
        ]
    }
}

/// Returns the time that this machine takes for sorting, divided by the time of the reference machine.
fn machine_ratio(rows: &[MeasuredRow]) -> f64 {
    let sorted = rows.iter().find(|row| row.name == SORTED).expect("it is always measured");
    let sort_us = sorted.sort.cpu_us.saturating_sub(sorted.read.cpu_us);
    seconds(sort_us) / REFERENCE_SORT.as_secs_f64()
}

/// Formats the measurements as a table, followed by an explanation of its columns.
pub(super) fn table(measured: &[MeasuredRow]) -> String {
    let machine_ratio = machine_ratio(measured);
    format!(
        "{}\nTimes are processor time of whole processes; MB is the peak memory on one thread. The reference values come \
         from another machine, whose times are multiplied by {:.2} here.\nA history is ok within {CPU_RATIO_MAX} times the \
         reference time, {MEMORY_RATIO_MAX} times its memory and {SORT_RATIO_MAX} times read+sort, and if two threads are \
         faster than one. Times count from {OPERATIONS_MIN} operations on.\n",
        console::table(&HEADER, &mut measured.iter().map(|row| row.cells(machine_ratio))),
        machine_ratio,
    )
}

fn seconds(us: u64) -> f64 {
    Duration::from_micros(us).as_secs_f64()
}

fn ratio(one: u64, other: u64) -> f64 {
    seconds(one) / seconds(other).max(f64::MIN_POSITIVE)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn measured(cpu_us: u64, wall_us: u64) -> Measured {
        let verdict = Some(Verdict::Valid);
        Measured { cpu_us, wall_us, peak_kb: 120_000, operations: 1_000_000, verdict }
    }

    fn row(name: &str, judge_us: u64, reference: Option<Reference>) -> MeasuredRow {
        MeasuredRow {
            name: name.to_owned(),
            reference,
            read: measured(150_000, 150_000),
            sort: measured(282_000, 282_000),
            one: measured(judge_us, judge_us),
            two: measured(judge_us, judge_us / 2),
        }
    }

    #[test]
    fn rows_are_compared_with_the_reference_at_the_speed_of_this_machine() {
        let reference =
            Reference { cpu: Duration::from_millis(300), memory_mb: Some(100), without_reading: false };
        let alone = Reference { without_reading: true, memory_mb: Some(50), ..reference };
        let rows = [
            row(SORTED, 350_000, Some(reference)),
            row("too slow", 361_000, Some(reference)),
            row("slower than sorting", 424_000, None),
            row("without reading, too large", 400_000, Some(alone)),
        ];
        insta::assert_snapshot!(table(&rows));
        let short = |row: &MeasuredRow| Measured { operations: 10, wall_us: 0, ..row.one };
        let row = MeasuredRow { one: short(&rows[1]), ..rows[1].clone() };
        assert!(row.exceeded(1.0).is_empty());
    }
}
