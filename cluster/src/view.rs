//! Primary-backup views, which record which server is the primary and which is its backup.

use core::fmt;

use serde::{Deserialize, Serialize};

use crate::node::NodeId;

/// One incarnation of a server. Servers keep their state in memory, so a restart begins a new, empty incarnation.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct Member {
    /// The address of the server.
    pub server: NodeId,
    /// The boot number: 1 on first boot, incremented on each restart.
    pub boot: u64,
}

impl fmt::Display for Member {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}.{}", self.server, self.boot)
    }
}

/// A numbered assignment of the primary and backup roles to servers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub struct View {
    /// The view number, starting at 1.
    pub num: u64,
    /// The server that handles client requests.
    pub primary: Member,
    /// The server that executes every operation before the primary does.
    pub backup: Option<Member>,
}

impl View {
    /// Iterates over the primary of the view and, if there is one, its backup.
    pub fn members(&self) -> impl Iterator<Item = Member> {
        [Some(self.primary), self.backup].into_iter().flatten()
    }
}

/// A view as part of a sentence: `view 2 (primary n1, backup n3 in incarnation 2)`.
#[derive(Clone, Copy, Debug)]
pub struct ViewInWords(View);

impl View {
    /// Returns the view in a form that is displayed as words.
    pub fn in_words(self) -> ViewInWords {
        ViewInWords(self)
    }
}

impl fmt::Display for ViewInWords {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let write_member = |f: &mut fmt::Formatter<'_>, Member { server, boot }| match boot {
            1 => write!(f, "{server}"),
            _ => write!(f, "{server} in incarnation {boot}"),
        };
        write!(f, "view {} (primary ", self.0.num)?;
        write_member(f, self.0.primary)?;
        let Some(backup) = self.0.backup else { return f.write_str(", no backup)") };
        f.write_str(", backup ")?;
        write_member(f, backup)?;
        f.write_str(")")
    }
}

impl fmt::Display for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "view {}: primary {}", self.num, self.primary)?;
        match self.backup {
            Some(backup) => write!(f, ", backup {backup}"),
            None => write!(f, ", no backup"),
        }
    }
}
