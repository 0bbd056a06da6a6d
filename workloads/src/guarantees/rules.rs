//! A check that applies a guarantee's rules to each key's operations separately.

use std::borrow::Cow;
use std::collections::BTreeMap;

use squall_checker::history::Indexed;
use squall_checker::{
    Bounds, Check, CheckKind, CheckOutcome, Completion, History, OpId, Value, Verdict, Violation,
    ViolationKind,
};

use super::{Answer, GuaranteeOp, Occasion, VersionedStore};

pub(super) type Recorded<'h> = Indexed<'h, GuaranteeOp, Answer>;

/// The per-key rules that define a server guarantee.
#[derive(Clone, Copy, Debug)]
pub(super) struct KeyRules {
    /// The check that reports the violations.
    pub(super) check: CheckKind,
    pub(super) judge: fn(&KeyHistory<'_>) -> Result<(), RuleViolation>,
    /// Returns true for a response that exercises the guarantee. A run without any such response is vacuous.
    pub(super) exercises_guarantee: fn(&Answer) -> bool,
    /// The reason to report when a run is vacuous because no response satisfies `exercises_guarantee`.
    pub(super) vacuous_reason: &'static str,
}

/// A rule violation, with the operations that prove it.
#[derive(Debug)]
pub(super) struct RuleViolation {
    kind: ViolationKind,
    message: String,
    operations: Vec<OpId>,
    wrong: Option<OpId>,
}

/// Returns an `Err` that describes a rule violation. The last of `operations` is the one with the wrong result.
pub(super) fn broken<T>(
    kind: ViolationKind,
    operations: &[OpId],
    message: String,
) -> Result<T, RuleViolation> {
    let wrong = operations.last().copied();
    let mut operations = operations.to_vec();
    operations.sort();
    operations.dedup();
    Err(RuleViolation { kind, message, operations, wrong })
}

/// The operations on one key, in invocation order.
pub(super) struct KeyHistory<'h> {
    pub(super) key: &'h str,
    pub(super) operations: Vec<Recorded<'h>>,
    /// The full history, across all keys.
    pub(super) whole: &'h History<GuaranteeOp, Answer>,
    /// Maps each value to the operation that wrote it.
    writes: BTreeMap<Value, Recorded<'h>>,
}

impl<'h> KeyHistory<'h> {
    /// Iterates over the operations that got a response, each paired with that response.
    pub(super) fn answered(&self) -> impl Iterator<Item = (Recorded<'h>, &'h Answer)> {
        self.operations.iter().filter_map(|recorded| Some((*recorded, recorded.1.ret()?)))
    }

    /// Iterates over the final reads that got a response.
    pub(super) fn final_reads(&self) -> impl Iterator<Item = (Recorded<'h>, &'h Answer)> {
        self.answered().filter(|((_, read), _)| matches!(read.op.occasion, Occasion::Final { .. }))
    }

    /// Checks that `value` could have been written by the time `reader` returned it.
    pub(super) fn check_origin(
        &self,
        (id, reader): Recorded<'h>,
        value: &Value,
    ) -> Result<(), RuleViolation> {
        let shown = || format!("a {} of {} returned {value}", reader.op.request.function(), self.key);
        match self.writes.get(value).filter(|(_, write)| !reader.precedes(write)) {
            None => broken(
                ViolationKind::Phantom,
                &[id],
                format!("{}, which no client had stored there", shown()),
            ),
            Some((failed, write)) if write.completion == Completion::Fail => broken(
                ViolationKind::Phantom,
                &[*failed, id],
                format!("{}, whose {} had failed", shown(), write.op.request.function()),
            ),
            Some(_) => Ok(()),
        }
    }
}

/// Finds an operation in `numbered` whose number does not exceed that of an operation in `seen`, which returned before
/// it began. `numbered` must be in invocation order.
pub(super) fn first_non_increase(
    seen: &[(Recorded<'_>, i64)],
    numbered: &[(Recorded<'_>, i64)],
) -> Option<[(OpId, i64); 2]> {
    let mut by_return = seen.to_vec();
    by_return.sort_by_key(|((_, operation), _)| operation.returned);
    let mut by_return = by_return.into_iter().peekable();
    let mut highest: Option<(i64, OpId)> = None;
    for ((id, later), number) in numbered {
        while let Some(((earlier, _), number)) =
            by_return.next_if(|((_, earlier), _)| earlier.precedes(later))
        {
            highest = highest.max(Some((number, earlier)));
        }
        if let Some((before, earlier)) = highest.filter(|(before, _)| before >= number) {
            return Some([(earlier, before), (*id, *number)]);
        }
    }
    None
}

impl Check<VersionedStore> for KeyRules {
    fn name(&self) -> Cow<'static, str> {
        self.check.name().into()
    }

    fn check(
        &self,
        _: &VersionedStore,
        whole: &History<GuaranteeOp, Answer>,
        _: &Bounds<'_>,
    ) -> CheckOutcome {
        let mut keys: BTreeMap<&str, KeyHistory<'_>> = BTreeMap::new();
        for recorded in whole.iter() {
            let GuaranteeOp { key, request, .. } = &recorded.1.op;
            let empty = || KeyHistory { key, whole, operations: Vec::new(), writes: BTreeMap::new() };
            let history = keys.entry(key).or_insert_with(empty);
            history.operations.push(recorded);
            history.writes.extend(request.stored().map(|value| (value, recorded)));
        }
        let violation = |history: &KeyHistory<'_>| {
            let RuleViolation { kind, message, operations, wrong } = (self.judge)(history).err()?;
            let violation = Violation::of(self.check, kind, message).with_wrong_operation(wrong);
            Some(Violation { key: Some(history.key.into()), operations, ..violation })
        };
        let violations: Vec<Violation> = keys.values().filter_map(violation).collect();
        let (verdict, reason) = if !violations.is_empty() {
            (Verdict::Invalid, None)
        } else if whole.iter().any(|(_, read)| read.op.occasion == Occasion::Final { further_max: 0 }) {
            let reason = "the final reads were stopped because the servers kept returning data; check that the \
             client sends acknowledgements";
            (Verdict::Unknown, Some(reason.into()))
        } else if whole.iter().filter_map(|(_, operation)| operation.ret()).any(self.exercises_guarantee) {
            (Verdict::Valid, None)
        } else {
            (Verdict::Vacuous, Some(self.vacuous_reason.into()))
        };
        CheckOutcome { check: self.check.name().into(), verdict, violations, reason, partitions: Vec::new() }
    }
}
