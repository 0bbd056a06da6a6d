//! Squall's own checks and violation kinds, and their names in results.
//!
//! A [`Violation`] stores both as strings, because users define their own. Only this file interprets those strings.

use super::Violation;

/// Defines an enum from a table of variants and their names.
macro_rules! named_enum {
    ($(#[$attribute:meta])* $type:ident { $($variant:ident $name:literal,)* }) => {
        $(#[$attribute])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum $type {
            $(#[doc = concat!("`", $name, "`")] $variant,)*
        }

        impl $type {
            /// Returns the name in results. It is part of the JSON output, so it never changes.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the variant with this name, if there is one.
            pub fn named(name: &str) -> Option<Self> {
                match name {
                    $($name => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

named_enum! {
    /// One of Squall's own checks.
    CheckKind {
        // Checks of a history.
        Agreement "agreement",
        Application "application",
        Bank "bank",
        CausalReverse "causal-reverse",
        Commands "commands",
        CommittedOffsets "committed-offsets",
        Convergence "convergence",
        CounterBounds "counter-bounds",
        Delivery "delivery",
        Durable "durable",
        EventualCounter "eventual-counter",
        ExactlyOnce "exactly-once",
        FinalSet "final-set",
        Lease "lease",
        Linearizable "linearizable",
        Log "log",
        LongFork "long-fork",
        Protocol "protocol",
        Requests "requests",
        Sequential "sequential",
        SetFull "set-full",
        TotalQueue "total-queue",
        Transactions "transactions",
        Watch "watch",

        // Checks of a running system.
        Availability "availability",
        Health "health",
        LogRule "log-rule",
        Monitor "monitor",
        Panic "panic",
        Recovery "recovery",
        Scenario "scenario",
        Settled "settled",
        Start "start",
        Suspicion "suspicion",
    }
}

named_enum! {
    /// A kind of violation. Isolation anomalies have their own enum, `Anomaly`. Invariants, panic locations and
    /// user-defined kinds have only a name.
    ViolationKind {
        // Anomalies in histories of several models.
        Duplicated "duplicated",
        FalseMismatch "false-mismatch",
        Forked "forked",
        Lost "lost",
        LostUpdate "lost-update",
        NotLinearizable "not-linearizable",
        NotSequential "not-sequential",
        Phantom "phantom",
        Reordered "reordered",
        Stale "stale",

        // Anomalies of a single model.
        Compacted "compacted",
        DoubleGrant "double-grant",
        FalseEmpty "false-empty",
        G1c "G1c",
        LongFork "long-fork",
        NegativeBalance "negative-balance",
        NilBalance "nil-balance",
        NoSnapshotOrder "no-snapshot-order",
        NoSnapshotOrderProcess "no-snapshot-order-process",
        NoSnapshotOrderRealtime "no-snapshot-order-realtime",
        NotHeld "not-held",
        OutOfOrder "out-of-order",
        PrecommittedRead "precommitted-read",
        ProcessedTwice "processed-twice",
        Skipped "skipped",
        TooHigh "too-high",
        TooLow "too-low",
        Torn "torn",
        Unseen "unseen",
        WentBack "went-back",
        WrongAccounts "wrong-accounts",
        WrongResponse "wrong-response",
        WrongTotal "wrong-total",

        // Violated guarantees of a workload.
        BeyondCommit "beyond-commit",
        Diverged "diverged",
        EventOutOfOrder "event-out-of-order",
        LeaseCutShort "lease-cut-short",
        Malformed "malformed",
        MissedEvent "missed-event",
        Redelivered "redelivered",
        RevisionFell "revision-fell",
        TokenFell "token-fell",
        Unavailable "unavailable",

        // Failures of a whole run.
        Error "error",
        Hang "hang",
        Invalid "invalid",
        ReplicasDiffer "replicas-differ",
        Unhealthy "unhealthy",

        // Failures of a program.
        Answer "answer",
        Assertion "assertion",
        ClientOutput "client-output",
        Command "command",
        CommandTimeout "command-timeout",
        Destination "destination",
        Exit "exit",
        FirstCommand "first-command",
        Init "init",
        Output "output",
        Source "source",
        Start "start",
        Storm "storm",
        Stuck "stuck",
    }
}

impl Violation {
    /// Creates a violation of one of Squall's own checks, without witness operations.
    pub fn of(check: CheckKind, kind: ViolationKind, message: impl Into<String>) -> Self {
        Self::new(check.name(), kind.name(), message)
    }

    /// Returns true if the violation is of this kind.
    pub fn is(&self, kind: ViolationKind) -> bool {
        self.kind == kind.name()
    }

    /// Returns true if this check found the violation.
    pub fn is_from(&self, check: CheckKind) -> bool {
        self.check == check.name()
    }

    /// Returns the name of the property that is violated. That is the name of the check, except that the exactly-once
    /// check also finds stale reads and other anomalies in which every append took effect once.
    pub fn property(&self) -> &str {
        let is_miscounted = self.is(ViolationKind::Lost) || self.is(ViolationKind::Duplicated);
        if self.is_from(CheckKind::ExactlyOnce) && !is_miscounted {
            CheckKind::Linearizable.name()
        } else {
            &self.check
        }
    }

    /// Returns true if an operation took effect more than once. For a kind outside the table, such as a user's
    /// `charged-twice`, the name is the only evidence.
    pub fn is_duplicate(&self) -> bool {
        match ViolationKind::named(&self.kind) {
            Some(kind) => matches!(kind, ViolationKind::Duplicated | ViolationKind::ProcessedTwice),
            None => self.kind.contains("duplicate") || self.kind.contains("twice"),
        }
    }

    /// Returns true if the kind says no more than the name of the check, as with `not-linearizable`.
    pub fn kind_repeats_check(&self) -> bool {
        self.kind.strip_prefix("not-").unwrap_or(&self.kind) == self.check
    }

    /// Formats the kind for a sentence: `wrong total`. Adya's anomalies, such as G-single, keep their names.
    pub fn kind_as_phrase(&self) -> String {
        if self.kind.starts_with('G') { self.kind.clone() } else { self.kind.replace('-', " ") }
    }

    /// Formats the kind for a title: `WRONG TOTAL`.
    pub(crate) fn kind_as_title(&self) -> String {
        self.kind.to_uppercase().replace('-', " ")
    }
}
