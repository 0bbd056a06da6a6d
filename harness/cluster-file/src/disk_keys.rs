//! Parses the `disk` and `survives` keys of a cluster file.

use serde::{Deserialize, Deserializer};
use squall_engine::nemesis::ToleratedCorruption;

/// The file system whose crash semantics the simulated disks follow.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FileSystem {
    #[default]
    Ext4,
    Strict,
}

/// Deserializes a comma-separated list of fault names.
pub fn survived_damage<'de, D: Deserializer<'de>>(value: D) -> Result<ToleratedCorruption, D::Error> {
    String::deserialize(value)?.parse().map_err(serde::de::Error::custom)
}
