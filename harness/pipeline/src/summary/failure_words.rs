//! Says in a few words what a violation shows to be wrong. Only a property of a data type names the workload.

use squall_checker::{CheckKind, Violation, ViolationKind};
use squall_workloads::choice::WorkloadChoice;

/// Returns the clause that follows `invalid:` in the headline of a run.
pub fn failure_in_words(workload: &WorkloadChoice, violation: &Violation) -> String {
    let (property, has_exited) = (violation.property(), violation.is(ViolationKind::Exit));
    let Some(check) = CheckKind::named(property) else { return format!("the history violates {property}") };
    let of_data_type = |words: &str| format!("{} {words}", workload.name);
    let words = match check {
        CheckKind::Linearizable | CheckKind::ExactlyOnce => {
            return of_data_type(&format!("is not {property}"));
        }
        CheckKind::Sequential => return of_data_type("is not sequentially consistent"),
        CheckKind::Durable => return of_data_type("lost an acknowledged write"),
        CheckKind::Transactions if workload.name == property => match workload.settings.level {
            Some(level) => return format!("transactions are not {level}"),
            None => "transactions are not strictly serializable",
        },
        CheckKind::Transactions => return of_data_type("has transactions that are not isolated"),
        CheckKind::Agreement | CheckKind::Convergence | CheckKind::EventualCounter => {
            return of_data_type("does not converge to the right value");
        }
        CheckKind::Application
        | CheckKind::Bank
        | CheckKind::CausalReverse
        | CheckKind::CommittedOffsets
        | CheckKind::CounterBounds
        | CheckKind::Delivery
        | CheckKind::FinalSet
        | CheckKind::Lease
        | CheckKind::Log
        | CheckKind::LongFork
        | CheckKind::SetFull
        | CheckKind::TotalQueue
        | CheckKind::Watch => return of_data_type("violates its guarantees"),

        CheckKind::Commands => "the system fails a test command",
        CheckKind::Protocol => "a reply is malformed",
        CheckKind::Requests => "the system does not serve its requests",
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
        CheckKind::Suspicion if violation.is(ViolationKind::Storm) => "the servers cause a message storm",
        CheckKind::Suspicion => "the system shows a symptom that the cluster file forbids",
    };
    words.into()
}
