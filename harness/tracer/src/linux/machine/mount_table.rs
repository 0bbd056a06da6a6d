//! The mounts that programs see in `/proc`. The real table would show host paths, which vary between runs.

use std::path::Path;

use crate::Mount;
use crate::linux::users::Users;

/// One line of the table.
struct Entry {
    point: String,
    device: &'static str,
    kind: &'static str,
    access: &'static str,
}

/// Returns the contents of `/proc/PID/mounts`. `users` is `None` outside a container.
pub(super) fn mounts(users: Option<&Users>) -> String {
    let line = |Entry { point, device, kind, access }| format!("{device} {point} {kind} {access} 0 0\n");
    entries(users).into_iter().map(line).collect()
}

/// Returns the contents of `/proc/PID/mountinfo`.
pub(super) fn mount_info(users: Option<&Users>) -> String {
    let line = |(id, Entry { point, device, kind, access })| {
        format!("{id} 1 0:{id} / {point} {access} - {kind} {device} {access}\n")
    };
    (1_u32..).zip(entries(users)).map(line).collect()
}

/// Returns the root and a container's mounts. Entrypoints ask `mountpoint` whether their data is on a volume, and the JVM
/// looks up the mount of each file store.
fn entries(users: Option<&Users>) -> Vec<Entry> {
    let mut entries = vec![entry(Path::new("/"), &Mount::Directory)];
    let mounts = users.map(|users| users.owners.listed_mounts()).into_iter().flatten();
    entries.extend(
        mounts.filter(|(_, mount)| **mount != Mount::Directory).map(|(path, mount)| entry(path, mount)),
    );
    entries
}

fn entry(path: &Path, mount: &Mount) -> Entry {
    let (device, kind) = if *mount == Mount::Memory { ("tmpfs", "tmpfs") } else { ("/dev/disk", "ext4") };
    let point = path.to_string_lossy().replace('\\', r"\134").replace(' ', r"\040");
    Entry { point, device, kind, access: if mount.is_read_only() { "ro" } else { "rw" } }
}
