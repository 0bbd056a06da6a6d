//! Finds out when each server became leader, candidate or follower.
//!
//! The sources are, in order of trust: what the system reports, what it logs, and the shape of its traffic. Each change
//! names its source, so that a guess is never shown as a fact.

mod logged;
mod marks;
mod reported;
mod traffic;

use std::collections::BTreeMap;
use std::fmt;

use squall_checker::SharedSort;
use squall_engine::facts::ServerEventKind;
use squall_engine::trial::RunResult;

pub(crate) use marks::role_marks;
pub use squall_engine::facts::Role;

/// The longest time between a log line and a report of the same election. A leader command is only polled.
const SAME_ELECTION_US_MAX: u64 = 1_000_000;

/// How Squall learned of a role.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RoleSource {
    /// From the cluster file's `leader` key, or from a Rust system.
    Reported,
    /// From a usual phrase in the server's log.
    Log,
    /// From the other servers talking only to this one. The time is approximate, and no step-down is ever seen.
    Traffic,
}

/// A server takes on a role. The role also ends when the server crashes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RoleChange {
    pub at_us: u64,
    pub node: String,
    pub role: Role,
    /// The term, if the server itself has stated it.
    pub term: Option<u64>,
    pub source: RoleSource,
}

impl fmt::Display for RoleChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let action = match self.role {
            Role::Leader if self.source == RoleSource::Traffic => "appears to be leader",
            Role::Leader => "becomes leader",
            Role::Candidate => "starts an election",
            Role::Follower => "steps down",
        };
        write!(f, "{} {action}", self.node)?;
        if let Some(term) = self.term {
            write!(f, " in term {term}")?;
        }
        f.write_str(match self.source {
            RoleSource::Reported => "",
            RoleSource::Log => " (inferred from its log)",
            RoleSource::Traffic => " (inferred from traffic)",
        })
    }
}

/// Returns the role changes of all servers in time order.
///
/// Servers boot as followers, so a change to [`Role::Follower`] always ends a leadership or a candidacy. A server that
/// does not log its step-downs has none here: a missing step-down does not prove that it still considers itself leader.
pub fn role_changes(result: &RunResult) -> Vec<RoleChange> {
    let mut claims = combine(reported::claims(result), logged::claims(result));
    if !claims.iter().any(|claim| claim.role == Role::Leader) {
        claims.extend(traffic::claims(result));
    }
    claims.sort_shared_by_key(|claim| claim.at_us);
    without_repetitions(result, claims)
}

/// Returns true if the servers are unmodified programs. Their recorded role events only say at which server Squall
/// aimed its faults, so [`role_changes`] must be shown instead.
pub(crate) fn are_programs(result: &RunResult) -> bool {
    // The oldest stored results have no activity counts.
    result.activity.is_some()
        || result.node_events.iter().any(|event| matches!(event.what, ServerEventKind::Output { .. }))
}

/// Combines both sources. If the system reports its leaders, the log adds only their terms, their unreported wins
/// and the other roles.
fn combine(mut reported: Vec<RoleChange>, logged: Vec<RoleChange>) -> Vec<RoleChange> {
    if !reported.iter().any(|claim| claim.role == Role::Leader) {
        return logged;
    }
    // A report marks a change of leader, so there is none if the same server wins again.
    let winners: Vec<RoleChange> =
        reported.iter().filter(|report| report.role == Role::Leader).cloned().collect();
    let is_reelection = |claim: &RoleChange| {
        winners.iter().rfind(|report| report.at_us < claim.at_us).is_some_and(|last| last.node == claim.node)
    };
    // Once a report has confirmed an announcement with a term, the later ones can be trusted.
    let mut trusts_terms = false;
    let mut claims: Vec<RoleChange> = Vec::new();
    for claim in logged {
        let first = reported.partition_point(|report| report.at_us < claim.at_us);
        let same = reported[first..]
            .iter()
            .take_while(|report| report.at_us - claim.at_us <= SAME_ELECTION_US_MAX)
            .position(|report| report.node == claim.node)
            .filter(|offset| reported[first + offset].role == claim.role);
        if let Some(offset) = same {
            trusts_terms |= claim.role == Role::Leader && claim.term.is_some();
            let report = reported.remove(first + offset);
            claims.push(RoleChange { at_us: claim.at_us, term: report.term.or(claim.term), ..report });
        } else if claim.role != Role::Leader || is_reelection(&claim) || trusts_terms && claim.term.is_some()
        {
            claims.push(claim);
        }
    }
    claims.extend(reported);
    claims
}

/// Drops the claims that change nothing, such as a second log line about the same election.
fn without_repetitions(result: &RunResult, claims: Vec<RoleChange>) -> Vec<RoleChange> {
    let mut crashes = result.node_events.iter().filter(|event| event.what.is_crash()).peekable();
    let mut changes: Vec<RoleChange> = Vec::new();
    // Indexes into `changes`: each server's last change since it booted, and the last election that any server won.
    let mut current: BTreeMap<String, usize> = BTreeMap::new();
    let mut last_win: Option<usize> = None;
    for claim in claims {
        while let Some(crash) = crashes.next_if(|crash| crash.time_us < claim.at_us) {
            current.retain(|node, _| result.nodes.get(crash.server) != Some(node));
        }
        match current.get(&claim.node).copied() {
            None if claim.role == Role::Follower => continue,
            Some(index) if changes[index].role == claim.role => {
                let previous = &mut changes[index];
                let is_new = match (claim.role, previous.term.zip(claim.term)) {
                    (Role::Follower, _) => false,
                    (_, Some((before, now))) => before != now,
                    (role, None) => role == Role::Leader && last_win != Some(index),
                };
                if previous.at_us == claim.at_us {
                    previous.term = claim.term.or(previous.term);
                    continue;
                }
                if !is_new {
                    continue;
                }
            }
            _ => {}
        }
        if claim.role == Role::Leader {
            last_win = Some(changes.len());
        }
        current.insert(claim.node.clone(), changes.len());
        changes.push(claim);
    }
    changes
}
