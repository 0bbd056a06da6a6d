//! The `durable` check: a run's final reads must include every acknowledged write.
//!
//! ```text
//! append x 7 -> ok      (all faults end)      read x -> [] on every server       illegal: 7 is lost
//! ```
//!
//! A model that allows stale reads cannot distinguish a lost write from a lagging server. This check can, because a run
//! ends by reading every key on every server. A write counts as durable if any of those reads returns it.

use std::collections::BTreeMap;

use squall_checker::{CheckKind, CheckOutcome, History, OpId, Value, Verdict, Violation, ViolationKind};

pub(crate) const NAME: &str = CheckKind::Durable.name();

/// Checks that the acknowledged `writes` (each with its key and element) appear in the whole-key `reads` that began
/// after operation `last` was invoked. If some key has no such read, the run did not reach its final reads, and nothing
/// is checked.
pub(crate) fn check<'h, O, R>(
    history: &History<O, R>,
    last: Option<OpId>,
    writes: &[(OpId, &'h str, Value)],
    reads: impl Iterator<Item = (OpId, &'h str, &'h [Value])>,
) -> CheckOutcome {
    let mut finals: BTreeMap<&str, Vec<(OpId, &[Value])>> = BTreeMap::new();
    for (read, key, elements) in reads.filter(|(read, ..)| Some(*read) > last) {
        finals.entry(key).or_default().push((read, elements));
    }
    let is_complete = writes.iter().all(|(_, key, _)| finals.contains_key(key));
    let lost = writes.iter().filter(|_| is_complete).find_map(|(write, key, element)| {
        let (read, _) =
            finals[key].last().filter(|(read, _)| history.get(*write).precedes(history.get(*read)))?;
        let is_shown = finals[key].iter().any(|(_, elements)| elements.contains(element));
        (!is_shown).then(|| {
            let message = format!(
                "{element} was added to {key} and acknowledged, but no final read of {key} contains it"
            );
            Violation {
                key: Some((*key).into()),
                operations: vec![*write, *read],
                ..Violation::new(NAME, ViolationKind::Lost.name(), message).with_wrong_operation(Some(*read))
            }
        })
    });
    let verdict = if lost.is_some() { Verdict::Invalid } else { Verdict::Valid };
    CheckOutcome {
        check: NAME.into(),
        verdict,
        violations: lost.into_iter().collect(),
        reason: None,
        partitions: Vec::new(),
    }
}
