//! The file of a plan. It has schema 1 if a release of that schema reads it with the same meaning, and otherwise schema 2.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_workloads::ClientScript;

use super::config::InvalidPlan;
use super::plan::Minima;
use super::settings::RunSettings;
use super::spec::{RunSpec, SCHEMA_LATEST};
use crate::nemesis::{CueEvent, Disturbance, Limits, PlannedDisturbance};
use crate::sim::{LostMessage, PlannedSchedule};

/// A plan as its file has it. Schema 2 adds fields and kinds of faults to schema 1, so one type reads both.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields, rename = "Plan")]
pub(crate) struct SpecFile<T> {
    pub(crate) schema: u32,
    seed: u64,
    key: u64,
    config: RunSettings,
    minima: Option<Minima>,
    limits: Limits,
    faults: Vec<PlannedDisturbance>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    schedule: Option<PlannedSchedule>,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    lost_messages: Vec<LostMessage>,
    script: Vec<ClientScript<T>>,
}

impl<T> SpecFile<T> {
    /// Returns the fields of the file as they are.
    pub(crate) fn into_fields(self) -> RunSpec<T> {
        let Self { schema: _, seed, key, config, minima, limits, faults, schedule, lost_messages, script } =
            self;
        RunSpec { seed, key, config, minima, limits, faults, schedule, lost_messages, script }
    }
}

impl<T> RunSpec<T> {
    /// Returns the number of the oldest format that has a field for everything in this plan.
    pub fn schema(&self) -> u32 {
        let is_old = |planned: &PlannedDisturbance| {
            matches!(planned.fault, Disturbance::Common(_))
                && planned.on.iter().all(|cue| matches!(cue.event, CueEvent::Named(_)))
        };
        let RunSettings { workload_settings, bugs, rules, .. } = &self.config;
        let has_old_settings =
            workload_settings.is_empty() && rules.is_usual() && bugs.iter().all(|bug| bug.except.is_none());
        let keeps_meaning = self.config.clone().migrated() == self.config;
        if has_old_settings && keeps_meaning && self.faults.iter().all(is_old) { 1 } else { SCHEMA_LATEST }
    }
}

impl<T: Clone + Serialize> Serialize for RunSpec<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let Self { seed, key, config, minima, limits, faults, schedule, lost_messages, script } =
            self.clone();
        SpecFile {
            schema: self.schema(),
            seed,
            key,
            config,
            minima,
            limits,
            faults,
            schedule,
            lost_messages,
            script,
        }
        .serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for RunSpec<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let file = SpecFile::deserialize(deserializer)?;
        match file.schema {
            1 => Ok(file.into_fields().migrated()),
            SCHEMA_LATEST => Ok(file.into_fields()),
            found => Err(D::Error::custom(InvalidPlan::Schema { found })),
        }
    }
}
