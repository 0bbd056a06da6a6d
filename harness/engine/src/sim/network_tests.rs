//! Network tests: latency, partitions, fault effects, and independence of random decisions from earlier messages.

use squall_workloads::Decide;

use super::flow::Flow;
use crate::nemesis::{Endpoint, LinkEffectSpec};

use super::message_counts::{MessageCounter, MessageKind};
use super::network::{Arrival, Delivery, Latency, Network};

const ONE: Endpoint = Endpoint::Server(0);
const TWO: Endpoint = Endpoint::Server(1);

fn network() -> Network {
    Network::new((2, 1), Latency { min_ms: 1, max_ms: 5 }, (false, false))
}

fn kind(name: &'static str) -> MessageKind {
    MessageCounter::default().kind(name)
}

fn send(network: &mut Network, now_ms: u64) -> Delivery {
    network.decide(&Decide::new(1), (ONE, TWO), (kind("accept"), Flow::Link), now_ms, true)
}

fn first(delivery: &Delivery) -> &Arrival {
    delivery.arrivals().next().expect("it arrives")
}

fn degraded(effect: LinkEffectSpec) -> Network {
    let mut network = network();
    network.degrade(3, ONE, TWO, &effect);
    network
}

#[test]
fn without_faults_a_message_arrives_once_and_within_the_latency() {
    let mut network = network();
    for now_ms in 0..100 {
        let delivery = send(&mut network, now_ms);
        assert_eq!(delivery.arrivals().count(), 1);
        assert!((1..=5).contains(&first(&delivery).after_ms) && delivery.causes.is_empty());
    }
}

#[test]
fn a_cut_blocks_one_direction_until_the_last_of_its_faults_ends() {
    let mut network = network();
    network.cut(3, ONE, TWO);
    network.cut(4, ONE, TWO);
    assert!(send(&mut network, 1).arrivals().next().is_none());
    let back = network.decide(&Decide::new(1), (TWO, ONE), (kind("accept"), Flow::Link), 1, true);
    assert_eq!(back.arrivals().count(), 1);
    network.lift(3);
    assert_eq!(network.cut_by(ONE, TWO), Some(4));
    network.lift(4);
    assert_eq!(send(&mut network, 2).arrivals().count(), 1);
}

#[test]
fn each_effect_of_a_link_changes_the_delivery_and_names_its_fault() {
    let always = 1_000_000;
    let lost = send(&mut degraded(LinkEffectSpec { loss_ppm: always, ..LinkEffectSpec::default() }), 1);
    assert!(lost.arrivals().next().is_none() && lost.causes == [3]);
    let twice = send(&mut degraded(LinkEffectSpec { duplicate_ppm: always, ..LinkEffectSpec::default() }), 1);
    assert!(twice.arrivals().count() == 2 && twice.causes == [3]);
    let slow = LinkEffectSpec { delay_min_ms: 50, delay_max_ms: 60, ..LinkEffectSpec::default() };
    let late = send(&mut degraded(slow), 1);
    assert!(first(&late).after_ms > 50 && late.delayed && late.causes == [3]);
    let corrupted =
        send(&mut degraded(LinkEffectSpec { corrupt_ppm: always, ..LinkEffectSpec::default() }), 1);
    assert!(first(&corrupted).corrupt.is_some() && corrupted.causes == [3]);
    let held_back =
        send(&mut degraded(LinkEffectSpec { reorder_ppm: always, ..LinkEffectSpec::default() }), 1);
    assert!(held_back.delayed && held_back.causes == [3]);
}

#[test]
fn on_an_ordered_link_messages_arrive_once_and_in_order() {
    let mut network = Network::new((2, 1), Latency { min_ms: 1, max_ms: 5 }, (true, false));
    let (loss_ppm, duplicate_ppm, reorder_ppm, corrupt_ppm) = (300_000, 300_000, 300_000, 100_000);
    let effect =
        LinkEffectSpec { loss_ppm, duplicate_ppm, reorder_ppm, corrupt_ppm, ..LinkEffectSpec::default() };
    network.degrade(3, ONE, TWO, &effect);
    let (mut last_ms, mut lost) = (0, 0);
    for now_ms in 0..1_000 {
        let delivery = send(&mut network, now_ms);
        let arrivals: Vec<u64> = delivery.arrivals().map(|arrival| now_ms + arrival.after_ms).collect();
        match arrivals[..] {
            [] => lost += 1,
            [arrives_ms] => {
                assert!(arrives_ms >= last_ms && first(&delivery).corrupt.is_none());
                last_ms = arrives_ms;
            }
            _ => panic!("a message arrives more than once"),
        }
    }
    assert!(lost < 30, "a sender gives up rarely, not {lost} times");
}

#[test]
fn an_effect_on_one_kind_of_message_leaves_other_kinds_alone() {
    let only =
        LinkEffectSpec { loss_ppm: 1_000_000, kinds: vec!["promise".into()], ..LinkEffectSpec::default() };
    assert_eq!(send(&mut degraded(only), 1).arrivals().count(), 1);
}

#[test]
fn a_random_decision_does_not_depend_on_earlier_messages() {
    let mut busy = network();
    for now_ms in 0..50 {
        busy.decide(&Decide::new(1), (ONE, TWO), (kind("heartbeat"), Flow::Link), now_ms, true);
    }
    assert_eq!(send(&mut busy, 50), send(&mut network(), 50));
}
