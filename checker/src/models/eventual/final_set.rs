//! Jepsen's `set` check: the last read must contain every acknowledged element, and none that no operation tried to add.
//!
//! ```text
//! add 1      read -> {7}      read -> {1}      valid: only the last read counts
//! add 1      read -> {1}      read -> {}       lost
//! ```

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::hash::HashSet;
use crate::model::ModelDefinition;
use crate::models::{Set, SetAction, SetRet};
use crate::phrases::by;
use crate::value::Value;
use crate::verdict::{CheckKind, ViolationKind};

pub(crate) const FINAL_SET: ModelDefinition = ModelDefinition {
    name: FinalSet::NAME,
    aliases: &[],
    description: "add and read, as in Jepsen's set checker: only the last read counts",
    functions: super::SET_FULL.functions,
    recognizes: |_| false,
    read: |recorded, _| Ok(judged::<_, FinalSet>(Set, recorded.typed::<Set>()?)),
};

struct FinalSet;

impl Rule<Set> for FinalSet {
    const NAME: &'static str = CheckKind::FinalSet.name();
    const UNOBSERVED: &'static str = "no read completed after an addition: nothing to check";

    fn evaluate(_: &Set, operations: &[ObjectOperation<'_, Set>]) -> RuleVerdict {
        let reads = operations.iter().filter_map(|(id, operation)| match operation.ret() {
            Some(SetRet::Elements(elements)) => Some((*id, *operation, elements)),
            _ => None,
        });
        let Some((read_id, read, elements)) = reads.max_by_key(|(_, read, _)| read.returned) else {
            return RuleVerdict::Unobserved;
        };
        let shown: HashSet<&Value> = elements.iter().collect();
        let mut attempted = HashSet::default();
        for (id, addition) in operations {
            let SetAction::Add { element } = &addition.op.action else { continue };
            attempted.insert(element);
            if addition.ret().is_some() && addition.precedes(read) && !shown.contains(element) {
                let message = format!(
                    "{element} is lost: the last read, {}, is missing it although {} had already finished",
                    by(&Set, read),
                    by(&Set, addition)
                );
                return RuleVerdict::Broken(ViolationKind::Lost, message, vec![*id, read_id]);
            }
        }
        match elements.iter().find(|element| !attempted.contains(element)) {
            Some(element) => {
                let message = format!("{} shows {element}, which no operation added", by(&Set, read));
                RuleVerdict::Broken(ViolationKind::Phantom, message, vec![read_id])
            }
            None if elements.is_empty() => RuleVerdict::Unobserved,
            None => RuleVerdict::Holds,
        }
    }
}
