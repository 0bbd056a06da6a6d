//! Uses the names that c160ee2 offered and that have since been renamed.

use squall::driven::{Driven, DrivenExploration, OperationOf};
use squall::explore::RunMoment;
use squall::host::hosts::DiskDamage;
use squall::nemesis::{Moment, SurvivedDamage, model, trigger};
use squall::prelude::*;
use squall::story::{EventType, RunEvent};
use squall::trial::{Story, StoryStep};
use squall_conductor::take_processor_time;
use squall_explore::{Story as ExploredStory, StoryStep as ExploredStep};
use squall_still::NotSimulated;

/// A single node that keeps registers in memory.
#[derive(Default)]
struct Registers(std::collections::BTreeMap<std::sync::Arc<str>, Value>);

impl DrivenNode for Registers {
    type Spec = KvSpec;
    type Message = ();
    type Record = ();

    fn tick(&mut self, _: &mut Io<Self>) {}

    fn receive(&mut self, _: u64, _: (), _: &mut Io<Self>) {}

    fn request(&mut self, id: RequestId, operation: OperationOf<Self>, io: &mut Io<Self>) {
        let stored = self.0.entry(operation.key().clone()).or_insert(Value::Nil);
        *stored = match operation {
            KvOp::Get { .. } => return io.reply(id, Ok(KvRet::Value(stored.clone()))),
            KvOp::Put { value, .. } => value,
            KvOp::Cas { expected, new, .. } if expected == *stored => new,
            KvOp::Cas { .. } => return io.reply(id, Ok(KvRet::Mismatch(None))),
            KvOp::Delete { .. } => Value::Nil,
            KvOp::Append { .. } => unreachable!("the workload has only registers"),
        };
        io.reply(id, Ok(KvRet::Done));
    }

    fn is_leader(&self) -> bool {
        true
    }
}

fn single<N: squall::DrivenNode + Default>() -> [Driven<N>; 3] {
    [
        driven(1, |_| N::default()),
        squall::driven(1, |_| N::default()),
        squall::driven::driven(1, |_| N::default()),
    ]
}

fn steps(story: Story) -> Vec<StoryStep> {
    let Story { name, headline, cause, party, steps, needs, variations } = story;
    steps
}

fn explored_steps(story: ExploredStory) -> Vec<ExploredStep> {
    story.steps
}

fn survived(damage: model::SurvivedDamage) -> SurvivedDamage {
    damage
}

fn is_fault(event: &RunEvent) -> bool {
    matches!(event.event_type, EventType::Fault)
}

pub fn main() {
    assert_eq!(trigger::Moment::default(), Moment::After);
    for system in single::<Registers>() {
        trial(system, workloads::register(2)).nemesis("none").duration_ms(1_000).seed(0).assert_valid();
    }
    println!("valid under the former names");
}
