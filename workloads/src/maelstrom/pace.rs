//! Maelstrom's command-line settings, and scripts that issue requests at the configured rate.
//!
//! In these scripts, a step's slot is the key itself. Keys are rotated after a number of writes instead of after a
//! fixed time, so that there is key contention at any request rate.

use std::ops::RangeInclusive;
use std::str::FromStr;

use squall_checker::isolation::IsolationLevel;

use super::{MaelstromStep, MaelstromWorkload, TransactionPart, kafka};
use crate::decide::{Decide, Draw};
use crate::network_shape::{Latency, Topology};
use crate::workload::{ClientScript, ScriptedStep};

/// The maximum number of micro-operations per transaction.
pub(super) const PARTS_MAX: u32 = 64;
/// The default number of active keys for transaction and log workloads.
const KEYS: u32 = 10;
/// The number of clients per active register, used when the key count is not specified.
const CLIENTS_PER_REGISTER: u32 = 10;
/// The round-trip time of an immediately served request, in milliseconds. It is subtracted from the pauses between
/// requests.
const ROUND_TRIP_MS: u64 = 2;

/// Settings for a test configured with Maelstrom's command-line options. Fields are named after Maelstrom's flags.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Pace {
    /// The total number of requests per second across all clients.
    pub rate: f64,
    /// The number at which node names start: 0 or 1.
    pub first_node: u64,
    /// The message latency between nodes, and between nodes and Maelstrom's services.
    pub latency: Latency,
    /// The topology that the `broadcast` workload suggests to the nodes.
    pub topology: Topology,
    /// The mean duration of a partition, and of the gap between partitions, in seconds.
    pub nemesis_interval_s: f64,
    /// True if the run records what nodes write to their standard error.
    pub logs_errors: bool,
    /// True if the run records the messages that nodes send.
    pub logs_sent: bool,
    /// True if the run records the messages that nodes receive.
    pub logs_received: bool,
    pub(super) levels: Vec<IsolationLevel>,
    /// The fraction of requests that must succeed.
    pub(super) availability: Option<f64>,
    key_count: Option<u32>,
    max_txn_length: u32,
    max_writes_per_key: u32,
}

impl Default for Pace {
    fn default() -> Self {
        Self {
            rate: 5.0,
            first_node: 1,
            latency: Latency::default(),
            topology: Topology::default(),
            nemesis_interval_s: 10.0,
            logs_errors: false,
            logs_sent: false,
            logs_received: false,
            levels: vec![IsolationLevel::StrictSerializable],
            availability: None,
            key_count: None,
            max_txn_length: 4,
            max_writes_per_key: 16,
        }
    }
}

/// Parses a number within `range`. The error message describes the expected input.
fn number<T: FromStr + PartialOrd + std::fmt::Display>(
    text: &str,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("expected a number from {} to {}", range.start(), range.end()))
}

impl Pace {
    /// Changes the setting called `name`. The error message describes the expected input.
    pub(super) fn set(&mut self, name: &str, value: &str) -> Result<(), String> {
        match name {
            "rate" => self.rate = number(value, 0.0..=100_000.0)?,
            "first-node" => self.first_node = number(value, 0..=1)?,
            "latency" => self.latency.mean_ms = number(value, 0..=6_000)?,
            "latency-dist" => {
                self.latency.distribution =
                    value.parse().map_err(|()| "expected constant, uniform or exponential")?;
            }
            "topology" => {
                self.topology =
                    value.parse().map_err(|()| "expected grid, line, total, tree, tree2, tree3 or tree4")?;
            }
            "nemesis-interval" => self.nemesis_interval_s = number(value, 0.001..=3_600.0)?,
            "log-stderr" => self.logs_errors = number(value, 0..=1)? == 1,
            "log-net-send" => self.logs_sent = number(value, 0..=1)? == 1,
            "log-net-recv" => self.logs_received = number(value, 0..=1)? == 1,
            "consistency-models" => {
                let levels: Result<_, _> = value.split('+').map(IsolationLevel::from_str).collect();
                self.levels = levels.map_err(|error| error.to_string())?;
            }
            "availability" if value == "total" => self.availability = Some(1.0),
            "availability" => {
                self.availability = Some(number(value, 0.0..=1.0).map_err(|text| text + ", or total")?)
            }
            "key-count" => self.key_count = Some(number(value, 1..=10_000)?),
            "max-txn-length" => self.max_txn_length = number(value, 1..=PARTS_MAX)?,
            "max-writes-per-key" => self.max_writes_per_key = number(value, 1..=u32::MAX)?,
            _ => return Err("this version of Squall does not support this workload setting".into()),
        }
        Ok(())
    }

    /// Generates all client scripts. Each request goes to an arbitrary client, after a random gap of up to twice the
    /// mean interval.
    #[expect(clippy::cast_possible_truncation, reason = "times are bounded by the duration")]
    pub fn scripts(
        &self,
        workload: MaelstromWorkload,
        (clients, duration_ms): (u32, u64),
        steps_max: u32,
        decide: &Decide,
    ) -> Vec<ClientScript<MaelstromStep>> {
        let mut scripts = vec![ClientScript { steps: Vec::new() }; clients as usize];
        let is_of_registers = workload == MaelstromWorkload::LinKv;
        let usual_keys = if is_of_registers { clients.div_ceil(CLIENTS_PER_REGISTER) } else { KEYS };
        let mut keys = KeysInUse::new(self.key_count.unwrap_or(usual_keys), self.max_writes_per_key);
        let mut free_at_ms = vec![0; scripts.len()];
        let mut now_ms = 0.0;
        for id in (0..steps_max).take_while(|_| self.rate > 0.0) {
            let mut draw = decide.at("maelstrom.script", &[id.into()]);
            let client = draw.index(scripts.len());
            let pause_ms = (now_ms as u64).saturating_sub(free_at_ms[client]);
            free_at_ms[client] += pause_ms + ROUND_TRIP_MS;
            let step = self.draw(workload, &mut keys, &mut draw);
            scripts[client].steps.push(ScriptedStep { id, pause_ms: pause_ms as u32, step });
            now_ms += draw.below(2_001) as f64 / self.rate;
            if now_ms >= duration_ms as f64 {
                break;
            }
        }
        scripts
    }

    fn draw(&self, workload: MaelstromWorkload, keys: &mut KeysInUse, draw: &mut Draw) -> MaelstromStep {
        use MaelstromStep as Step;
        let step = if workload == MaelstromWorkload::Kafka { kafka::draw(draw) } else { workload.draw(draw) };
        match step {
            Step::Generate | Step::Add | Step::ReadAll => step,
            Step::Read { .. } => Step::Read { slot: keys.draw(false, draw) },
            Step::Write { .. } => Step::Write { slot: keys.draw(true, draw) },
            Step::Cas { .. } => Step::Cas { slot: keys.draw(true, draw) },
            Step::Send { .. } => Step::Send { slot: keys.draw(true, draw) },
            Step::Poll { .. } => Step::Poll { slot: keys.draw(false, draw) },
            Step::Commit { .. } => Step::Commit { slot: keys.draw(false, draw) },
            Step::Assign { .. } => Step::Assign { slot: keys.draw(false, draw) },
            Step::Transaction { .. } => {
                let steps = (0..draw.range(1..=self.max_txn_length.into())).map(|_| {
                    let writes = draw.below(2) == 0;
                    TransactionPart { writes, slot: keys.draw(writes, draw) }
                });
                Step::Transaction { steps: steps.collect() }
            }
        }
    }
}

/// The active keys, each with its write count.
struct KeysInUse {
    keys: Vec<(u32, u32)>,
    next: u32,
    writes_max: u32,
}

impl KeysInUse {
    fn new(count: u32, writes_max: u32) -> Self {
        Self { keys: (0..count).map(|key| (key, 0)).collect(), next: count, writes_max }
    }

    /// Picks a random key. As in Maelstrom, each key is twice as likely as the next, which creates contention.
    fn draw(&mut self, writes: bool, draw: &mut Draw) -> u32 {
        let place = draw.u64().trailing_zeros() as usize % self.keys.len();
        let (key, written) = &mut self.keys[place];
        if writes && *written == self.writes_max {
            (*key, *written) = (self.next, 0);
            self.next += 1;
        }
        *written += u32::from(writes);
        *key
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    #[test]
    fn scripts_keep_the_rate_and_the_limits_of_transactions() {
        let pace = Pace { rate: 100.0, max_txn_length: 9, max_writes_per_key: 5, ..Pace::default() };
        let scripts = pace.scripts(MaelstromWorkload::TxnListAppend, (4, 10_000), u32::MAX, &Decide::new(1));
        let transactions = scripts.iter().flat_map(|script| &script.steps).map(|step| match &step.step {
            MaelstromStep::Transaction { steps } => steps,
            other => panic!("{other:?}"),
        });
        assert!((950..1_050).contains(&transactions.clone().count()));
        assert_eq!(transactions.clone().map(Vec::len).max(), Some(9));
        let mut writes = BTreeMap::new();
        transactions
            .flatten()
            .filter(|part| part.writes)
            .for_each(|part| *writes.entry(part.slot).or_insert(0) += 1);
        assert_eq!(writes.into_values().max(), Some(5));
    }
}
