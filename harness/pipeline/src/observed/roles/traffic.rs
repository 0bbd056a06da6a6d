//! Guesses the leader from traffic: it contacts several servers, and its followers talk only to it.
//!
//! Two servers look alike, and so do servers that all talk to each other. No leader is guessed for those.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{TraceKind, TraceStep};
use squall_engine::trial::RunResult;

use super::{Role, RoleChange, RoleSource, are_programs};

/// The interval in which traffic is compared. It spans a few heartbeats of a typical server.
const WINDOW_US: u64 = 250_000;
/// The messages that a kernel sends, whatever its program's role is.
const KERNEL_KINDS: [TraceKind; 6] = [
    TraceKind::Accept,
    TraceKind::Again,
    TraceKind::Alive,
    TraceKind::End,
    TraceKind::Reset,
    TraceKind::Room,
];

/// The servers to which each server sent messages.
type Contacts<'a> = BTreeMap<&'a String, BTreeSet<&'a String>>;

/// Returns a claim for each window whose hub is also the hub of the next window that has one.
pub(super) fn claims(result: &RunResult) -> Vec<RoleChange> {
    let mut windows: BTreeMap<u64, Contacts<'_>> = BTreeMap::new();
    let mut last_sent_us: BTreeMap<(u64, &String), u64> = BTreeMap::new();
    let are_programs = are_programs(result);
    for entry in result.trace.iter().filter(|entry| entry.what == TraceStep::Send) {
        if let Some(peer) = &entry.peer
            && *peer != entry.node
            && result.nodes.contains(peer)
            && result.nodes.contains(&entry.node)
            && !(are_programs && entry.is_one_of(&KERNEL_KINDS))
        {
            let window = entry.time / WINDOW_US;
            windows.entry(window).or_default().entry(&entry.node).or_default().insert(peer);
            last_sent_us.insert((window, &entry.node), entry.time);
        }
    }
    let hubs: Vec<(u64, &String)> = windows
        .iter()
        .filter_map(|(window, contacts)| Some((*window, hub(contacts, result.nodes.len())?)))
        .collect();
    let mut claims: Vec<RoleChange> = Vec::new();
    for pair in hubs.windows(2) {
        if let [(window, node), (_, next)] = *pair
            && node == next
        {
            claims.push(RoleChange {
                at_us: last_sent_us[&(window, node)],
                node: node.clone(),
                role: Role::Leader,
                term: None,
                source: RoleSource::Traffic,
            });
        }
    }
    // A leaderless system has a hub now and then, when only one server has busy clients. But even etcd has one in
    // only half of its windows, because its followers probe each other.
    let is_frequent = hubs.len() * 3 >= windows.len();
    let is_stable = claims.len() * 2 > hubs.len();
    if is_frequent && is_stable { claims } else { Vec::new() }
}

/// Returns the server that forms a majority with the servers that talk only to it.
fn hub<'a>(contacts: &Contacts<'a>, servers: usize) -> Option<&'a String> {
    let followers =
        |node: &String| contacts.values().filter(|peers| peers.len() == 1 && peers.contains(node)).count();
    let (node, _) =
        contacts.iter().find(|(node, peers)| peers.len() > 1 && followers(node) >= servers / 2)?;
    Some(node)
}
