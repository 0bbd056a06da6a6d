//! The faults that change how the bytes of a TCP stream arrive: in pieces, or at a limited rate.
//!
//! They never lose, change or reorder a byte. This module decides what happens on a link, and the owners of the
//! connections carry that out.

use std::collections::{BTreeMap, BTreeSet};

use squall_workloads::Decide;

use crate::nemesis::{Endpoint, FaultId, StreamEffect, log_uniform};

/// A message that earlier ones have delayed for this long stays whole, so that a busy connection builds no backlog.
const LAG_MS_MAX: u64 = 20;

/// The sender and the receiver of a stream.
type Link = (Endpoint, Endpoint);

/// The active `slice` and `bandwidth` faults of each link.
#[derive(Debug, Default)]
pub struct StreamFaults(BTreeMap<Link, BTreeMap<FaultId, StreamEffect>>);

impl StreamFaults {
    /// Adds a link to a fault.
    pub fn add(&mut self, fault: FaultId, link: Link, effect: StreamEffect) {
        self.0.entry(link).or_default().insert(fault, effect);
    }

    /// Ends a fault.
    pub fn lift(&mut self, fault: FaultId) {
        self.0.values_mut().for_each(|effects| _ = effects.remove(&fault));
    }

    /// Returns the lowest limit on a link's connections in bytes per second, with its fault.
    pub fn bandwidth(&self, link: Link) -> Option<(u64, FaultId)> {
        let limit = |(fault, effect): (&FaultId, &StreamEffect)| match *effect {
            StreamEffect::Bandwidth { bytes_per_second } => Some((bytes_per_second, *fault)),
            StreamEffect::Slice { .. } => None,
        };
        self.0.get(&link)?.iter().filter_map(limit).min()
    }

    /// Returns the lengths of a message's pieces and the fault that has cut it, or `None` if it stays whole. `lag_ms` is
    /// the time for which it has waited behind earlier messages.
    ///
    /// The cuts depend on the content and not on the time, so they stay in place while a plan is shrunk.
    pub fn slice(
        &self,
        decide: &Decide,
        link: Link,
        bytes: &[u8],
        lag_ms: u64,
    ) -> Option<(Vec<usize>, FaultId)> {
        let count = |(fault, effect): (&FaultId, &StreamEffect)| match *effect {
            StreamEffect::Slice { pieces } => Some((pieces, *fault)),
            StreamEffect::Bandwidth { .. } => None,
        };
        let (pieces, fault) = self.0.get(&link)?.iter().filter_map(count).max()?;
        let length = bytes.len() as u64;
        if length < 2 || lag_ms >= LAG_MS_MAX {
            return None;
        }
        let mut draw = decide.at("stream.cuts", &[crc32fast::hash(bytes).into()]);
        let mut ends = BTreeSet::from([length]);
        while (ends.len() as u64) < length.min(pieces.into()) {
            // Length prefixes and terminators are at the ends of a message, so most cuts are near those.
            let distance = log_uniform(&mut draw, 1..=length - 1);
            ends.insert(if draw.below(2) == 0 { distance } else { length - distance });
        }
        let starts = std::iter::once(&0).chain(&ends);
        let lengths = starts.zip(&ends).map(|(start, end)| usize::try_from(end - start).expect("a length"));
        Some((lengths.collect(), fault))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const LINK: Link = (Endpoint::Server(0), Endpoint::Server(1));

    #[test]
    fn pieces_cover_their_message_and_every_cut_occurs() {
        let mut faults = StreamFaults::default();
        faults.add(7, LINK, StreamEffect::Slice { pieces: 3 });
        let slice = |key, length, lag_ms| faults.slice(&Decide::new(key), LINK, &vec![0; length], lag_ms);
        let mut first_cuts = BTreeSet::new();
        for key in 0..2_000 {
            let (lengths, _) = slice(key, 12, 0).unwrap();
            assert!(lengths.len() == 3 && lengths.iter().sum::<usize>() == 12 && !lengths.contains(&0));
            first_cuts.insert(lengths[0]);
        }
        assert_eq!(first_cuts, (1..=10).collect());
        assert_eq!(
            [slice(0, 2, 0), slice(0, 1, 0), slice(0, 9, LAG_MS_MAX)],
            [Some((vec![1, 1], 7)), None, None]
        );
    }

    #[test]
    fn the_lowest_limit_holds_in_its_direction_until_it_is_lifted() {
        let mut faults = StreamFaults::default();
        faults.add(1, LINK, StreamEffect::Bandwidth { bytes_per_second: 900 });
        faults.add(2, LINK, StreamEffect::Bandwidth { bytes_per_second: 500 });
        assert_eq!([faults.bandwidth(LINK), faults.bandwidth((LINK.1, LINK.0))], [Some((500, 2)), None]);
        faults.lift(2);
        assert_eq!(faults.bandwidth(LINK), Some((900, 1)));
    }
}
