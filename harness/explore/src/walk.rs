//! Random schedules: one action after the other, with a fault now and then.
//!
//! Walks reach deep worlds that a complete search never gets to, and find most mistakes within milliseconds. The seed
//! decides everything, so a walk can be repeated.
//!
//! If all actions are equally likely, no server falls far behind, and many mistakes need one that does. So most walks give
//! the servers priorities, after PCT (Burckhardt et al., *A Randomized Scheduler with Probabilistic Guarantees of Finding
//! Bugs*, 2010): at a few random steps, the server that has just acted drops to the lowest one. Messages between it and the
//! other servers then wait, and the timers of the highest one fire most often. Each walk also draws which faults it has.

use crate::explorer::{Action, Counterexample, Explorer};
use crate::interner::mix;
use crate::model::Model;
use crate::trail::Trail;

/// The shape of a random schedule.
#[derive(Clone, Copy, Debug)]
pub struct WalkLimits {
    /// The largest number of actions.
    pub length: usize,
    /// The largest number of faults that choices count as. Losses and duplicates come on top.
    pub faults: u8,
    /// True if messages may arrive twice.
    pub duplicates: bool,
}

/// The result of a random schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walk {
    /// The number of steps.
    pub steps: usize,
    /// The schedule, if it breaks a rule.
    pub breach: Option<Counterexample>,
}

/// Random numbers that follow from a seed.
struct Draw(u64);

impl Draw {
    fn below(&mut self, bound: usize) -> usize {
        assert!(bound > 0, "there is something to choose from");
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let scaled = u128::from(mix(self.0)) * bound as u128;
        usize::try_from(scaled >> 64).expect("below the bound")
    }

    /// Returns true once in so many times, on average; never if it is 0.
    fn one_in(&mut self, times: usize) -> bool {
        times > 0 && self.below(times) == 0
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())]
    }
}

/// The frequencies of events in one walk. Each is the mean number of steps between two such events; 0 stands for never.
struct Style {
    fault: usize,
    loss: usize,
    duplicate: usize,
    change_of_priority: usize,
    /// The weight of a crash among the faults; that of a timer is [`WEIGHT`].
    crash_weight: usize,
    /// True if clients begin operations as rarely as faults happen, so that some are left for the end.
    has_slow_clients: bool,
}

/// The weight of an ordinary action in a random choice.
const WEIGHT: usize = 8;

impl Style {
    fn new(draw: &mut Draw) -> Self {
        Self {
            fault: draw.pick(&[6, 12, 50]),
            loss: draw.pick(&[0, 24, 8]),
            duplicate: draw.pick(&[0, 16]),
            change_of_priority: draw.pick(&[0, 12, 30, 60]),
            crash_weight: draw.pick(&[0, 1, WEIGHT]),
            has_slow_clients: draw.one_in(2),
        }
    }
}

/// A random schedule under way.
struct Walking<'a, M: Model> {
    trail: Trail<'a, M>,
    draw: Draw,
    style: Style,
    /// The servers with the lowest and with the highest priority, after the first change.
    priorities: Option<(usize, usize)>,
    steps: usize,
}

impl<M: Model> Explorer<M> {
    /// Runs the random schedule of a seed. At its end, the model judges whether every client gets an answer if no more
    /// faults happen.
    pub fn walk(&mut self, seed: u64, limits: WalkLimits) -> Walk {
        let mut draw = Draw(mix(seed));
        let style = Style::new(&mut draw);
        let mut walking = Walking { trail: Trail::new(self), draw, style, priorities: None, steps: 0 };
        let breach = walking.run(limits).err();
        Walk { steps: walking.steps, breach }
    }
}

impl<M: Model> Walking<'_, M> {
    fn run(&mut self, limits: WalkLimits) -> Result<(), Counterexample> {
        let (mut faults_left, mut actions) = (limits.faults, Vec::new());
        let length = limits.length / self.draw.pick(&[1, 2, 4]);
        while self.steps < length {
            self.trail.possible(faults_left, &mut actions);
            let Some((action, faults)) = self.choose(&actions) else { break };
            self.steps += 1;
            faults_left -= faults;
            match action.message() {
                Some(message) if self.draw.one_in(self.style.loss) => self.trail.lose(message),
                Some(_) if limits.duplicates && self.draw.one_in(self.style.duplicate) => {
                    self.trail.take(action.keeping_copy())?
                }
                _ => self.trail.take(action)?,
            }
            let (party, servers) =
                (self.trail.explorer.table.party(action), self.trail.explorer.model.servers());
            if party < servers && servers > 1 && self.draw.one_in(self.style.change_of_priority) {
                self.lose_waiting();
                self.priorities = Some((party, (party + 1 + self.draw.below(servers - 1)) % servers));
            }
        }
        self.trail.check_recovery()
    }

    /// Returns true if a message waits, because it is between the server with the lowest priority and another one.
    fn waits(&self, message: u32) -> bool {
        let Some((lowest, _)) = self.priorities else { return false };
        let (model, message) = (&self.trail.explorer.model, &self.trail.explorer.messages[message]);
        let ends = [model.sender(message), model.receiver(message)];
        ends.contains(&lowest) && ends.iter().all(|end| *end < model.servers())
    }

    /// Loses all, some or none of the messages that wait.
    fn lose_waiting(&mut self) {
        let loss = self.draw.pick(&[1, 2, 0]);
        for index in (self.trail.explorer.table.head()..self.trail.world.len()).rev() {
            let message = self.trail.world[index];
            if self.waits(message) && self.draw.one_in(loss) {
                self.trail.lose(message);
            }
        }
    }

    /// Returns the weight of an action among the rare actions, or among the usual ones.
    fn weight(&self, (action, faults): (Action, u8), among_rare: bool) -> usize {
        if let Some(message) = action.message() {
            return if among_rare || self.waits(message) { 0 } else { WEIGHT };
        }
        let table = &self.trail.explorer.table;
        let party = table.party(action);
        let is_crash = table.choice(self.trail.world[party], action).is_some_and(|choice| choice.is_guarded);
        match self.priorities {
            _ if among_rare != (faults > 0 || self.style.has_slow_clients) => 0,
            _ if is_crash => self.style.crash_weight,
            Some((lowest, _)) if party == lowest => 1,
            Some((_, highest)) if party == highest => 2 * WEIGHT,
            _ => WEIGHT,
        }
    }

    /// Chooses an action: mostly a message that arrives, and at times a fault. Returns `None` if nothing can happen.
    fn choose(&mut self, actions: &[(Action, u8)]) -> Option<(Action, u8)> {
        let is_rare = self.draw.one_in(self.style.fault);
        for among_rare in [is_rare, !is_rare] {
            let (mut chosen, mut total) = (None, 0);
            for action in actions {
                let weight = self.weight(*action, among_rare);
                total += weight;
                if weight > 0 && self.draw.below(total) < weight {
                    chosen = Some(*action);
                }
            }
            if chosen.is_some() {
                return chosen;
            }
        }
        None
    }
}
