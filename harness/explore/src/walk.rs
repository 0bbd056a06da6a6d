//! Random walks through the state space, with occasional faults.
//!
//! Walks reach deep states that an exhaustive search never gets to, and find most bugs within milliseconds. A walk is
//! fully determined by its seed, so it is reproducible.
//!
//! With uniformly random actions no server falls far behind, but many bugs need a lagging server. Most walks therefore
//! assign server priorities, following PCT (Burckhardt et al., *A Randomized Scheduler with Probabilistic Guarantees of
//! Finding Bugs*, 2010): at a few random steps, the server that just acted drops to the lowest priority. Messages
//! between it and the other servers are then delayed, and the highest-priority server's timers fire most often. Each
//! walk also randomly selects which fault types it uses.

use crate::explorer::{Action, Counterexample, Explorer};
use crate::interner::mix;
use crate::model::Model;
use crate::trail::Trail;

/// The limits for a random walk.
#[derive(Clone, Copy, Debug)]
pub struct WalkLimits {
    /// The maximum number of actions.
    pub length: usize,
    /// The fault budget for choices such as timers and crashes. Lost and duplicated messages do not count against it.
    pub faults: u8,
    /// True if messages may arrive twice.
    pub duplicates: bool,
}

/// The result of a random schedule.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Walk {
    /// The number of steps.
    pub steps: usize,
    /// The counterexample, if the walk found a violation.
    pub breach: Option<Counterexample>,
}

/// A seeded pseudorandom number generator.
struct Rng(u64);

impl Rng {
    fn below(&mut self, bound: usize) -> usize {
        assert!(bound > 0, "there is something to choose from");
        self.0 = self.0.wrapping_add(0x9e37_79b9_7f4a_7c15);
        let scaled = u128::from(mix(self.0)) * bound as u128;
        usize::try_from(scaled >> 64).expect("below the bound")
    }

    /// Returns true with probability 1 / `times`, or never if `times` is 0.
    fn one_in(&mut self, times: usize) -> bool {
        times > 0 && self.below(times) == 0
    }

    fn pick<T: Copy>(&mut self, values: &[T]) -> T {
        values[self.below(values.len())]
    }
}

/// The event frequencies for one walk, each given as the mean number of steps between events. Zero means never.
struct WalkProfile {
    fault: usize,
    loss: usize,
    duplicate: usize,
    change_of_priority: usize,
    /// The sampling weight of a crash relative to other faults. A timer has weight [`WEIGHT`].
    crash_weight: usize,
    /// True if clients invoke operations as rarely as faults occur, which saves some operations for late in the walk.
    has_slow_clients: bool,
}

/// The sampling weight of an ordinary action.
const WEIGHT: usize = 8;

impl WalkProfile {
    fn new(draw: &mut Rng) -> Self {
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

/// The state of a random walk in progress.
struct WalkState<'a, M: Model> {
    trail: Trail<'a, M>,
    draw: Rng,
    style: WalkProfile,
    /// The lowest-priority and highest-priority servers, or `None` before the first priority change.
    priorities: Option<(usize, usize)>,
    steps: usize,
}

impl<M: Model> Explorer<M> {
    /// Runs the random walk for `seed`, then checks that every client gets a reply if no more faults occur.
    pub fn walk(&mut self, seed: u64, limits: WalkLimits) -> Walk {
        let mut draw = Rng(mix(seed));
        let style = WalkProfile::new(&mut draw);
        let mut walking = WalkState { trail: Trail::new(self), draw, style, priorities: None, steps: 0 };
        let breach = walking.run(limits).err();
        Walk { steps: walking.steps, breach }
    }
}

impl<M: Model> WalkState<'_, M> {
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
            let (participant, servers) =
                (self.trail.explorer.table.participant(action), self.trail.explorer.model.servers());
            if participant < servers && servers > 1 && self.draw.one_in(self.style.change_of_priority) {
                self.lose_waiting();
                self.priorities =
                    Some((participant, (participant + 1 + self.draw.below(servers - 1)) % servers));
            }
        }
        self.trail.check_recovery()
    }

    /// Returns true if a message is delayed because it travels between the lowest-priority server and another server.
    fn waits(&self, message: u32) -> bool {
        let Some((lowest, _)) = self.priorities else { return false };
        let (model, message) = (&self.trail.explorer.model, &self.trail.explorer.messages[message]);
        let ends = [model.sender(message), model.receiver(message)];
        ends.contains(&lowest) && ends.iter().all(|end| *end < model.servers())
    }

    /// Randomly drops all, some or none of the delayed messages.
    fn lose_waiting(&mut self) {
        let loss = self.draw.pick(&[1, 2, 0]);
        for index in (self.trail.explorer.table.head()..self.trail.world.len()).rev() {
            let message = self.trail.world[index];
            if self.waits(message) && self.draw.one_in(loss) {
                self.trail.lose(message);
            }
        }
    }

    /// Returns an action's sampling weight among the rare actions if `among_rare` is set, or else among the ordinary
    /// ones.
    fn weight(&self, (action, faults): (Action, u8), among_rare: bool) -> usize {
        if let Some(message) = action.message() {
            return if among_rare || self.waits(message) { 0 } else { WEIGHT };
        }
        let table = &self.trail.explorer.table;
        let participant = table.participant(action);
        let is_crash =
            table.choice(self.trail.world[participant], action).is_some_and(|choice| choice.is_guarded);
        match self.priorities {
            _ if among_rare != (faults > 0 || self.style.has_slow_clients) => 0,
            _ if is_crash => self.style.crash_weight,
            Some((lowest, _)) if participant == lowest => 1,
            Some((_, highest)) if participant == highest => 2 * WEIGHT,
            _ => WEIGHT,
        }
    }

    /// Chooses an action: usually a message delivery, occasionally a fault. Returns `None` if no action is enabled.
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
