//! The invariant monitor for primary-backup mode.
//!
//! - P1: the primary of a view was primary or backup of the previous view, in the same incarnation.
//! - P2: a view changes only after its primary has acknowledged it, which requires that the backup has received the
//!   state or is dead.
//! - P3: view numbers have no gaps; a view differs from its predecessor and never reverts to an earlier incarnation of
//!   a server.
//! - P4: only a view's primary replies to clients in that view, and no server executes operations from a view it has
//!   left.
//! - P5: an initialized backup is never behind its primary and at most one operation ahead; operation numbers have no
//!   gaps; and replicas at the same operation number have the same state.
//! - P6: a new primary has executed every previously acknowledged operation.
//!
//! An in-flight operation keeps its number across a view change, so the operation number alone identifies a primary's
//! state. A backup's state is checked only once its primary reaches the same number or the backup is promoted. If a
//! backup is dropped from the view and its primary then dies, the backup's last operation never takes effect.

use alloc::collections::BTreeMap;
use alloc::format;

use super::{Breach, require};
use crate::event::ViewEvent;
use crate::node::NodeId;
use crate::vec_map::VecMap;
use crate::view::{Member, View};

/// The maximum number of states and views that the monitor tracks.
const REMEMBERED_MAX: usize = 1 << 14;

/// The observed state of one server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
struct ObservedCopy {
    boot: u64,
    /// The number of the last executed operation.
    opnum: u64,
    /// The number of the latest view that the server has entered.
    entered: u64,
}

/// What the monitor has observed about one view.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
struct ObservedView {
    view: View,
    acknowledged: bool,
    /// The backup's latest operation number and state digest, once it has received the primary's state.
    followed: Option<(u64, u64)>,
}

/// Checks the primary-backup invariants across the view service and its servers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct ViewMonitor {
    terms: VecMap<u64, ObservedView>,
    newest: u64,
    copies: VecMap<NodeId, ObservedCopy>,
    /// The state digest after each operation, by operation number.
    states: BTreeMap<u64, u64>,
    /// The number of the last operation acknowledged to a client.
    completed: u64,
}

impl ViewMonitor {
    /// Checks the next event from the view service or a server.
    ///
    /// # Errors
    ///
    /// Returns a [`Breach`] if the event violates an invariant.
    pub fn observe(&mut self, node: NodeId, event: &ViewEvent) -> Result<(), Breach> {
        match event {
            ViewEvent::Chosen { view } => self.on_chosen(*view),
            ViewEvent::Started { boot } => {
                self.copies.insert(node, ObservedCopy { boot: *boot, ..ObservedCopy::default() });
                Ok(())
            }
            ViewEvent::Entered { num, .. } => {
                self.copy(node).entered = *num;
                Ok(())
            }
            ViewEvent::Acknowledged { num, opnum, state } => self.on_acknowledged(node, *num, *opnum, *state),
            ViewEvent::Installed { num, opnum, state, .. } => self.on_installed(node, *num, *opnum, *state),
            ViewEvent::Performed { num, opnum, state, primary } => {
                self.on_performed(node, *num, (*opnum, *state), *primary)
            }
            ViewEvent::Completed { num, opnum } => self.on_completed(node, *num, *opnum),
            ViewEvent::Acked { .. } => Ok(()),
        }
    }

    fn copy(&mut self, node: NodeId) -> &mut ObservedCopy {
        self.copies.entry(node).or_default()
    }

    /// Returns true if a later incarnation of the server has started.
    fn is_over(&self, member: Member) -> bool {
        self.copies.get(&member.server).is_some_and(|copy| copy.boot > member.boot)
    }

    fn on_chosen(&mut self, view: View) -> Result<(), Breach> {
        let (num, new) = (view.num, view.in_words());
        if let Some(known) = self.terms.get(&num)
            && num == self.newest
        {
            // The view service has restarted.
            return require(known.view == view, "P3", || {
                format!(
                    "the view service announced {new}, although it had already announced {}",
                    known.view.in_words()
                )
            });
        }
        require(num == self.newest + 1, "P3", || {
            format!("the view service announced {new} after view {}", self.newest)
        })?;
        if let Some(before) = self.terms.get(&self.newest) {
            let ObservedView { view: before, acknowledged, .. } = *before;
            let old = before.in_words();
            let is_successor = before.members().any(|member| member == view.primary);
            require(is_successor, "P1", || {
                format!("the view service announced {new}, whose primary was not a member of {old}")
            })?;
            require(acknowledged, "P2", || {
                format!("the view service announced {new} before the primary had begun to serve in {old}")
            })?;
            let differs = (before.primary, before.backup) != (view.primary, view.backup);
            require(differs, "P3", || format!("the view service announced {new}, which changes nothing"))?;
            let mut pairs = before.members().flat_map(|old| view.members().map(move |new| (old, new)));
            let is_earlier = pairs.any(|(old, new)| old.server == new.server && new.boot < old.boot);
            require(!is_earlier, "P3", || {
                format!(
                    "the view service announced {new}, which contains an older incarnation of a server \
                 than {old}"
                )
            })?;
        }
        self.newest = num;
        self.terms.insert(num, ObservedView { view, acknowledged: false, followed: None });
        if self.terms.len() > REMEMBERED_MAX {
            self.terms.pop_first();
        }
        Ok(())
    }

    /// Checks that `node` is the primary of view `num` (P4).
    fn primary_of(&self, node: NodeId, num: u64) -> Result<ObservedView, Breach> {
        let boot = self.copies.get(&node).map_or(0, |copy| copy.boot);
        let own = Member { server: node, boot };
        let term = self.terms.get(&num).copied().filter(|term| term.view.primary == own);
        term.ok_or_else(|| Breach {
            invariant: "P4",
            message: format!(
                "{node} acts as primary of view {num}, but its current incarnation does not have that role"
            ),
        })
    }

    fn on_acknowledged(&mut self, node: NodeId, num: u64, opnum: u64, state: u64) -> Result<(), Breach> {
        let term = self.primary_of(node, num)?;
        if let Some(backup) = term.view.backup {
            require(term.followed.is_some() || self.is_over(backup), "P2", || {
                format!("{node} began to serve in {} before its backup had the data", term.view.in_words())
            })?;
        }
        let completed = self.completed;
        require(opnum >= completed, "P6", || {
            format!(
                "{node} began to serve in view {num} with {opnum} operations, but {completed} had been answered"
            )
        })?;
        self.compare(node, opnum, state)?;
        self.terms.get_mut(&num).expect("just found").acknowledged = true;
        Ok(())
    }

    fn on_installed(&mut self, node: NodeId, num: u64, opnum: u64, state: u64) -> Result<(), Breach> {
        let boot = self.copy(node).boot;
        let own = Member { server: node, boot };
        let Some(term) = self.terms.get_mut(&num).filter(|term| term.view.backup == Some(own)) else {
            return require(false, "P4", || {
                format!(
                    "{node} acts as backup of view {num}, but its current incarnation does not have that role"
                )
            });
        };
        let is_first = term.followed.replace((opnum, state)).is_none();
        require(is_first, "P5", || format!("{node} installed the primary's state twice in view {num}"))?;
        let primary = term.view.primary.server;
        let ahead = self.copies.get(&primary).map_or(0, |copy| copy.opnum);
        require(opnum == ahead, "P5", || {
            format!("{node} installed the state as of operation {opnum}, but {primary} had executed {ahead}")
        })?;
        self.copy(node).opnum = opnum;
        self.compare(node, opnum, state)
    }

    fn on_performed(
        &mut self,
        node: NodeId,
        num: u64,
        (opnum, state): (u64, u64),
        primary: bool,
    ) -> Result<(), Breach> {
        let ObservedCopy { opnum: before, entered, .. } = *self.copy(node);
        require(num >= entered, "P4", || {
            format!("{node} executed an operation of view {num}, although it had entered view {entered}")
        })?;
        require(opnum == before + 1, "P5", || {
            format!("{node} executed operation {before}, immediately followed by operation {opnum}")
        })?;
        self.copy(node).opnum = opnum;
        let Some(term) = self.terms.get(&num).copied() else { return Ok(()) };
        if primary {
            self.primary_of(node, num)?;
            self.compare(node, opnum, state)?;
            let Some(backup) = term.view.backup else { return Ok(()) };
            let is_followed = term.followed.map_or(self.is_over(backup), |(followed, _)| followed >= opnum);
            require(is_followed, "P5", || {
                format!(
                    "{node} executed operation {opnum} in {} before its backup had done so",
                    term.view.in_words()
                )
            })?;
            let other =
                term.followed.filter(|(followed, _)| *followed == opnum).map_or(state, |(_, other)| other);
            return require(other == state, "P5", || {
                format!(
                    "{node} and its backup have different data or client sessions after operation {opnum}"
                )
            });
        }
        if let Some(followed) = self.terms.get_mut(&num).and_then(|term| term.followed.as_mut()) {
            *followed = (*followed).max((opnum, state));
        }
        let ahead_of = self.copies.get(&term.view.primary.server).map_or(0, |copy| copy.opnum);
        let is_near = self.is_over(term.view.primary) || opnum <= ahead_of + 1;
        require(is_near, "P5", || {
            format!(
                "{node} executed operation {opnum} in {}, although its primary had not reached it",
                term.view.in_words()
            )
        })
    }

    fn on_completed(&mut self, node: NodeId, num: u64, opnum: u64) -> Result<(), Breach> {
        self.primary_of(node, num)?;
        let held = self.copy(node).opnum;
        require(opnum <= held, "P4", || {
            format!("{node} answered operation {opnum}, but had executed only {held}")
        })?;
        self.completed = self.completed.max(opnum);
        Ok(())
    }

    /// Checks that replicas at the same operation number have the same state (P5).
    fn compare(&mut self, node: NodeId, opnum: u64, state: u64) -> Result<(), Breach> {
        let other = *self.states.entry(opnum).or_insert(state);
        if self.states.len() > REMEMBERED_MAX {
            self.states.pop_first();
        }
        require(other == state, "P5", || {
            format!(
                "{node} and another server have different data or client sessions after operation {opnum}"
            )
        })
    }
}

#[cfg(test)]
mod tests;
