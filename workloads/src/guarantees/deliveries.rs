//! The `queue` workload for servers: a message must be redelivered until it is acknowledged, and never after the server
//! confirms the acknowledgement.
//!
//! ```text
//! enqueue x 7      dequeue x without an acknowledgement -> 7      (40 s)      dequeue x -> nothing       illegal: 7 is lost
//! ```
//!
//! Messages may be delivered in any order. At the end of the run, clients drain each queue.

use std::collections::{BTreeMap, BTreeSet};

use squall_checker::{CheckKind, Completion, Value, ViolationKind};

use super::rules::{KeyHistory, KeyRules, Recorded, RuleViolation, broken};
use super::{Answer, Occasion, Request};

/// The time that a server gets to redeliver a message once its redelivery timeout has passed, in milliseconds.
pub(super) const REDELIVERY_MS: u64 = 10_000;
/// The choices for the delay of a late acknowledgement, in milliseconds. They span the usual failover times.
pub(super) const ACK_DELAYS_MS: [u64; 6] = [250, 500, 1_000, 2_000, 4_000, 8_000];

pub(super) const ABANDONING: Request = Request::Dequeue { acknowledges: false };

pub(super) const RULES: KeyRules = KeyRules {
    check: CheckKind::Delivery,
    judge,
    exercises_guarantee: |answer| matches!(answer, Answer::Delivered { .. }),
    vacuous_reason: "no message was delivered",
};

fn judge(history: &KeyHistory<'_>) -> Result<(), RuleViolation> {
    let mut confirmed: BTreeMap<&Value, Recorded<'_>> = BTreeMap::new();
    let mut acknowledged = BTreeSet::new();
    for ((id, dequeue), answer) in history.answered() {
        let Answer::Delivered { message, is_confirmed } = answer else { continue };
        history.check_origin((id, dequeue), message)?;
        let is_delivery = dequeue.op.request != Request::AckDeferred;
        if let Some((earlier, _)) =
            confirmed.get(message).filter(|(_, earlier)| is_delivery && earlier.precedes(dequeue))
        {
            let text = format!(
                "{} delivered {message} again, after its acknowledgement had been confirmed",
                history.key
            );
            return broken(ViolationKind::Redelivered, &[*earlier, id], text);
        }
        // A client may still hold a deferred message when the run ends, so the server need not redeliver it.
        if dequeue.op.request != ABANDONING {
            acknowledged.insert(message);
        }
        if *is_confirmed {
            confirmed.entry(message).or_insert((id, dequeue));
        }
    }
    check_losses(history, &acknowledged)
}

/// If the queue ended up empty, checks that every enqueued message was delivered to an acknowledging client.
fn check_losses(history: &KeyHistory<'_>, acknowledged: &BTreeSet<&Value>) -> Result<(), RuleViolation> {
    let Some(((empty, _), Answer::Nothing)) = history.final_reads().last() else { return Ok(()) };
    let enqueued =
        history.answered().filter_map(|((id, enqueue), _)| Some((id, enqueue.op.request.stored()?)));
    let missing: Vec<_> = enqueued.filter(|(_, message)| !acknowledged.contains(message)).collect();
    // Each such dequeue may have consumed a message. After a failed final dequeue, there is no time for redelivery.
    let may_have_taken = |(_, dequeue): &&Recorded<'_>| match dequeue.completion {
        Completion::Ok(_) => false,
        Completion::Fail => matches!(dequeue.op.occasion, Occasion::Final { .. }),
        Completion::Info => {
            matches!(dequeue.op.request, Request::Dequeue { acknowledges: true } | Request::Defer { .. })
        }
    };
    let unknown = history.operations.iter().filter(may_have_taken).count();
    let Some((enqueue, message)) = missing.get(unknown) else { return Ok(()) };
    let key = history.key;
    let text = match unknown {
        0 => format!("{message} was enqueued and no client acknowledged it, but {key} is empty"),
        _ => format!(
            "{key} is empty but {} messages are missing, including {message}; dequeues without a \
             response explain at most {unknown}",
            missing.len()
        ),
    };
    broken(ViolationKind::Lost, &[*enqueue, empty], text)
}
