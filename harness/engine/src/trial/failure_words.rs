//! Says in a few words what a violation shows to be wrong. Only a property of a data type names the workload.

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_workloads::choice::WorkloadChoice;

/// Returns the clause that follows `invalid:` in the headline of a run.
pub fn failure_in_words(workload: &WorkloadChoice, violation: &Violation) -> String {
    let (property, has_exited) = (violation.property(), violation.is(ViolationKind::Exit));
    let Some(check) = CheckKind::named(property) else { return format!("the history violates {property}") };
    let words = match check {
        CheckKind::Linearizable | CheckKind::ExactlyOnce => {
            return format!("{} is not {property}", workload.name);
        }
        CheckKind::Sequential => "the history is not sequentially consistent",
        CheckKind::Durable => "the system lost an acknowledged write",
        CheckKind::Transactions if workload.name == property => match workload.settings.level {
            Some(level) => return format!("transactions are not {level}"),
            None => "transactions are not strictly serializable",
        },
        CheckKind::Transactions => "transactions are not isolated",
        CheckKind::Agreement | CheckKind::Convergence | CheckKind::EventualCounter => {
            "the replicas do not converge to the right value"
        }
        CheckKind::Application => "the application violates its guarantees",
        CheckKind::Bank => "the balances of the accounts are wrong",
        CheckKind::CausalReverse => "a read shows a later write without an earlier one",
        CheckKind::Commands => "the system fails a test command",
        CheckKind::CommittedOffsets => "a committed offset is wrong",
        CheckKind::CounterBounds => "a counter has an impossible value",
        CheckKind::Delivery | CheckKind::TotalQueue => "the queue violates its guarantees",
        CheckKind::FinalSet | CheckKind::SetFull => "the set violates its guarantees",
        CheckKind::Lease => "a lease violates its guarantees",
        CheckKind::Log => "the log violates its guarantees",
        CheckKind::LongFork => "two reads see writes in opposite orders",
        CheckKind::Protocol => "a reply is malformed",
        CheckKind::Requests => "the system does not serve its requests",
        CheckKind::Watch => "a watch violates its guarantees",

        CheckKind::Availability | CheckKind::Recovery | CheckKind::Start => {
            "the system has a liveness violation"
        }
        CheckKind::Health => "the system does not become healthy again",
        CheckKind::LogRule => "the servers' logs break a rule",
        CheckKind::Monitor if has_exited => "a program exited",
        CheckKind::Monitor => "the system violates an invariant",
        CheckKind::Panic if has_exited => "a node exited",
        CheckKind::Panic => "a node panicked",
        CheckKind::Scenario => "the system fails its scenario",
        CheckKind::Settled => "the system has diverged replicas",
        CheckKind::Suspicion => "the system shows a symptom that the cluster file forbids",
    };
    words.into()
}
