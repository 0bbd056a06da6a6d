//! The nodes of a Rust test as a cluster of servers.

use squall_engine::trial::RunSettings;
use squall_workloads::OpError;

use crate::cluster::cluster_file::ClusterFile;
use crate::cluster::rust_nodes::RustNodes;

impl ClusterFile {
    /// Describes the nodes of a Rust test as a cluster. Its port and its client only satisfy the format.
    pub(crate) fn of_rust_nodes(nodes: RustNodes, settings: &RunSettings) -> Result<Self, String> {
        let words = nodes.plain_words();
        let command = shlex::try_join(words.iter().map(String::as_str)).map_err(|error| error.to_string())?;
        let text = format!(
            "nodes = {}\ncommand = {}\nport = 1\nready_timeout_s = {}\ndisk = {:?}\nclient.kind = 'redis'",
            nodes.names.len(),
            serde_json::json!(command),
            settings.rules.start_ms().div_ceil(1_000).max(1),
            if settings.rules.strict_disks { "strict" } else { "ext4" },
        );
        let mut cluster = Self::parse(&text, "/nonexistent".into())?;
        (cluster.survives, cluster.rust) = (settings.survives, Some(nodes));
        Ok(cluster)
    }

    /// Returns the name that a Rust system has for the node with this number, if that is not the usual one.
    pub(crate) fn alias(&self, node: u32) -> Option<&str> {
        let name = self.rust.as_ref()?.names.get(node as usize - 1)?;
        (*name != format!("n{node}")).then_some(name)
    }

    /// Replaces such a name in the error of a client.
    pub(crate) fn with_own_name(&self, error: OpError) -> OpError {
        let OpError::NotLeader(Some(name)) = error else { return error };
        let node = (1..=self.nodes).find(|node| self.alias(*node) == Some(&name));
        OpError::NotLeader(Some(node.map_or(name, |node| format!("n{node}"))))
    }
}
