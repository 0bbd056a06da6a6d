//! Network settings for a Maelstrom test: message latency, and the neighbours suggested in the `topology` message.

use std::str::FromStr;

use crate::decide::Draw;

/// The message latency between nodes, and between nodes and Maelstrom's services.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Latency {
    pub(super) mean_ms: u64,
    pub(super) distribution: Distribution,
}

/// The distribution of latencies around their mean.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Distribution {
    #[default]
    Constant,
    /// Uniformly distributed between zero and twice the mean.
    Uniform,
    Exponential,
}

impl FromStr for Distribution {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        match name {
            "constant" => Ok(Self::Constant),
            "uniform" => Ok(Self::Uniform),
            "exponential" => Ok(Self::Exponential),
            _ => Err(()),
        }
    }
}

impl Latency {
    /// Returns the mean latency, in milliseconds.
    pub fn mean_ms(self) -> u64 {
        self.mean_ms
    }

    /// Samples a message latency in milliseconds. The minimum is 1, the simulation's time step.
    #[expect(clippy::cast_possible_truncation, reason = "at most 14 times the mean")]
    pub fn draw_ms(self, draw: &mut Draw) -> u64 {
        const STEPS: u64 = 1 << 20;
        let latency_ms = match self.distribution {
            Distribution::Constant => self.mean_ms,
            Distribution::Uniform => draw.below((2 * self.mean_ms).max(1)),
            Distribution::Exponential => {
                let share = draw.range(1..=STEPS) as f64 / STEPS as f64;
                (-share.ln() * self.mean_ms as f64) as u64
            }
        };
        latency_ms.max(1)
    }
}

/// The node layout sent in Maelstrom's `topology` message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum Topology {
    /// A square grid, in which each node has up to four neighbours.
    #[default]
    Grid,
    /// A chain, in which each node is connected to the previous and the next node.
    Line,
    /// A tree in which each node has at most the given number of children.
    Tree(usize),
    /// Every node is a neighbour of every other.
    Total,
}

impl FromStr for Topology {
    type Err = ();

    fn from_str(name: &str) -> Result<Self, ()> {
        match name {
            "grid" => Ok(Self::Grid),
            "line" => Ok(Self::Line),
            "tree" | "tree2" => Ok(Self::Tree(2)),
            "tree3" => Ok(Self::Tree(3)),
            "tree4" => Ok(Self::Tree(4)),
            "total" => Ok(Self::Total),
            _ => Err(()),
        }
    }
}

impl Topology {
    /// Returns the zero-based indexes of the neighbours of node `place` in a cluster of size `nodes`, in Maelstrom's
    /// order.
    pub fn neighbours(self, place: usize, nodes: usize) -> Vec<usize> {
        let candidates: Vec<Option<usize>> = match self {
            Self::Grid => {
                let side = (1..).find(|side| side * side >= nodes).expect("a square is large enough");
                let column = place % side;
                let (right, left) =
                    ((column + 1 < side).then_some(place + 1), (column > 0).then(|| place - 1));
                vec![Some(place + side), place.checked_sub(side), right, left]
            }
            Self::Line => vec![place.checked_sub(1), Some(place + 1)],
            Self::Tree(width) => {
                let parent = place.checked_sub(1).map(|before| before / width);
                [parent].into_iter().chain((1..=width).map(|nth| Some(place * width + nth))).collect()
            }
            Self::Total => (0..nodes).filter(|other| *other != place).map(Some).collect(),
        };
        candidates.into_iter().flatten().filter(|other| *other < nodes).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Decide;

    #[test]
    fn neighbours_are_mutual_and_in_maelstroms_order() {
        assert_eq!(Topology::Grid.neighbours(4, 9), [7, 1, 5, 3]);
        assert_eq!(Topology::Grid.neighbours(2, 5), [1]);
        assert_eq!(Topology::Tree(4).neighbours(1, 25), [0, 5, 6, 7, 8]);
        assert_eq!(Topology::Line.neighbours(0, 3), [1]);
        for topology in [Topology::Grid, Topology::Line, Topology::Tree(3), Topology::Total] {
            for (place, nodes) in (1..12).flat_map(|nodes| (0..nodes).map(move |place| (place, nodes))) {
                let is_mutual = |other| topology.neighbours(other, nodes).contains(&place);
                assert!(
                    topology.neighbours(place, nodes).into_iter().all(is_mutual),
                    "{topology:?} of {nodes}"
                );
            }
        }
    }

    #[test]
    fn every_distribution_has_the_requested_mean() {
        let distributions = [("constant", 100..101), ("uniform", 190..200), ("exponential", 500..1_400)];
        for (name, largest) in distributions {
            let latency = Latency { mean_ms: 100, distribution: name.parse().expect("known") };
            let mut draw = Decide::new(1).at("latency", &[]);
            let drawn: Vec<u64> = (0..5_000).map(|_| latency.draw_ms(&mut draw)).collect();
            assert!((95..=105).contains(&(drawn.iter().sum::<u64>() / 5_000)), "{name}");
            assert!(largest.contains(drawn.iter().max().expect("some")), "{name}");
        }
    }
}
