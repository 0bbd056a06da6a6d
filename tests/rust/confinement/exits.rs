//! A node that exits terminates only itself, and is treated like a server process that exits.

use std::io::Write;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, process, thread};

use super::*;
use crate::common::command::{self, run_test, stderr, stdout};

/// Runs a trial and returns its failure message.
pub(super) fn failure<S: SystemUnderTest<W>, W: squall::workloads::Workload + Clone + Send>(
    trial: Trial<S, W>,
) -> String {
    failure_in(command::directory().path(), trial)
}

/// Like [`failure`], but keeps the results.
pub(super) fn failure_in<S: SystemUnderTest<W>, W: squall::workloads::Workload + Clone + Send>(
    results: &std::path::Path,
    trial: Trial<S, W>,
) -> String {
    let trial = trial.results(results).shrink_limit(Duration::ZERO);
    let panic = std::panic::catch_unwind(std::panic::AssertUnwindSafe(|| trial.assert_valid()))
        .expect_err("the trial fails");
    crate::common::command::checked(*panic.downcast().expect("a message"))
}

#[test]
#[ignore = "slow: .ci/run"]
fn an_exit_after_a_crash_fails_the_trial_with_seed_node_and_place() {
    fn leave() -> ! {
        process::exit(0)
    }
    let trial = servers(1, async |context: NodeContext| if context.boot > 0 { leave() } else { Ok(()) });
    let message = failure(trial.nemesis("crash").duration(Duration::from_secs(1)).seeds(0..4));
    assert!(
        message.contains("a node exited, seed 0x0") && message.contains("n1 called exit at "),
        "{message}"
    );
    assert!(message.contains("::leave") || message.contains("exits.rs:"), "{message}");
}

#[test]
fn an_abort_on_any_thread_stops_all_threads_of_its_node() {
    let outcome = servers(2, async |context: NodeContext| {
        if context.index == 1 {
            tokio::time::sleep(Duration::from_millis(5)).await;
            thread::spawn(|| process::abort()).join().expect("no end");
        }
        Ok(())
    })
    .run();
    assert!(outcome.violations[0].message.starts_with("n2 called abort at "), "{:?}", outcome.violations);
}

#[test]
fn a_node_may_exit_after_an_error_of_its_disk_and_starts_again() {
    for end in [process::abort, || process::exit(74)] {
        let boots = Arc::new(Mutex::new(0));
        let counted = Arc::clone(&boots);
        let trial = servers(1, async move |context: NodeContext| {
            *counted.lock().expect("no panic") += context.boot;
            let mut file = fs::File::create("log")?;
            loop {
                file.write_all(b"x").and_then(|()| file.sync_all()).unwrap_or_else(|_| end());
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
        });
        trial.nemesis("failed-sync").duration(Duration::from_secs(2)).seeds(0..4).assert_valid();
        assert!(*boots.lock().expect("no panic") > 0);
    }
}

#[test]
fn an_exit_on_the_thread_of_the_run_gives_no_verdict() {
    let outcome = servers(1, async |_| process::exit(0)).simulator(squall::Simulator::Turmoil).run();
    assert!(unknown_reason(&outcome).contains("called exit"), "{:?}", outcome.remarks);
}

/// The standard library lets only one thread call `exit`. The test binary must still be able to exit after nodes have
/// done so.
#[test]
#[ignore = "slow: .ci/run"]
fn the_program_of_the_tests_reports_a_failure_after_nodes_have_exited() {
    if std::env::var_os("SQUALL_TEST_EXITS").is_some() {
        let results = command::directory();
        let late = async |_| {
            tokio::time::sleep(Duration::from_millis(10)).await;
            process::exit(0)
        };
        return servers(2, late)
            .seeds(0..8)
            .shrink_limit(Duration::ZERO)
            .results(results.path())
            .assert_valid();
    }
    let name = "rust::confinement::exits::the_program_of_the_tests_reports_a_failure_after_nodes_have_exited";
    let output = run_test(name, "SQUALL_TEST_EXITS", "1");
    assert_eq!(output.status.code(), Some(101), "{output:?}");
    assert!((stdout(&output) + &stderr(&output)).contains("n1 called exit"), "{output:?}");
}
