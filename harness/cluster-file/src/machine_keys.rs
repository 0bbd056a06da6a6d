//! Machine settings in a cluster file: the `date` key and the `[limits]` table.

use std::num::NonZeroU32;
use std::time::{Duration, UNIX_EPOCH};

use serde::de::Error;
use serde::{Deserialize, Deserializer};
use squall_engine::sim::CLOCK_START;
use squall_tracer::{DISK_BYTES, EPOCH_S};

/// The default memory limit for a program and its child processes.
const MEMORY_BYTES: u64 = 4 << 30;
/// The default limit on a program's output.
const OUTPUT_BYTES: u64 = 64 << 20;
/// The default memory limit for all snapshots held by one Squall process, in MiB.
const SNAPSHOTS_MIB: u32 = 2_048;

/// The start of the year 2200. Later dates come close to overflowing a 64-bit nanosecond timestamp.
const DATE_MAX: Duration = Duration::from_hours(2016144);

/// Error strings that TLS libraries use for a certificate that is not yet valid.
const TOO_EARLY: [&str; 4] = ["not yet valid", "NotYetValid", "NotValidYet", "not valid yet"];

/// Per-machine resource limits that protect the host from the programs under test.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(deny_unknown_fields)]
#[expect(clippy::struct_field_names, reason = "the keys of the file")]
pub struct Limits {
    /// The memory limit of a program and its children, counting shared pages once. Exceeding it makes the run invalid.
    /// A program that reaches twice the limit is killed, which may not be reproducible. Default: 4096.
    memory_mib: Option<NonZeroU32>,
    /// The size limit of a machine's files. `/run` and `/dev/shm` have a separate limit of the same size. The files can
    /// use twice their size in the host's memory. Exceeding the limit makes the verdict unknown. Default: 2048.
    disk_mib: Option<NonZeroU32>,
    /// The limit on what a program writes to stdout and stderr after it starts. Exceeding it makes the verdict unknown.
    /// Default: 64.
    output_mib: Option<NonZeroU32>,
    /// The memory limit of all snapshots together. The oldest snapshot is evicted first, and 0 disables snapshots.
    /// Default: 2048.
    snapshots_mib: Option<u32>,
}

impl Limits {
    pub fn memory_bytes(self) -> u64 {
        self.memory_mib.map_or(MEMORY_BYTES, bytes)
    }

    pub fn disk_bytes(self) -> u64 {
        self.disk_mib.map_or(DISK_BYTES, bytes)
    }

    pub fn output_bytes(self) -> u64 {
        self.output_mib.map_or(OUTPUT_BYTES, bytes)
    }

    pub fn snapshots_bytes(self) -> u64 {
        u64::from(self.snapshots_mib.unwrap_or(SNAPSHOTS_MIB)) << 20
    }
}

fn bytes(mib: NonZeroU32) -> u64 {
    u64::from(mib.get()) << 20
}

/// The wall-clock time at the start of a run, since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct Date(Duration);

impl Default for Date {
    fn default() -> Self {
        Self(Duration::from_secs(EPOCH_S) + CLOCK_START)
    }
}

impl Date {
    /// Returns this date's offset from the default start date, in nanoseconds.
    pub fn ahead_ns(self) -> i64 {
        let nanoseconds = |Self(time)| i64::try_from(time.as_nanos()).expect("a date before 2200");
        nanoseconds(self) - nanoseconds(Self::default())
    }

    /// Returns advice if `line` reports a certificate that is not yet valid, and `None` otherwise.
    pub fn remedy(self, line: &str) -> Option<String> {
        let start = humantime::format_rfc3339_seconds(UNIX_EPOCH + self.0);
        let remedy = || {
            format!(
                "has a certificate that is not yet valid at {start}; set a later `date` in the cluster file"
            )
        };
        TOO_EARLY.iter().any(|text| line.contains(text)).then(remedy)
    }
}

/// Reads a date or a time in UTC, with or without quotes.
impl<'de> Deserialize<'de> for Date {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let text = match toml::Value::deserialize(deserializer)? {
            toml::Value::String(text) => text,
            toml::Value::Datetime(time) => time.to_string(),
            _ => String::new(),
        };
        let parse = |text: &str| humantime::parse_rfc3339_weak(text).ok()?.duration_since(UNIX_EPOCH).ok();
        let time =
            parse(&text).or_else(|| parse(&format!("{text}T00:00:00"))).filter(|time| *time < DATE_MAX);
        let expected = "expected a date from 1970 to 2199, such as 2030-01-31, or a time in UTC, such as 2030-01-31T12:00:00Z";
        time.map(Self).ok_or_else(|| D::Error::custom(expected))
    }
}
