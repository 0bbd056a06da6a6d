//! Classifies system calls by how they are handled. `docs/system-calls.md` is generated from these classes.

use super::table::TABLE;

/// How a system call is handled.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// The syscall is passed through to the kernel.
    Passes,
    /// The syscall is trapped and handled by the tracer.
    Simulated(Handler),
    /// The syscall succeeds but has no effect.
    Ignored,
    /// The syscall fails with `ENOSYS`.
    Missing,
    /// The syscall fails with `EPERM`.
    Forbidden,
    /// The program is killed, and the run has no verdict.
    Unsupported,
}

/// The family of a simulated syscall, which selects its decoder and its row in the manual.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Handler {
    Clock,
    Sleep,
    Timer,
    Random,
    Yield,
    Futex,
    Exit,
    Signal,
    SignalDescriptor,
    Read,
    Write,
    Splice,
    Poll,
    Wait,
    Socket,
    Open,
    Close,
    Name,
    Length,
    FileTimes,
    Map,
    Submit,
    Sync,
    Resources,
    Landlock,
    Absent,
}

/// Returns the name and class of system call `number`.
pub(super) fn classify(number: u64) -> Option<(&'static str, Class)> {
    let index = TABLE.binary_search_by_key(&number, |(number, ..)| u64::from(*number)).ok()?;
    let (_, name, class) = TABLE[index];
    Some((name, class))
}

/// Returns the name of system call `number`.
pub(crate) fn name_of(number: u64) -> &'static str {
    classify(number).map_or("an unknown one", |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::super::table::ALL_CALLS;
    use super::{Class, Handler, TABLE};
    use crate::linux::arch::numbers::RANGES;

    /// The marker in the manual after which all text is generated from the syscall table.
    const MARK: &str = "<!-- The rest is made from harness/tracer/src/linux/calls/table.rs. -->\n";

    fn describe(handler: Handler) -> &'static str {
        match handler {
            Handler::Clock => "Read the simulated clocks. Each read takes 200 ns.",
            Handler::Sleep => "Sleep in simulated time, for at least 1 ms.",
            Handler::Timer => "Timers run in simulated time. CPU-time timers never expire.",
            Handler::Random => "Returns bytes derived from the seed.",
            Handler::Yield => "Ends the thread's time slice.",
            Handler::Futex => "Waiters wake in FIFO order, even across processes.",
            Handler::Exit => "Terminate a thread or process.",
            Handler::Signal => "A signal wakes a thread that neither blocks nor ignores it.",
            Handler::SignalDescriptor => "Signals make the descriptor readable.",
            Handler::Read => "Wait in simulated time. `/dev/random` and `/dev/urandom` return seeded bytes.",
            Handler::Write => "Wait in simulated time until all bytes are written.",
            Handler::Splice => "Wait in simulated time, and may transfer only part of the data.",
            Handler::Poll => "Wait for file descriptors in simulated time.",
            Handler::Wait => "Wait in simulated time.",
            Handler::Socket => {
                "TCP and UDP to other nodes pass through the simulated network. Ephemeral ports are deterministic."
            }
            Handler::Open => "Intercepted only if they may create, truncate or write a file.",
            Handler::Close => {
                "Skips descriptor 900, which backs the simulated clocks. `CLOSE_RANGE_CLOEXEC` on a range that includes it fails with `EINVAL`."
            }
            Handler::Name => "Change directory entries on the simulated disk.",
            Handler::Length => "Resize a file on the simulated disk. Preallocated space uses no memory.",
            Handler::FileTimes => {
                "Files written during the run have simulated timestamps. Host files keep theirs."
            }
            Handler::Resources => {
                "Report one CPU, 8 GiB of memory, 64 GiB of disk and no load, as `/proc` does."
            }
            Handler::Map => {
                "Writes to shared mappings are detected at the next fsync or power loss. Random number instructions in mapped code return seeded values."
            }
            Handler::Landlock => "Works as usual, but prevents snapshots.",
            Handler::Absent => {
                "Fails with `ENOSYS`. The error message of an exit names this syscall if the program did nothing else after it, or complained about it."
            }
            Handler::Submit => "Completes its requests immediately, on the simulated disk.",
            Handler::Sync => {
                "Make files durable after a simulated delay. `sync_file_range` makes nothing durable."
            }
        }
    }

    fn names(class: Class) -> String {
        let names: BTreeSet<_> = ALL_CALLS.iter().filter(|row| row.2 == class).map(|row| row.1).collect();
        names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
    }

    fn manual() -> String {
        let handler = |row: &(_, _, Class)| if let Class::Simulated(own) = row.2 { Some(own) } else { None };
        let handlers: BTreeSet<_> = ALL_CALLS.iter().filter_map(handler).collect();
        let mut text = "\n## Simulated\n\n| System calls | Behaviour |\n|---|---|\n".to_owned();
        for handler in handlers {
            text += &format!("| {} | {} |\n", names(Class::Simulated(handler)), describe(handler));
        }
        let others = [
            (
                Class::Ignored,
                "Ignored",
                "A sandbox has one user and one CPU, so these syscalls succeed but have no effect. Only [containers](containers.md#users) have multiple users.",
            ),
            (
                Class::Missing,
                "Rejected with `ENOSYS`",
                "Programs fall back to older syscalls, as on an older kernel.",
            ),
            (Class::Forbidden, "Rejected with `EPERM`", "These syscalls would expose or modify the host."),
            (
                Class::Unsupported,
                "Unsupported",
                "The run ends with the verdict `unknown` and reports the syscall.",
            ),
            (
                Class::Passes,
                "Passed to the kernel",
                "If one of these syscalls blocks, the thread is parked like any other blocked thread.",
            ),
        ];
        for (class, heading, sentence) in others {
            text += &format!("\n## {heading}\n\n{sentence}\n\n{}\n", names(class));
        }
        text
    }

    #[test]
    fn the_table_has_every_number_once() {
        let numbers: Vec<u32> = TABLE.iter().map(|row| row.0).collect();
        assert_eq!(numbers, RANGES.iter().cloned().flatten().collect::<Vec<_>>());
    }

    /// Set `INSTA_UPDATE=always` to regenerate the manual, as for test snapshots.
    #[test]
    fn the_manual_is_made_from_the_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/system-calls.md");
        let text = std::fs::read_to_string(path).expect("the manual");
        let (head, rest) = text.split_once(MARK).expect("the mark");
        if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
            return std::fs::write(path, [head, MARK, &manual()].concat()).expect("the manual");
        }
        assert_eq!(rest, manual(), "regenerate the manual with INSTA_UPDATE=always");
    }
}
