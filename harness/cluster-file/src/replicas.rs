//! The `[replicas]` table of a cluster file: how to look at each server's own copy of the data.

use serde::Deserialize;
use serde::de::IgnoredAny;

use crate::client_protocol::{ClientProtocol, CommandLine};
use crate::members::Member;
use crate::placeholders::ConfigError;

/// The `[replicas]` table as deserialized.
#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReplicasTable {
    /// A command that runs on each server's machine. It must print the same text on servers that have the same data.
    digest: Option<CommandLine>,
    /// A client, with the same keys as `[client]`. A server must answer its reads from the local copy of the data. The
    /// client does not have to implement writes.
    #[serde(rename = "client")]
    pub(crate) client_table: Option<IgnoredAny>,
    #[serde(skip)]
    pub(crate) client: Option<ClientProtocol>,
    /// The role whose machines are compared. Default: those that serve clients.
    role: Option<String>,
}

/// The machines that must have the same data, and the ways to look at it.
#[derive(Clone, Debug)]
pub struct Replicas {
    /// The numbers of the machines, at least two.
    pub nodes: Vec<u32>,
    pub digest: Option<CommandLine>,
    pub client: Option<ClientProtocol>,
}

impl Replicas {
    pub(crate) fn new(table: ReplicasTable, members: &[Member]) -> Result<Self, ConfigError> {
        let ReplicasTable { digest, client, role, .. } = table;
        let mistake = |words: String| Err(ConfigError("replicas".into(), format!("[replicas] {words}")));
        let is_replica = |member: &Member| {
            role.as_ref().map_or(member.role.is_client_facing, |name| member.role.name == *name)
        };
        let nodes: Vec<u32> =
            (1..).zip(members).filter(|(_, member)| is_replica(member)).map(|(node, _)| node).collect();
        if nodes.len() < 2 {
            let of_role = role.map(|name| format!(" of the role {name:?}")).unwrap_or_default();
            return mistake(format!(
                "needs at least two servers{of_role}; remove the table, or set its `role`"
            ));
        }
        if digest.is_none() && client.is_none() {
            return mistake("needs a `digest` command, or a table [replicas.client]".into());
        }
        if let Some(ClientProtocol::Http(http)) = &client
            && let Some(words) = http.request_mistake()
        {
            return mistake(format!("has a mistake: {words}"));
        }
        Ok(Self { nodes, digest, client })
    }

    pub(crate) fn commands(&self) -> impl Iterator<Item = &CommandLine> {
        self.digest.iter().chain(self.client.as_ref().and_then(ClientProtocol::command))
    }
}
