//! The values of the keys `disk` and `survives` in a cluster file.

use serde::{Deserialize, Deserializer};
use squall_engine::nemesis::SurvivedDamage;

/// The file system whose rules the disks follow.
#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FileSystem {
    #[default]
    Ext4,
    Strict,
}

/// Reads names of faults, separated by commas.
pub(crate) fn survived_damage<'de, D: Deserializer<'de>>(value: D) -> Result<SurvivedDamage, D::Error> {
    String::deserialize(value)?.parse().map_err(serde::de::Error::custom)
}
