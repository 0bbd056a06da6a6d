//! The schema 1 syntax for planted bugs in the built-in cluster: `local-reads` or `local-reads except n2`.

use std::fmt;

use squall_cluster::bugs::Bug;
use squall_model::node::NodeId;

use super::plan::decoded_bug;

/// A planted bug, such as `local-reads`, or `local-reads except n2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlantedBug {
    /// The bug to enable.
    pub bug: Bug,
    /// The node that is exempt from the bug, or `None` if the bug is enabled on all nodes.
    pub except: Option<NodeId>,
}

impl PlantedBug {
    /// Reads a bug from a plan. Returns `None` if the bug or the node does not exist.
    pub fn parse(text: &str) -> Option<Self> {
        let bug = decoded_bug(text);
        Some(Self { bug: Bug::parse(&bug.name)?, except: bug.except })
    }
}

impl fmt::Display for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.bug.name())?;
        self.except.map_or(Ok(()), |node| write!(f, " except {node}"))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bug_has_the_same_name_after_reading() {
        for name in ["local-reads", "local-reads except n2", "late-reply except c0"] {
            assert_eq!(PlantedBug::parse(name).map(|bug| bug.to_string()).as_deref(), Some(name));
        }
        for name in
            ["", "no-such-bug", "local-reads except", "local-reads except n0", "local-reads except x1"]
        {
            assert_eq!(PlantedBug::parse(name), None, "{name}");
        }
    }
}
