//! Explores every schedule of a small built-in cluster, instead of one per seed.
//!
//! First come random schedules, which reach deep and find most bugs within milliseconds. Then come all schedules, those
//! with the fewest faults first. The code of the servers and clients is the same as in a simulated run.

use std::collections::BTreeSet;

use squall_explore::{
    ClusterExplorer, ClusterSettings, Counterexample, End, Fact, Limits, Progress, Search, Story, WalkLimits,
};

use squall_engine::sim::PanicRecorder;

use super::confirm::repeat;
use super::origin::Origin;
use super::timing;

/// The number of steps that are remembered during random schedules.
const WALK_STEPS_MAX: usize = 20_000;
/// The shape of random schedules.
const WALK: WalkLimits = WalkLimits { length: 300, faults: 120, duplicates: true };

/// The number of random schedules that are tried for a clearer one after the first that breaks a rule.
const FURTHER_WALKS: u64 = 300;
/// The number of schedules among them that are shrunk.
const FURTHER_FINDS: usize = 20;
/// The number of further steps that an explanation may have in exchange for one timer less outside its range.
const STEPS_PER_WRONG_CLOCK: usize = 3;

/// The faults and the bounds of an exploration.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct ExploreSettings {
    /// The kinds of faults, and the goal.
    pub cluster: ClusterSettings,
    /// The bounds of the search through all schedules.
    pub limits: Limits,
    /// The number of random schedules.
    pub walks: u64,
    /// True if only the random schedules are tried.
    pub only_walks: bool,
}

/// The progress of an exploration.
#[derive(Clone, Copy, Debug)]
#[doc(hidden)]
pub enum ExploreProgress {
    /// So many random schedules have ended.
    Walks(u64),
    /// All schedules are being tried.
    Search(Progress),
}

/// The random schedules of an exploration.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[doc(hidden)]
pub struct Walks {
    /// The number of schedules.
    pub schedules: u64,
    /// The number of steps in them.
    pub steps: u64,
}

/// The result of an exploration.
#[derive(Clone, Debug, Default)]
#[doc(hidden)]
pub struct Exploration {
    /// The random schedules.
    pub walks: Walks,
    /// The search through all schedules, if it has begun.
    pub search: Option<Search>,
    /// The schedule that breaks a rule, with as few steps as possible.
    pub found: Option<Story>,
    /// True if some client got an answer. Otherwise the result says nothing.
    pub has_answered: bool,
    /// The kinds of events that some schedule has reached.
    pub reached: BTreeSet<&'static str>,
    /// The number of steps that ran the code of a server or client.
    pub steps_computed: usize,
    /// The fields of nodes with the most different values, if the search reached a bound.
    pub most_different_fields: Option<String>,
}

/// Explores a cluster. `goes_on` is asked again and again, and ends the exploration by returning false.
#[doc(hidden)]
pub fn explore(
    origin: &Origin,
    settings: &ExploreSettings,
    goes_on: &mut dyn FnMut(ExploreProgress) -> bool,
) -> Exploration {
    let mut exploring = match Exploring::new(origin, settings) {
        Ok(exploring) => exploring,
        Err(story) => return Exploration { found: Some(story), ..Exploration::default() },
    };
    let mut may_go_on = true;
    while may_go_on && exploring.result.walks.schedules < settings.walks {
        if let Some(found) = exploring.walk() {
            let progress = ExploreProgress::Walks(exploring.result.walks.schedules);
            exploring.result.found = Some(exploring.clearest(origin, found, &mut || goes_on(progress)));
        }
        may_go_on = exploring.result.found.is_none()
            && goes_on(ExploreProgress::Walks(exploring.result.walks.schedules));
    }
    exploring.forget();
    if may_go_on && !settings.only_walks {
        let _recorder = PanicRecorder::start();
        let Exploring { explorer, result, .. } = &mut exploring;
        let search =
            explorer.search(settings.limits, &mut |progress| goes_on(ExploreProgress::Search(progress)));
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

/// Returns the first of some moments from which a few random schedules break a rule, or else the last one. The earlier the
/// moment, the less of the run is needed to understand the failure.
///
/// # Panics
///
/// If there is no moment.
#[doc(hidden)]
pub fn earliest_failing(
    mut origins: Vec<Origin>,
    settings: &ExploreSettings,
    goes_on: &mut dyn FnMut() -> bool,
) -> Origin {
    let last = origins.pop().expect("a run has a moment");
    let fails = |origin: &Origin| {
        let Ok(mut exploring) = Exploring::new(origin, settings) else { return true };
        (0..settings.walks.min(FURTHER_WALKS)).take_while(|_| goes_on()).any(|_| exploring.walk().is_some())
    };
    origins.into_iter().find(fails).unwrap_or(last)
}

/// An exploration under way.
pub(super) struct Exploring {
    explorer: Box<dyn ClusterExplorer>,
    walk: WalkLimits,
    pub(super) result: Exploration,
}

impl Exploring {
    /// Begins an exploration. The error is an explanation without steps, if the cluster breaks a rule while it starts.
    pub(super) fn new(origin: &Origin, settings: &ExploreSettings) -> Result<Self, Story> {
        let Some(start) = &origin.start else {
            let violation =
                origin.outcome.findings.violations().last().expect("only a broken rule prevents a start");
            let breach = format!("{}: {}", violation.kind, violation.message);
            return Err(Story { breach, steps: Vec::new(), armed_before: Vec::new() });
        };
        let walk = WalkLimits { duplicates: settings.limits.duplicates, ..WALK };
        Ok(Self { explorer: start.explorer(&settings.cluster), walk, result: Exploration::default() })
    }

    /// Runs the next random schedule, and returns it if it breaks a rule.
    pub(super) fn walk(&mut self) -> Option<Counterexample> {
        if self.explorer.steps_computed() > WALK_STEPS_MAX {
            self.forget();
        }
        // Software with a bug may panic, which is a result and no message for the terminal.
        let _recorder = PanicRecorder::start();
        let walk = self.explorer.walk(self.result.walks.schedules, self.walk);
        self.result.walks.schedules += 1;
        self.result.walks.steps += walk.steps as u64;
        walk.breach
    }

    /// Shrinks a schedule, and looks for a clearer one among further random ones: with fewer steps, and possible with ordinary
    /// clocks.
    pub(super) fn clearest(
        &mut self,
        origin: &Origin,
        found: Counterexample,
        goes_on: &mut dyn FnMut() -> bool,
    ) -> Story {
        let mut stories = vec![self.shrunk(found)];
        for _ in 0..FURTHER_WALKS {
            if stories.len() > FURTHER_FINDS || !goes_on() {
                break;
            }
            stories.extend(self.walk().map(|found| self.shrunk(found)));
        }
        let cost = |story: &Story| {
            story.steps.len() + STEPS_PER_WRONG_CLOCK * timing::impossible_timers(story).len()
        };
        stories.sort_by_cached_key(cost);
        // Some hangs also need rare luck after their last step. Those that need none are better examples.
        let clear = stories.iter().position(|story| !story.is_hang() || repeat(origin, story).is_some());
        stories.swap_remove(clear.unwrap_or(0))
    }

    fn shrunk(&mut self, found: Counterexample) -> Story {
        let _recorder = PanicRecorder::start();
        let shrunk = self.explorer.shrink(found);
        self.explorer.story(&shrunk)
    }

    /// Adds what the known steps have reached to the result, and frees their memory.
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
