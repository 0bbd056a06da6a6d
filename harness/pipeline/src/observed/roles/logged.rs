//! Collects the roles that servers announce in their logs.

use std::collections::{BTreeMap, BTreeSet};

use squall_engine::facts::{Announcement, AnnouncementParser};
use squall_engine::trial::RunResult;

use super::{RoleChange, RoleSource};
use crate::observed::log_line::server_line;

/// Returns the announced roles in time order.
pub(super) fn claims(result: &RunResult) -> Vec<RoleChange> {
    let parser = AnnouncementParser::new(result.nodes.iter().map(String::as_str));
    let mut claims: Vec<(RoleChange, Option<u64>)> = Vec::new();
    let mut authors: BTreeMap<u64, BTreeSet<usize>> = BTreeMap::new();
    for event in &result.node_events {
        let announced = server_line(&event.what).and_then(|line| parser.parse(event.server, line));
        let Some((Announcement { role, term, subject, .. }, node)) =
            announced.zip(result.nodes.get(event.server))
        else {
            continue;
        };
        if let Some(number) = subject {
            authors.entry(number).or_default().insert(event.server);
        }
        let (at_us, node) = (event.time_us, node.clone());
        claims.push((RoleChange { at_us, node, role, term, source: RoleSource::Log }, subject));
    }
    // Squall does not know how servers number themselves. If several write about "node 2", it could be any of them.
    claims.retain(|(_, subject)| subject.is_none_or(|number| authors[&number].len() == 1));
    claims.into_iter().map(|(claim, _)| claim).collect()
}
