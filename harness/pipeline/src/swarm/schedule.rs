//! Assigns each seed of a cluster of servers to a kind of run.
//!
//! A short run has a fraction of the restarts, operations and simulated time of a run with rounds. The ratio of their
//! costs therefore hardly depends on the system, and a fixed order divides the CPU time among the kinds.

use super::seed::Seed;

use Kind::{Aged, Combined, Fresh, Rounds};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Kind {
    /// Many rounds of faults, by swarm testing.
    Rounds,
    /// A few events, at each of which several servers get different faults.
    Combined,
    /// A short run that visits crash points of a new store.
    Fresh,
    /// A short run that visits crash points of an aged store.
    Aged,
}

/// The order for a cluster that fails over, whose bugs are mostly in its protocol. Rounds get about two thirds of the
/// CPU time. Aging comes late, so that a soak that finds a shallow bug does not pay for it.
#[rustfmt::skip]
const REPLICATED: [Kind; 20] = [
    Rounds, Rounds, Rounds, Fresh, Rounds, Combined, Rounds, Rounds, Aged, Rounds,
    Fresh, Rounds, Combined, Rounds, Fresh, Rounds, Aged, Rounds, Fresh, Rounds,
];
/// The order for other clusters, whose bugs are mostly in their storage.
#[rustfmt::skip]
const UNREPLICATED: [Kind; 20] = [
    Rounds, Rounds, Rounds, Fresh, Fresh, Rounds, Fresh, Fresh, Aged, Fresh,
    Rounds, Aged, Fresh, Fresh, Aged, Rounds, Fresh, Aged, Fresh, Aged,
];

/// Returns true if the settings and the workload allow other kinds of run than rounds.
pub(super) fn applies(seed: &Seed<'_>) -> bool {
    seed.chooses_size()
        && seed.settings.open.clients
        && seed.settings.nemesis.starts_from_all()
        && seed.allows("crash")
        && !seed.facts.keeps_keys
}

fn order(seed: &Seed<'_>) -> &'static [Kind] {
    match (applies(seed), seed.has_spare) {
        (false, _) => &[Rounds],
        (true, true) => &REPLICATED,
        (true, false) => &UNREPLICATED,
    }
}

pub(super) fn kind(seed: &Seed<'_>) -> Kind {
    *nth_in_cycle(order(seed), seed.choices.seed).0
}

/// Returns how many lower seeds are of the given kind.
pub(super) fn count_before(seed: &Seed<'_>, kind: Kind) -> u64 {
    let (order, number) = (order(seed), seed.choices.seed);
    let length = order.len() as u64;
    let among_first = |count: u64| (0..count).zip(order).filter(|(_, other)| **other == kind).count() as u64;
    number / length * among_first(length) + among_first(number % length)
}

/// Returns an item of a list that repeats forever, and the number of complete passes before it.
pub(super) fn nth_in_cycle<T>(items: &[T], nth: u64) -> (&T, u64) {
    let length = items.len() as u64;
    (&items[usize::try_from(nth % length).expect("an index")], nth / length)
}
