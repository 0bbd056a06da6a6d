//! The workload and scenario that best expose each planted bug, and the checks expected to detect it.
//!
//! List appends are best at exposing lost, duplicated and reordered writes, because every read returns all elements.
//! Registers are best at exposing stale and wrong results, because their operations are small and frequent.

use squall_cluster::bugs::{Bug, Layer, Mode};
use squall_pipeline::experiment::find_scenario;

use super::Hunt;

/// The checks that detect bugs visible in the lists that clients read.
const LISTS: &[&str] = &["exactly-once", "linearizable"];
/// The checks that detect bugs visible in the result of a single operation.
const RESULTS: &[&str] = &["linearizable"];
/// The checks that detect replica divergence: monitors, history checks and the final replica comparison.
const AGREEMENT: &[&str] = &["monitor", "exactly-once", "linearizable", "settled"];
/// The checks expected to detect bugs with varied symptoms, which may affect shard groups, transactions or recovery.
const ANYTHING: &[&str] =
    &["monitor", "exactly-once", "linearizable", "strict-serializable", "settled", "recovery"];
/// The check that detects a cluster that has stopped serving requests.
const HANGS: &[&str] = &["recovery"];

/// Bugs that are found within few seeds, for `squall mutants --quick`.
pub const QUICK: &[Bug] = &[
    Bug::NoDeduplication,
    Bug::RetryWithNewSequence,
    Bug::SessionsEvicted,
    Bug::AcceptedBeforeSync,
    Bug::AcceptBelowPromise,
    Bug::QuorumOfHalf,
    Bug::ReplyBeforeCommit,
    Bug::ReplyBySlot,
    Bug::AppliedAcrossHole,
    Bug::LastRecordDropped,
];

impl Hunt {
    /// Returns the search for a bug in a mode, or `None` if the bug cannot be observed in that mode.
    pub(super) fn new(bug: Bug, mode: Mode) -> Option<Self> {
        let all = |workload, expected| {
            Some(Self { bug: bug.name(), mode: mode.name(), workload, scenario: None, expected })
        };
        let by = |scenario, workload, expected| {
            let scenario = Some(find_scenario(scenario).expect("a known scenario"));
            Some(Self { bug: bug.name(), mode: mode.name(), workload, scenario, expected })
        };
        match bug {
            // A single server correctly stops if its disk is corrupt or wiped, with or without the bug.
            Bug::ChecksumUnchecked | Bug::WipedReplicaVotes if mode == Mode::Single => None,
            Bug::TimeoutIsFailure => by("lost-clients", "append", LISTS),
            Bug::LeaderNeverStepsDown => by("deaf-leader", "append", &["availability"]),
            Bug::AnyValueAdopted | Bug::AcceptedAcrossBallots => by("open-slots", "append", AGREEMENT),
            // A retry returns a different result.
            Bug::CurrentReply => all("kv", &["monitor", "linearizable"]),
            Bug::LateReply => all("kv", RESULTS),
            Bug::LocalReads => all("register", RESULTS),
            Bug::ReadUnrecovered => by("read-index", "register", RESULTS),
            Bug::LeaseByPeerClock => by("leases", "register", RESULTS),
            Bug::ReadByAnyAnswer => by("late-answers", "register", RESULTS),
            Bug::LeaseFromAnswer => by("late-answers-lease", "register", RESULTS),
            Bug::RejectionCached => all("register", &["linearizable", "settled"]),
            Bug::ReadNotForwarded => all("register", RESULTS),
            Bug::RestartUnnoticed => all("append", HANGS),
            Bug::OldBootTaken => by("old-pings", "append", &["monitor"]),
            Bug::ViewCachedForEver => by("lost-primary", "append", &["availability"]),
            // The cluster hangs if no server can enter a view. Monitors detect some of these bugs before that happens.
            Bug::ServesBeforeTransfer
            | Bug::ViewChangedUnacknowledged
            | Bug::AcknowledgedBeforeTransfer
            | Bug::SparePromoted => all("append", &["monitor", "recovery"]),
            // A backup that is ahead of its primary rejects all later forwarded requests.
            Bug::ForwardExecutedAgain => all("append", &["monitor", "recovery"]),
            Bug::ReplyBeforeForwardAck => all("append", &["monitor", "exactly-once", "linearizable"]),
            Bug::DuelingLeaders
            | Bug::HoleNotFilled
            | Bug::ReproposalDropped
            | Bug::RepeatedPrepareRefused => all("append", HANGS),
            // The server mistakes the request for a retry of an old one whose result it has discarded, and never
            // responds.
            Bug::SequenceReused => all("append", &["recovery", "exactly-once", "linearizable"]),
            Bug::NoDeduplication
            | Bug::SessionsEvicted
            | Bug::RetryWithNewSequence
            | Bug::DeduplicationBeforeLog
            | Bug::LastRecordDropped => all("append", LISTS),
            // A group that cannot follow the others waits forever.
            Bug::RebalanceHashOrder | Bug::ConfigurationSkipped | Bug::DroppedBeforeAcknowledged => {
                all("append", ANYTHING)
            }
            Bug::QueryFromFollower => all("config", RESULTS),
            _ if bug.layer() == Layer::Transactions => all("multi", ANYTHING),
            Bug::ReplyBeforeCommit | Bug::ReplyBySlot => {
                all("append", &["monitor", "exactly-once", "linearizable"])
            }
            _ => all("append", AGREEMENT),
        }
    }
}
