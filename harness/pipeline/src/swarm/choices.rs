//! Samples a seed's choices according to their weights.
//!
//! Most users run about twenty seeds, and independent samples would often miss a choice in so few. Each block of twenty
//! seeds is therefore a Latin hypercube: a choice with a weight of 15% occurs in exactly three of them, and a separate
//! shuffle for each choice decides in which.

use squall_workloads::Decide;
use squall_workloads::decide::{Draw, PPM_ALWAYS};

use super::weights::SUBSET_SIZES;

const SEEDS_PER_BLOCK: u64 = 20;

/// The share of seeds that make a choice.
#[derive(Clone, Copy)]
pub(super) struct Weight {
    ppm: u32,
    site: &'static str,
}

pub(super) const fn seeds(percent: u32, site: &'static str) -> Weight {
    Weight { ppm: chance(percent), site }
}

/// The places in each block of twenty seed numbers at which a plan gets an addition, whatever its source.
#[derive(Clone, Copy)]
pub(super) struct Places(pub(super) &'static [u64]);

impl Places {
    pub(super) fn include(self, number: u64) -> bool {
        self.0.contains(&(number % SEEDS_PER_BLOCK))
    }
}

/// Converts a probability from percent to parts per million.
pub(super) const fn chance(percent: u32) -> u32 {
    assert!(percent <= 100, "a chance is a probability");
    percent * (PPM_ALWAYS / 100)
}

/// Alternatives with their relative weights.
pub(super) struct Menu<T: 'static> {
    site: &'static str,
    items: &'static [(u64, T)],
}

pub(super) const fn menu<T>(site: &'static str, items: &'static [(u64, T)]) -> Menu<T> {
    Menu { site, items }
}

/// Returns a menu from which no seed draws a subset.
pub(super) const fn choice<T>(items: &'static [(u64, T)]) -> Menu<T> {
    menu("", items)
}

impl<T> Menu<T> {
    /// Returns an alternative's weight. One that is not listed has a weight of 1, so that a new fault takes part at once.
    pub(super) fn weight(&self, item: &T) -> u64
    where
        T: PartialEq,
    {
        self.items.iter().find(|(_, other)| other == item).map_or(1, |(weight, _)| *weight)
    }

    pub(super) fn pick(&self, draw: &mut Draw) -> &T {
        at_lot(self.items, draw.below(total(self.items)))
    }

    pub(super) fn site(&self) -> &'static str {
        self.site
    }
}

pub(super) fn total<T>(items: &[(u64, T)]) -> u64 {
    items.iter().map(|(weight, _)| weight).sum()
}

/// Returns the item that holds a lot, if each has as many lots as its weight.
pub(super) fn at_lot<T>(items: &[(u64, T)], lot: u64) -> &T {
    let mut passed = 0;
    let holder = items.iter().find(|(weight, _)| {
        passed += weight;
        passed > lot
    });
    &holder.expect("the lot is below the total weight").1
}

/// The source of one seed's random choices.
#[derive(Clone, Copy)]
pub(super) struct Choices {
    pub(super) seed: u64,
}

impl Choices {
    /// Returns the choices of the nth seed in one of several series, each of which has blocks of its own.
    pub(super) fn nth_of(series: u64, nth: u64) -> Self {
        Self { seed: nth.wrapping_add((series * SEEDS_PER_BLOCK) << 32) }
    }

    /// Returns the random number generator for the details of a choice.
    pub(super) fn draw(self, site: &'static str) -> Draw {
        Decide::new(self.seed).at(site, &[])
    }

    pub(super) fn has(self, weight: Weight) -> bool {
        self.stratified(weight.site, PPM_ALWAYS.into()) < weight.ppm.into()
    }

    /// Like [`has`](Self::has), but independent of other seeds. Returns the generator for the details.
    pub(super) fn sample(self, weight: Weight) -> Option<Draw> {
        let mut draw = self.draw(weight.site);
        draw.chance(weight.ppm).then_some(draw)
    }

    /// Returns a few of the possible alternatives, which may repeat. The result is empty only if none is possible.
    pub(super) fn subset<T: Clone>(self, menu: &Menu<T>, is_possible: impl Fn(&T) -> bool) -> Vec<T> {
        let possible: Vec<_> = menu.items.iter().filter(|(_, item)| is_possible(item)).cloned().collect();
        self.subset_of(menu.site, &possible)
    }

    pub(super) fn subset_of<T: Clone>(self, site: &'static str, items: &[(u64, T)]) -> Vec<T> {
        let (lots, mut draw) = (total(items), self.draw(site));
        if lots == 0 {
            return Vec::new();
        }
        let others = (1..*draw.pick(&SUBSET_SIZES)).map(|_| draw.below(lots));
        std::iter::once(self.stratified(site, lots))
            .chain(others)
            .map(|lot| at_lot(items, lot).clone())
            .collect()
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
