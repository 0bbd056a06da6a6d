//! Looks for a linearization of a queue, stack, bag or priority queue whose values repeat, by a beam search.
//!
//! The problem is NP-complete, but recorded histories have many linearizations, and one of them is close to the order of
//! returns. All prefixes of one length are extended together, and only those closest to that order are kept. At a dead
//! end, the search goes back and keeps more. It may miss a linearization, so its failure needs confirmation.

mod fifo;
mod heap;
mod prefix;
mod shared;
mod stack;
mod timeline;

use std::collections::hash_map::Entry;

use crate::hash::FixedMap;
use crate::models::narrow;
use crate::models::packed::{Method, NONE, PackedHistory, Takes};
use crate::recheck::MonitorFailure;
use crate::verdict::{Bounds, StopSignal};
use prefix::{Extension, ExtensionRules, Prefix, UsedOperations};

/// The number of prefixes that are kept at first. Each dead end doubles it.
const WIDTH_MIN: usize = 4;
/// The maximum number of doublings.
const DOUBLINGS_MAX: u32 = 14;
/// The width is halved again whenever the search has gained this many operations.
const CALM_LENGTH: usize = 32;
/// The search can go back to each multiple of this length.
const CHECKPOINT_LENGTH: usize = 16;
/// Only this multiple of the width is considered for merging.
const RANKED_PER_KEPT: usize = 8;
/// The maximum number of links, and of nodes of contents.
const STORED_MAX: usize = 6 << 20;
/// The memory of a link and a node together.
const STORED_BYTES: usize = 50;

/// Returns the step budget for a history. It is a few seconds' worth, so that the general search gets its turn.
fn steps_max(operations: usize) -> usize {
    (6_000 * operations).min(10_000_000 + 100 * operations)
}

/// Returns the part of the caller's steps that a search may have used once it has reached `longest` of `length`. A
/// quarter is there from the start. A search that is slower than that would not reach the end.
fn steps_granted(bounds: &Bounds<'_>, longest: usize, length: usize) -> usize {
    let quarter = usize::try_from(bounds.steps_max / 4).unwrap_or(usize::MAX);
    quarter.saturating_add(quarter.saturating_mul(3 * longest) / length)
}

/// Returns a linearization, which has not been replayed. The history counts as refuted if every prefix has led to a dead
/// end and none was dropped.
pub(super) fn linearize(
    history: &PackedHistory,
    bounds: &Bounds<'_>,
) -> Result<Vec<u32>, MonitorFailure<()>> {
    if history.effective().any(|(_, operation)| operation.method == Method::Other) {
        return Err(MonitorFailure::Unclear);
    }
    let rules: &mut dyn ExtensionRules = match history.takes {
        Takes::Oldest => &mut fifo::FifoRules::new(history).ok_or(MonitorFailure::Unclear)?,
        Takes::Newest => &mut stack::StackRules::new(history).ok_or(MonitorFailure::Unclear)?,
        Takes::Smallest | Takes::Largest | Takes::Any => {
            &mut heap::HeapRules::new(history).ok_or(MonitorFailure::Unclear)?
        }
        Takes::Named => return Err(MonitorFailure::Unclear),
    };
    let mut beam = Beam { rules, trail: Vec::new(), found: Vec::new(), origins: Vec::new(), steps: 0 };
    let found = beam.search(steps_max(history.operations.len()), bounds);
    bounds.progress.inspect(|progress| progress.take(beam.steps as u64));
    let (prefix, last) = found?;
    beam.retrace(&prefix, last).ok_or(MonitorFailure::Unclear)
}

/// One way in which a kept prefix was reached.
#[derive(Clone, Copy)]
struct TrailLink {
    /// The last link and the contents of the shorter prefix.
    from: u32,
    contents: u32,
    extension: Extension,
    /// An earlier link to the same prefix, or [`NONE`].
    other: u32,
}

/// The kept prefixes of one length.
#[derive(Clone)]
struct BeamLayer {
    length: usize,
    /// Each prefix with its last link, by ascending penalty.
    prefixes: Vec<(Prefix, u32)>,
    /// The number of links that lead here.
    links: usize,
    /// True if a prefix of this length or a shorter one was dropped.
    is_pruned: bool,
}

struct Beam<'r> {
    rules: &'r mut dyn ExtensionRules,
    trail: Vec<TrailLink>,
    /// The extensions of the current layer, and for each the index of the prefix that it extends.
    found: Vec<(Prefix, Extension)>,
    origins: Vec<usize>,
    steps: usize,
}

impl Beam<'_> {
    /// Returns a prefix of full length with its last link.
    fn search(&mut self, steps_max: usize, bounds: &Bounds<'_>) -> Result<(Prefix, u32), MonitorFailure<()>> {
        let (stored_max, stop) =
            (STORED_MAX.min(bounds.memory_bytes_max / STORED_BYTES), StopSignal::new(bounds));
        let prefixes = vec![(self.rules.start(), NONE)];
        let mut layer = BeamLayer { length: 0, prefixes, links: 0, is_pruned: false };
        let (mut checkpoints, mut doublings, mut longest, mut gained) = (vec![layer.clone()], 0, 0, 0);
        while layer.length < self.rules.length() {
            self.extend(&layer);
            let (steps, nodes) = self.rules.costs();
            if self.steps + steps > steps_max.min(steps_granted(bounds, longest, self.rules.length()))
                || nodes.max(self.trail.len()) > stored_max
                || stop.is_set_after(self.found.len())
            {
                return Err(MonitorFailure::Unclear);
            }
            if self.found.is_empty() {
                if !layer.is_pruned || doublings == DOUBLINGS_MAX {
                    return Err(if layer.is_pruned {
                        MonitorFailure::Unclear
                    } else {
                        MonitorFailure::Refuted(())
                    });
                }
                (doublings, gained) = (doublings + 1, 0);
                // The distance grows faster than the width, since a mistake may be arbitrarily old.
                let back = usize::try_from(5u64.pow(doublings) >> doublings).unwrap_or(usize::MAX);
                checkpoints.truncate((layer.length / CHECKPOINT_LENGTH).saturating_sub(back) + 1);
                layer = checkpoints[checkpoints.len() - 1].clone();
                self.trail.truncate(layer.links);
                continue;
            }
            layer = self.best(&layer, WIDTH_MIN << doublings);
            if layer.length.is_multiple_of(CHECKPOINT_LENGTH) {
                checkpoints.push(layer.clone());
            }
            if layer.length > longest {
                (longest, gained) = (layer.length, gained + 1);
                doublings = doublings.saturating_sub(u32::from(gained % CALM_LENGTH == 0));
            }
        }
        Ok(layer.prefixes[0])
    }

    fn extend(&mut self, layer: &BeamLayer) {
        self.found.clear();
        self.origins.clear();
        for (origin, (prefix, _)) in layer.prefixes.iter().enumerate() {
            self.rules.extend(prefix, &mut self.found);
            self.origins.resize(self.found.len(), origin);
        }
        self.steps += self.found.len() + layer.prefixes.len();
    }

    /// Returns the layer of the `width` extended prefixes with the lowest penalties.
    fn best(&mut self, layer: &BeamLayer, width: usize) -> BeamLayer {
        let mut ranked: Vec<(i64, usize)> = self.found.iter().map(|(it, _)| it.penalty).zip(0..).collect();
        let mut is_pruned = layer.is_pruned || ranked.len() > RANKED_PER_KEPT * width;
        if ranked.len() > RANKED_PER_KEPT * width {
            ranked.select_nth_unstable(RANKED_PER_KEPT * width);
            ranked.truncate(RANKED_PER_KEPT * width);
        }
        ranked.sort_unstable();
        let mut prefixes: Vec<(Prefix, u32)> = Vec::with_capacity(width.min(ranked.len()));
        let mut kept = FixedMap::<UsedOperations, usize>::default();
        kept.reserve(prefixes.capacity());
        for (penalty, at) in ranked {
            let ((mut prefix, extension), (origin, from)) =
                (self.found[at], layer.prefixes[self.origins[at]]);
            let is_full = prefixes.len() == width;
            if is_full && penalty > prefixes[width - 1].0.penalty {
                is_pruned = true;
                break;
            }
            let other = match kept.entry(prefix.used) {
                Entry::Occupied(entry) => {
                    let (known, last) = &mut prefixes[*entry.get()];
                    let merged = self.rules.merge(known.contents, prefix.contents, &extension);
                    if std::mem::replace(&mut known.contents, merged) == merged {
                        continue;
                    }
                    std::mem::replace(last, narrow(self.trail.len()))
                }
                Entry::Vacant(_) if is_full => {
                    is_pruned = true;
                    continue;
                }
                Entry::Vacant(entry) => {
                    entry.insert(prefixes.len());
                    prefix.contents = self.rules.settle(prefix.contents, &extension);
                    prefixes.push((prefix, narrow(self.trail.len())));
                    NONE
                }
            };
            self.trail.push(TrailLink { from, contents: origin.contents, extension, other });
        }
        BeamLayer { length: layer.length + 1, prefixes, links: self.trail.len(), is_pruned }
    }

    /// Follows the links back from a prefix of full length, and returns its operations.
    fn retrace(&mut self, prefix: &Prefix, mut last: u32) -> Option<Vec<u32>> {
        self.rules.end_at(prefix.contents);
        let mut extensions = Vec::with_capacity(self.rules.length());
        while extensions.len() < self.rules.length() {
            let link = self.trail.get(last as usize)?;
            let fits = self.rules.step_back(link.contents, &link.extension);
            extensions.extend(fits.then_some(link.extension));
            last = if fits { link.from } else { link.other };
        }
        extensions.reverse();
        Some(self.rules.order(&extensions))
    }
}
