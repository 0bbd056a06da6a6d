//! Keeps client programs alive while their server is down. A server crash only resets their connections, because
//! restarting them would often cost more than all their operations.
//!
//! The simulator drops a node when it crashes, and programs cannot move between threads, so they are kept in a
//! thread-local.

use std::cell::RefCell;
use std::collections::BTreeMap;

use crate::network::ClientsSide;
use crate::servers::erased::AnyClients;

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

/// Kills the client programs that remain at the end of a run.
pub(crate) fn end_all() {
    drop(BY_NODE.take());
}
