//! Explores every schedule of a small built-in cluster, instead of one per seed.
//!
//! Random schedules run first: they reach deep states and find most bugs within milliseconds. An exhaustive search
//! follows, in order of increasing fault count. Servers and clients run the same code as in a simulation.

use std::collections::BTreeSet;

use squall_explore::{
    ClusterExplorer, ClusterSettings, Counterexample, End, Explanation, Fact, Limits, Progress, Search,
    WalkLimits,
};

use squall_engine::sim::PanicRecorder;

use super::confirm::repeat;
use super::origin::Origin;
use super::timing;

/// The maximum number of steps cached while running random schedules.
const WALK_STEPS_MAX: usize = 20_000;
/// The length and fault limits of a random schedule.
const WALK: WalkLimits = WalkLimits { length: 300, faults: 120, duplicates: true };

/// How many more random schedules to try after the first violation, in search of a clearer counterexample.
const FURTHER_WALKS: u64 = 300;
/// The maximum number of additional counterexamples to shrink.
const FURTHER_FINDS: usize = 20;
/// The penalty, in steps, for each out-of-range timer when counterexamples are ranked.
const STEPS_PER_WRONG_CLOCK: usize = 3;

/// The fault settings and limits of an exploration.
#[derive(Clone, Debug, Default)]
pub struct ExploreSettings {
    /// The enabled fault kinds and the search goal.
    pub cluster: ClusterSettings,
    /// The limits of the exhaustive search.
    pub limits: Limits,
    /// The number of random schedules.
    pub walks: u64,
    /// True to try only random schedules and skip the exhaustive search.
    pub only_walks: bool,
}

/// The progress of an exploration.
#[derive(Clone, Copy, Debug)]
pub enum ExploreProgress {
    /// The number of random schedules completed so far.
    Walks(u64),
    /// The exhaustive search is running.
    Search(Progress),
}

/// Statistics about the random schedules of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Walks {
    /// The number of random schedules that were tried.
    pub schedules: u64,
    /// The total number of steps across all schedules.
    pub steps: u64,
}

/// The result of an exploration.
#[derive(Clone, Debug, Default)]
pub struct Exploration {
    /// Statistics about the random schedules.
    pub walks: Walks,
    /// The result of the exhaustive search, if it was started.
    pub search: Option<Search>,
    /// The counterexample, shrunk to as few steps as possible.
    pub found: Option<Explanation>,
    /// True if at least one client received a response. Otherwise the result is vacuous.
    pub has_answered: bool,
    /// The event kinds reached by at least one schedule.
    pub reached: BTreeSet<&'static str>,
    /// The number of steps that ran the code of a server or client.
    pub steps_computed: usize,
    /// The node fields with the most distinct values, reported if the search hit a limit.
    pub most_different_fields: Option<String>,
}

/// Explores a cluster. `should_continue` is polled periodically and stops the exploration by returning false.
pub fn explore(
    origin: &Origin,
    settings: &ExploreSettings,
    should_continue: &mut dyn FnMut(ExploreProgress) -> bool,
) -> Exploration {
    let mut exploring = match Exploring::new(origin, settings) {
        Ok(exploring) => exploring,
        Err(explanation) => return Exploration { found: Some(explanation), ..Exploration::default() },
    };
    let mut may_go_on = true;
    while may_go_on && exploring.result.walks.schedules < settings.walks {
        if let Some(found) = exploring.walk() {
            let progress = ExploreProgress::Walks(exploring.result.walks.schedules);
            exploring.result.found =
                Some(exploring.clearest(origin, found, &mut || should_continue(progress)));
        }
        may_go_on = exploring.result.found.is_none()
            && should_continue(ExploreProgress::Walks(exploring.result.walks.schedules));
    }
    exploring.forget();
    if may_go_on && !settings.only_walks {
        let _recorder = PanicRecorder::start();
        let Exploring { explorer, result, .. } = &mut exploring;
        let search = explorer
            .search(settings.limits, &mut |progress| should_continue(ExploreProgress::Search(progress)));
        match &search.end {
            End::Closed => {}
            End::Breach(breach) => result.found = Some(explorer.story(breach)),
            End::Bound => result.most_different_fields = Some(explorer.most_different_fields()),
        }
        result.search = Some(search);
        exploring.forget();
    }
    exploring.result
}

/// Returns the first starting state from which a few random schedules find a violation, or else the last state. The
/// earlier the state, the less of the run is needed to understand the failure.
///
/// # Panics
///
/// Panics if `origins` is empty.
pub fn earliest_failing(
    mut origins: Vec<Origin>,
    settings: &ExploreSettings,
    should_continue: &mut dyn FnMut() -> bool,
) -> Origin {
    let last = origins.pop().expect("a run has a moment");
    let fails = |origin: &Origin| {
        let Ok(mut exploring) = Exploring::new(origin, settings) else { return true };
        (0..settings.walks.min(FURTHER_WALKS))
            .take_while(|_| should_continue())
            .any(|_| exploring.walk().is_some())
    };
    origins.into_iter().find(fails).unwrap_or(last)
}

/// An exploration in progress.
pub(super) struct Exploring {
    explorer: Box<dyn ClusterExplorer>,
    walk: WalkLimits,
    pub(super) result: Exploration,
}

impl Exploring {
    /// Starts an exploration. If the cluster violates a rule during startup, the error is an explanation with no steps.
    pub(super) fn new(origin: &Origin, settings: &ExploreSettings) -> Result<Self, Explanation> {
        let Some(start) = &origin.start else {
            let violation =
                origin.outcome.findings.violations().last().expect("only a broken rule prevents a start");
            let breach = format!("{}: {}", violation.kind, violation.message);
            return Err(Explanation { breach, steps: Vec::new(), armed_before: Vec::new() });
        };
        let walk = WalkLimits { duplicates: settings.limits.duplicates, ..WALK };
        Ok(Self { explorer: start.explorer(&settings.cluster), walk, result: Exploration::default() })
    }

    /// Runs the next random schedule and returns it if it violates a rule.
    pub(super) fn walk(&mut self) -> Option<Counterexample> {
        if self.explorer.steps_computed() > WALK_STEPS_MAX {
            self.forget();
        }
        // Buggy code may panic. Record the panic as a result instead of printing it.
        let _recorder = PanicRecorder::start();
        let walk = self.explorer.walk(self.result.walks.schedules, self.walk);
        self.result.walks.schedules += 1;
        self.result.walks.steps += walk.steps as u64;
        walk.breach
    }

    /// Shrinks a counterexample, then tries more random schedules for a clearer one that has fewer steps and is
    /// possible with normal clocks.
    pub(super) fn clearest(
        &mut self,
        origin: &Origin,
        found: Counterexample,
        should_continue: &mut dyn FnMut() -> bool,
    ) -> Explanation {
        let mut explanations = vec![self.shrunk(found)];
        for _ in 0..FURTHER_WALKS {
            if explanations.len() > FURTHER_FINDS || !should_continue() {
                break;
            }
            explanations.extend(self.walk().map(|found| self.shrunk(found)));
        }
        let cost = |explanation: &Explanation| {
            explanation.steps.len() + STEPS_PER_WRONG_CLOCK * timing::impossible_timers(explanation).len()
        };
        explanations.sort_by_cached_key(cost);
        // Some hangs also depend on unlikely timing after their last step. Prefer those that do not.
        let clear = explanations
            .iter()
            .position(|explanation| !explanation.is_hang() || repeat(origin, explanation).is_some());
        explanations.swap_remove(clear.unwrap_or(0))
    }

    fn shrunk(&mut self, found: Counterexample) -> Explanation {
        let _recorder = PanicRecorder::start();
        let shrunk = self.explorer.shrink(found);
        self.explorer.story(&shrunk)
    }

    /// Merges the coverage of the cached steps into the result, then clears the cache.
    fn forget(&mut self) {
        self.result.steps_computed += self.explorer.steps_computed();
        for fact in self.explorer.facts() {
            match fact {
                Fact::Answered(_) => self.result.has_answered = true,
                Fact::Event(event) => {
                    self.result.reached.insert(event.kind());
                }
                Fact::Invoked(_) | Fact::LostRecords | Fact::Panicked(_) => {}
            }
        }
        self.explorer.forget();
    }
}
