//! Searches random protocols both with all reductions and by brute force, and checks that both reach the same node
//! states.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{BuildHasher, Hash};

use foldhash::quality::FixedState;
use squall_explore::{Choice, End, Explorer, Input, Limits, Model, Start, Step};

const PARTICIPANTS: u64 = 3;
/// The terminal state, in which a node ignores all input.
const LAST_STATE: u64 = 3;

/// The receiver and the kind of a message.
type Message = (u64, u64);

/// A protocol generated from a seed. It terminates because states only increase and each reply has a higher kind than
/// the message that caused it.
struct RandomProtocol {
    seed: u64,
    /// The number of reported facts at which the observer signals a violation.
    reports_max: u8,
    reached: RefCell<BTreeSet<Vec<u64>>>,
}

impl RandomProtocol {
    fn draw(&self, key: impl Hash, bound: u64) -> u64 {
        FixedState::with_seed(self.seed).hash_one(key) % bound
    }
}

impl Model for RandomProtocol {
    type Local = u64;
    type Message = Message;
    type Observer = u8;
    type Fact = ();

    fn start(&self) -> Start<Self> {
        Start { locals: vec![0; 3], messages: vec![(0, 0), (1, 0)], observers: vec![0] }
    }

    fn receiver(&self, message: &Message) -> usize {
        usize::try_from(message.0).expect("a party")
    }

    fn sender(&self, _message: &Message) -> usize {
        0
    }

    fn servers(&self) -> usize {
        3
    }

    fn kind(&self, message: &Message) -> String {
        format!("{message:?}")
    }

    fn choices(&self, participant: usize, local: &u64) -> Vec<Choice> {
        let exists = |faults: &u8| *local < LAST_STATE && self.draw((participant, local, faults), 3) == 0;
        (0..2)
            .filter(exists)
            .map(|faults| Choice { number: faults.into(), faults, is_guarded: false })
            .collect()
    }

    fn step(&self, participant: usize, local: &u64, input: Input<'_, Message>) -> Step<Self> {
        let (kind, choice) = match input {
            Input::Message((_, kind)) => (*kind, None),
            Input::Choice(number) => (0, Some(number)),
        };
        let draw = |what: u64, bound| self.draw((participant, local, kind, choice, what), bound);
        if *local >= LAST_STATE || (choice.is_none() && draw(0, 2) == 0) {
            return Step { local: *local, sent: Vec::new(), facts: Vec::new() };
        }
        let sent = (0..draw(1, 3)).map(|nth| (draw(10 + nth, PARTICIPANTS), kind + 1 + draw(20 + nth, 2)));
        Step {
            local: local + draw(2, 2) + u64::from(choice.is_some()),
            sent: sent.filter(|(_, kind)| *kind < 3).collect(),
            facts: vec![(); usize::from(draw(3, 4) == 0)],
        }
    }

    fn observe(&self, reports: &mut u8, _participant: usize, (): &()) -> Result<(), String> {
        *reports += 1;
        if *reports < self.reports_max { Ok(()) } else { Err("too many reports".into()) }
    }

    fn inspects(&self) -> bool {
        true
    }

    fn inspect(&self, locals: &[&u64]) -> Result<(), String> {
        self.reached.borrow_mut().insert(locals.iter().copied().copied().collect());
        Ok(())
    }
}

/// Returns the reachable node states, and the minimum number of faults needed for each count of reported facts.
fn brute_force(protocol: &RandomProtocol, faults_max: u8) -> (BTreeSet<Vec<u64>>, BTreeMap<usize, u8>) {
    let Start { locals, messages, .. } = protocol.start();
    let (mut waiting, mut seen) = (vec![(0, locals, messages, 0)], BTreeSet::new());
    while let Some(world) = waiting.pop() {
        if world.0 > faults_max || !seen.insert(world.clone()) {
            continue;
        }
        let (faults, locals, messages, reports) = world;
        let mut take =
            |participant: usize, input: Input<'_, Message>, cost: u8, mut messages: Vec<Message>| {
                let (step, mut locals) =
                    (protocol.step(participant, &locals[participant], input), locals.clone());
                locals[participant] = step.local;
                messages.extend(step.sent);
                messages.sort_unstable();
                waiting.push((faults + cost, locals, messages, reports + step.facts.len()));
            };
        for (index, message) in messages.iter().enumerate() {
            let others = [&messages[..index], &messages[index + 1..]].concat();
            take(protocol.receiver(message), Input::Message(message), 0, others);
            take(protocol.receiver(message), Input::Message(message), 1, messages.clone());
        }
        for (participant, local) in locals.iter().enumerate() {
            for choice in protocol.choices(participant, local) {
                take(participant, Input::Choice(choice.number), choice.faults, messages.clone());
            }
        }
    }
    seen.into_iter().rev().map(|(faults, locals, _, reports)| (locals, (reports, faults))).unzip()
}

#[test]
#[ignore = "slow: .ci/run"]
fn reductions_lose_no_state_and_no_broken_rule() {
    let (mut all_worlds, mut reduced_worlds) = (0, 0);
    for (seed, faults) in (0..900).zip([0, 1, 1].into_iter().cycle()) {
        let protocol = |reports_max| RandomProtocol { seed, reports_max, reached: RefCell::default() };
        let (states, faults_by_reports) = brute_force(&protocol(u8::MAX), faults);
        for (drops_dead_messages, worlds) in [(false, &mut all_worlds), (true, &mut reduced_worlds)] {
            let limits = Limits { faults, drops_dead_messages, ..Limits::default() };
            let mut explorer = Explorer::new(protocol(u8::MAX));
            *worlds += explorer.search(limits, &mut |_| true).worlds();
            assert_eq!(explorer.model().reached.take(), states, "seed {seed}");
            for reports_max in 1..5 {
                let mut explorer = Explorer::new(protocol(reports_max));
                let fewest = match explorer.search(limits, &mut |_| true).end {
                    End::Breach(found) => Some(
                        found
                            .actions
                            .iter()
                            .filter(|action| {
                                action.keeps_copy() || matches!(explorer.input(**action), Input::Choice(1))
                            })
                            .count(),
                    ),
                    End::Closed | End::Bound => None,
                };
                assert_eq!(
                    fewest,
                    faults_by_reports.get(&reports_max.into()).map(|faults| usize::from(*faults)),
                    "seed {seed}"
                );
            }
        }
    }
    assert!(reduced_worlds < all_worlds, "some messages are dead");
}
