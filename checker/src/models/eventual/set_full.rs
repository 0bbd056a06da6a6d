//! Jepsen's `set-full` check, also used for Maelstrom's broadcast and g-set: reads may be stale, but no element may be
//! lost.
//!
//! ```text
//! add 1      read -> {}      read -> {1}      valid: 1 arrives
//! add 1      read -> {1}     read -> {}       lost: the last read misses 1, and began after 1 was known to exist
//! ```
//!
//! An element is known once its addition was acknowledged or a read returned it.

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::hash::IndexMap;
use crate::history::{Completion, OpId};
use crate::model::ModelDefinition;
use crate::models::{Set, SetAction, SetRet};
use crate::phrases::by;
use crate::value::Value;
use crate::verdict::{CheckKind, ViolationKind};

pub(crate) const SET_FULL: ModelDefinition = ModelDefinition {
    name: SetFull::NAME,
    aliases: &["broadcast", "g-set"],
    description: "add (broadcast) and read, as in Jepsen and Maelstrom: reads may be stale, but no element is lost",
    functions: &["add", "broadcast", "write", "read"],
    recognizes: |usage| usage.functions.contains_key("broadcast"),
    read: |recorded, _| Ok(judged::<_, SetFull>(Set, recorded.typed::<Set>()?)),
};

struct SetFull;

/// What the history reveals about one set element. Operations are identified by index.
#[derive(Default)]
struct ElementFate {
    /// The element's first add operation that did not fail, falling back to a failed one.
    added: Option<usize>,
    /// The return time and index of the first operation that proves the element is present.
    known: Option<(u64, usize)>,
    /// The most recently invoked read that contains the element.
    last_shown: Option<usize>,
}

impl ElementFate {
    fn prove(&mut self, returned: Option<u64>, index: usize) {
        self.known = self.known.into_iter().chain(returned.map(|stamp| (stamp, index))).min();
    }
}

impl Rule<Set> for SetFull {
    const NAME: &'static str = CheckKind::SetFull.name();
    const UNOBSERVED: &'static str =
        "no read returned an element or began after an addition: nothing to check";

    fn evaluate(_: &Set, operations: &[ObjectOperation<'_, Set>]) -> RuleVerdict {
        let words = |index: usize| by(&Set, operations[index].1);
        let ids =
            |indices: &[usize]| -> Vec<OpId> { indices.iter().map(|index| operations[*index].0).collect() };
        let mut fates: IndexMap<&Value, ElementFate> = IndexMap::default();
        let has_failed = |index: usize| operations[index].1.completion == Completion::Fail;
        for (index, (_, operation)) in operations.iter().enumerate() {
            let SetAction::Add { element } = &operation.op.action else { continue };
            let fate = fates.entry(element).or_default();
            fate.added = fate.added.filter(|added| !has_failed(*added)).or(Some(index));
            fate.prove(operation.ret().and(operation.returned), index);
        }
        let mut last_read = None;
        for (read, (_, operation)) in operations.iter().enumerate() {
            let Some(SetRet::Elements(elements)) = operation.ret() else { continue };
            last_read = Some(read);
            for element in elements.iter() {
                let fate = fates.entry(element).or_default();
                let shows = || format!("{} shows {element}", words(read));
                let is_late = |added: usize| operation.precedes(operations[added].1);
                let (kind, message) = match fate.added {
                    None => (ViolationKind::Phantom, format!("{}, which no operation added", shows())),
                    Some(added) if has_failed(added) => {
                        (ViolationKind::Phantom, format!("{} although {} had failed", shows(), words(added)))
                    }
                    Some(added) if is_late(added) => (
                        ViolationKind::Phantom,
                        format!("{} although {} began only afterwards", shows(), words(added)),
                    ),
                    Some(_) if fate.last_shown.replace(read) == Some(read) => {
                        (ViolationKind::Duplicated, format!("{} more than once", shows()))
                    }
                    Some(_) => {
                        fate.prove(operation.returned, read);
                        continue;
                    }
                };
                return RuleVerdict::Broken(kind, message, ids(&[fate.added.unwrap_or(read), read]));
            }
        }
        let Some(last) = last_read else { return RuleVerdict::Unobserved };
        for (element, fate) in fates.iter().filter(|(_, fate)| fate.last_shown != last_read) {
            if let Some((_, proof)) = fate.known.filter(|(stamp, _)| *stamp < operations[last].1.invoked) {
                let message = format!(
                    "{element} is lost: the last read, {}, is missing it although {} had already finished",
                    words(last),
                    words(proof)
                );
                return RuleVerdict::Broken(ViolationKind::Lost, message, ids(&[proof, last]));
            }
        }
        let is_observed = fates.values().any(|fate| fate.last_shown == last_read);
        if is_observed { RuleVerdict::Holds } else { RuleVerdict::Unobserved }
    }
}
