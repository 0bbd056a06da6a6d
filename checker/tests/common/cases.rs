//! Case numbers for property tests. The number seeds the generator for that case.

use std::ops::Range;

/// Returns a quarter of `count`, or all of it if `SQUALL_ALL_CASES` is set, as in `.ci/long`.
pub(crate) fn share(count: u64) -> u64 {
    if std::env::var_os("SQUALL_ALL_CASES").is_some() { count } else { count.div_ceil(4) }
}

/// Returns the case numbers to run. `SQUALL_ORACLE_CASES` overrides the count, and `SQUALL_ORACLE_FROM` the start.
pub(crate) fn cases(default_count: u64) -> Range<u64> {
    all_cases(share(default_count))
}

/// Like [`cases`], but never reduces the count. This is for tests that require a fixed number of rare results.
pub(crate) fn all_cases(default_count: u64) -> Range<u64> {
    let number = |name: &str| std::env::var(name).ok().map(|number| number.parse::<u64>().expect("a number"));
    let from = number("SQUALL_ORACLE_FROM").unwrap_or(0);
    from..from + number("SQUALL_ORACLE_CASES").unwrap_or(default_count)
}
