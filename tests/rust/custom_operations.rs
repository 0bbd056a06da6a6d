//! Tests custom operations: workloads built from a specification and a generator, the `queue` workload, and model
//! checking of a sans-IO node.

use std::collections::VecDeque;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;

use serde::{Deserialize, Serialize};
use squall::checker::Verdict;
use squall::checker::models::{KeyedAction, Queue, QueueAction, QueueRet};
use squall::prelude::*;
use squall::workloads::{CustomWorkload, Workload};

use crate::common::command;

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Op {
    Add(u32),
    Claim,
}

#[derive(Clone)]
struct Jobs;

impl Spec for Jobs {
    type Op = Op;
    type Ret = Option<u32>;
    type State = VecDeque<u32>;

    fn init(&self) -> VecDeque<u32> {
        VecDeque::new()
    }

    fn step(&self, state: &VecDeque<u32>, op: &Op, ret: Option<&Option<u32>>) -> Option<VecDeque<u32>> {
        let mut next = state.clone();
        let expected = execute(&mut next, op.clone().into());
        ret.is_none_or(|ret| *ret == expected).then_some(next)
    }
}

impl From<Op> for Option<u32> {
    fn from(op: Op) -> Self {
        if let Op::Add(job) = op { Some(job) } else { None }
    }
}

/// Adds a job, or claims one.
fn execute(jobs: &mut VecDeque<u32>, added: Option<u32>) -> Option<u32> {
    jobs.extend(added);
    if added.is_some() { None } else { jobs.pop_front() }
}

/// When the server fsyncs its log.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
enum Syncing {
    BeforeReply,
    AfterReply,
    Never,
}

/// A single job queue server, checked against either the built-in specification or a custom one.
#[derive(Clone, PartialEq, Eq, Hash)]
struct Server<const IS_BUILT_IN: bool>(VecDeque<u32>, Syncing);

impl<const IS_BUILT_IN: bool> Server<IS_BUILT_IN> {
    fn new(boot: Boot<Option<u32>>, syncing: Syncing) -> Self {
        let mut jobs = VecDeque::new();
        boot.records().for_each(|record| _ = execute(&mut jobs, record));
        Self(jobs, syncing)
    }
}

macro_rules! server {
    ($is_built_in:literal, $spec:ty, $op:ty, $record:expr, $result:expr) => {
        impl SansIoNode for Server<$is_built_in> {
            type Spec = $spec;
            type Message = ();
            type Record = Option<u32>;

            fn tick(&mut self, _: &mut Io<Self>) {}

            fn receive(&mut self, _: u64, (): (), _: &mut Io<Self>) {}

            fn request(&mut self, id: RequestId, op: $op, io: &mut Io<Self>) {
                let record = $record(op);
                io.write(record);
                if self.1 == Syncing::BeforeReply {
                    io.sync();
                }
                io.reply(id, Ok($result(record, execute(&mut self.0, record))));
                if self.1 == Syncing::AfterReply {
                    io.sync();
                }
            }

            fn is_leader(&self) -> bool {
                true
            }
        }
    };
}

fn inserted(op: KeyedAction<QueueAction>) -> Option<u32> {
    let QueueAction::Insert { value: Value::Int(job) } = op.action else { return None };
    job.try_into().ok()
}

fn queue_result(added: Option<u32>, claimed: Option<u32>) -> QueueRet {
    let taken = claimed.map_or(QueueRet::Empty, |job| QueueRet::Taken(i64::from(job).into()));
    if added.is_some() { QueueRet::Done } else { taken }
}

server!(false, Jobs, Op, Option::from, |_, claimed| claimed);
server!(true, Queue, KeyedAction<QueueAction>, inserted, queue_result);

fn jobs(adds_in_ten: u64) -> CustomWorkload<Jobs> {
    workloads::custom(
        "jobs",
        Jobs,
        move |id, draw| if draw.below(10) < adds_in_ten { Op::Add(id) } else { Op::Claim },
    )
}

/// Asserts that the server that fsyncs passes a workload, and returns the failure message for the server that does not.
fn failure<const IS_BUILT_IN: bool, W>(workload: W) -> String
where
    Server<IS_BUILT_IN>: SansIoNode<Spec = W::Spec, Record = Option<u32>>,
    W: Workload + Clone + Send,
{
    let directory = command::directory();
    let trial = |syncing| {
        let system = sans_io(1, move |boot| Server::<IS_BUILT_IN>::new(boot, syncing));
        trial(system, workload.clone())
            .nemesis("lose-unsynced")
            .clients(2)
            .duration(Duration::from_secs(3))
            .results(directory.path())
    };
    trial(Syncing::BeforeReply).seeds(0..2).assert_valid();
    // Shrinking ends long before this limit, so the message does not depend on the speed of the machine.
    let lossy = trial(Syncing::Never).seeds(0..8).shrink_limit(Duration::from_mins(10));
    crate::common::command::checked(
        *catch_unwind(AssertUnwindSafe(|| lossy.assert_valid()))
            .expect_err("a loss")
            .downcast()
            .expect("a message"),
    )
}

#[test]
#[ignore = "slow: .ci/run"]
fn a_workload_without_keys_is_shrunk_and_its_operations_look_as_in_rust() {
    let message = failure::<false, _>(jobs(3));
    assert!(message.contains("jobs is not linearizable") && message.contains("shrunk to"), "{message}");
    assert!(message.contains(" Add(") && !message.contains("{\"Add\""), "{message}");
}

#[test]
fn the_workload_queue_finds_a_lost_element() {
    let message = failure::<true, _>(workloads::queue());
    assert!(message.contains("queue is not linearizable") && message.contains("dequeue"), "{message}");
}

#[test]
fn the_workload_get_put_only_reads_and_writes() {
    let outcome =
        trial(squall::single(), workloads::get_put(2)).nemesis("none").duration(Duration::from_secs(1)).run();
    let functions: std::collections::BTreeSet<&str> = outcome.lines.iter().map(|line| &*line.f).collect();
    assert_eq!((outcome.verdict, Vec::from_iter(functions)), (Verdict::Valid, vec!["read", "write"]));
}

#[test]
fn a_search_that_reaches_its_bound_says_what_helps() {
    let system = sans_io(1, |boot| Server::<false>::new(boot, Syncing::BeforeReply));
    let outcome = trial(system, jobs(6)).nemesis("none").check_limit(Duration::ZERO).run();
    assert_eq!(outcome.verdict, Verdict::Unknown);
    assert!(
        outcome.remarks.iter().any(|note| note.ends_with("or raise .check_limit(…)")),
        "{:?}",
        outcome.remarks
    );
}

#[test]
fn a_sans_io_node_is_explored_over_all_schedules() {
    let explore = |syncing| {
        let system = sans_io(1, move |boot| Server::<false>::new(boot, syncing));
        system.explore(Jobs).client([Op::Add(1), Op::Claim]).client([Op::Add(2), Op::Claim])
    };
    let has_two = |nodes: &[Option<&Server<false>>]| nodes[0].is_some_and(|node| node.0.len() == 2);
    explore(Syncing::BeforeReply).faults(2).sometimes("two jobs wait", has_two).assert_correct();
    explore(Syncing::Never).without_crashes().assert_correct();
    for syncing in [Syncing::AfterReply, Syncing::Never] {
        let problem = explore(syncing).check().expect_err("a lost job");
        assert!(problem.starts_with("not linearizable") && problem.contains("crash"), "{problem}");
    }
    let broken =
        explore(Syncing::BeforeReply).always("one job at most", move |nodes| !has_two(nodes)).check();
    assert!(broken.is_err_and(|problem| problem.starts_with("broken rule: one job at most")));
}
