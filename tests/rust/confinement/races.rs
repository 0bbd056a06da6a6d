//! Tests that a lost update between two critical sections is detected, and that the same code passes when it uses a
//! single critical section.

use std::io::{BufRead, BufReader, Write};
use std::sync::{Arc, Mutex};
use std::time::Duration;
use std::{fs, thread};

use squall::checker::ProcessId;
use squall::workloads::{KeyValue, OpError};

use super::exits::failure;
use super::processes::Session;
use super::*;
use crate::common::needs::can_simulate_servers;

/// An in-memory list store with a thread per request. It calls the given function between reading and writing a list.
struct Lists(fn());

fn answer(log: &Mutex<String>, request: &str, between: fn()) -> String {
    let guard = log.lock().expect("no panic");
    let mut copy = guard.clone();
    let guard = (!squall::has_bug("lock-released")).then_some(guard);
    between();
    let list: Vec<_> = copy.lines().filter_map(|line| line.strip_prefix(&format!("{request} "))).collect();
    let answer = list.join(" ") + "\n";
    if request.contains(' ') {
        copy += &format!("{request}\n");
        *guard.unwrap_or_else(|| log.lock().expect("no panic")) = copy;
    }
    answer
}

impl System for Lists {
    type Client = Session;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(1)
    }

    async fn serve(self: Rc<Self>, _: NodeContext) -> Served {
        let (listener, log, between) = (std::net::TcpListener::bind("0.0.0.0:7000")?, Arc::default(), self.0);
        thread::spawn(move || {
            while let Ok((mut stream, _)) = listener.accept() {
                let (log, mut line) = (Arc::clone(&log), String::new());
                thread::spawn(move || {
                    if BufReader::new(&stream).read_line(&mut line).is_ok() && line.ends_with('\n') {
                        let _ = stream.write_all(answer(&log, line.trim(), between).as_bytes());
                    }
                });
            }
        });
        Ok(())
    }

    async fn connect(self: Rc<Self>, node: NodeName, _: ProcessId) -> Result<Session, OpError> {
        Ok(Session(node))
    }
}

fn lists(between: fn()) -> Trial<impl SystemUnderTest<KeyValue>, KeyValue> {
    let trial = trial(move || Lists(between), workloads::append(2)).mutants(&["lock-released"]);
    trial.nemesis("none").clients(10).duration(Duration::from_secs(2))
}

#[test]
fn a_thread_is_interrupted_where_it_writes_a_file() {
    let write = || fs::write("last", "request").expect("a file");
    lists(write).seeds(0..2).assert_valid();
    let message = failure(lists(write).bug("lock-released").seeds(0..8));
    assert!(message.starts_with("invalid"), "{message}");
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_thread_of_a_process_is_interrupted_where_it_allocates() {
    let (right, wrong) = (lists(|| ()).as_processes(), lists(|| ()).bug("lock-released").as_processes());
    if !can_simulate_servers() {
        return;
    }
    right.duration(Duration::from_secs(1)).seeds(0..1).repeated_seeds(1).assert_valid();
    let message = failure(wrong.seeds(0..8));
    assert!(message.starts_with("invalid"), "{message}");
}
