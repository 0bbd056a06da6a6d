//! Test helpers that build experiments from `squall run` flags.

use serde_json::{Value, json};
use squall_pipeline::experiment::{Experiment, ExperimentConfig, TestedSystem};

/// Parses `squall run` flags into a configuration.
pub(crate) fn requested(flags: &str) -> ExperimentConfig {
    let mut fields = json!({ "bugs": [] });
    for flag in flags.split("--").skip(1) {
        let (name, text) = flag.trim().split_once(' ').unwrap_or((flag.trim(), "true"));
        let value = text.parse().unwrap_or_else(|_| Value::from(text));
        match name {
            "bug" => fields["bugs"].as_array_mut().unwrap().push(value),
            "ops" => fields["operations"] = value,
            "duration" | "recovery" => {
                fields[format!("{name}_ms")] = json!(humantime::parse_duration(text).unwrap().as_millis());
            }
            _ => fields[name.replace('-', "_")] = value,
        }
    }
    serde_json::from_value(fields).expect("known flags")
}

/// Builds an experiment from `squall run` flags.
pub(crate) fn experiment(flags: &str) -> Experiment {
    TestedSystem::built_in().experiment(&requested(flags)).expect("possible")
}
