//! The workload selection stored in a plan: a name and structured settings.

use std::fmt::{self, Display, Formatter};

use serde::{Deserialize, Serialize};
use squall_checker::isolation::ConsistencyLevel;

/// The name of a workload, with its settings.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct WorkloadChoice {
    /// The workload name, such as `register`.
    pub name: String,
    pub settings: WorkloadSettings,
}

/// The settings of a workload. Most workloads have none.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct WorkloadSettings {
    /// The consistency level to check transactions against, or `None` for strict serializability.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub level: Option<ConsistencyLevel>,
    /// The revision of the request format sent to Maelstrom nodes. `None` means the current one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub revision: Option<u32>,
    /// Maelstrom command-line options as name-value pairs, such as `rate` and `100`, in the order they are applied.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub options: Vec<(String, String)>,
    /// The first key slot whose keys are write-once, or `None` if all keys can be overwritten.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub write_once_from: Option<u32>,
    /// True if some written values are large. It has no effect unless the cluster file sets `value_bytes_max`.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub large_values: bool,
    /// The redelivery timeout of a server's queues, in seconds. The final reads wait this much longer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redelivery_timeout_s: Option<u8>,
}

impl WorkloadSettings {
    pub fn is_empty(&self) -> bool {
        *self == Self::default()
    }
}

impl WorkloadChoice {
    /// Selects the workload `name` with default settings.
    pub fn named(name: &str) -> Self {
        Self { name: name.into(), settings: WorkloadSettings::default() }
    }

    /// Returns the `LEVEL` part of `transactions:LEVEL` if [`parse`](Self::parse) did not recognize it.
    pub fn unknown_level(&self) -> Option<&str> {
        self.name.strip_prefix("transactions:")
    }

    /// Parses a `--workload` value such as `register`, `transactions:serializable` or `broadcast:revision=2,rate=100`.
    /// A malformed string is kept whole as the name, which then matches no workload.
    pub fn parse(text: &str) -> Self {
        let with_settings = |(name, settings): (&str, &str)| {
            Some(Self { name: name.into(), settings: parse_settings(name, settings)? })
        };
        text.split_once(':').and_then(with_settings).unwrap_or_else(|| Self::named(text))
    }
}

fn parse_settings(workload: &str, text: &str) -> Option<WorkloadSettings> {
    if workload == "transactions" {
        return Some(WorkloadSettings { level: Some(text.parse().ok()?), ..WorkloadSettings::default() });
    }
    let mut settings = text.split(',');
    let revision = settings.next()?.strip_prefix("revision=")?.parse().ok()?;
    let option = |setting: &str| {
        let (name, value) = setting.split_once('=').unwrap_or((setting, ""));
        (name.to_owned(), value.to_owned())
    };
    Some(WorkloadSettings {
        revision: Some(revision),
        options: settings.map(option).collect(),
        ..WorkloadSettings::default()
    })
}

impl Display for WorkloadChoice {
    /// Writes the value of `--workload` that selects this workload.
    fn fmt(&self, f: &mut Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)?;
        if let Some(level) = self.settings.level {
            write!(f, ":{level}")?;
        }
        if let Some(revision) = self.settings.revision {
            write!(f, ":revision={revision}")?;
        }
        self.settings.options.iter().try_for_each(|(name, value)| write!(f, ",{name}={value}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_flag_of_a_choice_reads_back() {
        for (text, name) in [
            ("register", "register"),
            ("transactions:serializable", "transactions"),
            ("broadcast:revision=2,rate=100,topology=tree4", "broadcast"),
            ("transactions:nonsense", "transactions:nonsense"),
            ("mine:fast", "mine:fast"),
        ] {
            let choice = WorkloadChoice::parse(text);
            assert_eq!((choice.to_string().as_str(), choice.name.as_str()), (text, name));
        }
    }
}
