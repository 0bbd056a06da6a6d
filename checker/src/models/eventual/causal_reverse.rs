//! Jepsen's `causal-reverse` check: a read that shows a write must show every write that finished before that one began.
//!
//! ```text
//! write 1      write 2      read -> {1}      valid: the read is only stale
//! write 1      write 2      read -> {2}      reordered
//! ```

use super::{ObjectOperation, Rule, RuleVerdict, judged};
use crate::hash::{HashMap, HashSet};
use crate::model::ModelDefinition;
use crate::models::{Set, SetAction, SetRet};
use crate::phrases::by;
use crate::sort::SharedSort;
use crate::value::Value;
use crate::verdict::{CheckKind, ViolationKind};

pub(crate) const CAUSAL_REVERSE: ModelDefinition = ModelDefinition {
    name: CausalReverse::NAME,
    aliases: &[],
    description: "write and read, as in Jepsen: reads may be stale, but show no write without the earlier ones",
    functions: super::SET_FULL.functions,
    recognizes: |_| false,
    read: |recorded, _| Ok(judged::<_, CausalReverse>(Set, recorded.typed::<Set>()?)),
};

struct CausalReverse;

impl Rule<Set> for CausalReverse {
    const NAME: &'static str = CheckKind::CausalReverse.name();
    const UNOBSERVED: &'static str = "no read returned an element: nothing to check";

    fn evaluate(_: &Set, operations: &[ObjectOperation<'_, Set>]) -> RuleVerdict {
        let words = |index: usize| by(&Set, operations[index].1);
        let (mut first_writes, mut acknowledged) = (HashMap::default(), Vec::new());
        for (index, (_, operation)) in operations.iter().enumerate() {
            let SetAction::Add { element } = &operation.op.action else { continue };
            first_writes.entry(element).or_insert(index);
            acknowledged.extend(operation.ret().map(|_| (index, element)));
        }
        acknowledged.sort_shared_by_key(|(index, _)| operations[*index].1.returned);
        let mut verdict = RuleVerdict::Unobserved;
        for (read, (read_id, operation)) in operations.iter().enumerate() {
            let Some(SetRet::Elements(elements)) = operation.ret() else { continue };
            if let Some(element) = elements.iter().find(|element| !first_writes.contains_key(element)) {
                let message = format!("{} shows {element}, which no operation added", words(read));
                return RuleVerdict::Broken(ViolationKind::Phantom, message, vec![*read_id]);
            }
            let Some(latest) = elements.iter().map(|element| first_writes[element]).max() else { continue };
            let shown: HashSet<&Value> = elements.iter().collect();
            let mut earlier = acknowledged
                .iter()
                .take_while(|(index, _)| operations[*index].1.precedes(operations[latest].1));
            if let Some((missed, element)) = earlier.find(|(_, element)| !shown.contains(element)) {
                let message = format!(
                    "{} is missing {element} although it shows {}, which began after {} had finished",
                    words(read),
                    words(latest),
                    words(*missed)
                );
                let witness = vec![operations[*missed].0, operations[latest].0, *read_id];
                return RuleVerdict::Broken(ViolationKind::Reordered, message, witness);
            }
            verdict = RuleVerdict::Holds;
        }
        verdict
    }
}
