//! Parses requests and responses from etcd's robustness tests (`operations.json`, in the format used since 2023).
//!
//! Unknown fields are rejected, because they might change the meaning of a request.

use std::ops::Bound;
use std::sync::Arc;

use serde::Deserialize;
use serde::de::{DeserializeOwned, IgnoredAny};

use super::facts::{Branch, Condition, Fact, ShownKey, ShownRange};
use super::{EtcdRequest, EtcdResponse};
use crate::format::{InvalidOperation, RawOperation};
use crate::history::Completion;
use crate::value::Value;

/// Declares structs for the report's JSON objects. Every field is optional.
macro_rules! objects {
    ($($name:ident { $($(#[$attribute:meta])* $field:ident: $type:ty),* $(,)? })+) => {
        $(#[derive(Default, Deserialize)]
        #[serde(default, deny_unknown_fields, rename_all = "PascalCase")]
        struct $name { $($(#[$attribute])* $field: $type),* })+
    };
}

objects! {
    Request {
        #[serde(rename = "Type")] kind: String,
        range: Option<Range>,
        txn: Option<Transaction>,
        lease_grant: Option<Lease>,
        lease_revoke: Option<Lease>,
        compact: Option<Compaction>,
        #[serde(rename = "Defragment")] _defragment: IgnoredAny,
    }
    Range { start: Arc<str>, end: Arc<str>, limit: usize, keys_only: bool, revision: i64 }
    Lease { #[serde(rename = "LeaseID")] id: i64 }
    Compaction { revision: i64 }
    Transaction {
        conditions: Option<Vec<Comparison>>,
        operations_on_success: Option<Vec<TransactionStep>>,
        operations_on_failure: Option<Vec<TransactionStep>>,
    }
    Comparison { key: Arc<str>, expected_revision: i64, expected_version: i64 }
    TransactionStep { #[serde(rename = "Type")] kind: StepKind, range: Range, put: Put, delete: Delete }
    Put { key: Arc<str>, value: ValueOrHash, #[serde(rename = "LeaseID")] lease: i64 }
    Delete { key: Arc<str> }
    ValueOrHash { value: Arc<str>, hash: u32 }
    Response {
        range: Option<StepResult>,
        txn: Option<TransactionResult>,
        client_error: String,
        revision: i64,
        partial_response: bool,
        persisted: bool,
        #[serde(rename = "PersistedRevision")] _persisted_revision: IgnoredAny,
        #[serde(rename = "Error")] _error: IgnoredAny,
        #[serde(rename = "LeaseGrant")] _lease_grant: IgnoredAny,
        #[serde(rename = "LeaseRevoke")] _lease_revoke: IgnoredAny,
        #[serde(rename = "Defragment")] _defragment: IgnoredAny,
        #[serde(rename = "Compact")] _compact: IgnoredAny,
        #[serde(rename = "member-id", alias = "MemberID")] _member: IgnoredAny,
    }
    TransactionResult { failure: bool, results: Option<Vec<StepResult>> }
    StepResult { #[serde(rename = "KVs")] keys: Option<Vec<KeyValue>>, count: usize, deleted: u64 }
    KeyValue { key: Arc<str>, value: ValueOrHash, mod_revision: i64, version: i64 }
}

#[derive(Clone, Copy, Default, Deserialize)]
enum StepKind {
    #[default]
    #[serde(rename = "range-operation")]
    Range,
    #[serde(rename = "put-operation")]
    Put,
    #[serde(rename = "delete-operation")]
    Delete,
}

impl ValueOrHash {
    /// Reports replace values of at least this many bytes with their FNV-1a hash, except in transaction puts.
    const HASHED_BYTES: usize = 20;

    fn text(&self) -> Arc<str> {
        let hash = |bytes: &[u8]| {
            bytes.iter().fold(0x811c_9dc5_u32, |hash, it| (hash ^ u32::from(*it)).wrapping_mul(0x0100_0193))
        };
        // The placeholder string for a hash is too long to collide with an unhashed value.
        match (self.hash, self.value.len() < Self::HASHED_BYTES) {
            (0, true) => Arc::clone(&self.value),
            (0, false) => format!("a value with the hash {}", hash(self.value.as_bytes())).into(),
            (hash, _) => format!("a value with the hash {hash}").into(),
        }
    }
}

impl Range {
    /// Converts a range response to a `Fact`. Returns `None` if no store could produce the response.
    fn fact(&self, result: &StepResult) -> Option<Fact> {
        let end = match &*self.end {
            "" => Bound::Included(Arc::clone(&self.start)),
            "\0" => Bound::Unbounded,
            _ => Bound::Excluded(Arc::clone(&self.start).max(Arc::clone(&self.end))),
        };
        let shown = result.keys.iter().flatten().map(|it| ShownKey {
            key: Arc::clone(&it.key),
            value: (!self.keys_only).then(|| it.value.text()),
            revision: it.mod_revision,
            version: (it.version != 0).then_some(it.version),
        });
        let range =
            ShownRange { start: Arc::clone(&self.start), end, shown: shown.collect(), count: result.count };
        let expected = if self.limit == 0 { range.count } else { range.count.min(self.limit) };
        let is_inside = |it: &ShownKey| std::ops::RangeBounds::<str>::contains(&range.bounds(), &*it.key);
        let is_possible = range.shown.len() == expected
            && range.shown.iter().all(is_inside)
            && range.shown.is_sorted_by(|one, other| one.key < other.key);
        is_possible.then_some(Fact::Range(range))
    }

    fn words(&self, result: Option<&StepResult>) -> String {
        let mut words = match &*self.end {
            "" => format!("get {:?}", self.start),
            end => format!("range {:?}..{end:?}", self.start),
        };
        if self.revision > 0 {
            words += &format!(" at revision {}", self.revision);
        }
        let Some(result) = result else { return words };
        let entry = |it: &KeyValue| {
            let key = if self.end.is_empty() { String::new() } else { format!("{:?}: ", it.key) };
            let version = if it.version == 0 { String::new() } else { format!(" (version {})", it.version) };
            format!("{key}{:?} of revision {}{version}", it.value.text(), it.mod_revision)
        };
        let entries: Vec<String> = result.keys.iter().flatten().map(entry).collect();
        let count =
            if entries.len() == result.count { String::new() } else { format!(" of {} keys", result.count) };
        format!("{words} -> [{}]{count}", entries.join(", "))
    }
}

impl TransactionStep {
    /// Converts this step to a `Fact`. Returns `None` for a range without a result, or for an impossible result.
    fn fact(&self, result: Option<&StepResult>) -> Option<Fact> {
        match self.kind {
            StepKind::Range => self.range.fact(result?),
            StepKind::Put => Some(Fact::Put {
                key: Arc::clone(&self.put.key),
                value: Some(self.put.value.text()),
                lease: self.put.lease,
            }),
            StepKind::Delete if result.is_some_and(|result| result.deleted > 1) => None,
            StepKind::Delete => Some(Fact::Delete {
                key: Arc::clone(&self.delete.key),
                existed: result.map(|result| result.deleted == 1),
            }),
        }
    }

    fn words(&self, result: Option<&StepResult>) -> String {
        let Put { key, value, lease } = &self.put;
        match (self.kind, result) {
            (StepKind::Range, _) => self.range.words(result),
            (StepKind::Put, _) if *lease == 0 => format!("put {key:?} {:?}", value.text()),
            (StepKind::Put, _) => format!("put {key:?} {:?} with lease {lease}", value.text()),
            (StepKind::Delete, None) => format!("delete {:?}", self.delete.key),
            (StepKind::Delete, Some(result)) => {
                format!("delete {:?} -> {} deleted", self.delete.key, result.deleted)
            }
        }
    }
}

impl Transaction {
    /// Returns the guards and steps of the success branch, or of the failure branch if `has_failed`.
    fn branch(&self, has_failed: bool) -> (Vec<Fact>, &[TransactionStep]) {
        let condition = |it: &Comparison| Condition {
            key: Arc::clone(&it.key),
            revision: it.expected_revision,
            version: it.expected_version,
        };
        let conditions = self.conditions.iter().flatten().map(condition);
        let (guards, steps) = match has_failed {
            false => (conditions.map(Fact::Holds).collect(), &self.operations_on_success),
            true => (vec![Fact::Fails(conditions.collect())], &self.operations_on_failure),
        };
        (guards, steps.as_deref().unwrap_or_default())
    }

    fn writing_branches(&self) -> Vec<Branch> {
        let branches = [false, true].map(|has_failed| {
            let (guards, steps) = self.branch(has_failed);
            Branch { guards, writes: steps.iter().filter_map(|step| step.fact(None)).collect() }
        });
        branches.into_iter().filter(|branch| !branch.writes.is_empty()).collect()
    }

    fn facts(&self, result: &TransactionResult) -> Option<Vec<Fact>> {
        let (guards, steps) = self.branch(result.failure);
        let results =
            Some(result.results.as_deref().unwrap_or_default()).filter(|it| it.len() == steps.len())?;
        guards
            .into_iter()
            .map(Some)
            .chain(steps.iter().zip(results).map(|(step, it)| step.fact(Some(it))))
            .collect()
    }

    fn words(&self, result: Option<&TransactionResult>) -> String {
        let has_failed = result.is_some_and(|result| result.failure);
        let results = result.and_then(|result| result.results.as_deref()).unwrap_or_default();
        let steps =
            self.branch(has_failed).1.iter().enumerate().map(|(at, step)| step.words(results.get(at)));
        let steps = steps.collect::<Vec<_>>().join(", ");
        let condition = |it: &Comparison| match it.expected_version {
            1.. => format!("{:?} has version {}", it.key, it.expected_version),
            _ => format!("{:?} has revision {}", it.key, it.expected_revision),
        };
        match self.conditions.iter().flatten().map(condition).collect::<Vec<_>>().join(" and ") {
            conditions if conditions.is_empty() => steps,
            conditions if has_failed => format!("not ({conditions}): {steps}"),
            conditions => format!("if {conditions}: {steps}"),
        }
    }
}

fn parse<T: DeserializeOwned>(text: &Value) -> Result<T, String> {
    let Value::Text(text) = text else {
        return Err("expected JSON from an etcd robustness test report".to_owned());
    };
    serde_json::from_str(text).map_err(|error| {
        let error = error.to_string();
        let cause = error
            .split(", expected")
            .next()
            .and_then(|cause| cause.split(" at line ").next())
            .unwrap_or(&error);
        format!("the etcd model cannot read this: {cause}; a model program can check it (--model-command)")
    })
}

/// Converts a recorded request and its response.
pub(super) fn read(raw: &RawOperation) -> Result<(EtcdRequest, Completion<EtcdResponse>), InvalidOperation> {
    let request: Request = parse(raw.input()?).map_err(InvalidOperation::invocation)?;
    let completion =
        raw.completed(|| parse::<Response>(raw.output()?).map_err(InvalidOperation::completion))?;
    let response = if let Completion::Ok(response) = &completion { Some(response) } else { None };
    let mut op = EtcdRequest { words: String::new(), branches: Vec::new(), grants: 0, compacts: None };
    let (mut stale, mut facts) = (None, Some(Vec::new()));
    match (request.kind.as_str(), &request) {
        ("range", Request { range: Some(range), .. }) => {
            let result = response.and_then(|response| response.range.as_ref());
            (op.words, stale) = (range.words(result), (range.revision > 0).then_some(range.revision));
            facts = result.and_then(|result| range.fact(result)).map(|fact| vec![fact]);
        }
        ("txn", Request { txn: Some(transaction), .. }) => {
            let result = response.and_then(|response| response.txn.as_ref());
            (op.words, facts) =
                (transaction.words(result), result.and_then(|result| transaction.facts(result)));
            op.branches = if response.is_none() { transaction.writing_branches() } else { Vec::new() };
        }
        ("leaseGrant", Request { lease_grant: Some(Lease { id }), .. }) => {
            (op.words, op.grants, facts) = (format!("grant lease {id}"), *id, Some(vec![Fact::Grant(*id)]));
        }
        ("leaseRevoke", Request { lease_revoke: Some(Lease { id }), .. }) => {
            (op.words, facts) = (format!("revoke lease {id}"), Some(vec![Fact::Revoke(*id)]));
            op.branches = vec![Branch { guards: Vec::new(), writes: vec![Fact::Expire(*id)] }];
        }
        ("compact", Request { compact: Some(Compaction { revision }), .. }) => {
            (op.words, op.compacts) = (format!("compact {revision}"), Some(*revision));
        }
        ("defragment", _) => op.words = "defragment".to_owned(),
        (kind, _) => {
            return Err(InvalidOperation::invocation(format!(
                "the etcd model has no request `{kind}` with these fields"
            )));
        }
    }
    let Some(response) = response else { return Ok((op, raw.completed(|| Ok(EtcdResponse::Done))?)) };
    let (error, revision) = (response.client_error.as_str(), response.revision);
    let ret = match request.kind.as_str() {
        "compact" if error.contains("has been compacted") => EtcdResponse::AlreadyCompacted,
        "compact" if error.contains("future revision") => EtcdResponse::FutureRevision,
        _ if !error.is_empty() || response.partial_response || response.persisted => {
            let message =
                "the etcd model does not support partial responses, or client errors outside of compactions";
            return Err(InvalidOperation::completion(message));
        }
        "compact" | "defragment" => EtcdResponse::Done,
        _ => {
            op.words += &format!(" (revision {revision})");
            facts.map_or(EtcdResponse::Mismatched, |facts| EtcdResponse::Executed { revision, stale, facts })
        }
    };
    if !error.is_empty() {
        op.words += &format!(" -> {error:?}");
    }
    Ok((op, Completion::Ok(ret)))
}
