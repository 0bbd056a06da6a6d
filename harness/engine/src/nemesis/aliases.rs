//! The names by which other tools and their users know faults, such as `kill` for `crash`.
//!
//! An alias is replaced when it is read, so that plans and reports contain one name for each fault.

/// The name of a fault or a family, and its aliases.
const ALIASES: &[(&str, &[&str])] = &[
    ("partition", &["network-partition", "netsplit", "split-brain"]),
    ("random-halves", &["split"]),
    ("ring", &["majorities-ring"]),
    ("link", &["packet"]),
    ("loss", &["drop", "packet-loss", "message-loss"]),
    ("duplication", &["duplicate"]),
    ("reordering", &["reorder"]),
    ("delay", &["latency"]),
    ("crash", &["kill", "restart"]),
    ("crash-all", &["kill-all"]),
    ("pause", &["freeze", "suspend", "hammer-time"]),
    ("slow", &["stall"]),
    ("clock-jump", &["clock-skew", "skew", "clock-bump"]),
    ("lose-unsynced", &["fsync", "power-loss"]),
    ("lying-sync", &["lying-fsync"]),
    ("failed-sync", &["failed-fsync", "fsync-error"]),
    ("slow-sync", &["slow-fsync", "slow-disk"]),
    ("bit-flip", &["bitflip", "bit-rot", "disk-corruption"]),
    ("disk-full", &["enospc"]),
    ("wipe", &["disk-loss"]),
    ("cluster", &["reconfigure"]),
];

/// Returns the aliases of a fault or a family of faults.
#[doc(hidden)]
pub fn aliases(name: &str) -> &'static [&'static str] {
    ALIASES.iter().find(|(own, _)| *own == name).map_or(&[], |(_, aliases)| aliases)
}

/// Returns the name for which an alias stands, or the word itself if it is no alias.
pub(super) fn without_alias(word: &str) -> &str {
    ALIASES.iter().find(|(_, aliases)| aliases.contains(&word)).map_or(word, |(name, _)| name)
}

/// Returns a text as names are spelled: in lower case, with `-` for `_`. Every byte keeps its offset.
pub(super) fn fold(text: &str) -> String {
    text.to_ascii_lowercase().replace('_', "-")
}
