//! The operations and ids that a failed assertion or test command concerns.

use std::collections::BTreeSet;

use serde_json::Value;
use squall_checker::{CheckKind, Violation};

use super::path::{Id, Path};
use super::{RecordedOperation, RecordedRun};

/// The maximum number of ids to follow, and the size up to which all operations of a run are shown.
const IDS_MAX: usize = 2;
const OPERATIONS_MAX: usize = 8;
/// A shorter result could occur by chance, so it is not taken for an id.
const ID_CHARS_MIN: usize = 8;

pub(crate) struct FailedAssertion<'a> {
    pub(crate) run: &'a RecordedRun<'a>,
    /// True if a test command has failed, rather than an assertion.
    pub(crate) is_command: bool,
    /// The call in which the assertion failed.
    pub(crate) check: &'a RecordedOperation,
    /// The history indexes of the operations to show.
    pub(crate) operations: Vec<usize>,
    pub(crate) ids: Vec<Id>,
}

impl<'a> FailedAssertion<'a> {
    /// Follows the ids in the assertion's message. If it has none, a short run is shown in full.
    pub(crate) fn new(run: &'a RecordedRun<'a>, violation: &Violation) -> Option<Self> {
        let is_command = violation.is_from(CheckKind::Commands);
        if !is_command && !violation.is_from(CheckKind::Application) {
            return None;
        }
        let index = violation.operations.last()?.index();
        let check = run.operations.get(index)?;
        let function = |one: &RecordedOperation| &run.outcome.lines[one.invocation].f;
        let is_retry = |one| run.is_after_faults(one) && function(one) == function(check);
        let earlier = run.operations.iter().enumerate().filter(|(other, one)| {
            *other != index && Some(one.invoked_us) <= check.ended_us && !is_retry(one)
        });
        let mut shown: Vec<_> = earlier.map(|(other, one)| (other, ids_of(run, one))).collect();
        let planned = |(other, _): &&(usize, _)| !run.is_after_faults(&run.operations[*other]);
        let is_short = shown.iter().filter(planned).count() <= OPERATIONS_MAX;

        let mut ids: Vec<_> = shown.iter().flat_map(|(_, ids)| ids.clone()).collect();
        ids.retain(|id| id.is_in(&violation.message));
        ids.extend(ids_of(run, check));
        let has_own_ids = !ids.is_empty();
        if !has_own_ids && is_short {
            ids.extend(shown.iter().filter(planned).flat_map(|(_, ids)| ids.clone()));
        }
        let mut seen = BTreeSet::new();
        ids.retain(|id| seen.insert(id.clone()));
        ids.truncate(IDS_MAX);
        shown.retain(|one| {
            let has_succeeded = run.operations[one.0].success.is_some();
            one.1.iter().any(|id| ids.contains(id))
                || is_short && (planned(&one) || !has_own_ids && has_succeeded)
        });
        Some(Self {
            run,
            is_command,
            check,
            operations: shown.into_iter().map(|(other, _)| other).collect(),
            ids,
        })
    }

    /// Returns the history indexes of the operations that have one of the traced ids.
    pub(crate) fn operations_with_ids(&self) -> Vec<usize> {
        self.operations.iter().copied().filter(|index| self.has_id(&self.run.operations[*index])).collect()
    }

    pub(crate) fn has_id(&self, operation: &RecordedOperation) -> bool {
        ids_of(self.run, operation).iter().any(|id| self.ids.contains(id))
    }

    pub(crate) fn failed_us(&self) -> u64 {
        self.check.ended_us.unwrap_or(self.check.invoked_us)
    }

    pub(crate) fn shown(&self) -> impl Iterator<Item = &'a RecordedOperation> {
        self.operations.iter().map(|index| &self.run.operations[*index])
    }

    pub(crate) fn paths(&self) -> Vec<Path<'a>> {
        self.ids.iter().map(|id| Path::new(self.run, id.clone(), (0, self.failed_us()), &[])).collect()
    }
}

/// Returns the ids among an operation's arguments and in its result.
pub(crate) fn ids_of(run: &RecordedRun<'_>, operation: &RecordedOperation) -> Vec<Id> {
    let lines = &run.outcome.lines;
    let fields = |at: usize| lines[at].value.as_object().into_iter().flat_map(|fields| fields.values());
    let result = operation.success.into_iter().flat_map(|at| fields(at).chain([&lines[at].value]));
    fields(operation.invocation).chain(result).filter_map(as_id).collect()
}

fn as_id(value: &Value) -> Option<Id> {
    let id = Id::new(value.as_str().map(str::to_owned).or_else(|| Some(value.as_u64()?.to_string()))?);
    // Words, sentences and timestamps are not ids.
    let is_token = id.text.chars().any(|letter| letter.is_ascii_digit())
        && id.text.chars().all(|letter| letter.is_ascii_graphic() && letter != ':');
    (id.number.is_some() || is_token && id.text.len() >= ID_CHARS_MIN).then_some(id)
}
