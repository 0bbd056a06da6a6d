//! Samples a seed's ingredients according to their weights.
//!
//! Most users run about twenty seeds, and independent samples would often miss an ingredient in so few. Each block of
//! twenty seeds is therefore a Latin hypercube: an ingredient with a weight of 15% occurs in exactly three of them,
//! and a separate shuffle for each ingredient decides in which.

use squall_workloads::Decide;
use squall_workloads::decide::{Draw, PPM_ALWAYS};

const SEEDS_PER_BLOCK: u64 = 20;
/// The numbers of alternatives that a seed draws from a menu. With few, each is used often, and with many, more
/// combinations occur.
const SUBSET_SIZES: [usize; 5] = [1, 2, 3, 5, 8];

/// The share of seeds that enable an ingredient.
#[derive(Clone, Copy)]
pub(super) struct Weight {
    ppm: u32,
    site: &'static str,
}

pub(super) const fn percent(percent: u32, site: &'static str) -> Weight {
    assert!(percent <= 100, "a weight is a probability");
    Weight { ppm: percent * (PPM_ALWAYS / 100), site }
}

/// Alternatives with their relative weights.
#[derive(Clone, Copy)]
pub(super) struct Menu<T: 'static> {
    site: &'static str,
    items: &'static [(usize, T)],
}

pub(super) const fn menu<T>(site: &'static str, items: &'static [(usize, T)]) -> Menu<T> {
    Menu { site, items }
}

impl<T: PartialEq> Menu<T> {
    pub(super) fn contains(&self, item: &T) -> bool {
        self.items.iter().any(|(_, other)| other == item)
    }
}

/// The source of one seed's random choices.
#[derive(Clone, Copy)]
pub(super) struct Choices {
    pub(super) seed: u64,
}

impl Choices {
    /// Returns the random number generator for an ingredient's details.
    pub(super) fn draw(self, site: &'static str) -> Draw {
        Decide::new(self.seed).at(site, &[])
    }

    /// Returns true if the seed enables an ingredient.
    pub(super) fn has(self, weight: Weight) -> bool {
        self.stratified(weight.site, PPM_ALWAYS.into()) < weight.ppm.into()
    }

    /// Like [`has`](Self::has), but independent of other seeds. Returns the generator for the ingredient's details.
    pub(super) fn sample(self, weight: Weight) -> Option<Draw> {
        let mut draw = self.draw(weight.site);
        draw.chance(weight.ppm).then_some(draw)
    }

    /// Returns a few of the possible alternatives, which may repeat. The result is empty only if none is possible.
    pub(super) fn subset<T: Copy>(self, menu: Menu<T>, is_possible: impl Fn(T) -> bool) -> Vec<T> {
        let possible = menu.items.iter().filter(|(_, item)| is_possible(*item));
        let lots: Vec<T> = possible.flat_map(|(weight, item)| std::iter::repeat_n(*item, *weight)).collect();
        if lots.is_empty() {
            return lots;
        }
        let first = usize::try_from(self.stratified(menu.site, lots.len() as u64)).expect("an index");
        let mut draw = self.draw(menu.site);
        let others = (1..*draw.pick(&SUBSET_SIZES)).map(|_| *draw.pick(&lots));
        std::iter::once(lots[first]).chain(others).collect()
    }

    /// Returns a uniformly distributed number below `bound`. The seeds of a block cover that range evenly.
    fn stratified(self, site: &'static str, bound: u64) -> u64 {
        let mut draw = Decide::new(self.seed / SEEDS_PER_BLOCK).at(site, &[SEEDS_PER_BLOCK]);
        let mut strata: Vec<u64> = (0..SEEDS_PER_BLOCK).collect();
        draw.shuffle(&mut strata);
        let stratum = strata[usize::try_from(self.seed % SEEDS_PER_BLOCK).expect("an index")];
        (stratum * bound + draw.below(bound)) / SEEDS_PER_BLOCK
    }
}
