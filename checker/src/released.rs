//! Compatibility aliases for public items that were renamed or moved. Squall itself does not use them.
//!
//! Each `in_NAME` module holds the aliases that module `NAME` re-exports as `#[doc(hidden)]`. The compiler can warn
//! about a deprecated type alias, but not about a re-export.

#![expect(missing_docs, reason = "each item is documented under today's name")]

pub(crate) mod in_certificate {
    pub use crate::verify::NotProven;
    pub use crate::verify::apply_reductions as left;
    pub use crate::{verify, verify_all};
}

pub(crate) mod in_exactly_once {
    pub use crate::exactly_once::AppendStatus as Status;
    #[deprecated(note = "renamed to `LedgerEntry`")]
    pub type Entry = crate::exactly_once::LedgerEntry;
    #[deprecated(note = "renamed to `PhantomElement`")]
    pub type Stranger = crate::exactly_once::PhantomElement;
}

#[cfg(feature = "formats")]
#[expect(deprecated, reason = "`parse` returns a deprecated type")]
pub(crate) mod in_format {
    use std::sync::Arc;

    use crate::format::{Format, FormatError, Limits, read};
    use crate::history::History;
    use crate::kv::{KvOp, KvRet};

    pub use crate::format::OutcomeInterpretation as OutcomeReading;

    #[deprecated(note = "use `Recording`")]
    #[derive(Clone, Debug)]
    pub struct Parsed {
        pub history: History<KvOp, KvRet>,
        pub format: Format,
        pub lines: Vec<u64>,
        pub fault_events: usize,
        pub log_messages: usize,
    }

    #[deprecated(note = "use `read` and `Recording::key_value`")]
    pub fn parse(
        name: &str,
        bytes: &[u8],
        format: Option<Format>,
        limits: Limits,
    ) -> Result<Parsed, FormatError> {
        let recording = read(name, bytes, format, limits)?;
        let history = Arc::unwrap_or_clone(recording.key_value()?);
        Ok(Parsed {
            lines: history.iter().map(|(id, _)| recording.line(id)).collect(),
            history,
            format: recording.format(),
            fault_events: recording.fault_events(),
            log_messages: recording.log_messages(),
        })
    }

    #[deprecated(note = "renamed to `FailureDetails`")]
    pub type Failure = crate::format::FailureDetails;
    #[deprecated(note = "renamed to `InvalidOperation`")]
    pub type Misread = crate::format::InvalidOperation;
    #[deprecated(note = "renamed to `EventPlace`")]
    pub type Place = crate::format::EventPlace;
    #[deprecated(note = "renamed to `Recording`")]
    pub type Recorded<'a> = crate::format::Recording<'a>;
}

#[cfg(feature = "formats")]
pub(crate) mod in_judge {
    use crate::judged_history::JudgedHistory;
    use crate::model::{JudgeOptions, ModelHistory};
    use crate::{Bounds, CheckOutcome, NotProven};

    pub use crate::judge::judge_recording as judge_recorded;
    pub use crate::verdict::merge_outcomes as merged;

    /// Keeps `Options::default()` and `history.verify(&outcome)` compiling in code written for the first release.
    ///
    /// The current `verify` also takes bounds, and methods cannot be overloaded. Method resolution finds an imported
    /// trait's method first, and only first-release code imports `Options`, so this is a trait rather than a type
    /// alias.
    #[deprecated(note = "use `JudgeOptions`, and give `verify` its bounds")]
    pub trait Options: Sized {
        fn default() -> Self
        where
            Self: Default,
        {
            Default::default()
        }

        fn verify<'a>(&self, outcome: &CheckOutcome) -> Result<(), NotProven>
        where
            Self: AsRef<dyn JudgedHistory + 'a>,
        {
            self.as_ref().verify(outcome, &Bounds::default())
        }
    }

    #[expect(deprecated, reason = "a part of the deprecated trait")]
    impl Options for JudgeOptions {}
    #[expect(deprecated, reason = "a part of the deprecated trait")]
    impl Options for ModelHistory<'_> {}

    #[deprecated(note = "renamed to `OperationCounts`")]
    pub type Operations = crate::judged_history::OperationCounts;
    #[deprecated(note = "renamed to `RecordingVerdict`")]
    pub type Judged<'a> = crate::judge::RecordingVerdict<'a>;
}

#[cfg(feature = "formats")]
pub(crate) mod in_model {
    pub use crate::judged_history::Verifier;
    #[deprecated(note = "renamed to `ModelDefinition`")]
    pub type Definition = crate::model::ModelDefinition;
    #[deprecated(note = "renamed to `TypedHistory`")]
    pub type Typed<S> = crate::judged_history::TypedHistory<S>;
    #[deprecated(note = "renamed to `UsedFunctions`")]
    pub type Usage<'r, 'a> = crate::model::UsedFunctions<'r, 'a>;
}

pub(crate) mod in_models {
    pub use crate::models::{
        ConservedTotal as Totals, QueueAction as ContainerAction, QueueRet as ContainerRet,
        RegisterStep as Step,
    };
    #[deprecated(note = "renamed to `Queue`")]
    pub type Container = crate::models::Queue;
    #[deprecated(note = "renamed to `KeyedAction`")]
    pub type Keyed<A> = crate::models::KeyedAction<A>;

    pub mod container {
        pub use crate::models::queue::{Discipline, QueueState as Contents};
        pub use crate::models::{QueueAction as ContainerAction, QueueRet as ContainerRet};
        #[deprecated(note = "renamed to `Queue`")]
        pub type Container = crate::models::Queue;
        #[deprecated(note = "renamed to `QueueOp`")]
        pub type ContainerOp = crate::models::queue::QueueOp;
    }
}

pub(crate) mod in_models_bank {
    pub use crate::models::ConservedTotal as Totals;
    #[deprecated(note = "renamed to `BankState`")]
    pub type Accounts = crate::models::bank::BankState;
}

pub(crate) mod in_models_multi_register {
    pub use crate::models::RegisterStep as Step;
}

pub(crate) mod in_root {
    pub use crate::{Effect as Help, MonitorVerdict as Direct};
    #[deprecated(note = "renamed to `Call`")]
    pub type Told<'o, S> = crate::Call<'o, S>;
}

pub(crate) mod in_spec {
    pub use crate::{Effect as Help, MonitorVerdict as Direct};
    #[deprecated(note = "renamed to `Call`")]
    pub type Told<'o, S> = crate::Call<'o, S>;
}

pub(crate) mod in_transactions {
    use crate::transactions::IsolationLevel;

    #[deprecated(note = "give `check` the level itself")]
    #[derive(Clone, Copy, Debug, Default)]
    pub struct Options {
        pub level: IsolationLevel,
    }

    #[expect(deprecated, reason = "a part of the deprecated type")]
    impl From<&Options> for IsolationLevel {
        fn from(options: &Options) -> Self {
            options.level
        }
    }

    pub use crate::transactions::{
        CycleScope as Tier, IsolationLevel as Level, LevelStatus as Standing,
        TransactionHistoryError as Unfit,
    };
    #[deprecated(note = "renamed to `IsolationOutcome`")]
    pub type Judgement = crate::transactions::IsolationOutcome;
    #[deprecated(note = "renamed to `LevelStatuses`")]
    pub type Levels = crate::transactions::LevelStatuses;
}

pub(crate) mod in_transactions_verify {
    pub use crate::transactions::verify::InvalidProof as Refuted;
}

pub(crate) mod in_verdict {
    pub use crate::Check;
    #[deprecated(note = "renamed to `PartitionOutcome`")]
    pub type Partition = crate::verdict::PartitionOutcome;
}

pub(crate) mod in_verify {
    pub use crate::verify::apply_reductions as left;
}

/// Deprecated aliases for renamed methods.
mod methods {
    use crate::exactly_once::{AppendStatus, Ledger, LedgerEntry, PhantomElement};
    use crate::kv::{KvOp, KvRet};
    use crate::models::Queue;
    use crate::models::multi_register::{MultiRegister, MultiRegisterOp};
    use crate::search::{Search, Techniques};
    use crate::transactions::{Anomaly, IsolationLevel, LevelStatus, LevelStatuses};
    use crate::{Bounds, Cycle, History, Operation, Spec};

    #[doc(hidden)]
    impl Cycle {
        #[deprecated(note = "use `is_cycle_of`")]
        pub fn holds<O, R>(&self, history: &History<O, R>) -> bool {
            self.is_cycle_of(history)
        }
    }

    #[doc(hidden)]
    impl Anomaly {
        #[deprecated(note = "use `forbidden_by`")]
        pub fn breaks(self, level: IsolationLevel) -> bool {
            self.forbidden_by().iter().any(|weakest| level.implies(*weakest))
        }
    }

    #[doc(hidden)]
    impl LevelStatuses {
        #[deprecated(note = "use `status`")]
        pub fn of(&self, level: IsolationLevel) -> LevelStatus {
            self.status(level)
        }
    }

    #[doc(hidden)]
    impl Ledger {
        #[deprecated(note = "use `new`")]
        pub fn of(history: &History<KvOp, KvRet>) -> Self {
            Self::new(history)
        }

        #[deprecated(note = "use `with_status`")]
        pub fn with(&self, status: AppendStatus) -> impl Iterator<Item = &LedgerEntry> {
            self.with_status(status)
        }

        #[deprecated(note = "use `phantoms`")]
        pub fn strangers(&self) -> &[PhantomElement] {
            self.phantoms()
        }

        #[deprecated(note = "use `skipped_keys`")]
        pub fn unclear(&self) -> &[String] {
            self.skipped_keys()
        }
    }

    #[doc(hidden)]
    impl<S: Spec> Search<'_, S> {
        #[deprecated(note = "use `with_techniques`")]
        pub fn with(self, techniques: Techniques) -> Self {
            self.with_techniques(techniques)
        }

        #[deprecated(note = "use `longest_legal_order`")]
        pub fn longest_legal(
            &mut self,
            operations: &[&Operation<S::Op, S::Ret>],
            bounds: &Bounds<'_>,
        ) -> Option<Vec<(u32, String)>> {
            self.longest_legal_order(operations, bounds)
        }
    }

    #[doc(hidden)]
    impl MultiRegister {
        #[deprecated(note = "use `from_history`")]
        pub fn of<R>(history: &History<MultiRegisterOp, R>) -> Self {
            Self::from_history(history)
        }
    }

    #[doc(hidden)]
    impl Queue {
        #[deprecated(note = "use `fifo`")]
        #[expect(clippy::self_named_constructors, reason = "its released name")]
        pub fn queue() -> Self {
            Self::fifo()
        }

        #[deprecated(note = "use `lifo`")]
        pub fn stack() -> Self {
            Self::lifo()
        }

        #[deprecated(note = "use `unordered`")]
        pub fn bag() -> Self {
            Self::unordered()
        }
    }
}

/// Deprecated aliases for renamed items related to recorded histories.
#[cfg(feature = "formats")]
mod methods_of_recordings {
    use crate::format::{Ending, Format, InvalidOperation, RawOperation, Recording};
    use crate::judged_history::OperationCounts;
    use crate::model::{Model, UsedFunctions};
    use crate::{Completion, History, OpId, Operation, Value};

    #[doc(hidden)]
    #[expect(non_upper_case_globals, reason = "they stand for the variants of an enum")]
    impl Format {
        #[deprecated(note = "use `JSON_LINES`")]
        pub const JsonLines: Self = Self::JSON_LINES;
        #[deprecated(note = "use `JEPSEN_EDN`")]
        pub const JepsenEdn: Self = Self::JEPSEN_EDN;
        #[deprecated(note = "use `JEPSEN_LOG`")]
        pub const JepsenLog: Self = Self::JEPSEN_LOG;
        #[deprecated(note = "use `COMPACT_TSV`")]
        pub const CompactTsv: Self = Self::COMPACT_TSV;
    }

    #[doc(hidden)]
    impl<'r, 'a> UsedFunctions<'r, 'a> {
        #[deprecated(note = "use `new`")]
        pub fn of(recording: &'r Recording<'a>) -> Self {
            Self::new(recording)
        }

        #[deprecated(note = "use `first_unsupported`")]
        pub fn foreign(&self, model: Model) -> Option<OpId> {
            self.first_unsupported(model)
        }

        #[deprecated(note = "use `detect_model`")]
        pub fn guess(&self) -> Option<Model> {
            self.detect_model()
        }
    }

    #[doc(hidden)]
    impl OperationCounts {
        #[deprecated(note = "collect the endings of the operations")]
        pub fn of<O, R>(history: &History<O, R>) -> Self {
            let ending = |operation: &Operation<O, R>| match operation.completion {
                Completion::Ok(_) => Ending::Ok,
                Completion::Fail => Ending::Fail,
                Completion::Info => Ending::Info,
            };
            history.operations().iter().map(ending).collect()
        }
    }

    #[doc(hidden)]
    impl RawOperation {
        #[deprecated(note = "use `input`")]
        pub fn asked(&self) -> Result<&Value, InvalidOperation> {
            self.input()
        }

        #[deprecated(note = "use `output`")]
        pub fn told(&self) -> Result<&Value, InvalidOperation> {
            self.output()
        }
    }

    #[doc(hidden)]
    impl InvalidOperation {
        #[deprecated(note = "use `invocation`")]
        pub fn asked(message: impl Into<String>) -> Self {
            Self::invocation(message)
        }

        #[deprecated(note = "use `completion`")]
        pub fn told(message: impl Into<String>) -> Self {
            Self::completion(message)
        }
    }
}
