//! Tests the node contract with a toy node: when outputs are released, and which records a crash loses.

use serde::{Deserialize, Serialize};
use squall_cluster::event::Event;
use squall_model::ids::Slot;
use squall_model::node::{Effects, Input, Micros, Node, NodeId, Output, Stored, SyncRequest};
use squall_workloads::Decide;

use crate::nemesis::{DiskEffectSpec, DiskLoss, Endpoint};

use super::armed_triggers::ArmedTriggers;
use super::disk::Disk;
use super::hosted_node::{HostedNode, StepContext};
use super::schedule::{Schedule, WorldAction};
use super::server::{HostableNode, SerializedRecords};

/// A node that persists even numbers and emits an event for every number. For numbers from 100 up, it requests fsyncs
/// explicitly.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
struct Toy {
    booted_with: Vec<u64>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
struct Alarm;

#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
struct Number(u64);

impl Node for Toy {
    type Config = ();
    type Message = Number;
    type Timer = Alarm;
    type Record = Number;
    type Invocation = ();
    type Answer = ();
    type Event = Event;

    fn boot((): &(), _incarnation: u64, disk: &[Stored<Number>], effects: &mut Effects<Self>) -> Self {
        effects.arm(Alarm, Micros::from_millis(10)..=Micros::from_millis(20));
        Self { booted_with: disk.iter().filter_map(|stored| stored.record.as_ref().map(|n| n.0)).collect() }
    }

    fn on(&mut self, (): &(), _now: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        if let Input::Message { message: Number(number), .. } = input {
            if number >= 100 {
                // Only even numbers are synced. The second event waits for the fsync.
                let writes = number.is_multiple_of(2).then_some(1);
                effects.persist(Number(number));
                effects.event(Event::LogFull { slot: Slot(number) });
                effects.event(Event::LogFull { slot: Slot(number + 1) });
                let blocks = writes.is_some();
                effects.sync = SyncRequest::Explicit { writes, early_outputs: 1, blocks, then: None };
                return;
            }
            if number % 2 == 0 {
                effects.persist(Number(number));
            }
            effects.event(Event::LogFull { slot: Slot(number) });
        }
    }
}

impl HostableNode for Toy {
    type Codec = SerializedRecords;
}

struct ToyHost {
    node: HostedNode<Toy>,
    schedule: Schedule<Number>,
    decide: Decide,
    fault_effects: Vec<u32>,
    triggers: ArmedTriggers,
    now: Micros,
    sync_ms: u64,
}

impl ToyHost {
    fn booted() -> Self {
        let mut host = Self {
            node: HostedNode::new(NodeId(1), Endpoint::Server(0), (), Disk::new(1 << 16)),
            schedule: Schedule::new(1),
            decide: Decide::new(3),
            fault_effects: Vec::new(),
            triggers: ArmedTriggers::default(),
            now: Micros(0),
            sync_ms: 5,
        };
        host.act(|node, context| node.boot(context));
        host
    }

    fn act(
        &mut self,
        act: impl FnOnce(&mut HostedNode<Toy>, &mut StepContext<'_, Number>) -> Vec<Output<Toy>>,
    ) -> Vec<u64> {
        let mut context = StepContext {
            now: self.now,
            decide: &self.decide,
            schedule: &mut self.schedule,
            sync_ms: (self.sync_ms, self.sync_ms),
            fault_effects: &mut self.fault_effects,
            triggers: &mut self.triggers,
            trace_length: None,
        };
        let outputs = act(&mut self.node, &mut context);
        let number = |output| match output {
            Output::Event(Event::LogFull { slot }) => slot.0,
            _ => unreachable!("the toy emits one kind of event"),
        };
        outputs.into_iter().map(number).collect()
    }

    fn receive(&mut self, number: u64) -> Vec<u64> {
        let message = Input::Message { from: NodeId(2), message: Number(number) };
        self.act(|node, context| node.handle(message, context))
    }

    /// Advances simulated time to `millis`. Returns the numbers that the node emits.
    fn advance_to(&mut self, millis: u64) -> Vec<u64> {
        let mut numbers = Vec::new();
        while self.now < Micros::from_millis(millis) {
            self.now = Micros(self.now.0 + 1_000);
            while let Some(action) = self.schedule.pop(0, self.now) {
                numbers.extend(match action {
                    WorldAction::FinishSync { incarnation, .. } => {
                        self.act(|node, context| node.finish_sync(incarnation, context))
                    }
                    WorldAction::Wake(_) => self.act(HostedNode::wake),
                    WorldAction::FireTimer { .. }
                    | WorldAction::FirePlannedTimer(_)
                    | WorldAction::Send { .. }
                    | WorldAction::WakeMachine(_)
                    | WorldAction::Restart(_) => Vec::new(),
                });
            }
        }
        numbers
    }

    fn restart(&mut self, loss: DiskLoss) -> Vec<u64> {
        self.node.crash(loss, &self.decide);
        self.act(|node, context| node.boot(context));
        self.node.node.as_ref().expect("just booted").booted_with.clone()
    }
}

#[test]
fn outputs_of_a_step_without_records_leave_at_once() {
    assert_eq!(ToyHost::booted().receive(1), [1]);
}

#[test]
fn outputs_wait_for_their_own_records_and_for_every_earlier_one() {
    let mut host = ToyHost::booted();
    assert!(host.receive(2).is_empty());
    assert!(host.receive(3).is_empty(), "a later step must wait for an unsynced one");
    assert!(host.advance_to(4).is_empty());
    assert_eq!(host.advance_to(5), [2, 3]);
}

#[test]
fn a_node_that_requests_its_syncs_can_act_before_they_end() {
    let mut host = ToyHost::booted();
    assert_eq!(host.receive(101), [101, 102], "nothing waits without a sync");
    assert!(host.advance_to(50).is_empty());
    assert_eq!(host.receive(200), [200]);
    assert!(host.receive(1).is_empty(), "a later step must wait for the sync");
    assert_eq!(host.advance_to(55), [201, 1]);
    assert_eq!(host.restart(DiskLoss::Unsynced), [101, 200]);
}

#[test]
fn a_crash_before_the_sync_loses_the_record_and_the_output() {
    let mut lost = false;
    for key in 0..8 {
        let mut host = ToyHost::booted();
        host.decide = Decide::new(key);
        host.receive(2);
        lost |= host.restart(DiskLoss::Unsynced).is_empty();
        assert!(host.advance_to(20).is_empty(), "the output of a step that a crash undid must never leave");
    }
    assert!(lost, "some crash must lose an unsynced record");
}

#[test]
fn a_crash_after_the_sync_loses_nothing() {
    let mut host = ToyHost::booted();
    host.receive(2);
    host.advance_to(5);
    assert_eq!(host.restart(DiskLoss::Torn), [2]);
}

#[test]
fn a_paused_node_handles_its_inputs_later_and_in_order() {
    let mut host = ToyHost::booted();
    host.node.paused_by.push(7);
    assert!(host.receive(1).is_empty() && host.receive(3).is_empty());
    assert_eq!(host.fault_effects, [7, 7]);
    host.node.paused_by.clear();
    assert_eq!(host.act(HostedNode::wake), [1, 3]);
}

#[test]
fn a_slow_node_delays_its_inputs() {
    let mut host = ToyHost::booted();
    host.node.input_delays.push((4, Micros::from_millis(3)));
    assert_eq!(host.receive(1), [1]);
    assert!(host.receive(3).is_empty() && host.receive(5).is_empty());
    assert_eq!(host.advance_to(3), [3]);
    assert_eq!(host.advance_to(6), [5]);
}

#[test]
fn on_ordered_links_no_input_overtakes_the_inbox() {
    for (keeps_order, next) in [(false, 5), (true, 3)] {
        let mut host = ToyHost::booted();
        host.node.keeps_order = keeps_order;
        host.node.input_delays.push((4, Micros::from_millis(3)));
        assert_eq!([host.receive(1), host.receive(3)], [vec![1], vec![]]);
        // This input arrives exactly when the node becomes idle.
        host.now = Micros::from_millis(3);
        assert_eq!(host.receive(5), [next]);
    }
}

#[test]
fn a_failing_disk_stops_the_node() {
    let mut world = ToyHost::booted();
    world.node.disk_faults.push((9, DiskEffectSpec::Full));
    world.node.apply_disk_faults();
    assert!(world.receive(2).is_empty());
    assert!(world.node.node.is_none() && world.node.disk_failures == 1);
    assert_eq!(world.fault_effects, [9]);
}

#[test]
fn a_slow_sync_delays_outputs() {
    let mut host = ToyHost::booted();
    host.node.sync_delays_ms.push((6, 10));
    host.receive(2);
    assert!(host.advance_to(14).is_empty());
    assert_eq!(host.advance_to(15), [2]);
}

#[test]
fn a_node_with_a_wiped_disk_starts_without_records() {
    let mut host = ToyHost::booted();
    host.receive(2);
    host.advance_to(5);
    host.node.disk.wipe();
    assert!(host.restart(DiskLoss::Nothing).is_empty());
}
