//! Divides turns among claims, so that each gets its share of the total cost.
//!
//! This is stride scheduling (Waldspurger, 1995). A turn is due when half of its cost has been earned. The nth turn is
//! found by bisection over time, so it does not depend on running the earlier ones.

/// Time is divided so finely that no claim has two turns at once.
const TICKS_PER_COST: u128 = 1 << 24;

/// Something that takes turns.
#[derive(Clone, Copy, Debug)]
pub(super) struct Claim {
    /// The claim's part of the total cost, relative to the others. Zero means no turns.
    pub(super) share: u64,
    /// The cost of each turn.
    pub(super) cost: u64,
    /// The cost that the first turn has in addition.
    pub(super) setup: u64,
}

impl Claim {
    /// Returns the number of turns that are due at this time.
    fn turns_until(self, tick: u128) -> u128 {
        let cost = u128::from(self.cost.max(1)) * TICKS_PER_COST;
        let first = u128::from(self.setup) * TICKS_PER_COST + cost / 2;
        tick.saturating_mul(self.share.into()).checked_sub(first).map_or(0, |earned| earned / cost + 1)
    }
}

/// Returns the index of the claim that has the nth turn, and how many turns it has had before. Returns `None` if no
/// claim has a share.
pub(super) fn nth_turn(claims: &[Claim], nth: u64) -> Option<(usize, u64)> {
    claims.iter().find(|claim| claim.share > 0)?;
    let total = |tick| claims.iter().map(|claim| claim.turns_until(tick)).sum::<u128>();
    let (mut before, mut due) = (0, 1);
    while total(due) <= nth.into() {
        (before, due) = (due, 2 * due);
    }
    while due - before > 1 {
        let middle = before + (due - before) / 2;
        if total(middle) > nth.into() { due = middle } else { before = middle }
    }
    let turns = claims.iter().enumerate().flat_map(|(index, claim)| {
        (claim.turns_until(before)..claim.turns_until(due)).map(move |turn| (index, turn))
    });
    let (index, turn) = turns.into_iter().nth(usize::try_from(u128::from(nth) - total(before)).ok()?)?;
    Some((index, u64::try_from(turn).ok()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_claim_gets_its_share_of_the_cost_and_numbers_its_turns_without_gaps() {
        let claims = [(3, 10, 0), (1, 1, 0), (0, 1, 0), (1, 5, 100)].map(|(share, cost, setup)| Claim {
            share,
            cost,
            setup,
        });
        let mut turns = [0; 4];
        for nth in 0..1_480 {
            let (index, turn) = nth_turn(&claims, nth).unwrap();
            assert_eq!(turn, turns[index]);
            turns[index] += 1;
            assert!(nth > 100 || turns[3] == 0, "the setup must be earned first");
        }
        assert_eq!(turns, [300, 1_000, 0, 180]);
        assert!(nth_turn(&claims, u64::MAX).is_some() && nth_turn(&claims[2..3], 0).is_none());
    }
}
