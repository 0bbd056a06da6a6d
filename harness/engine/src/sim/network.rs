//! The network between nodes: decides whether, when and how often each message arrives.
//!
//! Each direction between two nodes is a separate link. Partitions are checked on send and again on arrival, so they
//! also drop in-flight messages. Every random decision is keyed by (link, message kind, millisecond, sequence number
//! within that millisecond), so removing one message does not affect the others.

use squall_workloads::decide::{Decide, Draw};
use squall_workloads::network_shape;

use crate::nemesis::{Endpoint, FaultId, LinkEffectSpec};

use super::flow::Flow;
use super::held_links::MessageHold;
use super::lost_message::LostMessage;
use super::message_counts::MessageKind;

/// The maximum extra delay of a reordered message, in milliseconds.
const REORDER_MS_MAX: u64 = 60;
/// The maximum delay of a duplicate, in milliseconds (exclusive).
const DUPLICATE_MS_MAX: u64 = 100;
/// The initial retransmission timeout on an ordered link, in milliseconds. It doubles with every attempt.
const RESEND_MS: u64 = 200;
/// The maximum number of retransmissions per message.
const RESENDS_MAX: u32 = 4;

/// The message latency range in the absence of faults, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Latency {
    pub(crate) min_ms: u64,
    pub(crate) max_ms: u64,
}

/// How one message is delivered: its arrival, any duplicates, and the faults that affected it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Delivery {
    /// The arrival of the original message (as opposed to a duplicate), or `None` if it is lost.
    first: Option<Arrival>,
    duplicates: Vec<Arrival>,
    /// The ids of the faults that dropped, delayed, duplicated or corrupted the message.
    pub(crate) causes: Vec<FaultId>,
    /// Those of the causes that only duplicated or corrupted the message.
    pub(crate) masked_by_tcp: Vec<FaultId>,
    /// True if a fault delayed the message.
    pub(crate) delayed: bool,
}

impl Delivery {
    /// Creates a delivery with one arrival per delay in `after_ms`. An empty slice drops the message.
    pub(crate) fn planned(after_ms: &[u64]) -> Self {
        let mut arrivals = after_ms.iter().map(|after_ms| Arrival { after_ms: *after_ms, corrupt: None });
        Self { first: arrivals.next(), duplicates: arrivals.collect(), ..Self::default() }
    }

    /// Returns the arrival of the message and of each duplicate; nothing if the message is lost.
    pub(crate) fn arrivals(&self) -> impl Iterator<Item = &Arrival> {
        self.first.iter().chain(&self.duplicates)
    }
}

/// The arrival of a message or of its duplicate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Arrival {
    /// The time from sending to arrival, in milliseconds; at least 1.
    pub(crate) after_ms: u64,
    /// A random number that selects the bit to flip in flight; `None` if the message is intact.
    pub(crate) corrupt: Option<u64>,
}

/// A one-way link between two nodes, with its active faults.
#[derive(Clone, Debug, Default)]
struct Link {
    cuts: Vec<FaultId>,
    holds: Vec<FaultId>,
    message_holds: Vec<MessageHold>,
    effects: Vec<(FaultId, LinkEffectSpec)>,
    /// The individual messages that the plan drops on this link.
    lost: Vec<LostMessage>,
    /// The millisecond in which the last message was sent.
    last_ms: u64,
    /// The number of messages sent during `last_ms`, indexed by message kind.
    sent: Vec<u64>,
    /// True if the messages of [`Flow::Link`] arrive in order and at most once, as on a TCP connection.
    is_ordered: bool,
    /// The millisecond in which the last message arrives, for each ordered flow with messages in flight.
    last_arrivals_ms: Vec<(Option<[u64; 3]>, u64)>,
}

impl Link {
    /// Counts a sent message, and returns how many messages of the same kind were sent earlier in this millisecond.
    fn count(&mut self, now_ms: u64, kind: MessageKind) -> u64 {
        if self.last_ms != now_ms {
            assert!(now_ms > self.last_ms, "simulated time never goes backwards");
            self.last_ms = now_ms;
            self.sent.clear();
        }
        if self.sent.len() <= kind.index {
            self.sent.resize(kind.index + 1, 0);
        }
        self.sent[kind.index] += 1;
        self.sent[kind.index] - 1
    }

    fn keeps_order(&self, flow: Flow) -> bool {
        if flow == Flow::Link { self.is_ordered } else { flow != Flow::Datagram }
    }

    /// Makes a message arrive after the earlier ones of its flow. The simulation's own messages hold up no others.
    fn put_in_order(&mut self, flow: Flow, now_ms: u64, arrival: &mut Arrival) {
        let mut arrival_ms = now_ms + arrival.after_ms;
        self.last_arrivals_ms.retain(|(connection, last_ms)| {
            let is_own = *connection == flow.connection();
            if is_own {
                arrival_ms = arrival_ms.max(*last_ms);
            }
            !(is_own && flow.is_real()) && *last_ms > now_ms
        });
        self.last_arrivals_ms.extend(flow.is_real().then_some((flow.connection(), arrival_ms)));
        arrival.after_ms = arrival_ms - now_ms;
    }
}

/// The links between all nodes of a run, with the faults that act on them.
#[derive(Clone, Debug)]
pub(crate) struct Network {
    servers: usize,
    endpoints: usize,
    links: Vec<Link>,
    pub(crate) latency: Latency,
    /// The latency between servers, if it differs from the client latency.
    pub(crate) server_latency: Option<network_shape::Latency>,
}

impl Network {
    /// Creates a network for the given numbers of servers and clients. `ordered.0` makes server-to-server links
    /// ordered, and `ordered.1` client-to-server links. An ordered link retransmits lost messages and never delivers
    /// duplicates.
    pub(crate) fn new((servers, clients): (usize, usize), latency: Latency, ordered: (bool, bool)) -> Self {
        assert!(latency.min_ms >= 1, "a message takes at least one tick");
        assert!(latency.min_ms <= latency.max_ms, "an empty range of latencies");
        let endpoints = servers + clients;
        let is_server = |index| index < servers;
        let link = |index| {
            let is_between_servers = is_server(index / endpoints) && is_server(index % endpoints);
            Link { is_ordered: if is_between_servers { ordered.0 } else { ordered.1 }, ..Link::default() }
        };
        let links = (0..endpoints * endpoints).map(link).collect();
        Self { servers, endpoints, links, latency, server_latency: None }
    }

    fn position(&self, endpoint: Endpoint) -> usize {
        let position = match endpoint {
            Endpoint::Server(index) => index,
            Endpoint::Client(index) => self.servers + index,
        };
        assert!(position < self.endpoints, "{endpoint:?} is not part of this network");
        position
    }

    fn link_index(&self, from: Endpoint, to: Endpoint) -> usize {
        self.position(from) * self.endpoints + self.position(to)
    }

    fn link(&mut self, from: Endpoint, to: Endpoint) -> &mut Link {
        let index = self.link_index(from, to);
        &mut self.links[index]
    }

    /// Blocks the link from one node to another. The other direction is not affected.
    pub(crate) fn cut(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        let cuts = &mut self.link(from, to).cuts;
        if !cuts.contains(&fault) {
            cuts.push(fault);
        }
    }

    /// Makes the messages from one node to another wait at the end of their link.
    pub(crate) fn hold(&mut self, fault: FaultId, from: Endpoint, to: Endpoint) {
        self.link(from, to).holds.push(fault);
    }

    /// Returns the id of a fault that holds the messages from `from` to `to`, if there is one.
    pub(crate) fn held_by(&mut self, from: Endpoint, to: Endpoint) -> Option<FaultId> {
        self.link(from, to).holds.first().copied()
    }

    /// Counts a message that arrives now. Returns the fault that holds it, or an earlier message of its flow.
    pub(crate) fn hold_message(
        &mut self,
        (from, to): (Endpoint, Endpoint),
        kind: &str,
        flow: Flow,
    ) -> Option<FaultId> {
        let link = self.link(from, to);
        let is_ordered = link.keeps_order(flow);
        if let Some(hold) = link.message_holds.iter().find(|hold| is_ordered && hold.blocks(flow)) {
            return Some(hold.fault);
        }
        link.message_holds.iter_mut().find_map(|hold| hold.catches(kind, flow).then_some(hold.fault))
    }

    /// Returns true while a fault holds a link or one of its messages.
    pub(crate) fn is_holding(&mut self, fault: FaultId, (from, to): (Endpoint, Endpoint)) -> bool {
        let link = self.link(from, to);
        !link.holds.is_empty() || link.message_holds.iter().any(|hold| hold.fault == fault)
    }

    /// Applies a fault that drops, delays, holds, duplicates or corrupts the messages from one node to another.
    pub(crate) fn degrade(&mut self, fault: FaultId, from: Endpoint, to: Endpoint, effect: &LinkEffectSpec) {
        if let Some(nth) = effect.held_message {
            return self.link(from, to).message_holds.push(MessageHold::new(
                fault,
                nth,
                effect.kinds.clone(),
            ));
        }
        let effects = &mut self.link(from, to).effects;
        effects.retain(|(by, _)| *by != fault);
        effects.push((fault, effect.clone()));
    }

    /// Marks a single message from one node to another to be dropped.
    pub(crate) fn lose(&mut self, from: Endpoint, to: Endpoint, message: &LostMessage) {
        self.link(from, to).lost.push(message.clone());
    }

    /// Ends all effects of a fault on links.
    pub(crate) fn lift(&mut self, fault: FaultId) {
        for link in &mut self.links {
            link.cuts.retain(|cut| *cut != fault);
            link.holds.retain(|hold| *hold != fault);
            link.message_holds.retain(|hold| hold.fault != fault);
            link.effects.retain(|(by, _)| *by != fault);
        }
    }

    /// Returns the id of a fault that blocks the link from `from` to `to`, or `None` if the link is up.
    pub(crate) fn cut_by(&mut self, from: Endpoint, to: Endpoint) -> Option<FaultId> {
        self.link(from, to).cuts.first().copied()
    }

    /// Decides how to deliver a message that is sent now. Faults apply only if `faulty` is set.
    pub(crate) fn decide(
        &mut self,
        decide: &Decide,
        (from, to): (Endpoint, Endpoint),
        (kind, flow): (MessageKind, Flow),
        now_ms: u64,
        faulty: bool,
    ) -> Delivery {
        let latency = self.latency;
        let index = self.link_index(from, to);
        let (line, link) = (index as u64, &mut self.links[index]);
        let (nth, is_ordered) = (link.count(now_ms, kind), link.keeps_order(flow));
        let mut delivery = Delivery::default();
        if let Some(cut) = link.cuts.first()
            && faulty
        {
            delivery.causes.push(*cut);
            return delivery;
        }
        if link.lost.iter().any(|lost| (lost.at_ms, lost.earlier) == (now_ms, nth) && lost.kind == kind.name)
        {
            return delivery;
        }
        let mut draw = decide.at("message", &[line, kind.hash, now_ms, nth]);
        let base = match (self.server_latency, from, to) {
            (Some(latency), Endpoint::Server(_), Endpoint::Server(_)) => latency.draw_ms(&mut draw),
            _ => draw.range(latency.min_ms..=latency.max_ms),
        };
        let mut first = Arrival { after_ms: base, corrupt: None };
        if faulty {
            for (fault, effect) in link.effects.iter() {
                if !effect.kinds.is_empty() && !effect.kinds.iter().any(|name| name == kind.name) {
                    continue;
                }
                // Each fault has its own random key, so removing one fault does not affect the others.
                let mut draw = decide.at("fault", &[u64::from(*fault), line, kind.hash, now_ms, nth]);
                if draw.chance(effect.loss_ppm) {
                    delivery.causes.push(*fault);
                    delivery.duplicates.clear();
                    if !is_ordered || !resend(&mut draw, effect.loss_ppm, &mut first) {
                        return delivery;
                    }
                    delivery.delayed = true;
                }
                let mut late = draw.range(effect.delay_min_ms..=effect.delay_max_ms);
                if draw.chance(effect.reorder_ppm) {
                    late += draw.range(1..=REORDER_MS_MAX);
                }
                first.after_ms += late;
                delivery.delayed |= late > 0;
                let duplicated = draw.chance(effect.duplicate_ppm) && !is_ordered;
                if duplicated {
                    let after_ms = base + draw.below(DUPLICATE_MS_MAX);
                    delivery.duplicates.push(Arrival { after_ms, corrupt: None });
                }
                let corrupted = draw.chance(effect.corrupt_ppm);
                if corrupted && is_ordered {
                    first.after_ms += RESEND_MS;
                } else if corrupted {
                    first.corrupt = Some(draw.u64());
                }
                if late > 0 || duplicated || corrupted {
                    delivery.causes.push(*fault);
                    delivery.masked_by_tcp.extend((late == 0).then_some(*fault));
                }
            }
        }
        if is_ordered {
            link.put_in_order(flow, now_ms, &mut first);
        }
        assert!(first.after_ms >= latency.min_ms, "no message is faster than the network");
        delivery.first = Some(first);
        delivery
    }
}

/// Retransmits a lost message until it gets through. Returns false if the sender gives up.
fn resend(draw: &mut Draw, loss_ppm: u32, arrival: &mut Arrival) -> bool {
    for attempt in 0..RESENDS_MAX {
        arrival.after_ms += RESEND_MS << attempt;
        if !draw.chance(loss_ppm) {
            return true;
        }
    }
    false
}
