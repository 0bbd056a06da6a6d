//! A planted bug as a plan names it: on all nodes, or on all but one.
//!
//! Without the bug on a single node, the same plan shows whether that node caused the failure.

use std::cell::RefCell;
use std::fmt;

use squall_cluster::bugs::{Bug, Bugs};
use squall_model::node::NodeId;

/// The words between a bug and the node that does not have it.
const EXCEPT: &str = " except ";

thread_local! {
    /// The bugs that are switched on in the user's system that runs on this thread.
    static OWN_BUGS: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Returns true if the current run switches on the bug with this name. Use it to plant a bug in your own system, and to see that
/// your trial finds it. Outside of runs it returns false.
pub fn has_bug(name: &str) -> bool {
    OWN_BUGS.with_borrow(|bugs| bugs.iter().any(|bug| bug == name))
}

/// Switches on bugs of the user's system that runs on this thread.
pub(super) fn switch_on(bugs: &[String]) {
    OWN_BUGS.set(bugs.to_vec());
}

/// Returns a function that switches the bugs of this thread on for another thread of the run.
pub(super) fn share_bugs() -> impl FnOnce() {
    let bugs = OWN_BUGS.with_borrow(Clone::clone);
    move || OWN_BUGS.set(bugs)
}

/// A planted bug, such as `local-reads`, or `local-reads except n2`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PlantedBug {
    /// The bug that is switched on.
    pub bug: Bug,
    /// The only node without the bug; `None` if all nodes have it.
    pub except: Option<NodeId>,
}

impl PlantedBug {
    /// Reads a bug from a plan. Returns `None` if the bug or the node does not exist.
    pub fn parse(text: &str) -> Option<Self> {
        let (bug, except) = match text.split_once(EXCEPT) {
            Some((bug, node)) => (bug, Some(parse_node(node)?)),
            None => (text, None),
        };
        Some(Self { bug: Bug::parse(bug)?, except })
    }

    /// Returns the bugs that are switched on in one node, from the names in a plan.
    ///
    /// # Panics
    ///
    /// If a name is unknown. Plans are checked before they are run.
    pub(crate) fn on_node(names: &[String], node: NodeId) -> Bugs {
        let planted =
            names.iter().map(|name| Self::parse(name).expect("plans are validated before they are run"));
        Bugs::new(&planted.filter(|one| one.except != Some(node)).map(|one| one.bug).collect::<Vec<_>>())
    }
}

impl fmt::Display for PlantedBug {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.bug.name())?;
        self.except.map_or(Ok(()), |node| write!(f, "{EXCEPT}{node}"))
    }
}

/// Reads the name of a node: `n2` for server 2, `c5` for client 5.
fn parse_node(text: &str) -> Option<NodeId> {
    let number = |digits: &str| digits.parse::<u32>().ok().filter(|number| *number < NodeId::FIRST_CLIENT);
    if let Some(client) = text.strip_prefix('c') {
        return number(client).map(|client| NodeId(NodeId::FIRST_CLIENT + client));
    }
    number(text.strip_prefix('n')?).filter(|server| *server > 0).map(NodeId)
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

    #[test]
    fn the_exception_is_the_only_node_without_the_bug() {
        let names = ["local-reads except n2".to_owned(), "late-reply".to_owned()];
        let has = |node| {
            let bugs = PlantedBug::on_node(&names, NodeId(node));
            [Bug::LocalReads, Bug::LateReply].map(|bug| bugs.has(bug))
        };
        assert_eq!(
            [has(1), has(2), has(NodeId::FIRST_CLIENT + 2)],
            [[true, true], [false, true], [true, true]]
        );
    }
}
