//! A sandbox's root file system, described as the steps that build it.
//!
//! All writable files live on one of two tmpfs mounts. The persistent one (the *disk*) survives a power loss. The
//! volatile one does not; it holds `/run`, `/dev/shm` and Squall's own files.

mod container;
pub(super) mod init;

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use crate::linux::files::places::Places;
use crate::linux::random::mix;

use super::host_files::HostFiles;
use super::steps::{Step, text};

/// The server's data directory inside the sandbox.
pub const DATA_DIRECTORY: &str = "/squall/data";
/// The UID and GID of the sandbox's only user.
pub(crate) const USER: u32 = 1_000;

/// The mount point of the volatile file system, where the root is assembled. It covers a host directory that the
/// sandbox does not use.
const VOLATILE_FS: &str = "/sys";
const ROOT: &str = "/sys/root";
const DISK: &str = "/sys/disk";
/// A file system with a whiteout at the path of each hidden directory. It is a layer of the overlays that contain one.
const MASK: &str = "/sys/mask";

/// The directory that the simulated disk tracks.
pub(crate) const TRACKED: &str = "files";
/// A sibling of the tracked directory, in which files are recreated after a power loss.
pub(crate) const SCRATCH_DIRECTORY: &str = "new";

/// The descriptors through which the init process holds the persistent and volatile file systems open.
pub(super) const DISK_DESCRIPTOR: libc::c_int = 100;
pub(super) const VOLATILE_FS_DESCRIPTOR: libc::c_int = 101;

/// The directories cleared on every boot, as (name on the volatile file system, path in the sandbox).
const VOLATILE: [(&str, &str); 2] = [("run", "/run"), ("shm", "/dev/shm")];

/// The inode limit for each of the two file systems.
const FILES_MAX: u64 = 500_000;
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("/proc/self/fd", "fd"),
    ("/proc/self/fd/0", "stdin"),
    ("/proc/self/fd/1", "stdout"),
    ("/proc/self/fd/2", "stderr"),
    ("pts/ptmx", "ptmx"),
];

/// Returns the location of a sandbox path while the root is still being assembled.
fn staged(path: impl AsRef<Path>) -> PathBuf {
    Path::new(ROOT).join(path.as_ref().strip_prefix("/").expect("an absolute path"))
}

fn masked(path: &Path) -> PathBuf {
    Path::new(MASK).join(path.strip_prefix("/").expect("an absolute path"))
}

/// Returns the step that creates the layer which removes the hidden directories.
fn mask(files: &HostFiles) -> Step {
    let mut steps = Vec::new();
    if !files.hidden.is_empty() {
        steps.extend([Step::Directory(text(MASK)), Step::Mount(c"tmpfs", text(MASK), text("mode=755"))]);
    }
    for directory in &files.hidden {
        let parents: Vec<_> = directory.ancestors().skip(1).collect();
        steps.extend(parents.into_iter().rev().map(|parent| Step::Directory(text(masked(parent)))));
        steps.push(Step::Whiteout(text(masked(directory))));
    }
    Step::Try(steps, Vec::new())
}

/// The layout of a sandbox's root file system.
#[derive(Debug)]
pub(super) struct Layout {
    /// The steps that build and enter the root. They create the same files with the same inode numbers on every boot.
    pub(super) steps: Vec<Step>,
    pub(super) places: Places,
}

impl Layout {
    /// Plans a sandbox's root file system. The persistent and volatile file systems each hold `disk_bytes`.
    pub(super) fn new(name: &str, files: &HostFiles, disk_bytes: u64) -> Self {
        let mut layout = Self::with_file_systems(disk_bytes);
        layout.add_on_disk("root", "/");
        layout.add_own_directories(&VOLATILE);
        layout.add_on_disk("tmp", "/tmp");
        layout.add_on_disk("data", DATA_DIRECTORY);
        layout.add_devices();
        let first_overlay = layout.steps.len();
        for path in &files.shown {
            layout.show(path, files);
        }
        for path in files.writable.difference(&files.shown) {
            let overlay = layout.overlay(path, files);
            layout.steps.push(Step::Try(overlay, Vec::new()));
        }
        // Steps number the overlays, so this one is added afterwards.
        layout.steps.insert(first_overlay, mask(files));
        // Outside an overlay, a hidden directory keeps its name, but is empty.
        let cover = |path| Step::Mount(c"tmpfs", text(staged(path)), text("size=4k,mode=555"));
        layout.steps.extend(files.hidden.iter().map(|path| Step::Try(vec![cover(path)], Vec::new())));
        layout.enter(name);
        layout.add_configuration(name);
        layout
    }

    /// Starts a layout with empty persistent and volatile file systems.
    fn with_file_systems(disk_bytes: u64) -> Self {
        let options = text(format!("mode=755,size={disk_bytes},nr_inodes={FILES_MAX}"));
        let steps = vec![
            Step::Detach,
            Step::Mount(c"tmpfs", text(VOLATILE_FS), options.clone()),
            Step::Keep(text(VOLATILE_FS), VOLATILE_FS_DESCRIPTOR),
            Step::Directory(text(DISK)),
            Step::Mount(c"tmpfs", text(DISK), options),
            Step::Keep(text(DISK), DISK_DESCRIPTOR),
            Step::Directory(text(format!("{DISK}/{TRACKED}"))),
        ];
        Self { steps, places: Places::default() }
    }

    /// Adds the steps that finish setting up the disk and switch to the new root.
    fn enter(&mut self, name: &str) {
        self.steps.extend([
            Step::Directory(text(format!("{DISK}/{SCRATCH_DIRECTORY}"))),
            Step::Enter(text(ROOT)),
            Step::HostName(text(name)),
        ]);
    }

    fn add_own_directories(&mut self, volatile: &[(&str, &str)]) {
        for directory in ["dev", "sys", "squall"] {
            self.add_directory(format!("{VOLATILE_FS}/{directory}"), format!("/{directory}"));
        }
        for (directory, path) in volatile {
            self.add_in_memory(directory, Path::new(path));
        }
    }

    fn add_in_memory(&mut self, directory: &str, path: &Path) {
        self.places.volatile.push((directory.into(), path.into()));
        self.add_directory(format!("{VOLATILE_FS}/{directory}"), path);
    }

    fn add_on_disk(&mut self, directory: &str, path: impl AsRef<Path>) {
        self.places.add(directory, path.as_ref());
        self.add_directory(format!("{DISK}/{TRACKED}/{directory}"), path);
    }

    /// Creates a directory and bind-mounts it at `path` in the sandbox.
    fn add_directory(&mut self, directory: String, path: impl AsRef<Path>) {
        let (directory, place) = (text(directory), text(staged(path)));
        self.steps.extend([
            Step::Directory(directory.clone()),
            Step::Directory(place.clone()),
            Step::Bind(directory, place),
        ]);
    }

    /// Adds `/proc` and the content of `/dev`.
    fn add_devices(&mut self) {
        self.steps.extend([
            Step::Directory(text(staged("/proc"))),
            Step::Mount(c"proc", text(staged("/proc")), text("")),
        ]);
        let devices = DEVICES.map(|device| format!("/dev/{device}"));
        for device in devices.into_iter().filter(|device| Path::new(device).exists()) {
            let place = text(staged(&device));
            self.steps.extend([Step::Write(place.clone(), Vec::new()), Step::Bind(text(&device), place)]);
        }
        let link = |(target, name)| Step::Link(text(target), text(staged(format!("/dev/{name}"))));
        self.steps.extend(DEVICE_LINKS.map(link));
        let place = text(staged("/dev/pts"));
        let terminals = Step::Mount(c"devpts", place.clone(), text("ptmxmode=666"));
        self.steps.extend([Step::Directory(place), Step::Try(vec![terminals], Vec::new())]);
    }

    /// Exposes a host path, either read-only or through a writable overlay.
    fn show(&mut self, path: &Path, files: &HostFiles) {
        let place = text(staged(path));
        if let Ok(target) = fs::read_link(path) {
            return self.steps.push(Step::Link(text(target), place));
        }
        // Skip paths that have vanished or are inaccessible to the user.
        if !path.exists() {
            return;
        }
        let empty = if path.is_dir() {
            Step::Directory(place.clone())
        } else {
            Step::Write(place.clone(), Vec::new())
        };
        self.steps.push(empty);
        let read_only = vec![Step::Bind(text(path), place.clone()), Step::ReadOnly(place)];
        if !files.writable.contains(path) {
            self.steps.extend(read_only);
        } else if !fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) {
            let overlay = self.overlay(path, files);
            self.steps.push(Step::Try(overlay, read_only));
        }
    }

    /// Returns the steps that overlay a host directory, so that changes stay in the sandbox.
    fn overlay(&mut self, path: &Path, files: &HostFiles) -> Vec<Step> {
        let number = self.steps.len();
        let directory = format!("changes{number}");
        let (changes, work) = if VOLATILE.iter().any(|(_, volatile)| path.starts_with(volatile)) {
            (format!("{VOLATILE_FS}/{directory}"), format!("{VOLATILE_FS}/work{number}"))
        } else {
            self.places.add_overlay(&directory, path);
            (format!("{DISK}/{TRACKED}/{directory}"), format!("{DISK}/work{number}"))
        };
        let steps = |layers: &[&Path]| overlay_steps(layers, &staged(path), (&changes, &work), "userxattr");
        if files.hidden.iter().any(|directory| directory.starts_with(path)) {
            vec![Step::Try(steps(&[&masked(path), path]), steps(&[path]))]
        } else {
            steps(&[path])
        }
    }

    /// Replaces the machine-specific files in `/etc`.
    fn add_configuration(&mut self, name: &str) {
        self.steps.push(Step::Directory(text("/squall/etc")));
        let files = configuration(name);
        for (file, content) in &files {
            self.steps.push(Step::Write(text(format!("/squall/etc/{file}")), content.clone().into()));
        }
        // Adding a file that is missing on the host requires an overlay, which the kernel denies to some users.
        if files.iter().any(|(file, _)| !Path::new("/etc").join(file).exists()) {
            let overlay = Step::Mount(c"overlay", text("/etc"), text("lowerdir=/squall/etc:/etc"));
            self.steps.push(Step::Try(vec![overlay], Vec::new()));
        }
        for (file, _) in files {
            let replace = Step::Bind(text(format!("/squall/etc/{file}")), text(format!("/etc/{file}")));
            self.steps.push(Step::Try(vec![replace], Vec::new()));
        }
    }
}

/// Returns the steps that mount an overlay of directories, the topmost first, and create its upper and work directories.
fn overlay_steps(layers: &[&Path], place: &Path, (changes, work): (&str, &str), options: &str) -> Vec<Step> {
    let mut options = format!("{options},upperdir={changes},workdir={work},lowerdir=").into_bytes();
    for (nth, layer) in layers.iter().enumerate() {
        options.extend((nth > 0).then_some(b':'));
        for byte in layer.as_os_str().as_bytes() {
            options.extend(b",:\\".contains(byte).then_some(b'\\').into_iter().chain([*byte]));
        }
    }
    let mount = Step::Mount(c"overlay", text(place), text(std::ffi::OsStr::from_bytes(&options)));
    vec![Step::Directory(text(changes)), Step::Directory(text(work)), mount]
}

/// Derives a unique machine ID from the machine's name.
pub(super) fn identity(name: &str) -> u64 {
    name.bytes().fold(1, |hash, byte| mix(hash ^ u64::from(byte)))
}

/// Returns the names and contents of the machine-specific files in `/etc`.
fn configuration(name: &str) -> [(&'static str, String); 7] {
    let with_own = |file: &str, own: String| {
        let known = fs::read_to_string(file).unwrap_or_default();
        let others = known.lines().filter(|line| line.split(':').nth(2) != Some(&USER.to_string()));
        others.chain([own.as_str(), ""]).collect::<Vec<_>>().join("\n")
    };
    let nodes: String = (1..=9).map(|node| format!(" n{node}")).collect();
    [
        ("passwd", with_own("/etc/passwd", format!("squall:x:{USER}:{USER}::/tmp:/bin/sh"))),
        ("group", with_own("/etc/group", format!("squall:x:{USER}:"))),
        ("hosts", format!("127.0.0.1 localhost\n127.0.0.1 {name}{nodes}\n::1 ip6-localhost\n")),
        // Lookups of unknown names fail immediately. The simulated network notes those that reach the second address.
        ("resolv.conf", "nameserver 127.0.0.1\nnameserver 10.0.255.253\n".into()),
        ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n".into()),
        ("hostname", format!("{name}\n")),
        ("machine-id", format!("{:016x}{:016x}\n", identity(name), mix(identity(name)))),
    ]
}
