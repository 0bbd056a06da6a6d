//! Tests of the monitor of agreement.

use alloc::sync::Arc;

use super::*;

const ONE: NodeId = NodeId(1);
const TWO: NodeId = NodeId(2);

fn ballot(round: u64, node: u32) -> Ballot {
    Ballot { round, node: NodeId(node) }
}

fn booted(promised: Ballot, accepted: &[(Slot, Ballot)], learner: bool) -> Event {
    let (accepted, snapshot) = (Arc::from(accepted), Slot::ZERO);
    Event::Booted { incarnation: 1, promised, accepted, snapshot, learner }
}

fn proposal(round: u64, node: u32, entry: u64) -> (NodeId, Event) {
    (NodeId(node), Event::ProposalSent { ballot: ballot(round, node), slot: Slot(1), entry })
}

fn accepted(by: u32, round: u64, node: u32) -> (NodeId, Event) {
    (NodeId(by), Event::AcceptedSent { ballot: ballot(round, node), slots: [Slot(1)].into() })
}

fn applied(by: u32, entry: u64, state: u64) -> [(NodeId, Event); 2] {
    let committed = Event::Committed { slot: Slot(1) };
    [(NodeId(by), committed), (NodeId(by), Event::Applied { slot: Slot(1), entry, state })]
}

fn executed(by: u32, client: u64, seq: u64, version: u64, reply: u64) -> (NodeId, Event) {
    let client = ClientId(client);
    (NodeId(by), Event::Executed { client, seq, version, mutation: true, reply, evicted: None })
}

/// Returns the invariant that the last event violates. Earlier events must not violate any.
fn verdict(events: &[(NodeId, Event)]) -> Option<&'static str> {
    let mut monitor = Monitor::new([ONE, TWO, NodeId(3)]);
    let (last, before) = events.split_last().expect("a script has events");
    for (node, event) in before {
        monitor.observe(*node, event).expect("only the last event breaks an invariant");
    }
    monitor.observe(last.0, &last.1).err().map(|breach| breach.invariant)
}

#[test]
fn a_correct_agreement_breaks_no_invariant() {
    let mut events = [proposal(1, 1, 7), accepted(1, 1, 1), accepted(2, 1, 1)].to_vec();
    events.push((ONE, Event::Chosen { slot: Slot(1), ballot: ballot(1, 1), entry: 7 }));
    events.extend(applied(1, 7, 99));
    events.extend(applied(2, 7, 99));
    events.extend([proposal(2, 2, 7), executed(1, 5, 1, 1, 3), executed(2, 5, 1, 1, 3)]);
    assert_eq!(verdict(&events), None);
}

#[test]
fn each_rule_for_agreement_is_checked() {
    let chosen = [proposal(1, 1, 7), accepted(1, 1, 1), accepted(2, 1, 1)];
    let after = |more: &[(NodeId, Event)]| verdict(&[&chosen[..], more].concat());
    assert_eq!(after(&[proposal(2, 2, 8)]), Some("X7"));
    assert_eq!(after(&[proposal(1, 1, 8)]), Some("X5"));
    assert_eq!(after(&applied(1, 8, 0)), Some("X1"));
    assert_eq!(after(&[applied(1, 7, 0), applied(2, 7, 1)].concat()), Some("X6"));
    assert_eq!(verdict(&[&chosen[..2], &applied(1, 7, 0)].concat()), Some("X2"));
    assert_eq!(after(&[(ONE, Event::PromiseSent { ballot: ballot(0, 2) })]), Some("X3"));
    let promised = (NodeId(3), Event::PromiseSent { ballot: ballot(2, 2) });
    assert_eq!(after(&[promised, accepted(3, 1, 1)]), Some("X4"));
    let leader = |by| (by, Event::Leader { ballot: ballot(1, 1), recovered: Slot(0) });
    assert_eq!(verdict(&[leader(ONE), leader(ONE)]), Some("X5"));
}

/// The monitor detects that majorities accepted two different values, even if no node reports either as chosen.
#[test]
fn two_chosen_values_are_found_although_no_node_reports_them() {
    let events =
        [proposal(1, 1, 7), proposal(2, 2, 8), accepted(1, 1, 1), accepted(2, 2, 2), accepted(3, 1, 1)];
    assert_eq!(verdict(&events), Some("X7"));
}

#[test]
fn a_restart_that_forgets_records_is_found() {
    let sent = accepted(2, 1, 1);
    let verdict_of = |event| verdict(&[sent.clone(), (TWO, event)]);
    assert_eq!(verdict_of(booted(ballot(1, 1), &[(Slot(1), ballot(1, 1))], false)), None);
    assert_eq!(verdict_of(booted(ballot(1, 1), &[], false)), Some("X8"));
    assert_eq!(verdict_of(booted(Ballot::ZERO, &[(Slot(1), ballot(1, 1))], false)), Some("X8"));
}

#[test]
fn a_wiped_replica_must_not_vote() {
    let mut monitor = Monitor::new([ONE, TWO, NodeId(3)]);
    let (node, event) = accepted(2, 1, 1);
    assert_eq!(monitor.observe(node, &event), Ok(()));
    monitor.expect_learner(TWO);
    assert_eq!(monitor.observe(TWO, &booted(Ballot::ZERO, &[], true)), Ok(()));
    let breach = monitor.observe(node, &event).expect_err("a learner never votes");
    assert_eq!(breach.invariant, "X9");
}

#[test]
fn each_rule_for_sessions_is_checked() {
    let first = executed(1, 5, 1, 1, 3);
    let reply =
        |digest| (ONE, Event::ReplySent { client: ClientId(5), seq: 1, mutation: true, reply: digest });
    assert_eq!(verdict(&[first.clone(), executed(1, 5, 1, 2, 3)]), Some("E1"));
    assert_eq!(verdict(&[first.clone(), executed(2, 6, 1, 1, 3)]), Some("E2"));
    assert_eq!(verdict(&[first.clone(), executed(2, 6, 1, 2, 3)]), Some("E2"));
    assert_eq!(verdict(&[first.clone(), executed(2, 5, 1, 1, 4)]), Some("E3"));
    assert_eq!(verdict(&[first.clone(), reply(4)]), Some("E3"));
    assert_eq!(verdict(&[first, reply(3)]), None);
    assert_eq!(verdict(&[reply(3)]), Some("E4"));
}
