//! System calls that change the times, permissions and owner of a file.
//!
//! Permissions are not enforced, as for root, so a run does not depend on the user who starts the test.

use squall_host::disk::{Attributes, Inode};

use super::super::to_ns;

use super::call::{Argument, Errno, SyscallResult};
use super::files::on_disk;
use super::threads::Node;
use super::world::World;

pub(super) fn change(node: &Node, inode: Inode, act: impl FnOnce(&mut Attributes)) -> SyscallResult {
    on_disk(node, |disk| {
        act(disk.change_attributes(inode));
        Ok(0)
    })
}

pub(super) fn set_mode(node: &Node, inode: Inode, mode: Argument) -> SyscallResult {
    change(node, inode, |attributes| attributes.mode = mode.int().cast_unsigned() & 0o7777)
}

/// Sets the permissions of a new file or directory, subject to the node's umask.
pub(super) fn set_initial_mode(node: &Node, inode: Inode, mode: Argument) -> SyscallResult {
    set_mode(node, inode, Argument::new(mode.int() & !node.umask.get()))
}

/// Simulates `chown`. An ID of -1 keeps the current value.
pub(super) fn set_owner(node: &Node, inode: Inode, user: Argument, group: Argument) -> SyscallResult {
    let given = |id: Argument| (id.int() != -1).then(|| id.int().cast_unsigned());
    change(node, inode, |attributes| {
        attributes.user = given(user).or(attributes.user);
        attributes.group = given(group).or(attributes.group);
    })
}

/// Simulates `utimensat` with an access time and a modification time. `None` sets both to the current time.
pub(super) fn set_times(node: &Node, inode: Inode, times: Option<[libc::timespec; 2]>) -> SyscallResult {
    let times = times.unwrap_or([libc::timespec { tv_sec: 0, tv_nsec: libc::UTIME_NOW }; 2]);
    change(node, inode, |attributes| {
        for (field, time) in
            [(&mut attributes.accessed_ns, times[0]), (&mut attributes.modified_ns, times[1])]
        {
            match time.tv_nsec {
                libc::UTIME_OMIT => {}
                libc::UTIME_NOW => *field = attributes.changed_ns,
                _ => *field = to_ns(time),
            }
        }
    })
}

/// Records a caveat if the owner lacks one of the `needed` permission bits, so that only root could make the call.
pub(super) fn check_access(world: &World, node: &Node, inode: Inode, needed: u32) -> Result<(), Errno> {
    if on_disk(node, |disk| Ok(disk.metadata(inode).attributes.mode))? & needed != needed {
        let remedy = "Nodes have the rights of root, so do not rely on `PermissionDenied` in tests";
        world.add_caveat("accesses a file or directory against its permissions".into(), remedy.into(), true);
    }
    Ok(())
}

/// Fails a call for extended attributes, like a file system that does not have them.
pub(super) fn refuse_extended(world: &World) -> SyscallResult {
    world.ignored("uses extended attributes");
    Err(Errno(libc::EOPNOTSUPP))
}
