//! The passes of the shrinker, in the order in which they run.
//!
//! A pass proposes plans that are no larger than the current one, and keeps those that fail in the same way.

use squall_engine::trial::RunSpec;

use super::{ALL_SIZES, Shrinker, cuts, edits, retiming, sizes, weaker};

/// The number of small, randomly retimed plans to try once nothing more can be removed.
const RETIMED_CANDIDATES: u64 = 2_000;
/// The number of retimed plans to try if the system's runs are slow.
const SLOW_RETIMED_CANDIDATES: u64 = 100;
/// The coarse bisection for the end of a slow run stops at a precision of the run duration divided by this number.
const COARSE_PARTS: u64 = 8;
/// How long programs go on after a failure, in milliseconds. Their answers take time to arrive.
const TAIL_MS: u64 = 200;

/// The systems for which a pass is worth its runs.
#[derive(Clone, Copy)]
enum Systems {
    All,
    Programs,
    /// Rust systems whose runs are slow.
    Slow,
    /// Systems whose runs do not share a boot, which other client counts would have to repeat.
    OwnBoot,
}

type Pass = (Systems, fn(&mut Shrinker<'_>));

/// The passes that run once. They remove the most, and make the later runs short.
const OPENING: &[Pass] = &[
    (Systems::Programs, |it| it.cut_at_failure(TAIL_MS)),
    (Systems::Programs, |it| it.shrink_to_window()),
    (Systems::Programs, |it| it.try_each(|plan, _| vec![sizes::without_quiet_period(plan)])),
    (Systems::Slow, |it| it.cut_at_failure(1)),
    (Systems::Slow, |it| it.keep_witnesses()),
    (Systems::Slow, |it| it.remove_faults(1)),
    (Systems::Slow, |it| it.end_earlier(COARSE_PARTS)),
    (Systems::Slow, |it| it.remove_faults(2)),
    (Systems::Slow, |it| it.remove_steps(3)),
];

/// The passes of a round. The smallest cluster comes first, while the plan has many chances to trigger the bug.
const ROUND: &[Pass] = &[
    (Systems::OwnBoot, |it| it.try_each(|plan, _| sizes::with_the_first_clients(plan))),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_fewer_nodes(plan))),
    (Systems::All, |it| it.end_earlier(if it.shares_boot() { COARSE_PARTS } else { u64::MAX })),
    (Systems::All, |it| it.try_each(|plan, timetable| vec![edits::without_idle_steps(plan, timetable)])),
    (Systems::All, |it| it.remove_faults(ALL_SIZES)),
    (Systems::All, |it| it.try_each(|plan, _| cuts::with_a_partition(plan))),
    (Systems::All, |it| it.try_each(weaker::with_a_time_for_a_count)),
    (Systems::All, |it| it.remove_scripts()),
    (Systems::All, |it| it.remove_steps(ALL_SIZES)),
    (Systems::Programs, |it| it.remove_idle_clients()),
    (Systems::All, |it| it.try_each(sizes::with_more_snapshots)),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_smaller_batches(plan))),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_fewer_clients(plan))),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_fewer_keys(plan))),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_shorter_steps(plan))),
    (Systems::All, |it| it.try_each(|plan, _| sizes::with_a_simpler_network(plan))),
    (Systems::All, |it| it.try_each(|plan, _| weaker::with_a_weaker_fault(plan))),
    (Systems::All, |it| it.try_each(weaker::with_a_simpler_trigger)),
    (Systems::All, |it| it.try_each(|plan, _| sizes::begun_earlier(plan))),
];

impl Shrinker<'_> {
    /// Shrinks the current plan in rounds, until neither a round nor new timing makes progress.
    pub(super) fn minimized(&mut self) -> RunSpec {
        self.apply(OPENING);
        let coincidences = if self.is_slow { SLOW_RETIMED_CANDIDATES } else { RETIMED_CANDIDATES };
        loop {
            let before = self.plan.clone();
            self.apply(ROUND);
            // For a large plan, even generating the candidates is slow.
            if self.candidates.is_exhausted()
                || self.plan == before
                    && self.take_first(edits::with_random_steps(&self.plan, &self.timetable)).is_none()
                    && self
                        .take_first(retiming::retimed_candidates(&self.plan, &self.timetable, coincidences))
                        .is_none()
            {
                return self.plan.clone();
            }
        }
    }

    fn apply(&mut self, passes: &[Pass]) {
        let has_programs = self.plan.config.system().has_programs;
        for (systems, pass) in passes {
            let applies = match systems {
                Systems::All => true,
                Systems::Programs => has_programs,
                Systems::Slow => self.is_slow && !has_programs,
                Systems::OwnBoot => !self.shares_boot(),
            };
            if applies {
                pass(self);
            }
        }
    }

    fn shares_boot(&self) -> bool {
        self.plan.config.rules.boot_key().is_some()
    }

    /// Removes everything that comes more than `tail_ms` after the failure, and the steps that were never invoked.
    fn cut_at_failure(&mut self, tail_ms: u64) {
        let end_ms = self.plan.config.duration_ms.min(self.timetable.failed_ms + tail_ms);
        let mut cut = edits::ended_at(&edits::without_idle_steps(&self.plan, &self.timetable), end_ms);
        for (script, times) in cut.script.iter_mut().zip(&self.timetable.operations) {
            script.steps.truncate(times.partition_point(|times| times.invoked_ms <= end_ms));
        }
        // A run of programs is too expensive to save only a little.
        if !self.plan.config.system().has_programs || 4 * end_ms < 3 * self.plan.config.duration_ms {
            self.take_first(vec![cut]);
        }
    }

    pub(super) fn keep_witnesses(&mut self) {
        self.take_first(edits::around_the_witness(&self.plan, &self.timetable));
    }

    fn remove_faults(&mut self, sizes: usize) {
        self.remove_chunks(
            |plan| plan.faults.len(),
            |plan, _, range| vec![edits::without_faults(plan, range)],
            sizes,
        );
    }

    fn remove_scripts(&mut self) {
        self.remove_chunks(
            |plan| plan.script.len(),
            |plan, _, range| vec![edits::with_idle_clients(plan, range)],
            ALL_SIZES,
        );
    }

    pub(super) fn remove_steps(&mut self, sizes: usize) {
        self.remove_chunks(|plan| edits::steps(plan).len(), edits::without_steps, sizes);
    }

    pub(super) fn remove_idle_clients(&mut self) {
        self.take_first(sizes::without_idle_clients(&self.plan));
    }
}
