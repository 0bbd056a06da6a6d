//! Tests the view service together with three servers. Each test explicitly delivers, delays and duplicates messages.
//!
//! A monitor observes all events. Random schedules are in `walks.rs` and in the harness.

use alloc::collections::BTreeMap;
use alloc::vec::Vec;

use super::*;
use crate::bugs::Bug;
use crate::ids::ClientId;
use crate::invariants::{Breach, Monitor};
use crate::key_value::{Operation, Reply};
use crate::message::{Message, PrimaryBackupMessage};

use crate::node::Output;
use crate::server_view::ServerView;
use crate::session::{Outcome, Request};
use crate::view::{Member, View};

mod walks;

const SERVICE: NodeId = NodeId(1);
const A: NodeId = NodeId(2);
const B: NodeId = NodeId(3);
const C: NodeId = NodeId(4);
const CLIENT: NodeId = NodeId(NodeId::FIRST_CLIENT);

/// A message in transit.
#[derive(Clone, Debug)]
struct Envelope {
    from: NodeId,
    to: NodeId,
    message: Message,
}

/// A view service, its servers, and the messages in transit.
struct TestCluster {
    hosts: Vec<NodeId>,
    bugs: Bugs,
    nodes: BTreeMap<NodeId, PrimaryBackupHost>,
    disks: BTreeMap<NodeId, Vec<Stored<ViewRecord>>>,
    boots: BTreeMap<NodeId, u64>,
    in_transit: Vec<Envelope>,
    answers: Vec<(u64, Reply)>,
    monitor: Monitor,
    breaches: Vec<Breach>,
    /// A predicate that returns true for messages to hold back instead of delivering.
    held: fn(&Envelope) -> bool,
}

impl TestCluster {
    fn new(servers: u32, bugs: &[Bug]) -> Self {
        let hosts: Vec<NodeId> = (1..=servers + 1).map(NodeId).collect();
        let mut cluster = Self {
            bugs: Bugs::new(bugs),
            nodes: BTreeMap::new(),
            disks: BTreeMap::new(),
            boots: BTreeMap::new(),
            in_transit: Vec::new(),
            answers: Vec::new(),
            monitor: Monitor::new(hosts.iter().copied()),
            breaches: Vec::new(),
            held: |_| false,
            hosts: hosts.clone(),
        };
        for host in hosts {
            let records = identity_records(&cluster.config(host)).into_iter();
            cluster.disks.insert(host, records.map(Stored::new).collect());
            cluster.boot(host);
        }
        cluster
    }

    /// Creates a cluster in which A is the primary, B is an in-sync backup, and C is a spare.
    fn settled(bugs: &[Bug]) -> Self {
        let mut cluster = Self::new(3, bugs);
        cluster.intervals(3, &[A, B, C]);
        assert_eq!(cluster.view().map(|view| (view.num, view.primary.server)), Some((2, A)));
        assert!(cluster.server(A).is_in_sync(2) && cluster.server(B).is_in_sync(2));
        cluster
    }

    fn config(&self, host: NodeId) -> PrimaryBackupConfig {
        PrimaryBackupConfig::new(host, &self.hosts, self.bugs)
    }

    fn boot(&mut self, host: NodeId) {
        let config = self.config(host);
        let boot = self.boots.entry(host).or_default();
        *boot += 1;
        let mut effects = Effects::new();
        let node = PrimaryBackupHost::boot(&config, *boot, &self.disks[&host], &mut effects);
        self.nodes.insert(host, node);
        self.take(host, effects);
    }

    fn crash(&mut self, host: NodeId) {
        self.nodes.remove(&host);
    }

    fn step(&mut self, host: NodeId, input: Input<PrimaryBackupHost>) {
        let config = self.config(host);
        let Some(node) = self.nodes.get_mut(&host) else { return };
        let mut effects = Effects::new();
        node.on(&config, Micros(0), input, &mut effects);
        self.take(host, effects);
    }

    fn take(&mut self, host: NodeId, effects: Effects<PrimaryBackupHost>) {
        let disk = self.disks.get_mut(&host).expect("every host has a disk");
        effects.writes.into_iter().for_each(|write| write.apply(disk));
        for output in effects.outputs {
            match output {
                Output::Send { to: CLIENT, message: Message::Response { seq, outcome, .. } } => {
                    if let Outcome::Reply(reply) = outcome {
                        self.answers.push((seq, reply));
                    }
                }
                Output::Send { to, message } => self.in_transit.push(Envelope { from: host, to, message }),
                Output::Event(event) => self.breaches.extend(self.monitor.observe(host, &event).err()),
                Output::Answer(nothing) => match nothing {},
            }
        }
    }

    /// Delivers all messages that are not held back, including any sent in response.
    fn deliver(&mut self) {
        while let Some(place) = self.in_transit.iter().position(|envelope| !(self.held)(envelope)) {
            let envelope = self.in_transit.remove(place);
            self.deliver_one(envelope);
        }
    }

    fn deliver_one(&mut self, envelope: Envelope) {
        self.step(envelope.to, Input::Message { from: envelope.from, message: envelope.message });
    }

    /// Delivers the messages that were held back.
    fn release(&mut self) {
        self.held = |_| false;
        self.deliver();
    }

    /// Runs `count` view service intervals, in which the servers in `alive` ping and retransmit unacknowledged
    /// messages.
    fn intervals(&mut self, count: u32, alive: &[NodeId]) {
        for _ in 0..count {
            for server in alive {
                self.step(*server, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Ping)));
                self.step(*server, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Resend)));
                self.deliver();
            }
            self.step(SERVICE, Input::Timer(PrimaryBackupTimer::ViewService(ViewTimer::Interval)));
            self.deliver();
        }
    }

    fn ask(&mut self, server: NodeId, seq: u64, operation: Operation) {
        let request = Request { client: ClientId(7), seq, operation };
        self.step(server, Input::Message { from: CLIENT, message: Message::Request(request) });
        self.deliver();
    }

    fn append(&mut self, server: NodeId, seq: u64) {
        let element = i64::try_from(seq).expect("small");
        self.ask(server, seq, Operation::Append { key: "k".into(), element });
    }

    fn server(&self, host: NodeId) -> &Server {
        match &self.nodes[&host] {
            PrimaryBackupHost::Server(server) => server,
            PrimaryBackupHost::ViewService(_) => panic!("{host} is the view service"),
        }
    }

    fn view(&self) -> Option<View> {
        match self.nodes.get(&SERVICE) {
            Some(PrimaryBackupHost::ViewService(service)) => service.view,
            _ => None,
        }
    }

    fn list(&self, host: NodeId) -> Vec<i64> {
        self.server(host).shard.data().get(&"k".into()).map_or(Vec::new(), |value| value.to_vec())
    }

    fn running(&self) -> Vec<Option<&PrimaryBackupHost>> {
        self.hosts.iter().map(|host| self.nodes.get(host)).collect()
    }
}

fn is_forward(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::PrimaryBackup(PrimaryBackupMessage::Forward { .. }))
}

fn is_transfer(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::PrimaryBackup(PrimaryBackupMessage::Transfer { .. }))
}

fn is_ack(envelope: &Envelope) -> bool {
    matches!(envelope.message, Message::PrimaryBackup(PrimaryBackupMessage::ForwardAck { .. }))
}

/// Returns true for messages between server A and the view service.
fn is_unheard(envelope: &Envelope) -> bool {
    (envelope.from, envelope.to) == (A, SERVICE) || (envelope.from, envelope.to) == (SERVICE, A)
}

#[test]
fn both_copies_execute_and_the_primary_answers() {
    let mut cluster = TestCluster::settled(&[]);
    cluster.append(A, 1);
    assert_eq!(cluster.answers, [(1, Reply::Done)]);
    assert_eq!(
        (cluster.list(A), cluster.list(B), cluster.list(C)),
        (Vec::from([1]), Vec::from([1]), Vec::new())
    );
    assert!(PrimaryBackupHost::are_settled(&cluster.running()), "{:?}", cluster.running());
    assert_eq!(cluster.breaches, []);
}

#[test]
fn the_primary_answers_after_the_backup_has_executed() {
    for (bugs, early) in [(&[][..], 0), (&[Bug::ReplyBeforeForwardAck][..], 1)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_forward;
        cluster.append(A, 1);
        assert_eq!(cluster.answers.len(), early, "{bugs:?}");
        assert_eq!(cluster.breaches.len(), early, "{bugs:?}");
    }
}

#[test]
fn reads_are_forwarded_too() {
    for (bugs, early) in [(&[][..], 0), (&[Bug::ReadNotForwarded][..], 1)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_forward;
        cluster.ask(A, 1, Operation::Get { key: "k".into() });
        assert_eq!(cluster.answers.len(), early, "{bugs:?}");
    }
}

#[test]
fn replicas_are_equal_after_a_failover() {
    let mut cluster = TestCluster::settled(&[]);
    (1..=3).for_each(|seq| cluster.append(A, seq));
    cluster.crash(A);
    cluster.intervals(4, &[B, C]);
    assert_eq!(
        cluster.view().map(|view| (view.primary.server, view.backup)),
        Some((B, Some(Member { server: C, boot: 1 })))
    );
    cluster.append(B, 4);
    assert_eq!(cluster.list(B), [1, 2, 3, 4]);
    assert_eq!(cluster.server(B).shard.digest(), cluster.server(C).shard.digest());
    // In the second failover, the former spare becomes primary.
    cluster.boot(A);
    cluster.crash(B);
    cluster.intervals(4, &[A, C]);
    cluster.append(C, 5);
    assert_eq!((cluster.list(C), cluster.list(A)), (Vec::from([1, 2, 3, 4, 5]), Vec::from([1, 2, 3, 4, 5])));
    assert_eq!(cluster.answers.len(), 5);
    assert_eq!(cluster.breaches, []);
}

#[test]
fn a_retry_after_a_failover_is_not_executed_again() {
    for (bugs, times) in [(&[][..], 1), (&[Bug::TransferWithoutSessions][..], 2)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.append(A, 1);
        cluster.crash(B);
        cluster.intervals(4, &[A, C]);
        cluster.crash(A);
        cluster.boot(B);
        cluster.intervals(4, &[B, C]);
        cluster.append(C, 1);
        assert_eq!(cluster.list(C).len(), times, "{bugs:?}");
        assert_eq!(cluster.breaches.is_empty(), bugs.is_empty());
    }
}

/// After all copies are lost, no server may answer as if the store were empty.
#[test]
fn no_server_answers_after_all_copies_are_lost() {
    let mut cluster = TestCluster::settled(&[]);
    cluster.append(A, 1);
    for server in [A, B, C] {
        cluster.crash(server);
        cluster.boot(server);
    }
    cluster.intervals(10, &[A, B, C]);
    for server in [A, B, C] {
        cluster.append(server, 2);
    }
    assert_eq!(cluster.answers.len(), 1, "only the answer from before");
    assert_eq!(cluster.breaches, []);
}

/// The primary is partitioned from the view service, but not from its backup.
#[test]
fn a_deposed_primary_answers_nothing() {
    for (bugs, answered) in [(&[][..], false), (&[Bug::BackupIgnoresView][..], true)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_unheard;
        cluster.intervals(4, &[A, B, C]);
        assert_eq!(cluster.view().map(|view| view.primary.server), Some(B));
        assert!(cluster.server(A).is_serving(), "it does not know");
        cluster.append(B, 1);
        assert_eq!(cluster.answers.len(), 1);
        cluster.ask(A, 2, Operation::Get { key: "k".into() });
        cluster.step(A, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Resend)));
        cluster.deliver();
        assert_eq!(cluster.answers.len() == 2, answered, "{bugs:?}");
        cluster.release();
        cluster.intervals(2, &[A, B, C]);
        assert_eq!(cluster.server(A).role(), "idle");
    }
}

/// The old primary's message arrives after its backup has become primary.
#[test]
fn a_late_forward_of_an_older_view_is_refused() {
    for (bugs, breaches) in [(&[][..], 0), (&[Bug::BackupIgnoresView][..], 1)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_forward;
        cluster.append(A, 1);
        cluster.crash(A);
        cluster.intervals(4, &[B, C]);
        cluster.release();
        assert_eq!(cluster.list(B).len(), breaches, "{bugs:?}");
        assert_eq!(cluster.breaches.len(), breaches, "{:?}", cluster.breaches);
    }
}

/// The old primary was partitioned during a failover, and its former backup has since restarted.
#[test]
fn a_primary_does_not_continue_alone_when_its_backup_restarts() {
    for (bugs, answers) in [(&[][..], 1), (&[Bug::RestartedBackupSkipped][..], 2)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_unheard;
        cluster.intervals(4, &[A, B, C]);
        cluster.append(B, 1);
        cluster.crash(B);
        cluster.boot(B);
        cluster.ask(A, 2, Operation::Get { key: "k".into() });
        assert_eq!(cluster.answers.len(), answers, "{bugs:?}");
        assert_eq!(cluster.breaches.is_empty(), bugs.is_empty(), "{:?}", cluster.breaches);
    }
}

/// The backup restarts before it receives the state. The view cannot have changed, because the primary has not
/// acknowledged it.
#[test]
fn a_primary_continues_alone_when_its_new_backup_restarts() {
    let mut cluster = TestCluster::new(3, &[]);
    cluster.held = is_transfer;
    cluster.intervals(3, &[A, B, C]);
    assert!(!cluster.server(A).is_serving(), "it waits for its backup");
    cluster.crash(B);
    cluster.boot(B);
    cluster.append(A, 1);
    assert_eq!(cluster.answers, []);
    cluster.release();
    assert_eq!(cluster.answers.len(), 1, "alone");
    cluster.intervals(3, &[A, B, C]);
    assert!(PrimaryBackupHost::are_settled(&cluster.running()));
    assert_eq!(cluster.view().and_then(|view| view.backup), Some(Member { server: B, boot: 2 }));
    assert_eq!(cluster.breaches, []);
}

#[test]
fn a_refusal_by_the_same_incarnation_does_not_prove_a_crash() {
    for (bugs, alone) in [(&[][..], false), (&[Bug::RefusalTakenForDeath][..], true)] {
        let mut cluster = TestCluster::new(3, bugs);
        // The state arrives at B before the view does.
        cluster.held = |envelope| (envelope.from, envelope.to) == (SERVICE, B);
        cluster.intervals(3, &[A, B, C]);
        cluster.append(A, 1);
        assert_eq!(cluster.server(A).is_serving(), alone, "{bugs:?}");
        assert_eq!(cluster.breaches.is_empty(), !alone, "{:?}", cluster.breaches);
    }
}

#[test]
fn a_primary_does_not_answer_during_the_state_transfer() {
    for (bugs, answers) in [(&[][..], 0), (&[Bug::ServesBeforeTransfer][..], 1)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_transfer;
        cluster.crash(B);
        cluster.intervals(4, &[A, C]);
        cluster.append(A, 1);
        assert_eq!(cluster.answers.len(), answers, "{bugs:?}");
        cluster.release();
        assert_eq!(cluster.answers.len(), 1);
        assert_eq!(cluster.breaches.is_empty(), bugs.is_empty(), "{:?}", cluster.breaches);
    }
}

#[test]
fn a_view_is_not_acknowledged_before_its_backup_has_the_state() {
    for (bugs, acked) in [(&[][..], false), (&[Bug::AcknowledgedBeforeTransfer][..], true)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_transfer;
        cluster.crash(B);
        cluster.intervals(5, &[A, C]);
        let PrimaryBackupHost::ViewService(service) = &cluster.nodes[&SERVICE] else {
            panic!("the first host")
        };
        assert_eq!(service.is_acknowledged, acked, "{bugs:?}");
    }
}

/// A duplicate state transfer arrives after more operations have been executed.
#[test]
fn a_repeated_transfer_is_not_installed_again() {
    for (bugs, length) in [(&[][..], 1), (&[Bug::TransferInstalledTwice][..], 0)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.crash(B);
        cluster.held = is_transfer;
        cluster.intervals(4, &[A, C]);
        let late =
            cluster.in_transit.iter().find(|envelope| is_transfer(envelope)).cloned().expect("a transfer");
        cluster.release();
        cluster.append(A, 1);
        assert_eq!(cluster.list(C), [1]);
        cluster.deliver_one(late);
        assert_eq!(cluster.list(C).len(), length, "{bugs:?}");
        assert_eq!(cluster.breaches.is_empty(), bugs.is_empty());
    }
}

#[test]
fn a_repeated_forward_is_acknowledged_and_not_executed() {
    for (bugs, opnum) in [(&[][..], 1), (&[Bug::ForwardExecutedAgain][..], 2)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_ack;
        cluster.append(A, 1);
        cluster.step(A, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Resend)));
        cluster.deliver();
        assert_eq!(cluster.in_transit.iter().filter(|envelope| is_ack(envelope)).count(), 2);
        assert_eq!(cluster.server(B).opnum, opnum, "{bugs:?}");
    }
}

#[test]
fn a_silent_backup_is_waited_for() {
    for (bugs, answers) in [(&[][..], 0), (&[Bug::SilentBackupSkipped][..], 1)] {
        let mut cluster = TestCluster::settled(bugs);
        cluster.held = is_forward;
        cluster.append(A, 1);
        (0..5).for_each(|_| cluster.step(A, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Resend))));
        assert_eq!(cluster.answers.len(), answers, "{bugs:?}");
        assert_eq!(cluster.breaches.len(), answers);
    }
}

/// Only the second operation reaches the backup at first. The first one arrives later, twice.
#[test]
fn forwards_out_of_order_are_executed_in_order() {
    let mut cluster = TestCluster::settled(&[]);
    cluster.held = |envelope| is_forward(envelope) || is_ack(envelope);
    cluster.append(A, 1);
    cluster.append(A, 2);
    let first = cluster.in_transit.iter().find(|envelope| is_forward(envelope)).cloned().expect("a forward");
    cluster.release();
    cluster.deliver_one(first);
    cluster.deliver();
    assert_eq!((cluster.list(A), cluster.list(B)), (Vec::from([1, 2]), Vec::from([1, 2])));
    assert_eq!(cluster.answers.len(), 2);
    assert_eq!(cluster.breaches, []);
}

/// An in-flight operation is still executed next after a view change.
#[test]
fn an_unfinished_operation_continues_with_the_next_backup() {
    let mut cluster = TestCluster::settled(&[]);
    cluster.held = is_ack;
    cluster.append(A, 1);
    assert_eq!((cluster.list(B), cluster.list(A)), (Vec::from([1]), Vec::new()));
    cluster.crash(B);
    cluster.in_transit.clear();
    cluster.held = |_| false;
    cluster.intervals(4, &[A, C]);
    assert_eq!((cluster.list(A), cluster.list(C)), (Vec::from([1]), Vec::from([1])));
    assert_eq!(cluster.answers.len(), 1);
    assert_eq!(cluster.breaches, []);
}

#[test]
fn a_large_state_travels_in_pages() {
    let mut cluster = TestCluster::settled(&[]);
    cluster.ask(A, 1, Operation::Put { key: "k".into(), value: (0..30_000).collect() });
    cluster.crash(B);
    cluster.held = is_transfer;
    cluster.intervals(4, &[A, C]);
    let mut pages = 0;
    while let Some(place) = cluster.in_transit.iter().position(is_transfer) {
        let envelope = cluster.in_transit.remove(place);
        assert!(postcard::to_vec(&envelope.message).expect("plain data").len() < 60_000, "fits a datagram");
        cluster.deliver_one(envelope);
        cluster.deliver();
        pages += 1;
    }
    assert!(pages > 2 && cluster.server(C).is_in_sync(3), "{pages} pages");
    assert_eq!(cluster.list(C).len(), 30_000);
}

#[test]
fn the_fault_model_protects_the_last_copy() {
    let mut cluster = TestCluster::settled(&[]);
    let place = |host: NodeId| host.0 as usize - 1;
    let may = |cluster: &TestCluster, host: NodeId| {
        PrimaryBackupHost::may_stop(&cluster.running(), place(host), false)
    };
    assert!(may(&cluster, A).is_err(), "the backup has not pinged in this interval");
    for server in [A, B, C] {
        cluster.step(server, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Ping)));
    }
    cluster.deliver();
    assert_eq!([A, B, C, SERVICE].map(|host| may(&cluster, host)), [Ok(()); 4]);
    assert!(PrimaryBackupHost::may_stop(&cluster.running(), 0, true).is_err(), "its disk is the only one");
    let sheltered = |cluster: &TestCluster| PrimaryBackupHost::sheltered(cluster.running().into_iter());
    assert_eq!(sheltered(&cluster), []);
    cluster.crash(B);
    assert_eq!(sheltered(&cluster), [0, place(A)]);
    assert!(may(&cluster, A).is_err() && may(&cluster, SERVICE).is_err() && may(&cluster, C).is_ok());
    cluster.held = is_transfer;
    cluster.intervals(4, &[A, C]);
    assert!(may(&cluster, A).is_err(), "the new backup has yet to take over");
    cluster.release();
    cluster.intervals(1, &[A, C]);
    cluster.step(C, Input::Timer(PrimaryBackupTimer::Server(ServerTimer::Ping)));
    cluster.deliver();
    assert_eq!((may(&cluster, A), sheltered(&cluster)), (Ok(()), Vec::new()));
    assert_eq!(cluster.breaches, []);
}
