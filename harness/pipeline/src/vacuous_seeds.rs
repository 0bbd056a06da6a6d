//! Decides whether a soak or trial has too many vacuous seeds. A few are tolerated.

/// The percentage of vacuous seeds tolerated by default.
pub const PERCENT_MAX: f64 = 10.0;

/// Returns true if `vacuous` out of `all` seeds is enough to make the overall verdict vacuous.
///
/// If most seeds are not vacuous, the allowance is rounded up to a whole number of seeds. Without rounding, a short
/// soak would tolerate none.
pub fn are_too_many(vacuous: u64, all: u64, percent_max: f64) -> bool {
    if all == 0 {
        return percent_max < 100.0;
    }
    let tolerated = all as f64 * percent_max / 100.0;
    vacuous as f64 > if vacuous < all - vacuous { tolerated.ceil() } else { tolerated }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_vacuous_seed_in_ten_is_tolerated_even_in_a_short_soak() {
        for (tolerated, all) in [(0, 1), (0, 2), (1, 3), (1, 10), (2, 11), (10, 100)] {
            assert!(!are_too_many(tolerated, all, PERCENT_MAX), "{all}");
            assert!(are_too_many(tolerated + 1, all, PERCENT_MAX), "{all}");
        }
        assert!(are_too_many(1, 100, 0.0) && !are_too_many(5, 5, 100.0));
    }
}
