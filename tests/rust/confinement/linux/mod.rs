//! One suite of ordinary Linux behavior, which must pass natively, in the libc shim and with nodes as processes.
//!
//! The native run proves that the expectations are right. Cases use only loopback addresses and their own directory.

mod files;
mod pipes;
mod sockets;

use std::io::{self, ErrorKind};
use std::path::Path;
use std::time::Duration;

use squall::prelude::*;

use super::exits::failure;
use super::{ms, servers, shown};
use crate::common::needs::can_simulate_servers;

type Case = fn(&Path) -> io::Result<()>;

/// Defines `CASES`, and one test per case that runs it natively and in the shim.
macro_rules! cases {
    ($($module:ident::$name:ident,)*) => {
        const CASES: &[Case] = &[$($module::$name),*];

        $(#[test]
        fn $name() {
            run_natively_and_in_the_shim($module::$name);
        })*
    };
}

cases! {
    files::writes_and_new_names_update_times,
    files::the_modification_time_can_be_set,
    files::permissions_are_stored,
    files::locks_exclude_other_handles,
    files::paths_fail_with_the_usual_errors,
    pipes::a_pipe_connects_threads,
    pipes::a_pipe_works_with_tokio,
    pipes::unix_sockets_deliver_immediately,
    pipes::an_eventfd_can_be_a_semaphore,
    pipes::epoll_instances_nest,
    sockets::addresses_share_a_port,
    sockets::families_share_a_port,
    sockets::reuseport_spreads_connections,
    sockets::sockets_know_their_addresses,
    sockets::options_can_be_read_back,
    sockets::the_user_timeout_can_be_read_back,
    sockets::zero_linger_resets_once,
    sockets::writing_to_a_closed_peer_breaks_the_pipe,
    sockets::shutdown_wakes_blocked_threads,
    sockets::connected_udp_reports_a_closed_port,
}

/// The tracer keeps one time per file.
#[test]
fn cases_that_nodes_as_processes_do_not_support() {
    run_natively_and_in_the_shim(files::the_access_time_is_separate);
}

fn run_natively_and_in_the_shim(case: Case) {
    case(tempfile::tempdir().expect("a directory").path()).expect("the case passes natively");
    let trial = servers(1, async move |context: NodeContext| {
        tokio::task::spawn_blocking(move || case(Path::new("/data"))).await??;
        Ok(context.show("finished", true))
    });
    assert_eq!(shown(&trial.duration(Duration::from_secs(1)).run()), ["finished = true"]);
}

#[test]
fn all_cases_pass_with_nodes_as_processes() {
    let trial = servers(1, async |_| {
        let _listener = std::net::TcpListener::bind("0.0.0.0:7000")?;
        tokio::time::sleep(ms(700)).await;
        for case in CASES {
            tokio::task::spawn_blocking(|| case(tempfile::tempdir()?.path())).await??;
        }
        // Only a failure carries a message out of the node's process.
        panic!("all cases have passed")
    });
    // The node's process also runs this test up to here, and must not examine the machine.
    let trial = trial.duration(Duration::from_secs(5)).seeds(0..1).as_processes();
    if !can_simulate_servers() {
        return;
    }
    let message = failure(trial);
    assert!(message.contains("all cases have passed"), "{message}");
}

/// Returns the kind of a call's error, or `None` if the call succeeded.
fn error_of<T>(result: Result<T, impl Into<io::Error>>) -> Option<ErrorKind> {
    result.err().map(|error| error.into().kind())
}

fn block_on(future: impl Future<Output = io::Result<()>>) -> io::Result<()> {
    tokio::runtime::Builder::new_current_thread().enable_all().build()?.block_on(future)
}
