//! Finds call sites in the user's code. Capturing a backtrace is cheap, and it is symbolized only when a message needs
//! it.

use std::backtrace::Backtrace;
use std::fmt::{self, Display};
use std::rc::Rc;

use squall_model::rust_symbols::{is_standard_library, plain_path};

use super::threads::with_thread;
use super::world::inside;

/// Path substrings that identify the source files of dependencies and of Squall.
const FOREIGN_PATHS: [&str; 10] = [
    "/registry/src/",
    "/git/checkouts/",
    "/vendor/",
    "/simulation/patched-",
    "harness/libc-shim/src/",
    "harness/host/src/",
    "harness/engine/src/",
    // The same crates when built from published packages, wherever those were unpacked.
    concat!("squall-libc-shim-", env!("CARGO_PKG_VERSION"), "/src/"),
    concat!("squall-host-", env!("CARGO_PKG_VERSION"), "/src/"),
    concat!("squall-engine-", env!("CARGO_PKG_VERSION"), "/src/"),
];

/// Name prefixes of runtime and library functions, which are skipped when looking for the user's code.
const FOREIGN_FUNCTIONS: [&str; 7] = ["std::", "core::", "alloc::", "tokio::", "mio::", "squall_", "turmoil"];

/// A backtrace of a call site, along with the backtrace that started or woke its thread.
pub(super) struct CallSite {
    own: Backtrace,
    cause: Option<Rc<CallSite>>,
}

impl CallSite {
    pub(super) fn here() -> Self {
        let cause = with_thread(|thread| thread.cause.borrow().clone()).flatten();
        Self { cause, ..Self::alone() }
    }

    /// Captures the current backtrace without a `cause`, so that backtraces do not form a growing chain.
    pub(super) fn alone() -> Self {
        inside(Backtrace::force_capture).into()
    }

    /// Returns true if any backtrace frame contains one of these substrings.
    pub(super) fn is_within(&self, parts: &[&str]) -> bool {
        let calls = inside(|| self.own.to_string());
        parts.iter().any(|part| calls.contains(part))
    }
}

impl From<Backtrace> for CallSite {
    fn from(own: Backtrace) -> Self {
        Self { own, cause: None }
    }
}

/// Returns the innermost source location in `backtrace` that belongs to the user's code.
fn line_in(backtrace: &str) -> Option<String> {
    let places = backtrace.lines().filter_map(|line| line.trim().strip_prefix("at "));
    let is_foreign =
        |place: &str| is_standard_library(place) || FOREIGN_PATHS.iter().any(|part| place.contains(part));
    let mut own = places.filter(|place| !is_foreign(place));
    let (line, _column) = own.find(|place| place.contains(".rs:"))?.rsplit_once(':')?;
    Some(line.trim_start_matches("./").into())
}

/// Returns the innermost function in the crate that the runtime called into. This is the fallback for builds without
/// debug information.
fn function_in(backtrace: &str) -> Option<String> {
    let names =
        backtrace.lines().filter_map(|line| Some(line.split_once(": ")?.1.trim_start_matches(['<', '&'])));
    let is_rust = |name: &&str| name.split(' ').next().is_some_and(|path| path.contains("::"));
    let own =
        names.filter(is_rust).filter(|name| !FOREIGN_FUNCTIONS.iter().any(|start| name.starts_with(start)));
    let own: Vec<&str> = own.collect();
    let package = own.last()?.split("::").next();
    let name = own.iter().find(|name| name.split("::").next() == package)?;
    Some(plain_path(name))
}

impl Display for CallSite {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let places = [Some(self), self.cause.as_deref()].into_iter().flatten();
        let printed = places.map(|place| inside(|| place.own.to_string()));
        let line = printed.clone().find_map(|text| line_in(&text));
        f.write_str(&line.or_else(|| printed.clone().find_map(|text| function_in(&text))).unwrap_or_default())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_place_is_the_innermost_one_outside_libraries() {
        let backtrace = "   0: std::fs::write\n      at /rustc/5/library/std/src/fs.rs:1:2\n   1: redb::commit\n      at \
            /home/.cargo/registry/src/x/redb-5.0.1/src/db.rs:3:4\n   2: store::save::{{closure}}\n      at ./src/lib.rs:17:9\n   \
            3: store::serve\n      at ./src/lib.rs:40:1\n   4: tokio::run\n   5: start_thread\n";
        assert_eq!(line_in(backtrace).as_deref(), Some("src/lib.rs:17"));
        assert_eq!(function_in(backtrace).as_deref(), Some("store::save"));
    }
}
