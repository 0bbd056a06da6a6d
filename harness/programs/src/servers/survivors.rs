//! The client programs of crashed servers, until these start again. A crash only resets their connections. Starting them anew would
//! often cost more than all their operations.
//!
//! The simulated world drops a node at its crash, and programs cannot leave their thread. So the thread of the run keeps them.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::network::ClientsSide;
use crate::servers::packed::AnyClients;

pub(crate) type Survivors = (Box<dyn AnyClients>, ClientsSide);

thread_local! {
    static BY_NODE: RefCell<BTreeMap<u32, Survivors>> = RefCell::default();
}

pub(crate) fn keep(node: u32, survivors: Survivors) {
    BY_NODE.with_borrow_mut(|all| all.insert(node, survivors));
}

pub(crate) fn take(node: u32) -> Option<Survivors> {
    BY_NODE.with_borrow_mut(|all| all.remove(&node))
}

/// Ends those that are left at the end of a run.
pub(crate) fn end_all() {
    drop(BY_NODE.take());
}
