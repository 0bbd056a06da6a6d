//! Reports an out-of-range setting as the flag that the user typed, rather than as a field of the plan.

use std::time::Duration;

use clap::parser::ValueSource;
use clap::{ArgMatches, CommandFactory};

use squall_engine::trial::InvalidPlan;
use squall_pipeline::experiment::ExperimentError;
use squall_pipeline::explore::OriginError;

/// How a flag's value is written.
#[derive(Clone, Copy)]
enum Unit {
    Count,
    Seconds,
    Time,
}

impl Unit {
    /// Formats a bound of the plan, whose times are milliseconds.
    fn format(self, bound: u64) -> String {
        match self {
            Self::Count => bound.to_string(),
            Self::Seconds => bound.div_ceil(1_000).to_string(),
            Self::Time => humantime::format_duration(Duration::from_millis(bound)).to_string(),
        }
    }
}

/// The fields of a plan, and the ids of the flags that set them. Of two flags for one field, the first takes precedence.
const FLAGS: &[(&str, &str, Unit)] = &[
    ("nodes", "node_count", Unit::Count),
    ("nodes", "nodes", Unit::Count),
    ("clients", "concurrency", Unit::Count),
    ("clients", "clients", Unit::Count),
    ("keys", "keys", Unit::Count),
    ("compaction_slots", "compaction", Unit::Count),
    ("duration_ms", "time_limit", Unit::Seconds),
    ("duration_ms", "duration", Unit::Time),
    ("recovery_ms", "recovery", Unit::Time),
];

/// Returns the error in terms of a flag of the command line, or `None` if no flag has caused it.
pub(super) fn reworded(error: &anyhow::Error, line: &ArgMatches) -> Option<anyhow::Error> {
    let (command, flags) = line.subcommand()?;
    if command == "job" {
        let soak = ["squall", "soak"].map(std::ffi::OsStr::new).into_iter().chain(flags.get_raw("soak")?);
        return reworded(error, &super::Cli::command().try_get_matches_from(soak).ok()?);
    }
    // An error that is wrapped in another is about a file, whose fields keep their names.
    let outermost = error.chain().next()?;
    let of_experiment = match outermost.downcast_ref() {
        Some(OriginError::Experiment(inner)) => Some(inner),
        _ => outermost.downcast_ref(),
    };
    let invalid = match of_experiment {
        Some(ExperimentError::InvalidPlan(invalid)) => invalid,
        _ => outermost.downcast_ref::<InvalidPlan>()?,
    };
    let InvalidPlan::OutOfBounds { name, min, max, .. } = invalid else { return None };
    FLAGS.iter().filter(|(field, ..)| field == name).find_map(|(_, id, unit)| {
        let value = flags.try_get_raw(id).ok()??.next()?.to_string_lossy();
        let (min, max) = (unit.format(*min), unit.format(*max));
        (flags.value_source(id) == Some(ValueSource::CommandLine)).then(|| {
            anyhow::anyhow!("--{} is {value}; it must be between {min} and {max}", id.replace('_', "-"))
        })
    })
}
