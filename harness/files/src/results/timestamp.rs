//! The time in the names of results.

use std::time::{Duration, SystemTime, UNIX_EPOCH};

/// The last second of the year 9999, because formatted timestamps have a four-digit year.
const TIME_MAX: Duration = Duration::from_secs(253_402_300_799);

/// A UTC timestamp in two string formats.
#[derive(Clone, Debug)]
pub struct Timestamp {
    /// The human-readable form: `2026-07-12T10:15:00Z`.
    pub text: String,
    /// The compact form for file names: `20260712T101500Z`.
    pub stamp: String,
}

impl Timestamp {
    /// Returns the time of the wall clock.
    #[expect(clippy::disallowed_methods, reason = "the name of a directory of results; never given to a run")]
    pub fn now() -> Self {
        Self::at(SystemTime::now())
    }

    /// Formats a time, clamped to the years 1970 to 9999 in case the system clock is wrong.
    fn at(time: SystemTime) -> Self {
        let time = time.clamp(UNIX_EPOCH, UNIX_EPOCH + TIME_MAX);
        let text = humantime::format_rfc3339_seconds(time).to_string();
        let stamp = text.chars().filter(|letter| letter.is_ascii_alphanumeric()).collect();
        Self { text, stamp }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_wrong_clock_gives_the_nearest_possible_time() {
        let (year, stamp) = (Duration::from_secs(366 * 24 * 60 * 60), |time| Timestamp::at(time).stamp);
        assert_eq!(stamp(UNIX_EPOCH + year), "19710102T000000Z");
        assert_eq!(stamp(UNIX_EPOCH - year), "19700101T000000Z");
        assert_eq!(stamp(UNIX_EPOCH + year * 9_000), "99991231T235959Z");
    }
}
