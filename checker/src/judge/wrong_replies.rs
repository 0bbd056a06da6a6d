//! Detects replies that do not match their requests. Under any model, such a reply is a bug in the system under test.
//!
//! ```text
//! invoke   txn [[r x nil] [w y 1]]
//! ok       txn [[r x 3]]              the system replied to only one of two steps
//! ```
//!
//! If most writes return something other than the written value, that is a recording convention rather than a
//! violation.

use crate::certificate::{Certificate, Proof, ProvenAnomaly};
use crate::format::{
    Ending, FormatError, InvalidOperation, RawOperation, Recording, Signature, key_of, step_parts,
};
use crate::history::{OpId, op_id};
use crate::judged_history::JudgedHistory;
use crate::phrases::{brief, by_process};
use crate::render::Lane;
use crate::value::Value;
use crate::verdict::{Bounds, CheckKind, CheckOutcome, PartitionOutcome, Verdict, Violation, ViolationKind};
use crate::verify::NotProven;

/// The check name and the violation kind.
const NAMES: (&str, &str) = (CheckKind::Protocol.name(), ViolationKind::Malformed.name());
/// The maximum number of mismatched replies to report.
const VIOLATIONS_MAX: usize = 16;

/// A history with replies that do not match their requests.
#[derive(Debug)]
pub(super) struct WrongReplies {
    operations: Vec<RawOperation>,
    /// The operations with a mismatched reply, each with a description. Never empty.
    wrong: Vec<(OpId, String)>,
}

impl WrongReplies {
    /// Returns the replies whose key differs from their request's, if any.
    pub(super) fn for_other_keys(recording: &Recording<'_>) -> Option<Self> {
        let others = &recording.notes.other_keys;
        let operations: Vec<RawOperation> =
            recording.table().filter(|_| !others.is_empty())?.iter().collect();
        let wrong = operations.iter().enumerate().filter_map(|(index, raw)| {
            let at = others.binary_search_by_key(&raw.completion?.offset, |(offset, _)| *offset).ok()?;
            Some((op_id(index), others[at].1.clone()))
        });
        let wrong = wrong.collect();
        Some(Self { operations, wrong })
    }

    /// Returns the mismatched replies if the first one is what caused the model's read `error`.
    pub(super) fn behind(recording: &Recording<'_>, error: &FormatError) -> Option<Self> {
        let operations: Vec<RawOperation> = recording.table()?.iter().collect();
        let completed = || operations.iter().enumerate().filter(|(_, raw)| raw.ending == Ending::Ok);
        let (_, first) = completed().find(|(_, raw)| is_wrong(raw))?;
        let alike = || completed().filter(|(_, raw)| raw.function == first.function);
        let wrong: Vec<(OpId, String)> = alike()
            .filter(|(_, raw)| is_wrong(raw))
            .map(|(index, raw)| (op_id(index), sentence(raw)))
            .collect();
        let repeating = alike().filter(|(_, raw)| raw.output == raw.input).count();
        let has_steps =
            first.output.as_ref().and_then(steps).is_some() && first.input.as_ref().and_then(steps).is_some();
        let is_exception =
            has_steps || wrong.len() <= repeating || (wrong.len() == 1 && alike().count() != 2);
        let place = recording.invalid(wrong[0].0, &InvalidOperation::completion(""));
        let is_cause = (place.line, place.column) == (error.line, error.column);
        (is_exception && is_cause).then_some(Self { operations, wrong })
    }

    fn certificate(id: OpId) -> Certificate {
        let anomaly =
            ProvenAnomaly { kind: NAMES.1.to_owned(), key: None, transactions: vec![id], edges: Vec::new() };
        Certificate { partition: String::new(), proof: Proof::Anomaly(anomaly) }
    }
}

/// Returns the steps of a transaction, each with its function, its key and its value.
fn steps(value: &Value) -> Option<Vec<(&str, &Value, &Value)>> {
    let Value::List(items) = value else { return None };
    items
        .iter()
        .map(|step| step_parts(step).filter(|(function, ..)| ["r", "w", "append"].contains(function)))
        .collect()
}

/// Returns true if a completion does not echo its invocation's steps, keys and written values.
fn is_wrong(raw: &RawOperation) -> bool {
    let (Some(request), Some(reply)) = (&raw.input, &raw.output) else { return false };
    let Some(asked) = steps(request).filter(|asked| !asked.is_empty()) else {
        let stores = matches!(Signature::from_name(&raw.function), Signature::Store | Signature::Cas);
        // A reply such as `[value version]` echoes the request and adds information.
        let repeats = reply == request || reply.as_list().is_some_and(|items| items.contains(request));
        return (stores || &*raw.function == "add") && *reply != Value::Nil && !repeats;
    };
    let is_answer = |(asked, answered): (&(&str, &Value, &Value), &(&str, &Value, &Value))| {
        asked.0 == answered.0
            && key_of(asked.1) == key_of(answered.1)
            && (asked.0 == "r" || asked.2 == answered.2)
    };
    match steps(reply) {
        Some(answered) => asked.len() != answered.len() || !asked.iter().zip(&answered).all(is_answer),
        None => *reply != Value::Nil || asked.iter().any(|(function, ..)| *function == "r"),
    }
}

fn sentence(raw: &RawOperation) -> String {
    let (request, reply) =
        (by_process(&raw.to_string(), raw.process), raw.output.clone().unwrap_or_default());
    format!("{request} got the reply {}, which does not match the request", brief(&reply.to_string()))
}

impl JudgedHistory for WrongReplies {
    fn len(&self) -> usize {
        self.operations.len()
    }

    fn check(&self, bounds: &Bounds<'_>) -> CheckOutcome {
        let violations = self.wrong.iter().take(VIOLATIONS_MAX).map(|(id, sentence)| Violation {
            operations: vec![*id],
            ..Violation::new(NAMES.0, NAMES.1, sentence)
        });
        let (verdict, certificate) =
            (Verdict::Invalid, bounds.certificates.then(|| Self::certificate(self.wrong[0].0)));
        CheckOutcome {
            check: NAMES.0.to_owned(),
            verdict,
            violations: violations.collect(),
            reason: None,
            partitions: vec![PartitionOutcome {
                key: String::new(),
                operations: self.len(),
                verdict,
                certificate,
            }],
        }
    }

    fn describe(&self, id: OpId) -> String {
        let raw = &self.operations[id.index()];
        match raw.output.as_ref().filter(|_| raw.ending == Ending::Ok) {
            Some(reply) => format!("{raw} -> {reply}"),
            None => raw.to_string(),
        }
    }

    fn ending(&self, id: OpId) -> Ending {
        self.operations[id.index()].ending
    }

    fn lane(&self, id: OpId) -> Lane {
        let RawOperation { process, invoked, completed, ending, .. } = self.operations[id.index()];
        let returned = if ending == Ending::Info { None } else { completed };
        Lane { id, process, words: self.describe(id), invoked, returned, failed: ending == Ending::Fail }
    }

    /// Verifies that the certificate identifies an operation whose request and reply alone show the violation.
    fn verify(&self, outcome: &CheckOutcome, _: &Bounds<'_>) -> Result<(), NotProven> {
        let Some(certificate) = outcome.partitions.first().and_then(|part| part.certificate.as_ref()) else {
            return Err(NotProven::NoCertificates("the outcome names no reply"));
        };
        let is_proof = self.wrong.iter().any(|(id, _)| Self::certificate(*id) == *certificate);
        if is_proof && outcome.verdict == Verdict::Invalid {
            Ok(())
        } else {
            Err(NotProven::Whole(outcome.verdict))
        }
    }
}
