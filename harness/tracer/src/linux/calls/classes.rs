//! The classes of system calls: what becomes of a call that a program makes. `docs/system-calls.md` is made from them.

use super::table::TABLE;

/// The treatment of a system call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Class {
    /// The kernel executes it.
    Passes,
    /// The program stops, and the tracer decides.
    Simulated(Handler),
    /// It succeeds without an effect.
    Ignored,
    /// It fails with `ENOSYS`.
    Missing,
    /// It fails with `EPERM`.
    Forbidden,
    /// It ends the program, and the run has no verdict.
    Unsupported,
}

/// The family of a simulated call. It decides how the call is decoded, and its row in the manual.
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
    Absent,
}

/// Returns the name and the class of the system call with this number.
pub(super) fn classify(number: u64) -> Option<(&'static str, Class)> {
    let index = TABLE.binary_search_by_key(&number, |(number, ..)| u64::from(*number)).ok()?;
    let (_, name, class) = TABLE[index];
    Some((name, class))
}

/// Returns the name of the system call with this number.
pub(crate) fn name_of(number: u64) -> &'static str {
    classify(number).map_or("an unknown one", |(name, _)| name)
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::{Class, Handler, TABLE};

    /// The line of the manual behind which everything is made from the table.
    const MARK: &str = "<!-- The rest is made from harness/tracer/src/linux/calls/table.rs. -->\n";

    fn describe(handler: Handler) -> &'static str {
        match handler {
            Handler::Clock => "Read the simulated clocks. A reading takes 200 ns.",
            Handler::Sleep => "Sleep in simulated time, for at least 1 ms.",
            Handler::Timer => "Timers run in simulated time. Timers of CPU time never expire.",
            Handler::Random => "Returns bytes that follow from the seed.",
            Handler::Yield => "Ends the turn of the thread.",
            Handler::Futex => "Waiters wake in the order of waiting, also across processes.",
            Handler::Exit => "End a thread or a process.",
            Handler::Signal => "A signal wakes a thread that neither blocks nor ignores it.",
            Handler::SignalDescriptor => "Signals make the descriptor readable.",
            Handler::Read => "Wait in simulated time. `/dev/random` and `/dev/urandom` follow from the seed.",
            Handler::Write => "Wait in simulated time until all bytes are written.",
            Handler::Splice => "Wait in simulated time, and may transfer a part.",
            Handler::Poll => "Wait for descriptors in simulated time.",
            Handler::Wait => "Wait in simulated time.",
            Handler::Socket => {
                "TCP and UDP to other nodes pass through the simulated network. Chosen ports are reproducible."
            }
            Handler::Open => "Are followed only if they may create or truncate a file.",
            Handler::Close => {
                "Spares the descriptor 900, by which clocks are read. `CLOSE_RANGE_CLOEXEC` over it fails with `EINVAL`."
            }
            Handler::Name => "Change the names on the simulated disk.",
            Handler::Length => "Change a length on the simulated disk. Reserved space uses no memory.",
            Handler::FileTimes => "Files of the run have simulated times. Files of the host keep theirs.",
            Handler::Resources => {
                "Show one CPU, 8 GiB of memory, 64 GiB of disk and no load, as `/proc` does."
            }
            Handler::Map => {
                "A sync or a power loss compares the pages of shared mappings. RDRAND and RDSEED in mapped code follow from the seed."
            }
            Handler::Absent => "Fails with `ENOSYS`. If the program then ends, the message names the call.",
            Handler::Submit => "Completes its requests at once, on the simulated disk.",
            Handler::Sync => {
                "Make files durable after a simulated time. `sync_file_range` makes nothing durable."
            }
        }
    }

    fn names(class: Class) -> String {
        let names: BTreeSet<_> = TABLE.iter().filter(|row| row.2 == class).map(|row| row.1).collect();
        names.iter().map(|name| format!("`{name}`")).collect::<Vec<_>>().join(", ")
    }

    fn manual() -> String {
        let handler = |row: &(_, _, Class)| if let Class::Simulated(own) = row.2 { Some(own) } else { None };
        let handlers: BTreeSet<_> = TABLE.iter().filter_map(handler).collect();
        let mut text = "\n## Simulated\n\n| Calls | Behaviour |\n|---|---|\n".to_owned();
        for handler in handlers {
            text += &format!("| {} | {} |\n", names(Class::Simulated(handler)), describe(handler));
        }
        let others = [
            (
                Class::Ignored,
                "Ignored",
                "A machine has one user and one CPU. These calls succeed without an effect. Only [containers](containers.md#users) have more users.",
            ),
            (
                Class::Missing,
                "Refused with `ENOSYS`",
                "Programs fall back on older calls, as on an older kernel.",
            ),
            (Class::Forbidden, "Refused with `EPERM`", "These calls would read or change the host."),
            (Class::Unsupported, "Unsupported", "The run ends as `unknown`, with the name of the call."),
            (
                Class::Passes,
                "Passed to the kernel",
                "If one of these blocks, the thread waits like any other.",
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
        // x86-64 has no calls between these ranges.
        assert_eq!(numbers, (0..=336).chain(424..=469).collect::<Vec<_>>());
    }

    /// `INSTA_UPDATE=always` renews the manual, as it does snapshots.
    #[test]
    fn the_manual_is_made_from_the_table() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/system-calls.md");
        let text = std::fs::read_to_string(path).expect("the manual");
        let (head, rest) = text.split_once(MARK).expect("the mark");
        if std::env::var("INSTA_UPDATE").is_ok_and(|update| update == "always") {
            return std::fs::write(path, [head, MARK, &manual()].concat()).expect("the manual");
        }
        assert_eq!(rest, manual(), "renew the manual with INSTA_UPDATE=always");
    }
}
