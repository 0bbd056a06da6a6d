//! The settings of Maelstrom's command line, and the scripts that issue requests at its rate.
//!
//! In these scripts the slot of a step is its key. A key is replaced after a number of writes, not after a time, so that requests
//! meet on keys at any rate.

use std::ops::RangeInclusive;
use std::str::FromStr;

use squall_checker::isolation::IsolationLevel;

use super::{MaelstromStep, MaelstromWorkload, TransactionPart, kafka};
use crate::decide::{Decide, Draw};
use crate::network_shape::{Latency, Topology};
use crate::workload::{ClientScript, ScriptedStep};

/// The largest number of parts in a transaction.
pub(super) const PARTS_MAX: u32 = 64;
/// The number of keys that transactions and logs use at a time, unless the user names it.
const KEYS: u32 = 10;
/// The number of clients for each register in use, unless the user names the number of keys.
const CLIENTS_PER_REGISTER: u32 = 10;
/// The time of a request that is answered at once, in milliseconds. Pauses are shorter by it.
const ROUND_TRIP_MS: u64 = 2;

/// The settings of a test that was requested in Maelstrom's words. Each has the name of its flag there.
#[derive(Clone, Debug, PartialEq)]
#[non_exhaustive]
pub struct Pace {
    /// The number of requests per second, of all clients together.
    pub rate: f64,
    /// The number in the name of the first node: 0 or 1.
    pub first_node: u64,
    /// The latency between nodes, and to services.
    pub latency: Latency,
    /// The neighbours that the workload `broadcast` suggests.
    pub topology: Topology,
    /// The mean time between the beginning and the end of a partition, and until the next, in seconds.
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

/// Parses a number within a range. The error says what is expected.
fn number<T: FromStr + PartialOrd + std::fmt::Display>(
    text: &str,
    range: RangeInclusive<T>,
) -> Result<T, String> {
    let number = text.parse().ok().filter(|number| range.contains(number));
    number.ok_or_else(|| format!("expected a number from {} to {}", range.start(), range.end()))
}

impl Pace {
    /// Changes one setting. The error says what is expected.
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
            _ => return Err("this version of Squall does not know this setting of the workload".into()),
        }
        Ok(())
    }

    /// Draws the scripts of all clients. Each request follows the one before it by up to twice the mean time, on any client.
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

/// The keys in use, each with its number of writes.
struct KeysInUse {
    keys: Vec<(u32, u32)>,
    next: u32,
    writes_max: u32,
}

impl KeysInUse {
    fn new(count: u32, writes_max: u32) -> Self {
        Self { keys: (0..count).map(|key| (key, 0)).collect(), next: count, writes_max }
    }

    /// Draws a key. Each is twice as probable as the next, as in Maelstrom, so that some are contended.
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
