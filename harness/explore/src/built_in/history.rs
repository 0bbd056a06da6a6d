//! Checks the built-in cluster's client history for linearizability, including the operations from before the search.
//!
//! A long run has too many pending operations to try all their orderings. Linearizability can be checked per key, so
//! keys are checked together only if some operation spans them. Keys that the search does not touch are skipped.

use squall_cluster::client::ClientAnswer;
use squall_cluster::key_value::{Key, Operation, Reply, Store};
use squall_cluster::node::NodeId;
use squall_cluster::situation::ClientEvent;
use squall_cluster::vec_map::{VecMap, VecSet};

use crate::allowed::{Allowed, Object};

/// The maximum number of concurrently pending operations on one group of keys. Every ordering of them is tried.
pub const OPEN_OPERATIONS_MAX: usize = 8;

impl Object for Store {
    type Operation = Operation;
    type Reply = Reply;

    fn apply(&mut self, operation: &Operation) -> Reply {
        Self::apply(self, operation)
    }
}

/// An incremental linearizability checker for each group of related keys.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(super) struct History(Vec<(VecSet<Key>, Allowed<Store>)>);

impl History {
    /// Checks the history so far, in preparation for a search in which the clients run `scripts`. The error explains
    /// why a search cannot start from this state.
    pub(super) fn new(events: &[(NodeId, ClientEvent)], scripts: &[Vec<Operation>]) -> Result<Self, String> {
        fn invoked(event: &ClientEvent) -> Option<&Operation> {
            if let ClientEvent::Invoked(operation) = event { Some(operation) } else { None }
        }
        let last: VecMap<_, _> = events.iter().map(|(client, event)| (client, event)).collect();
        let to_come = last.values().copied().filter_map(invoked).chain(scripts.iter().flatten());
        let touched: Vec<&Key> = to_come.flat_map(Operation::keys).collect();
        let mut groups: Vec<VecSet<Key>> = Vec::new();
        for operation in events.iter().filter_map(|(_, event)| invoked(event)).chain(scripts.iter().flatten())
        {
            let keys = operation.keys();
            let joined = groups.extract_if(.., |group| keys.iter().any(|key| group.contains(*key)));
            let group = joined.flatten().chain(keys.iter().copied().cloned()).collect();
            groups.push(group);
        }
        groups.retain(|group| touched.iter().any(|key| group.contains(*key)));
        let mut history =
            Self(groups.into_iter().map(|keys| (keys, Allowed::new(Store::default()))).collect());
        for (client, event) in events {
            match event {
                ClientEvent::Invoked(operation) => history.invoke(*client, operation),
                ClientEvent::Answered(answer) => history.answer(*client, answer)?,
            }
            history.check_size(&[])?;
        }
        history.check_size(scripts)?;
        Ok(history)
    }

    /// Checks that the number of pending operations stays within the limit, even if each script adds one.
    fn check_size(&self, scripts: &[Vec<Operation>]) -> Result<(), String> {
        for (keys, allowed) in &self.0 {
            let touches = |script: &&Vec<Operation>| {
                script.iter().flat_map(Operation::keys).any(|key| keys.contains(key))
            };
            if allowed.open_operations() + scripts.iter().filter(touches).count() > OPEN_OPERATIONS_MAX {
                return Err(format!(
                    "more than {OPEN_OPERATIONS_MAX} operations on the same keys can be in flight at once"
                ));
            }
        }
        Ok(())
    }

    pub(super) fn invoke(&mut self, client: NodeId, operation: &Operation) {
        let keys = operation.keys();
        if let Some((_, allowed)) =
            self.0.iter_mut().find(|(group, _)| keys.iter().any(|key| group.contains(*key)))
        {
            allowed.invoke(client.0, operation.clone());
        }
    }

    pub(super) fn answer(&mut self, client: NodeId, answer: &ClientAnswer) -> Result<(), String> {
        let Some((_, allowed)) =
            self.0.iter_mut().find(|(_, allowed)| allowed.operation_of(client.0).is_some())
        else {
            return Ok(());
        };
        let is_explained = match answer {
            ClientAnswer::Reply(reply) => allowed.reply(client.0, reply),
            ClientAnswer::Indeterminate
                if allowed.operation_of(client.0).is_some_and(Operation::is_mutation) =>
            {
                allowed.abandon(client.0);
                true
            }
            // A read that gets no reply has no effect and reveals nothing.
            ClientAnswer::Indeterminate | ClientAnswer::Failed => allowed.fail(client.0),
        };
        if is_explained {
            Ok(())
        } else {
            Err(format!("not linearizable: no order of the operations explains the reply to {client}"))
        }
    }
}
