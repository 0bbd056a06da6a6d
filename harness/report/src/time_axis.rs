//! Places the times of a recorded history on the page's axis, without inventing a unit.
//!
//! A time with a unit becomes microseconds. Unix times count from the first event. Any other number is shown as it was
//! written.

use std::ops::RangeInclusive;

use crate::page_data::{Clock, TimeOrigin};

/// Recorded times are in billionths of their unit.
const BILLION: u128 = 1_000_000_000;
/// The Unix times from 2014 to 2039, in seconds.
const UNIX_SECONDS: RangeInclusive<u128> = 1_400_000_000..=2_200_000_000;
/// The units in which programs print Unix times.
const UNITS: [(u32, &str); 4] =
    [(1_000_000_000, "seconds"), (1_000_000, "milliseconds"), (1_000, "microseconds"), (1, "nanoseconds")];
/// The longest history whose numbers are taken for Unix times, in seconds. A clock that starts at zero passes through
/// the same numbers, but covers much more of them.
const UNIX_SPAN_SECONDS_MAX: u128 = 7 * 24 * 3_600;
/// The last position that a JavaScript number holds exactly.
const POSITION_MAX: u128 = 1 << 53;

/// The conversion of recorded times to positions.
#[derive(Debug)]
pub(super) struct TimeAxis {
    pub(super) origin: TimeOrigin,
    /// The recorded time at position 0, and that between two positions.
    zero: u128,
    step: u128,
}

impl TimeAxis {
    /// Returns the axis for `times`, or `None` if there are none or they are too far apart. Without the file's
    /// own `unit_ns`, they are Unix times if they look like it, and otherwise have the usual unit if there is one.
    pub(super) fn new(times: &[u128], unit_ns: Option<u32>, usual_unit_ns: Option<u32>) -> Option<Self> {
        let (first, last) = (*times.iter().min()?, *times.iter().max()?);
        let per_microsecond = |unit_ns: u32| BILLION * 1_000 / u128::from(unit_ns);
        let seconds = |time: u128, unit_ns: u32| time / per_microsecond(unit_ns) / 1_000_000;
        let assumed = UNITS.into_iter().filter(|_| unit_ns.is_none()).find(|(unit_ns, _)| {
            UNIX_SECONDS.contains(&seconds(first, *unit_ns))
                && seconds(last - first, *unit_ns) <= UNIX_SPAN_SECONDS_MAX
        });
        let axis = match unit_ns.or(assumed.map(|(unit_ns, _)| unit_ns)).or(usual_unit_ns) {
            Some(unit_ns) if seconds(first, unit_ns) >= *UNIX_SECONDS.start() => {
                let step = per_microsecond(unit_ns);
                let unix_ms = first / step / 1_000;
                let assumed_unit = assumed.map(|(_, name)| name);
                let origin = TimeOrigin::Date { unix_ms: u64::try_from(unix_ms).ok()?, assumed_unit };
                Self { origin, zero: unix_ms * 1_000 * step, step }
            }
            Some(unit_ns) => Self { origin: TimeOrigin::Start, zero: 0, step: per_microsecond(unit_ns) },
            None => {
                let step = |decimals: u32| BILLION / 10u128.pow(decimals);
                let decimals =
                    (0..=9).find(|decimals| times.iter().all(|time| time % step(*decimals) == 0))?;
                // A round origin gives round numbers on the axis.
                let zero = first - first % 10u128.pow((last - first).max(BILLION).ilog10() + 1);
                let origin = TimeOrigin::Number { digits: (zero / step(decimals)).to_string(), decimals };
                Self { origin, zero, step: step(decimals) }
            }
        };
        ((last - axis.zero) / axis.step <= POSITION_MAX).then_some(axis)
    }

    pub(super) fn clock(&self) -> Clock {
        if matches!(self.origin, TimeOrigin::Number { .. }) { Clock::Unitless } else { Clock::Timed }
    }

    /// Returns the position of a recorded time. One outside the axis is moved to its edge.
    pub(super) fn position(&self, time: u128) -> u64 {
        u64::try_from((time.saturating_sub(self.zero) / self.step).min(POSITION_MAX)).expect("it has 54 bits")
    }

    /// Returns the position of a time that the file wrote as a whole number.
    pub(super) fn position_of_whole(&self, time: u64) -> u64 {
        self.position(u128::from(time) * BILLION)
    }
}
