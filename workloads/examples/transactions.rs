//! Checks large transaction histories, and prints the verdict, the CPU time and (on Linux) the peak memory.
//!
//! ```text
//! transactions check COUNT [ANOMALY|registers [LEVEL]]   checks simulated transactions
//! transactions check FILE lists|registers [LEVEL]        checks a file, excluding the time to read it
//! transactions write COUNT [ANOMALY|registers]           writes simulated transactions as JSON Lines
//! transactions judge FILE                                checks such a file
//! ```

use std::fs;
use std::io::Write as _;
use std::time::Duration;

use squall_checker::format::{Limits, read};
use squall_checker::judge::{JudgeOptions, judge};
use squall_checker::transactions::{self, Datatype, IsolationLevel, TransactionHistory};
use squall_checker::{Bounds, CheckOutcome};
use squall_workloads::planted_transactions::PlantedAnomaly;
use squall_workloads::simulated_transactions::{SimulatedTransactions, json_lines};

fn main() {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let out = match arguments.first().map(String::as_str) {
        Some("check") => {
            let level =
                arguments.get(3).map_or_else(IsolationLevel::default, |name| name.parse().expect("a level"));
            let history = history(&arguments);
            let before = cpu_time();
            let judged = transactions::check(&history, level, &Bounds::default());
            format_outcome(&arguments[1..].join(" "), &judged.outcome, before)
        }
        Some("write") => json_lines(&shape(&arguments).transactions()),
        Some("judge") => {
            let bytes = fs::read(&arguments[1]).expect("a file");
            let before = cpu_time();
            let options = JudgeOptions::default();
            let (_, judged) = judge(&arguments[1], &bytes, &options, &Bounds::default()).expect("a history");
            format_outcome(&arguments[1], &judged.outcome, before)
        }
        _ => "transactions check|write COUNT [ANOMALY|lists|registers] [LEVEL], or transactions judge FILE\n"
            .to_owned(),
    };
    std::io::stdout().write_all(out.as_bytes()).expect("stdout takes it");
}

/// Generates a transaction history, or reads one from a file.
fn history(arguments: &[String]) -> TransactionHistory {
    if arguments[1].parse::<u64>().is_ok() {
        return shape(arguments).history();
    }
    let is_register = arguments.get(2).is_some_and(|name| name == "registers");
    let datatype = if is_register { Datatype::Register } else { Datatype::ListAppend };
    let bytes = fs::read(&arguments[1]).expect("a file");
    let recording = read(&arguments[1], &bytes, None, Limits::default()).expect("a history");
    transactions::read(&recording, datatype).expect("transactions")
}

fn shape(arguments: &[String]) -> SimulatedTransactions {
    let count = arguments[1].parse().expect("a number of transactions");
    let datatype = match arguments.get(2).map(String::as_str) {
        Some("registers") => return SimulatedTransactions::like_elle(Datatype::Register, count, 1),
        Some("lists") => return SimulatedTransactions::like_elle(Datatype::ListAppend, count, 1),
        _ => Datatype::ListAppend,
    };
    let planted = arguments.get(2).map(|name| match PlantedAnomaly::parse(name) {
        Some(planted) => planted,
        None => panic!("unknown anomaly to plant: {name}"),
    });
    SimulatedTransactions { planted, ..SimulatedTransactions::like_elle(datatype, count, 1) }
}

fn format_outcome(what: &str, outcome: &CheckOutcome, before: Duration) -> String {
    let kinds: Vec<&str> = outcome.violations.iter().map(|violation| violation.kind.as_str()).collect();
    let seconds = (cpu_time() - before).as_secs_f64();
    let memory = status("VmHWM:").map_or(0, |kilobytes| kilobytes / 1024);
    let length = outcome.violations.first().map_or(0, |violation| violation.edges.len());
    format!(
        "{what}: {} {} ({length} edges), {seconds:.2} CPU s, {memory} MB at most\n",
        outcome.verdict,
        kinds.join(" ")
    )
}

/// Returns a number from `/proc/self/status`.
fn status(name: &str) -> Option<u64> {
    let status = fs::read_to_string("/proc/self/status").ok()?;
    status.lines().find_map(|line| line.strip_prefix(name)?.split_whitespace().next()?.parse().ok())
}

/// Returns the CPU time of this process, with a resolution of 10 ms.
fn cpu_time() -> Duration {
    let stat = fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let ticks = |at: usize| fields.get(at).and_then(|field| field.parse::<u64>().ok()).unwrap_or(0);
    Duration::from_millis(10 * (ticks(11) + ticks(12)))
}
