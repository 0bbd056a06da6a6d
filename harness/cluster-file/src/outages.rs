//! The `may_be_down` key of a cluster file: the outages in spite of which the cluster must accept writes.

use serde::Deserialize;

use crate::members::Member;
use crate::placeholders::ConfigError;

/// The `may_be_down` key as deserialized.
#[derive(Debug, Deserialize)]
#[serde(untagged, expecting = "a number of servers, or a list of their names")]
pub(crate) enum MayBeDown {
    Count(u32),
    Names(Vec<String>),
}

/// The outages that a cluster declares that it tolerates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ToleratedOutages {
    /// The indexes of the servers that may be down.
    pub servers: Vec<u32>,
    /// How many of them may be down at once.
    pub count: u32,
}

impl ToleratedOutages {
    pub(crate) fn new(key: MayBeDown, members: &[Member]) -> Result<Self, ConfigError> {
        let mistake = |words: String| ConfigError("may_be_down".into(), format!("may_be_down {words}"));
        let servers = members.iter().filter(|member| member.role.is_client_facing);
        let names: Vec<&str> = servers.map(|member| member.placement.name.as_str()).collect();
        let all = u32::try_from(names.len()).expect("few nodes");
        let index = |name: &String| {
            let found = (0..all).zip(&names).find(|(_, known)| *known == name).map(|(index, _)| index);
            found.ok_or_else(|| mistake(format!("names {name:?}; the servers are {}", names.join(", "))))
        };
        let outages = match key {
            MayBeDown::Count(count) => Self { servers: (0..all).collect(), count },
            MayBeDown::Names(listed) => Self {
                servers: listed.iter().map(index).collect::<Result<_, _>>()?,
                count: u32::from(!listed.is_empty()),
            },
        };
        if outages.count >= all.max(1) {
            return Err(mistake(format!("leaves none of the {all} servers that serve clients; lower it")));
        }
        Ok(outages)
    }
}
