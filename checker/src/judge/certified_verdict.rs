//! The file that `squall check --certificate` writes: a history's verdict and the certificates that prove it.
//!
//! `CERTIFICATES.md` describes every field, so that other programs can verify the file too.

use serde::{Deserialize, Serialize};

use super::{JudgeError, JudgeOptions, LikelyInitial, Model, RecordingVerdict, interpret};
use crate::certificate::{Certificate, Proof};
use crate::format::{Columns, Format, Recording, UnknownName};
use crate::isolation::ConsistencyLevel;
use crate::kv::InitialValues;
use crate::model::FailedCas;
use crate::verdict::{Bounds, CheckOutcome, PartitionOutcome, Verdict};
use crate::verify::NotProven;

/// The certificate file format version.
const SCHEMA: u32 = 1;

/// A verdict on a recorded history, with its certificates.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CertifiedVerdict {
    schema: u32,
    /// The name of the history. Informational only.
    pub history: String,
    format: String,
    /// The `--map` column mappings, if any.
    #[serde(default, skip_serializing_if = "Columns::is_empty")]
    columns: Columns,
    model: String,
    failed_cas: FailedCas,
    level: ConsistencyLevel,
    /// The initial register values, whether specified or inferred.
    #[serde(default, skip_serializing_if = "InitialValues::is_absent")]
    initial: InitialValues,
    /// The verdict on the whole history.
    pub verdict: Verdict,
    certificates: Vec<Certificate>,
}

impl CertifiedVerdict {
    /// Builds the certified verdict for a recording checked with `options` and with
    /// [`Bounds::certificates`](crate::Bounds) enabled.
    pub fn new(recording: &Recording<'_>, options: &JudgeOptions, judged: &RecordingVerdict<'_>) -> Self {
        let assumed = match &judged.initial {
            Some(LikelyInitial { value, is_assumed: true }) => value.clone().into(),
            _ => InitialValues::ABSENT,
        };
        let certificates = judged.outcome.partitions.iter().filter_map(|part| part.certificate.clone());
        Self {
            schema: SCHEMA,
            history: recording.name().to_owned(),
            format: recording.format().name().to_owned(),
            columns: recording.columns_without_ambiguous_fields(),
            model: judged.model.name().to_owned(),
            failed_cas: options.failed_cas,
            level: options.level.into(),
            initial: options.initial.clone().or_else(|| recording.initial()).unwrap_or(assumed),
            verdict: judged.outcome.verdict,
            certificates: certificates.collect(),
        }
    }

    /// Sets the consistency level, for a verdict from [`judge_at_level`](super::judge_at_level).
    #[must_use]
    pub fn at_level(self, level: ConsistencyLevel) -> Self {
        Self { level, ..self }
    }

    /// Returns the consistency level that was checked.
    pub fn level(&self) -> ConsistencyLevel {
        self.level
    }

    /// Returns the column mappings used to read the history.
    pub fn columns(&self) -> &Columns {
        &self.columns
    }

    /// Returns the history's format and the model it was checked against.
    ///
    /// # Errors
    /// Returns an error if this version does not recognize the schema, the format or the model.
    pub fn format_and_model(&self) -> Result<(Format, Model), UnknownName> {
        if self.schema != SCHEMA {
            return Err(UnknownName::new("schema", &self.schema.to_string(), &["1"]));
        }
        Ok((self.format.parse()?, self.model.parse()?))
    }

    /// Returns the options that reproduce this verdict at [`Self::level`].
    pub fn options(&self, model: Model) -> JudgeOptions {
        JudgeOptions {
            model: Some(model),
            failed_cas: self.failed_cas,
            level: self.level.base(),
            initial: Some(self.initial.clone()),
            ..JudgeOptions::default()
        }
    }

    /// Verifies, within `bounds`, that the certificates prove the verdict for a recording. Does not rerun the check.
    ///
    /// # Errors
    /// The outer error means that `model` cannot read the recording. The inner error says why the verdict is not
    /// proven.
    pub fn verify(
        &self,
        recording: &Recording<'_>,
        model: Model,
        bounds: &Bounds<'_>,
    ) -> Result<Result<(), NotProven>, JudgeError> {
        let options = self.options(model);
        let history = interpret(&super::with_set_flags(recording, &options), &options, self.level)?.history;
        let is_empty = |certificate: &Certificate| certificate.proof == Proof::Order(Vec::new());
        let is_vacuous = history.count().ok == 0 || self.certificates.iter().all(is_empty);
        let partition = |certificate: &Certificate| PartitionOutcome {
            key: certificate.partition.clone(),
            operations: 0,
            verdict: match certificate.proof {
                Proof::Order(_) => Verdict::Valid,
                Proof::Reductions(_) | Proof::Anomaly(_) | Proof::Refutation(_) => Verdict::Invalid,
            },
            certificate: Some(certificate.clone()),
        };
        let outcome = CheckOutcome {
            check: String::new(),
            verdict: self.verdict,
            violations: Vec::new(),
            reason: None,
            partitions: self.certificates.iter().map(partition).collect(),
        };
        Ok(match self.verdict {
            Verdict::Unknown => Err(NotProven::NoCertificates("the verdict is unknown")),
            Verdict::Valid if is_vacuous => Err(NotProven::Whole(self.verdict)),
            _ => history.verify(&outcome, bounds),
        })
    }
}
