//! Reads what the Rust compiler puts into an executable: the names of symbols and the paths of source files.

use alloc::string::String;
use alloc::vec::Vec;

/// Returns the crate that defines a symbol, given its mangled name in the v0 scheme (RFC 2603).
///
/// The demangled name does not tell: an item in `impl Trait for Vec<u8>` is printed as `<alloc::vec::Vec<u8> as …>::…`.
pub fn defining_crate(symbol: &str) -> Option<&str> {
    fn after_disambiguator(text: &str) -> Option<&str> {
        if text.starts_with('s') { Some(text.split_once('_')?.1) } else { Some(text) }
    }
    // Each tag is followed by the path of its parent, so the crate's root comes first.
    let mut rest = symbol.strip_prefix("_R")?;
    let root = loop {
        rest = match rest.split_at_checked(1)? {
            ("N", nested) => nested.get(1..)?,
            ("I", instance) => instance,
            ("M" | "X", implementation) => after_disambiguator(implementation)?,
            ("C", root) => break after_disambiguator(root)?,
            _ => return None,
        };
    };
    let (length, name) = root.split_at(root.find(|letter: char| !letter.is_ascii_digit())?);
    name.strip_prefix('_').unwrap_or(name).get(..length.parse().ok()?)
}

/// Returns a demangled name as a programmer would write it, without traits, type arguments, closures and the items
/// that macros add: `<app::Node<u8> as app::Serve>::serve::{closure#0}` becomes `app::Node::serve`.
pub fn plain_path(demangled: &str) -> String {
    let (mut text, mut depth) = (String::new(), 0_usize);
    for letter in demangled.trim_start_matches(['<', '&']).replace("->", "").chars() {
        match letter {
            '<' => depth += 1,
            '>' if depth > 0 => depth -= 1,
            '>' => text.truncate(text.find(" as ").unwrap_or(text.len())),
            _ if depth == 0 => text.push(letter),
            _ => {}
        }
    }
    let is_written = |part: &&str| !part.is_empty() && !part.starts_with('{') && !part.starts_with("__");
    text.split("::").filter(is_written).collect::<Vec<_>>().join("::")
}

/// Returns true if a source file belongs to the standard library, or to a crate inside it such as hashbrown.
pub fn is_standard_library(path: &str) -> bool {
    // Cargo itself unpacks a user's dependencies below `registry/src`, also if its home is `/cargo`.
    let is_bundled = path.strip_prefix("/cargo/registry/").is_some_and(|rest| !rest.starts_with("src/"));
    is_bundled || ["/rustc/", "/rust/deps/", "/rustlib/src/"].iter().any(|part| path.contains(part))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_plain_path_has_only_what_was_written() {
        for (demangled, plain) in [
            ("<app::Node<fn() -> u8> as app::Serve<u8>>::serve::{closure#0}", "app::Node::serve"),
            ("<app::Node>::seen::SEEN::{K#0}::{closure#1}::__RUST_STD_INTERNAL_VAL", "app::Node::seen::SEEN"),
            ("app::save::<alloc::vec::Vec<u8>>::{{closure}}", "app::save"),
        ] {
            assert_eq!(plain_path(demangled), plain);
        }
    }

    #[test]
    fn dependencies_are_not_the_standard_library() {
        assert!(is_standard_library("/cargo/registry/25cdd57f/hashbrown-0.17.1/src/raw.rs"));
        assert!(!is_standard_library("/cargo/registry/src/index-1949cf8c/hashbrown-0.17.1/src/raw.rs"));
    }
}
