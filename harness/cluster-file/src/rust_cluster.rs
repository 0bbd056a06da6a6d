//! Represents the nodes of a Rust test as a server cluster.

use squall_engine::trial::RunSettings;
use squall_workloads::OpError;

use crate::cluster_file::ClusterFile;
use crate::rust_nodes::RustNodes;

impl ClusterFile {
    /// Builds a cluster description for a Rust test's nodes. The port and client are dummies that the format requires.
    pub fn of_rust_nodes(nodes: RustNodes, settings: &RunSettings) -> Result<Self, String> {
        let words = nodes.plain_words();
        let command = shlex::try_join(words.iter().map(String::as_str)).map_err(|error| error.to_string())?;
        let mut text = format!(
            "nodes = {}\ncommand = {}\nport = 1\nready_timeout_s = {}\ndisk = {:?}\nclient.kind = 'redis'",
            nodes.names.len(),
            serde_json::json!(command),
            settings.rules.start_ms().div_ceil(1_000).max(1),
            if settings.rules.strict_disks { "strict" } else { "ext4" },
        );
        if nodes.has_setup {
            text += &format!("\nafter_start = {}", serde_json::json!(command));
        }
        let mut cluster = Self::parse(&text, "/nonexistent".into())?;
        (cluster.survives, cluster.rust) = (settings.survives, Some(nodes));
        Ok(cluster)
    }

    /// Returns a Rust system's custom name for `node`, or `None` if it uses the default name.
    pub fn alias(&self, node: u32) -> Option<&str> {
        let name = self.rust.as_ref()?.names.get(node as usize - 1)?;
        (*name != format!("n{node}")).then_some(name)
    }

    /// Replaces a custom node name in a `NotLeader` error with the default name, such as `n1`.
    pub fn with_own_name(&self, error: OpError) -> OpError {
        let OpError::NotLeader(Some(name)) = error else { return error };
        let node = (1..=self.nodes).find(|node| self.alias(*node) == Some(&name));
        OpError::NotLeader(Some(node.map_or(name, |node| format!("n{node}"))))
    }
}
