//! Tests scripted scenarios, pinned plans and the one-time setup.

mod disk_errors;
mod edges;
mod faults;
mod named_clients;
mod new_process;
mod plans;
mod processes;
mod snapshot;
mod sockets;
mod store;
mod verdicts;

use std::time::Duration;

use squall::checker::Verdict;
use squall::prelude::*;
use squall::scenario::{AllClients, Fault, Scenario, ScenarioError};
use squall::workloads::Workload;
use squall::{Nodes, SystemUnderTest};

use crate::common::command::directory;
use crate::common::replicas::assert_in_order;
use store::{Store, list, store};

type Served = Result<(), Box<dyn std::error::Error>>;

const SECOND: Duration = Duration::from_secs(1);
const MOMENT: Duration = Duration::from_millis(100);

/// Returns the message with which `test` panics.
fn panic_of(test: impl FnOnce()) -> String {
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(test)).expect_err("the test fails");
    panic
        .downcast_ref::<&str>()
        .map(ToString::to_string)
        .unwrap_or_else(|| crate::common::command::checked(*panic.downcast().expect("a message")))
}

/// Asserts that a trial fails with a message that has these parts.
#[track_caller]
fn assert_fails<S: SystemUnderTest<W>, W: Workload + Clone + Send>(trial: Trial<S, W>, parts: &[&str]) {
    let results = directory();
    let trial = trial.results(results.path()).shrink_limit(Duration::ZERO);
    assert_in_order(&panic_of(|| trial.assert_valid()), parts);
}
