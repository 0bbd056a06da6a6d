//! The network behind simulated sockets. It uses the same delivery model as the built-in cluster.

use std::cell::RefCell;
use std::hash::Hasher;
use std::rc::Rc;

use siphasher::sip128::SipHasher13;
use squall_host::links::{Arrival, Links, Message};
use squall_model::node::Micros;
use squall_model::vec_map::VecMap;
use squall_workloads::Decide;

use crate::facts::{Content, TraceEvent, TraceKind, TraceLog, TraceStep, traceable};
use crate::nemesis::{Endpoint, FaultId};
use crate::sim::flow::Flow;
use crate::sim::held_links::HeldLink;
use crate::sim::message_counts::MessageCounter;
use crate::sim::message_resets::MessageResets;
use crate::sim::network::Network;
use crate::sim::stream_faults::StreamFaults;

/// The number of bytes of a message that the trace shows.
const SHOWN_BYTES_MAX: usize = 200;

/// The network between a run's hosts, with its message trace and counters.
pub(super) struct SimulatedLinks {
    pub(super) network: Network,
    pub(super) resets: MessageResets,
    pub(super) streams: StreamFaults,
    decide: Decide,
    servers: usize,
    names: Vec<String>,
    now: Micros,
    pub(super) messages: MessageCounter,
    pub(super) digest: SipHasher13,
    /// The trace, if the run records one.
    pub(super) trace: Option<TraceLog>,
    /// The number of messages that each fault has affected.
    pub(super) effects: VecMap<FaultId, u64>,
    /// The links on which messages wait, by sending and receiving host.
    held: VecMap<(usize, usize), HeldLink>,
    /// The single messages that have been held, with their hosts and their text in the trace. A ticket is an index.
    held_messages: Vec<(HeldLink, (usize, usize), String)>,
    /// The servers that are down, each with the fault that has crashed it.
    pub(super) down: VecMap<usize, Option<FaultId>>,
}

impl SimulatedLinks {
    pub(super) fn new(
        network: Network,
        decide: Decide,
        servers: usize,
        names: &[String],
        trace: bool,
    ) -> Self {
        Self {
            network,
            resets: MessageResets::default(),
            streams: StreamFaults::default(),
            decide,
            servers,
            names: names.to_vec(),
            now: Micros(0),
            messages: MessageCounter::default(),
            digest: SipHasher13::new_with_keys(decide.key, 2),
            trace: trace.then(TraceLog::default),
            effects: VecMap::new(),
            held: VecMap::new(),
            held_messages: Vec::new(),
            down: VecMap::new(),
        }
    }

    pub(super) fn begin_step(&mut self, now: Micros) {
        self.now = now;
    }

    /// Adds the new role of a server to the trace.
    pub(super) fn trace_role(&mut self, server: usize, role: &str) {
        let Some(trace) = &mut self.trace else { return };
        trace.push(self.now.0, || TraceEvent {
            time: self.now.0,
            what: TraceStep::Event,
            node: self.names[server].clone(),
            kind: if role == "leader" { TraceKind::LeaderElected } else { TraceKind::RoleChanged },
            words: format!("becomes {role}"),
            shows: Some(("role".into(), role.into())),
            ..TraceEvent::default()
        });
    }

    fn endpoints(&self, from: usize, to: usize) -> (Endpoint, Endpoint) {
        let endpoint = |host: usize| match host.checked_sub(self.servers) {
            Some(client) => Endpoint::Client(client),
            None => Endpoint::Server(host),
        };
        (endpoint(from), endpoint(to))
    }

    fn held_by(&mut self, from: usize, to: usize) -> Option<FaultId> {
        let (from, to) = self.endpoints(from, to);
        self.network.held_by(from, to)
    }

    /// Notes that a fault holds a message back, and returns its ticket.
    fn issue_ticket(&mut self, held: HeldLink, message: Message<'_>) -> usize {
        *self.effects.entry(held.fault).or_default() += 1;
        self.held_messages.push((held, (message.from, message.to), shown(message)));
        self.held_messages.len() - 1
    }

    fn add_to_digest(&mut self, message: Message<'_>) {
        self.digest.write_u64(self.now.0);
        self.digest.write_u64((message.from as u64) << 32 | message.to as u64);
        self.digest.write(message.kind.as_bytes());
        self.digest.write(message.bytes);
    }

    /// Adds a message to the trace if tracing is enabled. `describe` fills in the entry's remaining fields.
    fn add_to_trace(
        &mut self,
        what: TraceStep,
        (node, peer): (usize, usize),
        message: Message<'_>,
        describe: impl FnOnce(TraceEvent) -> TraceEvent,
    ) {
        let Some(trace) = &mut self.trace else { return };
        trace.push(self.now.0, || {
            describe(TraceEvent {
                time: self.now.0,
                what,
                node: self.names[node].clone(),
                peer: Some(self.names[peer].clone()),
                kind: message.kind.into(),
                detail: shown(message),
                content: (!message.bytes.is_empty())
                    .then(|| Content::Payload { values: traceable::find(message.bytes) }),
                ..TraceEvent::default()
            })
        });
    }
}

/// Returns a prefix of a message's payload as an escaped string.
fn shown(message: Message<'_>) -> String {
    let beginning = &message.bytes[..message.bytes.len().min(SHOWN_BYTES_MAX)];
    let rest = if message.bytes.len() > SHOWN_BYTES_MAX { " …" } else { "" };
    format!("{}{rest}", beginning.escape_ascii())
}

/// A network handle shared between the sockets and fault injection.
pub(super) struct SharedLinks(pub(super) Rc<RefCell<SimulatedLinks>>);

impl Links for SharedLinks {
    fn send(&mut self, message: Message<'_>) -> Vec<Arrival> {
        let links = &mut *self.0.borrow_mut();
        links.add_to_digest(message);
        if message.from == message.to {
            return vec![Arrival { after_ms: 1, corrupt: None }];
        }
        let kind = links.messages.kind(message.kind);
        let now_ms = links.now.0 / 1_000;
        let delivery = links.network.decide(
            &links.decide,
            links.endpoints(message.from, message.to),
            (kind, Flow::Link),
            now_ms,
            true,
        );
        let is_datagram = message.kind == "udp";
        let arrivals: Vec<Arrival> = delivery
            .arrivals()
            .map(|arrival| Arrival { after_ms: arrival.after_ms, corrupt: arrival.corrupt })
            .take(if is_datagram { usize::MAX } else { 1 })
            .collect();
        let counts = links.messages.counts_mut(kind);
        counts.sent += 1;
        counts.bytes += message.bytes.len() as u64;
        counts.dropped += u64::from(arrivals.is_empty());
        counts.delayed += u64::from(delivery.delayed);
        counts.duplicated += u64::from(arrivals.len() > 1);
        for fault in
            delivery.causes.iter().filter(|fault| is_datagram || !delivery.masked_by_tcp.contains(fault))
        {
            *links.effects.entry(*fault).or_default() += 1;
        }
        links.add_to_trace(TraceStep::Send, (message.from, message.to), message, |entry| TraceEvent {
            arrivals: arrivals.iter().map(|arrival| entry.time + 1_000 * arrival.after_ms).collect(),
            faults: delivery.causes.clone(),
            ..entry
        });
        arrivals
    }

    fn arrive(&mut self, message: Message<'_>) -> bool {
        let links = &mut *self.0.borrow_mut();
        let (from, to) = links.endpoints(message.from, message.to);
        let cut = if from == to { None } else { links.network.cut_by(from, to) };
        if let Some(fault) = cut {
            *links.effects.entry(fault).or_default() += 1;
            let kind = links.messages.kind(message.kind);
            links.messages.counts_mut(kind).dropped += 1;
        }
        let crash = links.down.get(&message.to).copied();
        let what = if cut.is_some() || crash.is_some() { TraceStep::Drop } else { TraceStep::Receive };
        links.add_to_trace(what, (message.to, message.from), message, |entry| TraceEvent {
            faults: cut.or(crash.flatten()).into_iter().collect(),
            ..entry
        });
        cut.is_none()
    }

    fn resets_connection(&mut self, message: Message<'_>) -> bool {
        let links = &mut *self.0.borrow_mut();
        let (from, to) = links.endpoints(message.from, message.to);
        if from == to || links.network.cut_by(from, to).is_some() || links.down.contains_key(&message.to) {
            return false;
        }
        let Some(fault) = links.resets.count((from, to)) else { return false };
        *links.effects.entry(fault).or_default() += 1;
        let describe = |entry| TraceEvent { faults: vec![fault], ..entry };
        links.add_to_trace(TraceStep::Drop, (message.to, message.from), message, describe);
        true
    }

    fn hold(&mut self, from: usize, to: usize) -> bool {
        let links = &mut *self.0.borrow_mut();
        let Some(fault) = links.held_by(from, to) else { return false };
        *links.effects.entry(fault).or_default() += 1;
        links.held.entry((from, to)).or_insert(HeldLink { fault, since: links.now });
        true
    }

    fn hold_message(&mut self, message: Message<'_>) -> Option<usize> {
        let links = &mut *self.0.borrow_mut();
        // The host's kernel keeps the rest of a connection behind the message.
        let fault = links.network.hold_message(
            links.endpoints(message.from, message.to),
            message.kind,
            Flow::Link,
        )?;
        Some(links.issue_ticket(HeldLink { fault, since: links.now }, message))
    }

    fn bandwidth(&mut self, from: usize, to: usize) -> Option<u64> {
        let links = self.0.borrow();
        links.streams.bandwidth(links.endpoints(from, to)).map(|(bytes_per_second, _)| bytes_per_second)
    }

    fn throttle(&mut self, message: Message<'_>, due_ms: u64) -> usize {
        let links = &mut *self.0.borrow_mut();
        let limit = links.streams.bandwidth(links.endpoints(message.from, message.to));
        let (_, fault) = limit.expect("only a slow link throttles");
        links.issue_ticket(HeldLink { fault, since: Micros::from_millis(due_ms) }, message)
    }

    fn slice(&mut self, message: Message<'_>, lag_ms: u64) -> Option<Vec<usize>> {
        let links = &mut *self.0.borrow_mut();
        let link = links.endpoints(message.from, message.to);
        let (lengths, fault) = links.streams.slice(&links.decide, link, message.bytes, lag_ms)?;
        *links.effects.entry(fault).or_default() += 1;
        Some(lengths)
    }

    fn release_message(&mut self, ticket: usize) -> bool {
        let links = &mut *self.0.borrow_mut();
        let (held, (from, to), detail) = &links.held_messages[ticket];
        let is_released = !links.network.is_holding(held.fault, links.endpoints(*from, *to));
        if let Some(trace) = links.trace.as_mut().filter(|_| is_released) {
            held.trace_message(trace, (&links.names[*from], &links.names[*to]), detail, links.now);
        }
        is_released
    }

    fn release(&mut self, from: usize, to: usize) -> bool {
        let links = &mut *self.0.borrow_mut();
        if links.held_by(from, to).is_some() {
            return false;
        }
        if let (Some(held), Some(trace)) = (links.held.remove(&(from, to)), &mut links.trace) {
            held.trace_release(trace, (&links.names[from], &links.names[to]), links.now);
        }
        true
    }
}
