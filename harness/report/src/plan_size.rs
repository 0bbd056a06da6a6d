//! The size of a plan.

use serde::{Deserialize, Serialize};

use crate::phrases::pluralize;

/// The passes for programs turn to the operations once a plan has at most this many faults.
pub const FAULTS_FEW: usize = 5;

/// The size of a plan: its servers, clients, operations and faults.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PlanSize {
    /// The number of servers in the cluster.
    pub nodes: u32,
    /// The number of concurrent clients.
    pub clients: u32,
    /// The number of operations in the scripts of all clients.
    pub operations: u64,
    /// The number of faults in the plan.
    pub faults: u64,
}

impl PlanSize {
    /// The target size, which is enough for most failures. Shrinking tries retimed plans until it reaches this size.
    pub const SMALL: Self = Self { nodes: 3, clients: 2, operations: 2, faults: 1 };

    /// Formats the size, using `operations` as the text for the operation count.
    pub fn with_operations(self, operations: &str) -> String {
        let (nodes, clients) =
            (pluralize(self.nodes.into(), "node"), pluralize(self.clients.into(), "client"));
        format!("{nodes}, {clients}, {operations}, {}", pluralize(self.faults, "fault"))
    }

    /// Returns true if none of the server, client, operation and fault counts exceeds [`Self::SMALL`].
    pub fn is_small(self) -> bool {
        self.excess() == 0
    }

    /// Returns true if a reader can follow a run of this size.
    pub fn is_readable(self) -> bool {
        self.faults <= 3 && self.is_nearly_readable()
    }

    /// Returns true if at most a few faults keep a run of this size from being readable.
    pub fn is_nearly_readable(self) -> bool {
        self.faults <= FAULTS_FEW as u64 && self.operations <= 30
    }

    /// Returns the key by which plans are ordered. Shrinking never accepts a larger one.
    pub fn order(self) -> (u64, u64, u32, u32) {
        (self.faults, self.operations, self.clients, self.nodes)
    }

    /// Returns the total amount by which the server, client, operation and fault counts exceed [`Self::SMALL`].
    /// Returns how far this size is from [`SMALL`](Self::SMALL).
    pub fn excess(self) -> u64 {
        let Self { nodes, clients, operations, faults } = Self::SMALL;
        u64::from(self.nodes.saturating_sub(nodes) + self.clients.saturating_sub(clients))
            + self.operations.saturating_sub(operations)
            + self.faults.saturating_sub(faults)
    }
}

impl std::fmt::Display for PlanSize {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // A run adds operations that no plan lists: a first request, and the final reads.
        f.write_str(&self.with_operations(&pluralize(self.operations, "planned operation")))
    }
}
