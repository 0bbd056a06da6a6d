//! Case numbers for property tests. The number seeds the generator for that case.

use std::ops::Range;

/// Returns the case numbers to run. `SQUALL_ORACLE_CASES` overrides the count, and `SQUALL_ORACLE_FROM` the start.
pub(crate) fn cases(default_count: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|number| number.parse::<u64>().expect("a number"));
    let from = number("SQUALL_ORACLE_FROM").unwrap_or(0);
    from..from + number("SQUALL_ORACLE_CASES").unwrap_or(default_count)
}
