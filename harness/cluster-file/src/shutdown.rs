//! How a service is asked to shut down, and how long it may take.

use std::time::Duration;

use crate::client_protocol::CommandLine;

/// The names of Linux's signals without their prefix, starting with number 1.
const SIGNALS: [&str; 31] = [
    "HUP", "INT", "QUIT", "ILL", "TRAP", "ABRT", "BUS", "FPE", "KILL", "USR1", "SEGV", "USR2", "PIPE",
    "ALRM", "TERM", "STKFLT", "CHLD", "CONT", "STOP", "TSTP", "TTIN", "TTOU", "URG", "XCPU", "XFSZ",
    "VTALRM", "PROF", "WINCH", "IO", "PWR", "SYS",
];
/// The second names of three signals.
const ALIASES: [(&str, i32); 3] = [("IOT", 6), ("CLD", 17), ("POLL", 29)];
/// The signals that suspend a process, which Squall does not simulate.
const SUSPENDING: std::ops::RangeInclusive<i32> = 19..=22;
const SIGRTMIN: i32 = 34;
const SIGRTMAX: i32 = 64;
pub const SIGKILL: i32 = 9;
const SIGTERM: i32 = 15;

/// The default grace period of a program on the host, and of a container, where it is Docker's.
pub(crate) const GRACE_PERIOD: Duration = Duration::from_secs(5);
pub(crate) const CONTAINER_GRACE_PERIOD: Duration = Duration::from_secs(10);
pub(crate) const GRACE_PERIOD_MAX: Duration = Duration::from_mins(10);
/// Compose sets no time limit on `pre_stop` hooks, but a run must end even if one hangs.
pub(crate) const HOOKS_MAX: Duration = GRACE_PERIOD_MAX;

/// The way to ask a service to shut down.
#[derive(Clone, Debug)]
pub enum StopRequest {
    Signal(i32),
    Command(CommandLine),
}

/// The shutdown settings of a role. Each is `None` until some file gives it.
#[derive(Clone, Debug, Default)]
pub struct Shutdown {
    /// The `stop` key of the cluster file.
    pub configured: Option<StopRequest>,
    /// The signal from the Compose file or the image.
    pub own_signal: Option<i32>,
    pub grace_period: Option<Duration>,
}

impl Shutdown {
    pub fn request(&self) -> StopRequest {
        self.configured.clone().unwrap_or(StopRequest::Signal(self.own_signal.unwrap_or(SIGTERM)))
    }
}

impl StopRequest {
    /// Interprets a `stop` key.
    pub(crate) fn parse(line: &CommandLine) -> Result<Self, String> {
        match line.words() {
            [name, rest @ ..] if name.starts_with("SIG") => {
                let signal = signal(name).filter(|_| rest.is_empty()).map(Self::Signal);
                signal.ok_or_else(|| {
                    format!("stop cannot be {name}; write a signal such as SIGTERM, or a command")
                })
            }
            _ => Ok(Self::Command(line.clone())),
        }
    }
}

/// Parses a signal as Docker does: `SIGTERM`, `term`, `15` or `SIGRTMIN+3`.
pub(crate) fn signal(text: &str) -> Option<i32> {
    let text = text.to_ascii_uppercase();
    let name = text.strip_prefix("SIG").unwrap_or(&text);
    let from = |first: i32, offset: &str| {
        first.checked_add(if offset.is_empty() { 0 } else { offset.parse().ok()? })
    };
    let number = match (name.strip_prefix("RTMIN"), name.strip_prefix("RTMAX")) {
        (Some(offset), _) => from(SIGRTMIN, offset),
        (_, Some(offset)) => from(SIGRTMAX, offset),
        _ => SIGNALS
            .into_iter()
            .zip(1..)
            .chain(ALIASES)
            .find(|(known, _)| *known == name)
            .map(|(_, number)| number)
            .or(name.parse().ok()),
    };
    number.filter(|number| (1..=SIGRTMAX).contains(number) && !SUSPENDING.contains(number))
}

/// Interprets a `stop_grace_period_s` key.
pub(crate) fn grace_period(seconds: Option<u32>) -> Result<Option<Duration>, String> {
    let period = seconds.map(|seconds| Duration::from_secs(seconds.into()));
    if period > Some(GRACE_PERIOD_MAX) {
        return Err(format!("stop_grace_period_s must be at most {}", GRACE_PERIOD_MAX.as_secs()));
    }
    Ok(period)
}

#[cfg(test)]
mod tests {
    #[test]
    fn signals_are_written_as_in_docker() {
        let known = ["SIGTERM", "int", "3", "SIGWINCH", "SIGRTMIN+3", "RTMAX-1", "SIGPWR", "SIGIOT"]
            .map(super::signal);
        assert_eq!(known, [15, 2, 3, 28, 37, 63, 30, 6].map(Some));
        assert_eq!(["SIGSTOP", "0", "65", "SIGRTMIN+x", "", "SIGNAL"].map(super::signal), [None; 6]);
    }
}
