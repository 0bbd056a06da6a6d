//! A fixture for clusters of the sample server `machines/ledger.py`.

use std::fs;
use std::path::PathBuf;

use crate::common::replicas::{Replicas, SAMPLES};

const CLIENT: &str = "kind = 'http'
read = { get = '/{key}', missing = 404, failed = 503 }
write = { put = '/{key}/{value}', failed = 503 }";
pub(super) const LOCAL_READS: &str =
    "replicas.client = { kind = 'http', read = { get = '/local/{key}', missing = 404 } }
recovery_timeout_s = 2";
pub(super) const ENTRY_RULE: &str = r"log_rules.entries.pattern = 'entry (?<index>\d+) is (?<value>\d+)'
log_rules.entries.key = 'index'
log_rules.entries.determines = 'value'";
pub(super) const DELAY: &str = "at 0ms: delay 1ms between servers for 1s";

pub(super) fn ledger(nodes: u32, flaw: &str, keys: &str) -> Option<Replicas> {
    let command = format!("{SAMPLES}/ledger.py {{name}} {flaw} {{each:{{name}}| }}");
    Replicas::with_client(nodes, &command, keys, CLIENT)
}

/// Soaks two seeds under a fault plan, and returns the exit code, the output and the directory of the results.
pub(super) fn soak(servers: &Replicas, plan: &str) -> (i32, String, PathBuf) {
    fs::write(servers.0.path().join("faults"), plan).expect("a file");
    soak_with(servers, "--plan faults --clients 3 --duration 1s --seeds 0..2")
}

/// Like [`soak`], with any flags.
pub(super) fn soak_with(servers: &Replicas, flags: &str) -> (i32, String, PathBuf) {
    let (code, text) = servers.squall(&format!("soak {flags} --shrink 0s --results soaks"));
    (code, text, servers.0.path().join("soaks/latest"))
}
