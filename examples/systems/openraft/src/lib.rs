//! A replicated list store built on openraft, `tokio::net` and `tokio::fs`. It does not depend on Squall.
//!
//! openraft requires a log, a state machine and a network implementation. This store does not support snapshots.

mod lists;
mod log;
mod network;

use std::collections::BTreeMap;
use std::error::Error;
use std::fmt;
use std::sync::Arc;

use openraft::{BasicNode, Config, SnapshotPolicy};
use serde::{Deserialize, Serialize};

pub use lists::Lists;
pub use network::{Answer, Connection, serve};

/// A client command that reads the list at a key or appends an element to it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Command {
    pub key: String,
    pub append: Option<i64>,
}

impl fmt::Display for Command {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{self:?}")
    }
}

openraft::declare_raft_types!(pub Types: D = Command, R = Vec<i64>);

pub type Raft = openraft::Raft<Types, Lists>;

/// Starts the replica on `hosts[index]`. If `syncs_entries` is false, it reports entries as durable without an fsync.
pub async fn start(
    index: usize,
    hosts: &[&str],
    lists: Lists,
    syncs_entries: bool,
) -> Result<Raft, Box<dyn Error>> {
    let config = Config { snapshot_policy: SnapshotPolicy::Never, ..Config::default() };
    let log = log::Log::open(syncs_entries).await?;
    let raft = Raft::new(index as u64 + 1, Arc::new(config), network::Peers, log, lists).await?;
    if !raft.is_initialized().await? {
        raft.initialize((1..).zip(hosts.iter().map(BasicNode::new)).collect::<BTreeMap<u64, _>>()).await?;
    }
    Ok(raft)
}
