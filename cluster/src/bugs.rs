//! The catalogue of planted bugs that can be enabled in the built-in cluster. The harness must find every one.
//!
//! Each [`Bug`] is a single `if` at the place where a programmer would make that mistake. The enabled bugs are part of
//! a node's configuration, not its state. Ids starting with B come from a general bug catalogue, and ids starting with
//! C are specific to this cluster. Three ids are unused because they do not apply here: B25 (a leader re-proposes old
//! entries under its own ballot), B44 (group membership never changes) and B52 (nothing waits for a lock).

use serde::{Deserialize, Serialize};
pub use squall_model::protocols::Mode;

/// The part of the system that a bug breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Layer {
    /// Client requests, retries and sessions.
    Rpc,
    /// Ballots, votes and elections.
    Paxos,
    /// The replicated log and the application of its entries.
    Log,
    /// Log compaction and snapshots.
    Snapshot,
    /// Reads that bypass the log.
    Reads,
    /// On-disk records and crash recovery.
    Storage,
    /// View changes and primary-backup replication.
    Views,
    /// Shard configurations and shard migration between groups.
    Sharding,
    /// Two-phase commit between groups.
    Transactions,
}

macro_rules! catalogue {
    ($($variant:ident $id:literal $name:literal $layer:ident [$($mode:ident)*] $summary:literal;)*) => {
        /// A planted bug that can be enabled in the built-in cluster.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
        #[serde(rename_all = "kebab-case")]
        pub enum Bug {
            $(#[doc = $summary] $variant,)*
        }

        impl Bug {
            /// All bugs, in catalogue order.
            pub const ALL: &[Bug] = &[$(Bug::$variant,)*];

            /// Returns the id of the bug in the catalogue, such as `B01`.
            pub fn id(self) -> &'static str {
                match self { $(Self::$variant => $id,)* }
            }

            /// Returns the name of the bug on the command line, such as `no-deduplication`.
            pub fn name(self) -> &'static str {
                match self { $(Self::$variant => $name,)* }
            }

            /// Returns the part of the system that the bug breaks.
            pub fn layer(self) -> Layer {
                match self { $(Self::$variant => Layer::$layer,)* }
            }

            /// Returns the modes in which the bug has an effect.
            pub fn modes(self) -> &'static [Mode] {
                match self { $(Self::$variant => &[$(Mode::$mode,)*],)* }
            }

            /// Returns a one-line description of the mistake.
            pub fn summary(self) -> &'static str {
                match self { $(Self::$variant => $summary,)* }
            }
        }
    };
}

catalogue! {
    NoDeduplication "B01" "no-deduplication" Rpc [Single Paxos PrimaryBackup] "a retried request is executed again";
    CurrentReply "B02" "current-reply" Rpc [Single Paxos PrimaryBackup] "a retry is answered from the current state, not with the stored reply";
    LateReply "B03" "late-reply" Rpc [Single Paxos PrimaryBackup] "a late reply to an old request is mistaken for the reply to the outstanding one";
    SequenceReused "B04" "sequence-reused" Rpc [Single Paxos PrimaryBackup] "a reconnecting client restarts its sequence numbers at 1 under its old id";
    SessionsEvicted "B05" "sessions-evicted" Rpc [Single Paxos PrimaryBackup] "the session table keeps only the last few sessions";
    TimeoutIsFailure "B06" "timeout-is-failure" Rpc [Single Paxos PrimaryBackup] "a client that times out reports that the operation had no effect";
    RetryWithNewSequence "C01" "retry-with-new-sequence" Rpc [Single Paxos PrimaryBackup] "a retry gets a new sequence number";
    DeduplicationBeforeLog "C02" "deduplication-before-log" Rpc [Paxos] "retries are recognised when they arrive, not when they are applied";
    RejectionCached "C03" "rejection-cached" Rpc [Paxos] "a rejection is stored in the session like a reply";
    PromiseNotPersisted "B13" "promise-not-persisted" Paxos [Paxos] "a promise is not persisted, so a restart loses it";
    AcceptedBeforeSync "B14" "accepted-before-sync" Paxos [Single Paxos] "an accepted entry is acknowledged immediately, but persisted with a later batch";
    AcceptBelowPromise "B15" "accept-below-promise" Paxos [Paxos] "a proposal below the promise is accepted";
    AnyValueAdopted "B16" "any-value-adopted" Paxos [Paxos] "phase 1 adopts the first value it receives, not the one with the highest ballot";
    PeerCountedTwice "B17" "peer-counted-twice" Paxos [Paxos] "duplicate votes from the same peer count towards a quorum";
    AcceptedAcrossBallots "B18" "accepted-across-ballots" Paxos [Paxos] "votes from different ballots count towards the same quorum";
    CommitHintAnyBallot "B19" "commit-hint-any-ballot" Paxos [Paxos] "a leader's commit is applied to slots accepted in another ballot";
    LocalReads "B20" "local-reads" Paxos [Paxos] "a leader reads from its own state without asking the other servers";
    DuelingLeaders "B22" "dueling-leaders" Paxos [Paxos] "a preempted server immediately starts a new election, and followers vote even if their leader is alive";
    QuorumOfHalf "C04" "quorum-of-half" Paxos [Paxos] "a quorum is n / 2, not n / 2 + 1";
    NoopBelowCommit "C05" "noop-below-commit" Paxos [Paxos] "a new leader proposes in slots that a peer reported as chosen";
    PromiseBeforeSync "C06" "promise-before-sync" Paxos [Paxos] "a promise is sent immediately, but persisted with a later batch";
    OwnBallotNotPersisted "C07" "own-ballot-not-persisted" Paxos [Paxos] "a candidate does not persist its own ballot, and reuses it after a restart";
    OwnVoteNotPersisted "C08" "own-vote-not-persisted" Paxos [Paxos] "a leader counts its own vote without persisting it";
    RepeatedPrepareRefused "C09" "repeated-prepare-refused" Paxos [Paxos] "an acceptor rejects a retransmitted prepare for the ballot it promised, so a lost promise is never resent";
    LeaderNeverStepsDown "C10" "leader-never-steps-down" Paxos [Paxos] "a leader that receives nothing keeps the others from electing a new one";
    AppliedAcrossHole "B23" "applied-across-hole" Log [Paxos] "chosen slots are applied although an earlier one is missing";
    HoleNotFilled "B24" "hole-not-filled" Log [Paxos] "a new leader does not fill the holes that its predecessor left in the log";
    ReproposalDropped "B27" "reproposal-dropped" Log [Paxos] "a new leader does not re-propose its own entries from an earlier ballot";
    HashOrderApply "B28" "hash-order-apply" Log [Paxos] "a batch is applied in hash map iteration order, which differs between processes";
    ReplyBySlot "B29" "reply-by-slot" Log [Paxos] "the client waiting on a slot gets the reply, even if a different request was chosen for that slot";
    ReplyBeforeCommit "C11" "reply-before-commit" Log [Paxos] "a write is acknowledged as soon as the leader itself accepted it";
    CutAtAccepted "B26" "cut-at-accepted" Snapshot [Paxos] "compaction truncates the log up to the last accepted slot, not the last applied slot";
    SnapshotWithoutSessions "B30" "snapshot-without-sessions" Snapshot [Paxos] "a snapshot contains the data but omits the client sessions";
    SnapshotBeforeApply "B31" "snapshot-before-apply" Snapshot [Paxos] "a snapshot is labelled with the slot that is about to be applied";
    OldSnapshotInstalled "B32" "old-snapshot-installed" Snapshot [Paxos] "a snapshot is installed over newer state";
    CompactionInTwoSteps "B33" "compaction-in-two-steps" Snapshot [Paxos] "the log is truncated in one write, and the snapshot is persisted in the next";
    InstallResetsPromise "C12" "install-resets-promise" Snapshot [Paxos] "installing a snapshot resets the replica's promised ballot";
    InstallDropsAccepted "C13" "install-drops-accepted" Snapshot [Paxos] "installing a snapshot discards all accepted entries, including those after the snapshot";
    SnapshotAckedBeforeSync "C14" "snapshot-acked-before-sync" Snapshot [Paxos] "installing a snapshot truncates the log immediately, but persists the snapshot with a later batch";
    LeaseByPeerClock "B21" "lease-by-peer-clock" Reads [Paxos] "a lease is measured from a timestamp taken on the peer's clock";
    LeaseFromAnswer "C15" "lease-from-answer" Reads [Paxos] "a lease starts when the heartbeat reply arrives, not when the heartbeat was sent";
    ReadUnrecovered "C16" "read-unrecovered" Reads [Paxos] "a new leader serves reads before it has recovered all acknowledged writes";
    ReadByAnyAnswer "C17" "read-by-any-answer" Reads [Paxos] "a read is confirmed by replies to heartbeats that were sent before it arrived";
    LastRecordDropped "B34" "last-record-dropped" Storage [Single Paxos] "recovery mistakes the last record for a torn write and drops it";
    ChecksumUnchecked "B35" "checksum-unchecked" Storage [Single Paxos] "a corrupt record is accepted as valid data";
    WipedReplicaVotes "B36" "wiped-replica-votes" Storage [Single Paxos] "a replica whose disk was wiped rejoins as if it were new";
    ReadNotForwarded "B07" "read-not-forwarded" Views [PrimaryBackup] "a primary answers reads without asking its backup";
    ReplyBeforeForwardAck "B08" "reply-before-forward-ack" Views [PrimaryBackup] "a primary acknowledges a write before its backup has it";
    BackupIgnoresView "B09" "backup-ignores-view" Views [PrimaryBackup] "a server executes forwarded operations without checking the view";
    ServesBeforeTransfer "B10" "serves-before-transfer" Views [PrimaryBackup] "a primary serves requests alone during the state transfer to its new backup";
    TransferWithoutSessions "B11" "transfer-without-sessions" Views [PrimaryBackup] "the state transferred to a new backup omits the client sessions";
    ViewChangedUnacknowledged "B12" "view-changed-unacknowledged" Views [PrimaryBackup] "the view service changes the view before the primary has acknowledged it";
    AcknowledgedBeforeTransfer "C40" "acknowledged-before-transfer" Views [PrimaryBackup] "a primary acknowledges a view before its backup has the state";
    SparePromoted "C41" "spare-promoted" Views [PrimaryBackup] "the view service promotes any live server when the primary dies";
    TransferInstalledTwice "C42" "transfer-installed-twice" Views [PrimaryBackup] "a duplicate state transfer overwrites the operations executed since the first";
    OldBootTaken "C43" "old-boot-taken" Views [PrimaryBackup] "a delayed ping from before a restart is attributed to the server's current incarnation";
    RestartUnnoticed "C44" "restart-unnoticed" Views [PrimaryBackup] "a quick restart goes unnoticed, although the server lost its state";
    ViewToldBeforeSync "C45" "view-told-before-sync" Views [PrimaryBackup] "a view is announced immediately, but persisted with a later batch";
    ForwardExecutedAgain "C46" "forward-executed-again" Views [PrimaryBackup] "a backup executes a retransmitted operation again";
    SilentBackupSkipped "C47" "silent-backup-skipped" Views [PrimaryBackup] "a primary continues alone when its backup does not respond in time";
    RefusalTakenForDeath "C48" "refusal-taken-for-death" Views [PrimaryBackup] "a primary continues alone after a rejection from its backup, regardless of the boot number";
    RestartedBackupSkipped "C50" "restarted-backup-skipped" Views [PrimaryBackup] "a primary continues alone after its backup restarts, although that backup may already have been promoted";
    ViewCachedForEver "C49" "view-cached-for-ever" Views [PrimaryBackup] "a client never refreshes its cached view";
    RebalanceHashOrder "C20" "rebalance-hash-order" Sharding [Sharded] "shards are assigned in hash map iteration order, which differs between replicas";
    RebalanceNotMinimal "C21" "rebalance-not-minimal" Sharding [Sharded] "a rebalance reassigns all shards instead of moving only the surplus";
    QueryFromFollower "C22" "query-from-follower" Sharding [Sharded] "any controller replica serves queries from its local state";
    ConfigurationOutsideLog "B43" "configuration-outside-log" Sharding [Sharded] "a leader applies a configuration immediately, bypassing its group's log";
    ConfigurationSkipped "B42" "configuration-skipped" Sharding [Sharded] "a group applies the latest configuration and skips the intermediate ones";
    ServedBeforeInstall "B38" "served-before-install" Sharding [Sharded] "a group serves a shard as soon as it is assigned, before the data arrives";
    ServedAfterFreeze "B37" "served-after-freeze" Sharding [Sharded] "a group keeps serving a shard that it has handed off, until its copy is deleted";
    DroppedBeforeAcknowledged "B40" "dropped-before-acknowledged" Sharding [Sharded] "a shard is deleted as soon as it is sent, before the new owner acknowledges it";
    AcknowledgedBeforeInstalled "C23" "acknowledged-before-installed" Sharding [Sharded] "a shard is acknowledged when it arrives, before it is in the log";
    SessionsNotTransferred "B39" "sessions-not-transferred" Sharding [Sharded] "a shard is sent without its sessions";
    StaleInstall "B41" "stale-install" Sharding [Sharded] "a duplicate shard transfer overwrites the writes made since the first";
    NoReadLocks "B50" "no-read-locks" Transactions [Sharded] "a transaction takes write locks but no read locks";
    DecidedBeforeAllVotes "B47" "decided-before-all-votes" Transactions [Sharded] "a coordinator commits with one vote missing";
    UnlockedOnTimeout "B46" "unlocked-on-timeout" Transactions [Sharded] "a participant that voted yes aborts unilaterally after a timeout";
    PreparedForgotten "B45" "prepared-forgotten" Transactions [Sharded] "prepared transactions are kept only in the leader's memory, and are lost when the leader changes";
    CoordinatorForgets "C24" "coordinator-forgets" Transactions [Sharded] "a coordinator forgets a commit before the participants have acknowledged it";
    PresumedAbortFromMemory "C25" "presumed-abort-from-memory" Transactions [Sharded] "a leader reports an unknown transaction attempt as aborted, without going through its log";
    FinishDropped "C26" "finish-dropped" Transactions [Sharded] "a participant drops a commit if the client has already moved on";
    FinishAcknowledgedFromMemory "C27" "finish-acknowledged-from-memory" Transactions [Sharded] "a leader acknowledges the decision for a transaction it does not see as prepared, bypassing its log";
    AbortMarksDone "C28" "abort-marks-done" Transactions [Sharded] "an aborted attempt marks the request as done";
    VoteBeforeLogged "C29" "vote-before-logged" Transactions [Sharded] "a participant votes yes before its vote is in the log";
    PreparedAcrossConfigurations "B48" "prepared-across-configurations" Transactions [Sharded] "a participant prepares a transaction attempt from a different configuration";
    ReconfigurationIgnoresLocks "B49" "reconfiguration-ignores-locks" Transactions [Sharded] "a configuration takes effect although transactions are open";
    DeduplicatedByCoordinator "B51" "deduplicated-by-coordinator" Transactions [Sharded] "transactions are deduplicated by the coordinating group instead of the home shard";
    AttemptByClient "C30" "attempt-by-client" Transactions [Sharded] "transaction attempts are numbered by client request instead of by log position";
}

impl Bug {
    /// Finds a bug by its name, such as `no-deduplication`, or by its id, such as `B01`.
    pub fn parse(text: &str) -> Option<Self> {
        Self::ALL.iter().copied().find(|bug| bug.name() == text || bug.id() == text)
    }
}

/// A set of enabled planted bugs.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Bugs(u128);

impl Bugs {
    /// The empty set: the cluster is correct.
    pub const NONE: Self = Self(0);

    /// Creates a set in which the given bugs are enabled.
    pub fn new(bugs: &[Bug]) -> Self {
        Self(bugs.iter().fold(0, |all, bug| all | (1_u128 << (*bug as u32))))
    }

    /// Returns true if `bug` is enabled.
    #[inline]
    pub fn has(self, bug: Bug) -> bool {
        self.0 & (1_u128 << (bug as u32)) != 0
    }
}

#[cfg(test)]
mod tests {
    use alloc::collections::BTreeSet;
    use alloc::string::String;

    use super::*;

    #[test]
    fn names_and_ids_are_unique_and_fit_the_set() {
        let names: BTreeSet<_> = Bug::ALL.iter().flat_map(|bug| [bug.name(), bug.id()]).collect();
        assert_eq!(names.len(), 2 * Bug::ALL.len());
        assert!(Bug::ALL.len() <= 128 && Bug::ALL.len() >= 27);
        assert!(Bug::ALL.iter().all(|bug| !bug.modes().is_empty() && Bug::parse(bug.name()) == Some(*bug)));
    }

    /// A bug's serialized name matches its command-line name.
    #[test]
    fn names_follow_the_variants() {
        for bug in Bug::ALL {
            let mut kebab = String::new();
            for letter in std::format!("{bug:?}").chars() {
                if letter.is_uppercase() && !kebab.is_empty() {
                    kebab.push('-');
                }
                kebab.extend(letter.to_lowercase());
            }
            assert_eq!(kebab, bug.name());
        }
    }

    #[test]
    fn the_set_contains_exactly_the_given_bugs() {
        let given = [Bug::LateReply, Bug::WipedReplicaVotes];
        let bugs = Bugs::new(&given);
        assert!(Bug::ALL.iter().all(|bug| bugs.has(*bug) == given.contains(bug)));
    }
}
