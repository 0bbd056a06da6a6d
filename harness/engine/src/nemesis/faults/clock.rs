//! Faults of clocks: a server's clock that jumps, drifts, or jumps to and fro. They matter to protocols that rely on clocks.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use squall_workloads::decide::Draw;
use strum::{EnumIter, IntoStaticStr};

use super::{Fault, FaultDefinition};
use crate::nemesis::budget::ServiceImpact;
use crate::nemesis::catalogue::FaultKind;
use crate::nemesis::draw::{FaultDraw, length_ms};
use crate::nemesis::model::{Mode, Promises, Tolerance, Topology};
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall, alternate, at_once};
use crate::nemesis::surface::ClockChange;
use crate::nemesis::target::Target;
use crate::nemesis::validate::{CLOCK_MS_MAX, DRIFT_PPM_MAX, FaultCheck, PlanError};
use crate::nemesis::words::FaultField;

/// A wrong clock of one server. The end of the fault undoes a jump, but not the error that a wrong rate has built up.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ClockFault {
    /// A server's clock is wrong by a fixed amount.
    ClockJump {
        /// The server whose clock is wrong.
        target: Target,
        /// The time by which the clock is ahead, in milliseconds. Negative: behind.
        by_ms: i64,
    },
    /// A server's clock runs too fast or too slowly.
    ClockDrift {
        /// The server whose clock is wrong.
        target: Target,
        /// The error of the clock's rate, in parts per million. Negative: too slow.
        ppm: i32,
    },
    /// A server's clock jumps away from the true time and back, over and over.
    ClockStrobe {
        /// The server whose clock is wrong.
        target: Target,
        /// The length of each jump, in milliseconds. Negative: into the past.
        by_ms: i64,
        /// The time between two jumps, in milliseconds.
        period_ms: u64,
    },
}

/// The reason why a cluster that relies on clocks does not survive these faults.
const LEASES: &str = "leases rest on clocks that are right within a bound and never jump";
/// The shortest and longest time for which a generated fault makes a clock wrong, in milliseconds.
const CLOCK_FAULT_MS: RangeInclusive<u64> = 200..=4_000;
/// The largest error of a clock's rate that is drawn, in parts per million.
const DRAWN_DRIFT_PPM_MAX: u64 = 100_000;
/// The longest jump of a clock that is drawn, in milliseconds.
const DRAWN_JUMP_MS_MAX: u64 = 20_000;

impl ClockFault {
    /// Draws a large error of the same kind for the clock of this server. `None` if the error cannot last for a whole run.
    pub(in crate::nemesis) fn draw_lasting(&self, server: u32, random: &mut Draw) -> Option<Self> {
        let (target, sign) = (Target::Server(server), draw_sign(random));
        match self {
            Self::ClockJump { .. } => {
                Some(Self::ClockJump { target, by_ms: sign * draw_size(random, 10..=DRAWN_JUMP_MS_MAX) })
            }
            Self::ClockDrift { .. } => {
                let sizes = DRAWN_DRIFT_PPM_MAX / 4..=DRAWN_DRIFT_PPM_MAX;
                Some(Self::drift(target, sign * draw_size(random, sizes)))
            }
            Self::ClockStrobe { .. } => None,
        }
    }

    fn drift(target: Target, ppm: i64) -> Self {
        Self::ClockDrift { target, ppm: i32::try_from(ppm).expect("drifts are small") }
    }
}

impl FaultDefinition for ClockFault {
    fn kinds(&self) -> Vec<FaultKind> {
        let kind = |name, summary, draw| FaultKind::new(self, name, 1, summary, draw);
        vec![match self {
            Self::ClockJump { .. } => {
                kind("clock-jump", "one server's clock is wrong by a fixed amount", |draw| {
                    let (target, sign) = draw_target_and_sign(draw);
                    let by_ms = sign * draw_size(draw.random, 10..=DRAWN_JUMP_MS_MAX);
                    draw.lasting(Self::ClockJump { target, by_ms }, CLOCK_FAULT_MS)
                })
            }
            Self::ClockDrift { .. } => kind("clock-drift", "one server's clock runs fast or slow", |draw| {
                let (target, sign) = draw_target_and_sign(draw);
                let ppm_max = draw.topology.clock_error_ppm_max.map_or(DRAWN_DRIFT_PPM_MAX, u64::from);
                let ppm = sign * draw_size(draw.random, 100..=ppm_max);
                draw.lasting(Self::drift(target, ppm), CLOCK_FAULT_MS)
            }),
            Self::ClockStrobe { .. } => {
                kind("clock-strobe", "one server's clock jumps back and forth", |draw| {
                    let (target, sign) = draw_target_and_sign(draw);
                    let period_ms = draw.length_ms(5..=200);
                    let by_ms = sign * draw_size(draw.random, 10..=2_000);
                    draw.lasting(Self::ClockStrobe { target, by_ms, period_ms }, CLOCK_FAULT_MS)
                })
            }
        }]
    }

    fn fields(&mut self) -> Vec<FaultField<'_>> {
        use FaultField as Field;
        match self {
            Self::ClockJump { target, by_ms } => vec![Field::Target(target), Field::ByOffset(by_ms)],
            Self::ClockDrift { target, ppm } => vec![Field::Target(target), Field::ByRate(ppm)],
            Self::ClockStrobe { target, by_ms, period_ms } => {
                vec![
                    Field::Target(target),
                    Field::ByOffset(by_ms),
                    Field::Word("every"),
                    Field::Time(period_ms),
                ]
            }
        }
    }

    fn check(&self, check: &FaultCheck<'_>) -> Result<(), PlanError> {
        match self {
            Self::ClockJump { by_ms, .. } => check.number("by_ms", by_ms.unsigned_abs(), 1, CLOCK_MS_MAX),
            Self::ClockDrift { ppm, .. } => {
                check.number("ppm", u64::from(ppm.unsigned_abs()), 1, u64::from(DRIFT_PPM_MAX))
            }
            Self::ClockStrobe { by_ms, period_ms, .. } => {
                check.number("by_ms", by_ms.unsigned_abs(), 1, CLOCK_MS_MAX)?;
                check.time("period_ms", *period_ms, 1)?;
                check.repetitions(*period_ms)
            }
        }
    }

    fn tolerance(&self, promises: Promises) -> Tolerance {
        let Some(ppm_max) = promises.clock_error_ppm_max else { return Tolerance::Always };
        match self {
            Self::ClockDrift { ppm, .. } if ppm.unsigned_abs() <= ppm_max => Tolerance::Always,
            Self::ClockJump { .. } | Self::ClockDrift { .. } | Self::ClockStrobe { .. } => {
                Tolerance::Never(LEASES)
            }
        }
    }

    /// Clocks decide how long a server waits, which clients do not observe. Only leases rely on them, and not every run has
    /// leases.
    fn can_act(&self, _mode: Mode) -> bool {
        false
    }

    fn impact(&self, _for_ms: u64, _topology: &Topology) -> ServiceImpact {
        ServiceImpact::NONE
    }

    fn steps(&self, for_ms: u64, _endpoints: &Endpoints) -> Vec<FaultStep> {
        let clock = |target: &Target, change| SurfaceCall::Clock { server: target.server(), change };
        match self {
            Self::ClockJump { target, by_ms } => {
                at_once([clock(target, ClockChange::Offset { by_ms: *by_ms })])
            }
            Self::ClockDrift { target, ppm } => at_once([clock(target, ClockChange::Drift { ppm: *ppm })]),
            Self::ClockStrobe { target, by_ms, period_ms } => {
                let jump = [clock(target, ClockChange::Offset { by_ms: *by_ms })];
                alternate(for_ms, (*period_ms, &jump), (*period_ms, &[SurfaceCall::Lift]))
            }
        }
    }

    fn for_whole_run(&self) -> Option<Fault> {
        let is_steady = !matches!(self, Self::ClockStrobe { .. });
        is_steady.then(|| self.clone().into())
    }
}

/// Draws a server and the direction in which its clock is wrong: 1 or -1.
fn draw_target_and_sign(draw: &mut FaultDraw<'_>) -> (Target, i64) {
    (draw.target(), draw_sign(draw.random))
}

fn draw_sign(random: &mut Draw) -> i64 {
    if random.chance(500_000) { -1 } else { 1 }
}

/// Draws the size of a clock's error. Each octave of the range is equally likely.
fn draw_size(random: &mut Draw, sizes: RangeInclusive<u64>) -> i64 {
    i64::try_from(length_ms(random, sizes)).expect("clocks are off by little")
}
