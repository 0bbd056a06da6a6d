//! The root directory of a sealed machine, as the steps that build it.

use std::fs;
use std::os::unix::ffi::OsStrExt;
use std::path::{Path, PathBuf};

use super::host_files::{HostFiles, TEMPORARY};
use super::steps::{Step, text};

/// The path of a machine's disk.
pub const DATA_DIRECTORY: &str = "/squall/data";
/// The number of the only user of a machine, and of its group.
pub(crate) const USER: u32 = 1_000;

/// The root is put together over a directory of the host that the machine does not get.
const STAGE: &str = "/sys";
const ROOT: &str = "/sys/root";
const DEVICES: [&str; 6] = ["null", "zero", "full", "random", "urandom", "tty"];
const DEVICE_LINKS: [(&str, &str); 5] = [
    ("/proc/self/fd", "fd"),
    ("/proc/self/fd/0", "stdin"),
    ("/proc/self/fd/1", "stdout"),
    ("/proc/self/fd/2", "stderr"),
    ("pts/ptmx", "ptmx"),
];

/// Returns the path that a file of the machine has while its root is built.
fn staged(path: impl AsRef<Path>) -> PathBuf {
    Path::new(ROOT).join(path.as_ref().strip_prefix("/").expect("an absolute path"))
}

/// Returns the steps that build the root of a machine with this name, and enter it.
pub(crate) fn build(name: &str, files: &HostFiles) -> Vec<Step> {
    let memory = |path: &Path| Step::Mount(c"tmpfs", text(path), text("mode=755"));
    let mut steps =
        vec![Step::Detach, memory(Path::new(STAGE)), Step::Directory(text(ROOT)), memory(Path::new(ROOT))];
    for directory in
        TEMPORARY.into_iter().chain(["/proc", "/dev/pts", "/sys/devices/system/cpu/cpu0", DATA_DIRECTORY])
    {
        let ancestors: Vec<_> = Path::new(directory).ancestors().collect();
        steps.extend(ancestors.into_iter().rev().map(|path| Step::Directory(text(staged(path)))));
    }
    // The kernel lets a program mount its own `/proc` only over a complete one.
    steps.extend([Step::Bind(text("/proc"), text(staged("/proc"))), memory(&staged(DATA_DIRECTORY))]);
    for list in ["online", "possible", "present"] {
        steps.push(Step::Write(text(staged(format!("/sys/devices/system/cpu/{list}"))), "0\n".into()));
    }
    for device in
        DEVICES.map(|device| format!("/dev/{device}")).into_iter().filter(|device| Path::new(device).exists())
    {
        steps.extend([
            Step::Write(text(staged(&device)), Vec::new()),
            Step::Bind(text(&device), text(staged(&device))),
        ]);
    }
    steps.extend(
        DEVICE_LINKS.map(|(target, name)| Step::Link(text(target), text(staged(format!("/dev/{name}"))))),
    );
    let terminals = Step::Mount(c"devpts", text(staged("/dev/pts")), text("ptmxmode=666"));
    steps.push(Step::Try(vec![terminals], Vec::new()));
    steps.extend(
        files
            .shown
            .iter()
            .enumerate()
            .flat_map(|(number, path)| show(path, files.writable.contains(path).then_some(number))),
    );
    let below = (files.shown.len()..).zip(files.writable.difference(&files.shown));
    steps.extend(below.map(|(number, path)| Step::Try(overlay(path, number), Vec::new())));
    steps.extend([Step::Enter(text(ROOT)), Step::HostName(text(name))]);
    for (file, content) in configuration(name) {
        let own = text(format!("/squall/{file}"));
        let replace =
            vec![Step::Write(own.clone(), content.into()), Step::Bind(own, text(format!("/etc/{file}")))];
        steps.push(Step::Try(replace, Vec::new()));
    }
    steps
}

/// Returns the steps that show a path of the host: read-only, or with an overlay of this number.
fn show(path: &Path, overlay_number: Option<usize>) -> Vec<Step> {
    let place = text(staged(path));
    if let Ok(target) = fs::read_link(path) {
        return vec![Step::Link(text(target), place)];
    }
    let empty =
        if path.is_dir() { Step::Directory(place.clone()) } else { Step::Write(place.clone(), Vec::new()) };
    let read_only = vec![Step::Bind(text(path), place.clone()), Step::ReadOnly(place)];
    match overlay_number {
        Some(_) if fs::read_dir(path).is_ok_and(|mut entries| entries.next().is_none()) => vec![empty],
        Some(number) => vec![empty, Step::Try(overlay(path, number), read_only)],
        // A path that has vanished, or that the user may not examine, stays away.
        None if !path.exists() => Vec::new(),
        None => [vec![empty], read_only].concat(),
    }
}

/// Returns the steps that show a directory of the host, and keep the changes to it in memory.
fn overlay(path: &Path, number: usize) -> Vec<Step> {
    let (changes, work) = (format!("{STAGE}/changes{number}"), format!("{STAGE}/work{number}"));
    let mut options = format!("userxattr,upperdir={changes},workdir={work},lowerdir=").into_bytes();
    for byte in path.as_os_str().as_bytes() {
        options.extend(b",:\\".contains(byte).then_some(b'\\').into_iter().chain([*byte]));
    }
    let mount = Step::Mount(c"overlay", text(staged(path)), text(std::ffi::OsStr::from_bytes(&options)));
    vec![Step::Directory(text(changes)), Step::Directory(text(work)), mount]
}

/// Returns the files of `/etc` that describe the machine, with their contents.
fn configuration(name: &str) -> [(&'static str, String); 6] {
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
        // No server of names listens there, so an unknown name fails at once.
        ("resolv.conf", "nameserver 127.0.0.1\n".into()),
        ("nsswitch.conf", "passwd: files\ngroup: files\nhosts: files dns\n".into()),
        ("hostname", format!("{name}\n")),
    ]
}
