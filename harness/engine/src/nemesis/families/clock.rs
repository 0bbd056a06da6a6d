//! Clock faults: jumps, drift and strobing. They matter for protocols that rely on clocks.

use std::ops::RangeInclusive;

use serde::{Deserialize, Serialize};
use squall_workloads::decide::Draw;
use strum::{EnumIter, IntoStaticStr};

use super::FaultDefinition;
use crate::nemesis::FaultKindSpec;
use crate::nemesis::budget::ServiceImpact;
use crate::nemesis::draw::{FaultSampler, length_ms};
use crate::nemesis::fault_spec::FaultSpec;
use crate::nemesis::model::{Guarantees, Mode, Tolerance, TopologySpec};
use crate::nemesis::steps::{Endpoints, FaultStep, SurfaceCall, alternate, at_once};
use crate::nemesis::surface::ClockChangeSpec;
use crate::nemesis::target::Target;
use crate::nemesis::validate::{CLOCK_MS_MAX, DRIFT_PPM_MAX, FaultCheck, PlanError};
use crate::nemesis::words::FaultField;

/// Clock skew on one server. When the fault ends, a jump is reverted but accumulated drift remains.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, EnumIter, IntoStaticStr)]
#[serde(rename_all = "kebab-case", deny_unknown_fields)]
#[strum(serialize_all = "kebab-case")]
pub enum ClockFaultSpec {
    /// A server's clock is offset by a fixed amount.
    ClockJump {
        /// The server whose clock is skewed.
        target: Target,
        /// The clock offset in milliseconds. Positive is ahead, negative is behind.
        by_ms: i64,
    },
    /// A server's clock runs too fast or too slowly.
    ClockDrift {
        /// The server whose clock is skewed.
        target: Target,
        /// The drift rate in parts per million. Negative values slow the clock down.
        ppm: i32,
    },
    /// A server's clock repeatedly jumps away from the true time and back.
    ClockStrobe {
        /// The server whose clock is skewed.
        target: Target,
        /// The size of each jump in milliseconds. Negative values jump backwards.
        by_ms: i64,
        /// The time between two jumps, in milliseconds.
        period_ms: u64,
    },
}

/// Why clock faults are outside the fault model of a cluster that uses leases.
const LEASES: &str = "leases rest on clocks that are right within a bound and never jump";
/// The duration range of a generated clock fault, in milliseconds.
const CLOCK_FAULT_MS: RangeInclusive<u64> = 200..=4_000;
/// The maximum generated clock drift, in parts per million.
const DRAWN_DRIFT_PPM_MAX: u64 = 100_000;
/// The maximum generated clock jump, in milliseconds.
const DRAWN_JUMP_MS_MAX: u64 = 20_000;

impl ClockFaultSpec {
    /// Generates a large skew of the same kind for `server`. Returns `None` if this kind cannot last for a whole run.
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

impl FaultDefinition for ClockFaultSpec {
    fn kinds(&self) -> Vec<FaultKindSpec> {
        let kind = |name, summary, draw| FaultKindSpec::new(self, name, 1, summary, draw);
        vec![match self {
            Self::ClockJump { .. } => {
                kind("clock-jump", "one server's clock is offset by a fixed amount", |draw| {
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

    fn tolerance(&self, guarantees: Guarantees) -> Tolerance {
        let Some(ppm_max) = guarantees.clock_error_ppm_max else { return Tolerance::Always };
        match self {
            Self::ClockDrift { ppm, .. } if ppm.unsigned_abs() <= ppm_max => Tolerance::Always,
            Self::ClockJump { .. } | Self::ClockDrift { .. } | Self::ClockStrobe { .. } => {
                Tolerance::Never(LEASES)
            }
        }
    }

    /// Always false. Clock skew changes timeouts, which clients do not observe. Only leases rely on clocks, and not
    /// every run uses them.
    fn can_act(&self, _mode: Mode) -> bool {
        false
    }

    fn impact(&self, _for_ms: u64, _topology: &TopologySpec) -> ServiceImpact {
        ServiceImpact::NONE
    }

    fn steps(&self, for_ms: u64, _endpoints: &Endpoints) -> Vec<FaultStep> {
        let clock = |target: &Target, change| SurfaceCall::Clock { server: target.server(), change };
        match self {
            Self::ClockJump { target, by_ms } => {
                at_once([clock(target, ClockChangeSpec::Offset { by_ms: *by_ms })])
            }
            Self::ClockDrift { target, ppm } => {
                at_once([clock(target, ClockChangeSpec::Drift { ppm: *ppm })])
            }
            Self::ClockStrobe { target, by_ms, period_ms } => {
                let jump = [clock(target, ClockChangeSpec::Offset { by_ms: *by_ms })];
                alternate(for_ms, (*period_ms, &jump), (*period_ms, &[SurfaceCall::Lift]))
            }
        }
    }

    fn for_whole_run(&self) -> Option<FaultSpec> {
        let is_steady = !matches!(self, Self::ClockStrobe { .. });
        is_steady.then(|| self.clone().into())
    }
}

/// Chooses a random server and skew direction (1 or -1).
fn draw_target_and_sign(draw: &mut FaultSampler<'_>) -> (Target, i64) {
    (draw.target(), draw_sign(draw.random))
}

fn draw_sign(random: &mut Draw) -> i64 {
    if random.chance(500_000) { -1 } else { 1 }
}

/// Samples the size of a clock skew. Each power-of-two bucket of the range is equally likely.
fn draw_size(random: &mut Draw, sizes: RangeInclusive<u64>) -> i64 {
    i64::try_from(length_ms(random, sizes)).expect("clocks are off by little")
}
