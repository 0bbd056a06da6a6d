//! The result of one call of a project's test, together with what the faults may have done to it.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall_cluster_file::test_suite::TestSuite;
use squall_engine::sim::elapsed;
use squall_workloads::application::{ApplicationRet, ErrorResponse, Excuse};

use crate::network::test_traffic::TestTraffic;
use crate::servers::machine::Machine;

/// The value of a test's reply, until the workload has reviewed it.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(super) struct TestReport {
    /// The test's own words, if it has failed.
    pub(super) failure: Option<String>,
    /// Those of an earlier attempt, if the runner has repeated the test until it passed.
    pub(super) repeated_failure: Option<String>,
    /// What has disturbed the test, apart from its error responses.
    pub(super) disturbance: Option<Excuse>,
    pub(super) error_responses: Vec<ErrorResponse>,
    /// True if a fault had begun when the test ended.
    pub(super) follows_fault: bool,
    /// True if the call has run all tests, so that Squall sees neither their skips nor their timeouts.
    pub(super) is_whole_suite: bool,
    pub(super) first_method: Option<String>,
    pub(super) began_ms: u64,
    pub(super) last_request_ms: Option<u64>,
    pub(super) duration_ms: u64,
}

impl TestReport {
    /// Describes a test that has just ended. A pass ends the aftermath of the faults on the servers that it has used.
    pub(super) fn new(result: ApplicationRet, traffic: &TestTraffic, machine: &mut Machine) -> Self {
        let traffic = traffic.end_test(machine.network().have_clients_listened());
        let (failure, repeated_failure) = match result {
            ApplicationRet::Violation(words) => (Some(words), None),
            ApplicationRet::Value(value) => (None, value.as_str().map(Into::into)),
        };
        let (hardware, mut is_hit) = (machine.hardware(), false);
        for (server, since) in &traffic.unreadable {
            is_hit |= hardware.may_have_hit(*server, *since);
            if failure.is_none() {
                hardware.faults_at_work().note_pass(*server, traffic.began, elapsed());
            }
        }
        let follows_fault = hardware.faults_at_work().has_begun();
        Self {
            failure,
            repeated_failure,
            disturbance: match traffic.disturbance {
                None | Some(Excuse::Slept) if is_hit => Some(Excuse::Unreadable),
                other => other,
            },
            error_responses: traffic.error_responses,
            follows_fault,
            first_method: traffic.first_method,
            is_whole_suite: !machine.cluster().test_suite.as_ref().is_some_and(TestSuite::is_pytest),
            began_ms: milliseconds(traffic.began),
            last_request_ms: traffic.last_request.map(milliseconds),
            duration_ms: milliseconds(elapsed().saturating_sub(traffic.began)),
        }
    }
}

fn milliseconds(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).expect("a time of a run")
}
