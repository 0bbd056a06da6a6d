//! The plan file format. Plans of every schema are read, and only the latest is written.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_workloads::ClientScript;

use super::config::InvalidPlan;
use super::plan::Minima;
use super::settings::RunSettings;
use super::spec::{RunSpec, SCHEMA_LATEST};
use crate::nemesis::{Limits, PlannedFaultSpec};
use crate::sim::{LostMessage, PlannedSchedule};

/// The serialized form of a plan. Schema 1 encodes some fields in names, and schemas 2 to 6 have the same form.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename = "Plan")]
struct SpecFile<T> {
    schema: u32,
    seed: u64,
    key: u64,
    config: RunSettings,
    minima: Option<Minima>,
    limits: Limits,
    faults: Vec<PlannedFaultSpec>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    schedule: Option<PlannedSchedule>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost_messages: Vec<LostMessage>,
    script: Vec<ClientScript<T>>,
}

impl<T: Clone + Serialize> Serialize for RunSpec<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { seed, key, config, minima, limits, faults, schedule, lost_messages, script } =
            self.clone();
        let schema = SCHEMA_LATEST;
        SpecFile { schema, seed, key, config, minima, limits, faults, schedule, lost_messages, script }
            .serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for RunSpec<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let SpecFile { schema, seed, key, config, minima, limits, faults, schedule, lost_messages, script } =
            SpecFile::deserialize(deserializer)?;
        let plan = Self { seed, key, config, minima, limits, faults, schedule, lost_messages, script };
        match schema {
            1 => Ok(plan.migrated()),
            2..=SCHEMA_LATEST => Ok(plan),
            found => Err(D::Error::custom(InvalidPlan::Schema { found })),
        }
    }
}
