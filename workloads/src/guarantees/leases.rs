//! The `lease` workload: a lock has a single holder for the granted duration, and its fencing tokens increase.
//!
//! ```text
//! 100 ms: renew x of 7 for 2 s -> true      900 ms: acquire x for 8 -> token 5       illegal: 7 still holds it
//! ```
//!
//! A lease is measured from the time it was requested, as a careful client would measure it. A response's arrival time
//! is bounded by the next request from any client, so all timing estimates favour the server.

use std::collections::BTreeMap;

use squall_checker::{CheckKind, OpId, ViolationKind};

use super::rules::{KeyHistory, KeyRules, Recorded, RuleViolation, broken, first_non_increase};
use super::{Answer, Occasion, Request};

/// The lease duration, which is the minimum that etcd grants.
pub const LEASE_SECONDS: u64 = 2;
/// How much of the lease a client relies on, in milliseconds. The rest is a margin for clock drift and resolution.
const RELIED_MS: u64 = LEASE_SECONDS * 800;

pub(super) const RULES: KeyRules = KeyRules {
    check: CheckKind::Lease,
    judge,
    exercises_guarantee: |answer| matches!(answer, Answer::Granted { .. }),
    vacuous_reason: "no lease was granted",
};

/// A successful lease acquisition or renewal.
#[derive(Clone, Copy)]
struct Grant {
    id: OpId,
    holder: i64,
    asked_ms: u64,
}

fn judge(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    check_holders(history)?;
    let token = |(acquire, answer): (_, &Answer)| match answer {
        Answer::Granted { token } => Some((acquire, (*token)?)),
        _ => None,
    };
    let tokens: Vec<_> = history.answered().filter_map(token).collect();
    check_tokens(history.key, &tokens)?;
    check_renewals(history)
}

/// Checks that tokens increase, and that each belongs to one holder, however late it was granted.
fn check_tokens(key: &str, tokens: &[(Recorded<'_>, i64)]) -> Result<(), RuleViolation> {
    if let Some([(earlier, before), (later, token)]) = first_non_increase(tokens, tokens) {
        let message =
            format!("a new holder of {key} got token {token}, after an earlier holder got {before}");
        return broken(ViolationKind::TokenFell, &[earlier, later], message);
    }
    let mut owners = BTreeMap::new();
    for ((id, _), token) in tokens {
        if let Some(first) = owners.insert(token, *id) {
            let message = format!("two holders of {key} got the same token, {token}");
            return broken(ViolationKind::DoubleGrant, &[first, *id], message);
        }
    }
    Ok(())
}

/// Checks that no renewal succeeds after another holder has had the lock.
///
/// ```text
/// acquire x for 7 -> true      acquire x for 8 -> true      renew x of 7 -> true       illegal, whatever the times
/// ```
///
/// If the two acquisitions overlap, only their tokens show which holder came second.
fn check_renewals(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    let (mut acquisitions, mut last_grants) = (BTreeMap::new(), BTreeMap::new());
    let mut grants = Vec::new();
    for (recorded, answer) in history.answered() {
        let Answer::Granted { token } = *answer else { continue };
        let (Request::Acquire { holder } | Request::Renew { holder }) = recorded.1.op.request else {
            continue;
        };
        acquisitions.entry(holder).or_insert((recorded, token));
        last_grants.insert(holder, recorded);
        grants.push((recorded, holder, token));
    }
    for (holder, (renewal_id, renewal)) in last_grants {
        let ((acquisition_id, acquisition), own_token) = acquisitions[&holder];
        if renewal_id == acquisition_id {
            continue;
        }
        for &((id, grant), other, token) in &grants {
            let is_successor = acquisition.precedes(grant) || (own_token.is_some() && token > own_token);
            if other != holder && is_successor && grant.precedes(renewal) {
                let message = format!(
                    "holder {holder} renewed the lease {}, after holder {other} had held it",
                    history.key
                );
                return broken(ViolationKind::NotHeld, &[acquisition_id, id, renewal_id], message);
            }
        }
    }
    Ok(())
}

/// Checks the responses in order against the lease that a client is entitled to rely on at each point.
fn check_holders(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    let (key, mut releases) = (history.key, BTreeMap::new());
    for (_, operation) in &history.operations {
        if let Request::Release { holder } = operation.op.request {
            releases.entry(holder).or_insert(operation.invoked);
        }
    }
    let mut answers: Vec<_> = history.answered().collect();
    answers.sort_by_key(|((_, operation), _)| operation.returned);
    let mut current: Option<Grant> = None;
    for ((id, operation), answer) in answers {
        let (Request::Acquire { holder } | Request::Renew { holder }) = operation.op.request else {
            continue;
        };
        let (Occasion::Scripted { at_ms }, Some(returned)) = (operation.op.occasion, operation.returned)
        else {
            continue;
        };
        let Some(now_ms) = latest_ms(history, returned) else { break };
        let holds = |grant: &Grant| {
            now_ms < grant.asked_ms + RELIED_MS
                && releases.get(&grant.holder).is_none_or(|release| *release > returned)
        };
        current = current.filter(holds);
        // A response that arrives after its lease has expired grants nothing.
        let granted = Some(Grant { id, holder, asked_ms: at_ms })
            .filter(|grant| *answer != Answer::Denied && holds(grant));
        if let Some(held) = current {
            let age = || {
                format!(
                    "at most {} ms into the {LEASE_SECONDS} s that holder {} had been granted",
                    now_ms - held.asked_ms,
                    held.holder
                )
            };
            if granted.is_some() && holder != held.holder {
                return broken(
                    ViolationKind::LeaseCutShort,
                    &[held.id, id],
                    format!("holder {holder} got the lease {key}, {}", age()),
                );
            }
            if *answer == Answer::Denied && holder == held.holder {
                return broken(
                    ViolationKind::LeaseCutShort,
                    &[held.id, id],
                    format!("the lease {key} was gone, {}", age()),
                );
            }
        }
        current = granted.or(current);
    }
    Ok(())
}

/// Returns an upper bound on the time of the event at history position `stamp`, or `None` if no scripted step follows
/// it.
fn latest_ms(history: &KeyHistory<'_>, stamp: u64) -> Option<u64> {
    let all = history.whole.operations();
    match all.get(all.partition_point(|operation| operation.invoked <= stamp))?.op.occasion {
        Occasion::Scripted { at_ms } => Some(at_ms),
        Occasion::Probe | Occasion::Final { .. } => None,
    }
}
