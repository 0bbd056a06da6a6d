//! The age and data volume of the cluster when the faults start.

use std::ops::RangeInclusive;

use squall_engine::nemesis::log_uniform;

use super::seed::Seed;
use super::{schedule, weights};

/// The bounds of the time in which clients write data that the first fault can lose, in milliseconds.
const WARM_UP_MS: RangeInclusive<u64> = 300..=5_000;
/// The extra time before the first fault of an aged cluster, in milliseconds.
const AGE_MS: RangeInclusive<u64> = 5_000..=19_999;
/// The number of operations in a bulk load.
const BULK: RangeInclusive<u64> = 200..=799;
const HUGE_BULK: [u64; 2] = [2_000, 7_000];
const CONTENDED_BULK: u64 = 1_000;
/// The time allowed for each operation of a bulk load. Slower servers are still busy when the next faults start.
const OPERATION_MS: u64 = 3;

/// The uptime and initial load of a cluster before its first round of faults.
#[derive(Default)]
pub(super) struct Age {
    /// The time allowed for the first boot, if a fault interrupts it. Clients wait for this long.
    pub(super) boot_ms: Option<u64>,
    /// When the first round of faults starts, in milliseconds.
    pub(super) faults_from_ms: u64,
    /// The number of operations that the clients issue without pauses at the start of their scripts.
    pub(super) bulk: u64,
    /// The time at which the clients start, in milliseconds.
    pub(super) clients_from_ms: u64,
    /// The duration of the first outage, if it must last through the bulk load.
    pub(super) backlog_ms: Option<u64>,
    /// True if the bulk load competes for newly created keys.
    pub(super) has_contention: bool,
}

impl Age {
    pub(super) fn new(seed: &Seed<'_>, has_operator: bool) -> Self {
        let warm_up_ms = seed.unit_ms.clamp(*WARM_UP_MS.start(), *WARM_UP_MS.end());
        if !seed.chooses_size() {
            // A fixed number of operations may be used up early in the run.
            let share = if seed.settings.steps_per_client.is_some() { 50 } else { 5 };
            return Self {
                faults_from_ms: warm_up_ms.min(seed.topology.horizon_ms / share),
                ..Self::default()
            };
        }
        let may_interrupt_boot = seed.settings.nemesis.starts_from_all()
            && seed.allows("crash")
            && !seed.facts.boot_targets.is_empty();
        if may_interrupt_boot
            && seed.has(weights::FIRST_BOOT)
            && let Some(survey) = seed.measurements.survey().filter(|survey| survey.has_points())
        {
            // The boot may have to start again just before it would have finished.
            let boot_ms = 2 * survey.boot_ms + warm_up_ms;
            return Self {
                boot_ms: Some(boot_ms),
                clients_from_ms: boot_ms,
                faults_from_ms: boot_ms + warm_up_ms,
                ..Self::default()
            };
        }

        let mut draw = seed.choices.draw("swarm.age");
        let contention =
            if seed.facts.has_transactions { weights::TRANSACTION_CONTENTION } else { weights::CONTENTION };
        let has_contention = !seed.facts.keeps_keys && seed.has(contention);
        let operations = if has_contention {
            CONTENDED_BULK
        } else if seed.facts.is_application {
            // Workers would still be busy with a bulk load when the final checks give up.
            0
        } else if seed.has(weights::HUGE_BULK_LOAD) && !(seed.facts.can_age && schedule::applies(seed)) {
            *draw.pick(&HUGE_BULK)
        } else if seed.has(if has_operator { weights::OPERATOR_BULK_LOAD } else { weights::BULK_LOAD }) {
            log_uniform(&mut draw, BULK)
        } else {
            0
        };

        let mut age =
            Self { faults_from_ms: warm_up_ms, bulk: operations, has_contention, ..Self::default() };
        if operations > 0 && seed.has_spare && !has_contention && !has_operator && seed.has(weights::BACKLOG)
        {
            // Operations that fail at once would use up the bulk load during an election.
            age.clients_from_ms = warm_up_ms + 2 * seed.unit_ms;
            age.backlog_ms = Some(2 * seed.unit_ms + operations * OPERATION_MS);
        } else {
            age.faults_from_ms += operations * OPERATION_MS;
            age.faults_from_ms += if seed.has(weights::AGED) { log_uniform(&mut draw, AGE_MS) } else { 0 };
        }
        age
    }
}
