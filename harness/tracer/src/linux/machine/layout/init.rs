//! A container's `/proc/1`.
//!
//! Scripts expect their service there, most often to write to its log at `/proc/1/fd/1`, but PID 1 is the sandbox's idle
//! init process. Its directory is therefore covered with links to the files of the container's main process.

use crate::linux::machine::steps::{Step, text};

use super::{Layout, VOLATILE_FS, staged};

/// The directory on the volatile file system that covers `/proc/1`. It is created after all mount points.
pub(in crate::linux::machine) const INIT_DIRECTORY: &str = "init";
/// The link in that directory to the main process's directory.
pub(in crate::linux::machine) const MAIN_LINK: &str = ".main";

/// The files that stay the init process's own: `ps` must not list the service twice, and init has yet to map its users.
const OF_INIT: [&str; 6] = ["gid_map", "setgroups", "stat", "statm", "status", "uid_map"];
const OF_MAIN: [&str; 21] = [
    "attr",
    "cgroup",
    "cmdline",
    "comm",
    "cpuset",
    "cwd",
    "environ",
    "exe",
    "fd",
    "fdinfo",
    "io",
    "limits",
    "maps",
    "mountinfo",
    "mounts",
    "net",
    "ns",
    "oom_score_adj",
    "root",
    "sched",
    "smaps",
];

impl Layout {
    pub(super) fn cover_init(&mut self) {
        let cover = |name: &str| text(format!("{VOLATILE_FS}/{INIT_DIRECTORY}/{name}"));
        let real = |name: &str| text(staged("/proc/1").join(name));
        self.steps.extend([
            Step::Directory(cover("")),
            Step::Directory(cover("task")),
            Step::Bind(real("task"), cover("task")),
        ]);
        for name in OF_INIT {
            self.steps.extend([Step::Write(cover(name), Vec::new()), Step::Bind(real(name), cover(name))]);
        }
        self.steps.extend(OF_MAIN.map(|name| Step::Link(text(format!("{MAIN_LINK}/{name}")), cover(name))));
        self.steps.extend([Step::Bind(cover(""), real("")), Step::Protect(real(""))]);
    }
}
