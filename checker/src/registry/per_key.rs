//! The model of a history whose keys hold different kinds of objects, such as a counter beside a list.
//!
//! Linearizability is local, so each model checks its own keys. Its recording has a failed operation on a spare key in the
//! place of every other one, so that all operations keep their ids.

use std::sync::Arc;

use crate::certificate::{Certificate, Proof, Reduction};
use crate::format::{Ending, FormatError, InvalidOperation, RawOperation, Recording};
use crate::hash::IndexMap;
use crate::history::{OpId, op_id};
use crate::judged_history::JudgedHistory;
use crate::model::{JudgeOptions, Model, ModelDefinition, ModelHistory, UsedFunctions};
use crate::models::kv::likely_initial::{LikelyInitial, likely_initial};
use crate::render::Lane;
use crate::value::Value;
use crate::verdict::{Bounds, CheckOutcome, LINEARIZABLE, LegalStep, PartitionOutcome, Verdict, Violation};
use crate::verify::NotProven;

pub(super) const PER_KEY: ModelDefinition = ModelDefinition {
    name: "per-key",
    aliases: &[],
    description: "each key is a register, list, counter, set, queue, stack or lock of its own, as its operations show",
    functions: &[],
    recognizes: |_| false,
    read,
};

/// The models in which each key is an independent object.
const LOCAL: [&str; 9] =
    ["register", "cas-register", "append", "kv", "counter", "set", "queue", "stack", "mutex"];
/// The key of the operations that stand in for those of other models.
const SPARE_KEY: &str = "\0";

/// Returns true if each key has a model, and they are not all the same.
pub(super) fn is_mixed(recording: &Recording<'_>) -> bool {
    models(recording).is_ok_and(|models| models.values().any(|model| *model != models[0]))
}

/// Returns the model of each key, or an operation whose key has none.
fn models(recording: &Recording<'_>) -> Result<IndexMap<Arc<str>, Model>, OpId> {
    let mut keys: IndexMap<Arc<str>, Vec<OpId>> = IndexMap::default();
    for (id, raw) in (0..).map(op_id).zip(recording.operations()) {
        keys.entry(raw.key.clone().ok_or(id)?).or_default().push(id);
    }
    let model_of = |(key, ids): (Arc<str>, Vec<OpId>)| {
        let own = recording.with_operations(ids.iter().map(|id| recording.operation(*id).into_owned()));
        let used = UsedFunctions::new(&own);
        // A counter to which nothing is added has only reads.
        let is_zero = |raw: &RawOperation| raw.ending != Ending::Ok || raw.output == Some(Value::Int(0));
        if used.functions.keys().all(|name| &**name == "read") && own.operations().all(|raw| is_zero(&raw)) {
            return Ok((key, Model::COUNTER));
        }
        // The updates of a key that is never read may fit several models, and pass under each.
        let is_local = |model: &Model| LOCAL.contains(&model.name());
        let is_unread = !used.functions.contains_key("read");
        let fitting = || {
            Model::all()
                .iter()
                .copied()
                .filter(is_local)
                .find(|model| is_unread && used.first_unsupported(*model).is_none())
        };
        let model = used.common_model().filter(is_local).or_else(fitting);
        Ok((key, model.ok_or(ids[0])?))
    };
    keys.into_iter().map(model_of).collect()
}

fn read<'a>(recording: &Recording<'a>, options: &JudgeOptions) -> Result<ModelHistory<'a>, FormatError> {
    let message = "the operations on this key fit no model; give each kind of object keys of its own";
    let models =
        models(recording).map_err(|id| recording.invalid(id, &InvalidOperation::invocation(message)))?;
    let mut kinds: IndexMap<&str, Model> = IndexMap::default();
    let parts_of_keys =
        models.into_iter().map(|(key, model)| (key, kinds.insert_full(model.name(), model).0));
    let parts_of_keys: IndexMap<Arc<str>, usize> = parts_of_keys.collect();
    let part_of = |raw: &RawOperation| parts_of_keys[raw.key.as_ref().expect("each operation has a key")];
    let parts_of_operations: Vec<usize> = recording.operations().map(|raw| part_of(&raw)).collect();
    let mut parts = Vec::new();
    for (part, model) in kinds.into_values().enumerate() {
        let own = recording.operations().filter(|raw| part_of(raw) == part);
        let sample = own.min_by_key(|raw| &*raw.function == "cas").expect("a model has a key").into_owned();
        let mut masked = recording.clone();
        masked.change_operations(&mut |raw| {
            let is_other = part_of(raw) != part;
            if is_other {
                (raw.function, raw.key) = (Arc::clone(&sample.function), Some(SPARE_KEY.into()));
                (raw.input, raw.output) = (sample.input.clone(), Some(Value::Nil));
                (raw.ending, raw.failure, raw.completed) = (Ending::Fail, None, Some(raw.invoked));
            }
            is_other
        });
        let mut options = options.clone();
        match &mut options.initial {
            Some(initial) if model == Model::APPEND => initial.common = Value::Nil,
            None if model.may_guess_initial_values() => ensure_absent_at_first(&masked)?,
            _ => {}
        }
        parts.push((model.0.read)(&masked, &options)?);
    }
    Ok(Arc::new(MixedHistory { parts, parts_of_keys, parts_of_operations }))
}

/// Returns an error if the first reads of registers suggest an initial value.
fn ensure_absent_at_first(registers: &Recording<'_>) -> Result<(), FormatError> {
    let Some(LikelyInitial { value, is_assumed: true }) = likely_initial(registers) else { return Ok(()) };
    let message = format!(
        "nothing has written {value}, so the registers may have held it at first; add --initial={value} or --initial=nil"
    );
    Err(registers.invalid(OpId(0), &InvalidOperation::invocation(message)))
}

#[derive(Debug)]
struct MixedHistory<'a> {
    /// One history for each model.
    parts: Vec<ModelHistory<'a>>,
    parts_of_keys: IndexMap<Arc<str>, usize>,
    parts_of_operations: Vec<usize>,
}

impl MixedHistory<'_> {
    fn part(&self, id: OpId) -> &dyn JudgedHistory {
        &*self.parts[self.parts_of_operations[id.index()]]
    }
}

impl JudgedHistory for MixedHistory<'_> {
    fn len(&self) -> usize {
        self.parts_of_operations.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let (violations, partitions) = (Vec::new(), Vec::new());
        let mut all = CheckOutcome {
            check: LINEARIZABLE.into(),
            verdict: Verdict::Valid,
            violations,
            reason: None,
            partitions,
        };
        for outcome in self.parts.iter().map(|part| part.check(bounds)) {
            all.verdict = all.verdict.max(outcome.verdict);
            all.violations.extend(outcome.violations);
            all.partitions
                .extend(outcome.partitions.into_iter().filter(|partition| partition.key != SPARE_KEY));
            all.reason =
                [all.reason, outcome.reason].into_iter().flatten().reduce(|one, other| one + "; " + &other);
        }
        all
    }

    fn describe(&self, id: OpId) -> String {
        self.part(id).describe(id)
    }

    fn ending(&self, id: OpId) -> Ending {
        self.part(id).ending(id)
    }

    fn lane(&self, id: OpId) -> Lane {
        self.part(id).lane(id)
    }

    fn legal_prefix(&self, violation: &Violation, bounds: &Bounds<'_>) -> Vec<LegalStep> {
        let part = self.parts_of_keys.get(violation.key.as_deref().unwrap_or_default());
        part.map(|part| self.parts[*part].legal_prefix(violation, bounds)).unwrap_or_default()
    }

    fn reduced_size(&self, key: &str, reductions: &[Reduction]) -> Option<usize> {
        self.parts[*self.parts_of_keys.get(key)?].reduced_size(key, reductions)
    }

    fn verify(&self, outcome: &CheckOutcome, bounds: &Bounds<'_>) -> Result<(), NotProven> {
        let mut proven = Verdict::Valid;
        for (part, history) in self.parts.iter().enumerate() {
            let is_own =
                |partition: &&PartitionOutcome| self.parts_of_keys.get(&*partition.key) == Some(&part);
            let mut partitions: Vec<_> = outcome.partitions.iter().filter(is_own).cloned().collect();
            let operations = self.parts_of_operations.iter().filter(|other| **other != part).count();
            if operations > 0 {
                let certificate =
                    Some(Certificate { partition: SPARE_KEY.into(), proof: Proof::Order(Vec::new()) });
                partitions.push(PartitionOutcome {
                    key: SPARE_KEY.into(),
                    operations,
                    verdict: Verdict::Valid,
                    certificate,
                });
            }
            let verdict =
                partitions.iter().map(|partition| partition.verdict).max().unwrap_or(Verdict::Valid);
            let own = CheckOutcome {
                check: outcome.check.clone(),
                verdict,
                violations: Vec::new(),
                reason: None,
                partitions,
            };
            history.verify(&own, bounds)?;
            proven = proven.max(verdict);
        }
        let is_proven =
            proven == outcome.verdict || (proven, outcome.verdict) == (Verdict::Valid, Verdict::Vacuous);
        if is_proven { Ok(()) } else { Err(NotProven::Whole(outcome.verdict)) }
    }
}
