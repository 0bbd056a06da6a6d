//! The time after which a soak starts no further seed.

use std::time::Duration;

use squall_pipeline::clocks::CommandClock;

use crate::flags;

/// The value of `--budget`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Budget {
    Wall(Duration),
    /// The CPU time of Squall and of all programs that it has run.
    Cpu(Duration),
}

impl Budget {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        match text.strip_suffix("-cpu") {
            Some(time) => flags::duration(time).map(Self::Cpu),
            None => flags::duration(text).map(Self::Wall),
        }
    }

    /// Returns true if the budget is used up, given the wall time and the CPU time from before `clock` started.
    pub(super) fn is_spent(self, (wall, cpu): (Duration, Duration), clock: &CommandClock) -> bool {
        match self {
            Self::Wall(budget) => wall.saturating_add(clock.wall()) >= budget,
            Self::Cpu(budget) => cpu.saturating_add(clock.cpu()) >= budget,
        }
    }
}
