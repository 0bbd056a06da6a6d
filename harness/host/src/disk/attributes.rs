//! The times, permissions and owner of each inode. They are stored but not enforced, and a power loss does not roll
//! them back.

use super::{Disk, Inode};

/// The wall clock of a disk's host. Times are in nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug)]
pub struct FileClock {
    /// The start of the run, which is the time of all files that the software has not changed.
    pub start_ns: i64,
    /// Returns the current time on the running host.
    pub now_ns: fn() -> i64,
}

impl Default for FileClock {
    fn default() -> Self {
        Self { start_ns: 0, now_ns: || 0 }
    }
}

/// The attributes of an inode. Times are in nanoseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Attributes {
    /// The permission bits.
    pub mode: u32,
    /// The owning user, or `None` for the user who runs the test.
    pub user: Option<u32>,
    /// The owning group, or `None` for the group that runs the test.
    pub group: Option<u32>,
    /// True for the file of a Unix socket.
    pub is_socket: bool,
    /// The creation time.
    pub created_ns: i64,
    /// The access time. As with the `noatime` mount option, reads do not update it.
    pub accessed_ns: i64,
    /// The time of the last change to the contents.
    pub modified_ns: i64,
    /// The time of the last change to the contents, names or attributes.
    pub changed_ns: i64,
}

impl Disk {
    fn new_attributes(&self, inode: Inode, time_ns: i64) -> Attributes {
        Attributes {
            mode: if self.tree.files.contains_key(&inode) { 0o644 } else { 0o755 },
            user: None,
            group: None,
            is_socket: false,
            created_ns: time_ns,
            accessed_ns: time_ns,
            modified_ns: time_ns,
            changed_ns: time_ns,
        }
    }

    pub(super) fn attributes(&self, inode: Inode) -> Attributes {
        self.attributes
            .get(&inode)
            .copied()
            .unwrap_or_else(|| self.new_attributes(inode, self.clock.start_ns))
    }

    /// Sets an inode's change time to the current time, and returns its attributes for modification.
    pub fn change_attributes(&mut self, inode: Inode) -> &mut Attributes {
        let initial = self.new_attributes(inode, self.clock.start_ns);
        let attributes = self.attributes.entry(inode).or_insert(initial);
        attributes.changed_ns = (self.clock.now_ns)();
        attributes
    }

    pub(super) fn note_creation(&mut self, inode: Inode) -> Inode {
        self.attributes.insert(inode, self.new_attributes(inode, (self.clock.now_ns)()));
        inode
    }

    pub(super) fn note_modification(&mut self, inode: Inode) {
        let attributes = self.change_attributes(inode);
        attributes.modified_ns = attributes.changed_ns;
    }
}
