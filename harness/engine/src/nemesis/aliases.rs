//! Aliases for the fault names that other tools use, such as `kill` for `crash`.
//!
//! Aliases are resolved during parsing, so that plans and reports contain only canonical names.

/// Maps each fault or fault family name to its aliases.
const ALIASES: &[(&str, &[&str])] = &[
    ("partition", &["network-partition", "netsplit", "split-brain"]),
    ("random-halves", &["split"]),
    ("ring", &["majorities-ring"]),
    ("link", &["packet"]),
    ("loss", &["drop", "packet-loss", "message-loss"]),
    ("duplication", &["duplicate"]),
    ("reordering", &["reorder"]),
    ("delay", &["latency"]),
    ("reset", &["connection-reset", "reset-peer"]),
    ("slice", &["slicer"]),
    ("bandwidth", &["throttle"]),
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
pub fn aliases(name: &str) -> &'static [&'static str] {
    ALIASES.iter().find(|(own, _)| *own == name).map_or(&[], |(_, aliases)| aliases)
}

/// Resolves an alias to its canonical name. Any other word is returned unchanged.
pub(super) fn without_alias(word: &str) -> &str {
    ALIASES.iter().find(|(_, aliases)| aliases.contains(&word)).map_or(word, |(name, _)| name)
}

/// Normalizes a name to lower case, with `-` instead of `_`. Byte offsets are preserved.
pub(super) fn fold(text: &str) -> String {
    text.to_ascii_lowercase().replace('_', "-")
}
