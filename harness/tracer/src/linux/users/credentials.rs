//! A thread's simulated user and group IDs, and Linux's rules for changing them.

use std::sync::Arc;

use crate::Account;
use crate::linux::calls::user_calls::{IdChange, IdKind};

#[derive(Clone, Debug)]
pub(super) struct Credentials {
    user: Ids,
    group: Ids,
    pub(super) groups: Arc<[u32]>,
}

/// A thread's real, effective and saved user IDs or group IDs.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ids {
    pub(super) real: u32,
    pub(super) effective: u32,
    saved: u32,
}

impl Ids {
    fn only(id: u32) -> Self {
        Self { real: id, effective: id, saved: id }
    }

    pub(super) fn all(self) -> [u32; 3] {
        [self.real, self.effective, self.saved]
    }

    fn after(self, change: IdChange, is_root: bool) -> Self {
        match change {
            IdChange::One(id) if is_root => Self::only(id),
            IdChange::One(effective) => Self { effective, ..self },
            IdChange::Two { real, effective } => {
                let saves = real.is_some() || effective.is_some_and(|id| id != self.real);
                let saved = saves.then_some(effective.unwrap_or(self.effective));
                self.after(IdChange::Three { real, effective, saved }, is_root)
            }
            IdChange::Three { real, effective, saved } => Self {
                real: real.unwrap_or(self.real),
                effective: effective.unwrap_or(self.effective),
                saved: saved.unwrap_or(self.saved),
            },
        }
    }
}

impl Credentials {
    pub(super) fn of(account: &Account) -> Self {
        Self {
            user: Ids::only(account.user),
            group: Ids::only(account.group),
            groups: account.groups[..].into(),
        }
    }

    pub(super) fn ids(&mut self, kind: IdKind) -> &mut Ids {
        if kind == IdKind::User { &mut self.user } else { &mut self.group }
    }

    /// Returns the effective UID and GID.
    pub(super) fn effective(&self) -> (u32, u32) {
        (self.user.effective, self.group.effective)
    }

    pub(super) fn is_root(&self) -> bool {
        self.user.effective == 0
    }

    /// Changes the user or group IDs. Returns false if the thread is not permitted to.
    pub(super) fn change(&mut self, kind: IdKind, change: IdChange) -> bool {
        let (is_root, old) = (self.is_root(), *self.ids(kind));
        let new = old.after(change, is_root);
        // `setpriv` keeps its capabilities and sets the group IDs after dropping root.
        let is_allowed = is_root
            || kind == IdKind::Group && new.real != 0 && new.effective != 0
            || new.all().iter().all(|id| old.all().contains(id));
        if is_allowed {
            *self.ids(kind) = new;
        }
        is_allowed
    }
}
