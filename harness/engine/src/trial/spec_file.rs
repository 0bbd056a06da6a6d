//! The plan file format. A plan is written in the oldest schema that preserves its meaning, so that as many releases as
//! possible can read it.

use serde::de::Error;
use serde::{Deserialize, Deserializer, Serialize, Serializer};
use squall_workloads::ClientScript;

use super::config::InvalidPlan;
use super::plan::Minima;
use super::semantics::Semantics;
use super::settings::RunSettings;
use super::spec::{RunSpec, SCHEMA_LATEST};
use crate::nemesis::{FaultSpec, Limits, PlannedFaultSpec, TriggerEvent};
use crate::sim::{LostMessage, PlannedSchedule};

/// The serialized form of a plan, for all schemas. Schema 2 adds fields and fault kinds to schema 1, and later
/// ones change only the semantics.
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

impl<T> SpecFile<T> {
    /// Converts the file's fields to a plan without migrating them.
    fn into_fields(self) -> RunSpec<T> {
        let Self { schema, seed, key, config, minima, limits, faults, schedule, lost_messages, script } =
            self;
        RunSpec { seed, key, config, minima, limits, faults, schedule, lost_messages, script }
            .of_schema(schema)
    }
}

impl<T> RunSpec<T> {
    /// Returns this plan with the semantics of the given schema version.
    pub(crate) fn of_schema(mut self, schema: u32) -> Self {
        let has_later_schemas = self.config.system().has_later_schemas;
        self.config.rules.semantics =
            Semantics::of_schema(if has_later_schemas { schema } else { SCHEMA_LATEST });
        self
    }

    /// Converts this plan to its file form, tagged with `schema`.
    fn into_file(self, schema: u32) -> SpecFile<T> {
        let Self { seed, key, config, minima, limits, faults, schedule, lost_messages, script } = self;
        SpecFile { schema, seed, key, config, minima, limits, faults, schedule, lost_messages, script }
    }

    /// Returns the oldest schema version that can represent this plan without changing its meaning.
    pub fn schema(&self) -> u32 {
        let schema = self.config.rules.semantics.schema;
        if self.config.system().has_later_schemas && schema > 2 {
            return schema;
        }
        let is_old = |planned: &PlannedFaultSpec| {
            !matches!(planned.fault, FaultSpec::Server(_))
                && planned.on.iter().all(|trigger| matches!(trigger.event, TriggerEvent::Named(_)))
        };
        let RunSettings { workload_settings, bugs, rules, counterfactual, .. } = &self.config;
        let has_old_settings = workload_settings.is_empty()
            && rules.is_usual()
            && counterfactual.is_none()
            && bugs.iter().all(|bug| bug.except.is_none());
        let keeps_meaning = self.config.clone().migrated() == self.config;
        if has_old_settings && keeps_meaning && self.faults.iter().all(is_old) { 1 } else { 2 }
    }
}

impl<T: Clone + Serialize> Serialize for RunSpec<T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.clone().into_file(self.schema()).serialize(serializer)
    }
}

impl<'de, T: Deserialize<'de>> Deserialize<'de> for RunSpec<T> {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        let file = SpecFile::deserialize(deserializer)?;
        match file.schema {
            1 => Ok(file.into_fields().migrated()),
            2..=SCHEMA_LATEST => Ok(file.into_fields()),
            found => Err(D::Error::custom(InvalidPlan::Schema { found })),
        }
    }
}
