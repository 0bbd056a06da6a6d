//! Experiments for the tests of this crate, from the flags of `squall run`.

use serde_json::{Value, json};

use super::{Experiment, ExperimentConfig};

/// Returns the configuration that these flags of `squall run` select.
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

/// Returns the experiment that these flags of `squall run` select.
pub(crate) fn experiment(flags: &str) -> Experiment {
    requested(flags).experiment().expect("possible")
}
