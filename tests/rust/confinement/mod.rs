//! Tests that Rust nodes get simulated files, sockets and threads, and that every escape from the simulation is
//! detected.
#![expect(clippy::disallowed_methods, reason = "the software under test starts threads and reads clocks")]
#![expect(clippy::unit_arg, reason = "servers of one line end with `Ok(call())`")]

mod direct_io;
mod escapes;
mod exits;
mod linux;
mod network;
mod overwrites;
mod parity;
mod processes;
mod races;
mod read_errors;
mod stopping;
mod storage;
mod threads;
mod traced_writes;
mod unspecified;
mod unsupported;

use std::error::Error;
use std::rc::Rc;
use std::time::Duration;

use squall::Outcome;
use squall::checker::Verdict;
use squall::prelude::*;
use squall::workloads::NoWorkload;
use squall_engine::trial::{RunnableSystem, SystemUnderTest};

type Served = Result<(), Box<dyn Error>>;

/// A system with no clients, whose servers each run the given function.
struct Servers<F>(u32, F);

impl<F: AsyncFn(NodeContext) -> Served + 'static> System for Servers<F> {
    type Client = ();

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(self.0)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Served {
        (self.1)(context).await
    }
}

/// Returns a short, fault-free trial with `count` servers.
fn servers<F>(count: u32, serve: F) -> Trial<impl SystemUnderTest<NoWorkload>, NoWorkload>
where
    F: AsyncFn(NodeContext) -> Served + Clone + Send + Sync + 'static,
{
    trial(move || Servers(count, serve.clone()), workloads::none())
        .nemesis("none")
        .duration(Duration::from_millis(300))
        .seeds(0..2)
}

/// Runs a plan with `count` servers.
fn run_plan<F>(
    count: u32,
    serve: F,
    plan: &squall_engine::trial::RunSpec<<NoWorkload as squall::workloads::Workload>::Step>,
) -> Outcome
where
    F: AsyncFn(NodeContext) -> Served + Clone + Send + Sync + 'static,
{
    let system = move || Servers(count, serve.clone());
    let options = squall_engine::trial::RunOptions {
        simulator: squall_engine::trial::Simulator::Tokio,
        ..Default::default()
    };
    system.run_spec(&workloads::none(), plan, &options.into()).into()
}

fn ms(count: u64) -> std::time::Duration {
    std::time::Duration::from_millis(count)
}

/// Returns true if the current test is running in its own process. Otherwise reruns it in one, and asserts that it
/// passes.
///
/// Tests that leave a thread in a static variable need this, because later trials in the process would then treat every
/// hang as inconclusive.
fn is_alone() -> bool {
    if std::env::var_os("SQUALL_TEST_ALONE").is_some() {
        return true;
    }
    let thread = std::thread::current();
    let output = crate::common::command::run_test(thread.name().expect("a name"), "SQUALL_TEST_ALONE", "1");
    assert!(
        output.status.success() && crate::common::command::stdout(&output).contains("1 passed"),
        "{output:?}"
    );
    false
}

/// Returns the reason for a run's unknown verdict.
#[track_caller]
fn unknown_reason(outcome: &Outcome) -> &str {
    assert_eq!(
        (outcome.verdict, &outcome.violations[..]),
        (Verdict::Unknown, &[][..]),
        "{:?}",
        outcome.remarks
    );
    &outcome.remarks[0]
}

#[track_caller]
fn assert_valid(outcome: &Outcome) {
    assert_eq!(outcome.verdict, Verdict::Valid, "{:?} {:?}", outcome.violations, outcome.remarks);
}

/// Returns the values that the servers reported in a valid run.
#[track_caller]
fn shown(outcome: &Outcome) -> Vec<&str> {
    assert_valid(outcome);
    let shown = outcome.node_events.iter().filter(|event| event.what.kind() == "show");
    shown.map(|event| &*event.what.detail().leak()).collect()
}
