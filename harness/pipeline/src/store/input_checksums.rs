//! Keeps the checksums that a build id joins, by name, so that a refused merge can say which input differs.

use std::collections::{BTreeMap, BTreeSet};

use serde::{Deserialize, Serialize};

/// The checksum of each input of one kind, by its name.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Checksums(pub(crate) BTreeMap<String, String>);

/// The inputs of a system of programs.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct InputChecksums {
    /// A path is relative if it is below the current directory.
    pub files: Checksums,
    pub images: Checksums,
    /// The settings of the services, as Compose has resolved them.
    pub services: Checksums,
}

impl Checksums {
    /// Returns the names whose contents differ. An input that has only moved, as a program may have, is no difference.
    pub fn differences(&self, other: &Self) -> BTreeSet<String> {
        let mut names = BTreeSet::new();
        for (own, others) in [(&self.0, &other.0), (&other.0, &self.0)] {
            for (name, checksum) in own {
                let is_same = match others.get(name) {
                    Some(same_name) => same_name == checksum,
                    None => others.values().any(|moved| moved == checksum),
                };
                if !is_same {
                    names.insert(name.clone());
                }
            }
        }
        names
    }
}
