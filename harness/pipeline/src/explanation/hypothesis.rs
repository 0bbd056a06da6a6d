//! The result of a rule. The sentences, the group and the next step of a failure all derive from it.

use serde::{Deserialize, Serialize};
use squall_engine::nemesis::FaultId;

use super::statement::Statement;
use super::step::Step;

/// The kind of a hypothesis. Its name groups failures, and `--known` files list it.
#[derive(Clone, Debug, Default, PartialEq, Eq, strum::IntoStaticStr, strum::EnumString)]
#[strum(serialize_all = "kebab-case")]
pub(super) enum Kind {
    /// The failure is named after its violation.
    #[default]
    #[strum(serialize = "")]
    Unnamed,
    MissedWrite,
    StaleRead,
    StaleReadBeforeReplication,
    DivergedReplica,
    LostWrite,
    AcknowledgedByOldLeader,
    AcknowledgedBeforeReplication,
    EffectReportedAsFailure,
    Duplicated,
    DoubledMessage,
    AcknowledgedWithoutWrite,
    AcknowledgedBeforeSync,
    AcknowledgedWithoutSync,
    AcknowledgedAfterFailedSync,
    ReadAfterFailedSync,
    DirectoryNotSynced,
    KeptInMemory,
    CrashAfterStall,
    Race,
    Exit,
    RepeatedMessage,
    AnswerOfAnotherRequest,
    RequestNumberReused,
    RepeatedAsNewRequest,
    /// A protocol's invariant, by its name.
    #[strum(default)]
    Invariant(String),
}

impl Kind {
    pub(super) fn name(&self) -> &str {
        if let Self::Invariant(name) = self { name } else { <&str>::from(self) }
    }

    /// Returns true if the cause is confined to one machine, so that log lines add nothing to its explanation.
    pub(super) fn is_local(&self) -> bool {
        matches!(
            self,
            Self::AcknowledgedWithoutWrite
                | Self::AcknowledgedBeforeSync
                | Self::AcknowledgedWithoutSync
                | Self::AcknowledgedAfterFailedSync
                | Self::ReadAfterFailedSync
                | Self::DirectoryNotSynced
                | Self::KeptInMemory
                | Self::CrashAfterStall
                | Self::Race
        )
    }
}

/// Returns the broader names that include a cause. Earlier releases reported its failures under these.
pub fn broader_names(name: &str) -> Vec<&'static str> {
    let broader: &[Kind] = match name.parse().unwrap_or_default() {
        Kind::StaleReadBeforeReplication | Kind::AcknowledgedByOldLeader => {
            &[Kind::AcknowledgedBeforeReplication, Kind::MissedWrite]
        }
        Kind::StaleRead
        | Kind::DivergedReplica
        | Kind::LostWrite
        | Kind::AcknowledgedBeforeReplication
        | Kind::AcknowledgedWithoutWrite => &[Kind::MissedWrite],
        Kind::ReadAfterFailedSync => &[Kind::AcknowledgedAfterFailedSync],
        Kind::AcknowledgedBeforeSync => &[Kind::AcknowledgedWithoutSync],
        _ => &[],
    };
    broader.iter().map(Into::into).collect()
}

/// Returns the name that includes all names between which only the timing of a run decides.
pub fn name_of_mistake(name: &str) -> &str {
    match name.parse().unwrap_or_default() {
        Kind::StaleReadBeforeReplication => Kind::AcknowledgedBeforeReplication.into(),
        Kind::AcknowledgedBeforeSync => Kind::AcknowledgedWithoutSync.into(),
        _ => name,
    }
}

/// Returns true if a name only says what clients saw, so that many bugs share it.
pub fn is_symptom(name: &str) -> bool {
    matches!(
        name.parse().unwrap_or_default(),
        Kind::MissedWrite | Kind::StaleRead | Kind::DivergedReplica | Kind::LostWrite | Kind::Invariant(_)
    )
}

/// The part of a system at which a hypothesis points. It tells two bugs of one kind apart, and determines the remedy.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Culprit {
    /// A power loss discarded changes to this file or directory, which the server could have synced.
    Unsynced(String),
    /// A power loss discarded changes to this file after its fsync had failed.
    FailedSync(String),
    /// A power loss cut a write to this file short. No fsync prevents that.
    InterruptedWrite(String),
    /// A server exited.
    Exit {
        /// Its own message and its status.
        signature: String,
        /// A part of each line of the signature, one per line. A shrunk run must still quote them all.
        quotation: String,
    },
    /// Other words that tell the failure from those with the same name.
    #[serde(alias = "exit-message")]
    Message(String),
}

/// The underlying causes that are compatible with a hypothesis, and so deserve counterfactual runs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Suspects {
    /// The node misbehaved, whichever fault gave it the opportunity.
    None,
    /// The loss of the write from a file, which the hypothesis already describes.
    LostWrite,
    /// The loss of other data, such as a vote.
    LostData,
    #[default]
    All,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Hypothesis {
    pub(super) kind: Kind,
    pub(super) culprit: Option<Culprit>,
    /// The responsible server or client, such as `n2` or `client 5`, or an empty string.
    pub(super) party: String,
    /// The time of the damage.
    pub(super) at_us: u64,
    pub(super) sentences: Vec<Statement>,
    /// Events that no sentence mentions, but that the rule considers relevant, the most important first.
    pub(super) details: Vec<Step>,
    pub(super) suspects: Suspects,
    /// True if the sentences name a mistake, and do not only describe the wrong result.
    pub(super) is_conclusive: bool,
}

impl Hypothesis {
    pub(super) fn new(kind: Kind, (party, at_us): (&str, u64), sentence: Statement) -> Self {
        Self { kind, sentences: vec![sentence], is_conclusive: true, ..Self::unexplained(party, at_us) }
    }

    /// Returns a hypothesis that only says where and when the failure showed.
    pub(super) fn unexplained(party: &str, at_us: u64) -> Self {
        Self { party: party.into(), at_us, ..Self::default() }
    }

    pub(super) fn suspecting(self, suspects: Suspects) -> Self {
        Self { suspects, ..self }
    }

    pub(super) fn inconclusive(self) -> Self {
        Self { is_conclusive: false, ..self }
    }

    pub(super) fn with_details(mut self, steps: impl IntoIterator<Item = Step>) -> Self {
        self.details.extend(steps);
        self
    }
}

/// The part of a verified hypothesis from which a soak derives the group and the next step.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Conclusion {
    pub culprit: Option<Culprit>,
    /// The faults that began before the damage.
    pub faults: Vec<FaultId>,
    /// True if all of them began before any operation had succeeded.
    pub is_during_boot: bool,
    /// True if the plan also fails when power losses discard nothing.
    pub fails_without_loss: bool,
}

impl Conclusion {
    /// The name of the file in a failure's directory.
    pub const FILE: &str = "conclusion.json";
}
