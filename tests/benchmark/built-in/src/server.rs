//! The event loop, which connects a node to its sockets, timers and log.
//!
//! Each iteration handles all available inputs, makes their writes durable, and only then writes to any socket.

use std::io::{self, ErrorKind, Write as _};
use std::mem;
use std::time::{Duration, Instant};

use mio::{Events, Poll};
use serde::Serialize;
use serde::de::DeserializeOwned;
use squall_cluster::event::{Event, ViewEvent};
use squall_cluster::message::Message;
use squall_model::node::{Effects, Input, Micros, Node, NodeId, Output, Stored, Write};

use crate::clients::Clients;
use crate::log::Log;
use crate::options::Options;
use crate::peers::{Envelope, Peers};
use crate::record::Record;
use crate::timers::Timers;

pub struct Server<N: Node> {
    id: NodeId,
    config: N::Config,
    node: N,
    timers: Timers<N::Timer>,
    log: Log,
    poll: Poll,
    peers: Peers,
    clients: Clients,
    /// The writes of the current iteration.
    writes: Vec<Write<N::Record>>,
    /// The messages that have yet to be routed.
    messages: Vec<Envelope>,
    /// The latest ballot round or view in which this process acted as leader.
    led_term: u64,
    record: Record,
    /// Returns the digest of the node's data, if all nodes of its protocol have the same.
    pub digest: fn(&N) -> Option<u64>,
}

impl<N> Server<N>
where
    N: Node<Message = Message, Event = Event, Record: Serialize + DeserializeOwned>,
{
    /// Recovers the node from its log, which starts with the records `initial`.
    pub fn boot(options: &Options, config: N::Config, initial: Vec<N::Record>) -> io::Result<Self> {
        let (log, records) = Log::open(initial)?;
        let disk: Vec<_> = records.into_iter().map(Stored::new).collect();
        let mut effects = Effects::new();
        let poll = Poll::new()?;
        // The default seed depends only on the time, which nodes in a simulation may share.
        fastrand::seed(fastrand::u64(..) ^ u64::from(options.id.0));
        let mut server = Self {
            id: options.id,
            node: N::boot(&config, log.incarnation, &disk, &mut effects),
            config,
            timers: Timers::new(),
            peers: Peers::listen(options, poll.registry())?,
            clients: Clients::listen(options, log.incarnation, poll.registry())?,
            log,
            poll,
            writes: Vec::new(),
            messages: Vec::new(),
            led_term: 0,
            record: Record::new(),
            digest: |_| None,
        };
        server.queue_effects(Micros(0), effects);
        Ok(server)
    }

    /// Serves until an I/O error occurs.
    pub fn run(mut self) -> io::Result<()> {
        #[expect(clippy::disallowed_methods, reason = "Squall simulates this program's clock")]
        let start = Instant::now();
        let clock = || Micros(start.elapsed().as_micros() as u64);
        let mut events = Events::with_capacity(256);
        loop {
            let mut now = clock();
            let previous_term = self.led_term;
            self.handle_inputs(now, &events);
            if !self.writes.is_empty() {
                self.log.commit(mem::take(&mut self.writes))?;
                now = clock();
            }
            if self.led_term != previous_term {
                writeln!(io::stdout(), "became leader in term {}", self.led_term)?;
            }
            self.record.flush()?;
            self.peers.flush();
            self.clients.flush();
            let deadline = self.timers.next_deadline().into_iter().chain(self.clients.next_deadline()).min();
            let timeout = deadline.map(|deadline| Duration::from_micros(deadline.0.saturating_sub(now.0)));
            if let Err(error) = self.poll.poll(&mut events, timeout)
                && error.kind() != ErrorKind::Interrupted
            {
                return Err(error);
            }
        }
    }

    fn handle_inputs(&mut self, now: Micros, events: &Events) {
        for event in events {
            self.peers.on_event(event, self.poll.registry(), &mut self.messages);
            self.clients.on_event(event, self.poll.registry());
        }
        self.clients.advance(now, (self.digest)(&self.node), &mut self.messages);
        self.route_messages(now);
        while let Some(timer) = self.timers.take_expired(now) {
            self.step(now, Input::Timer(timer));
        }
        self.route_messages(now);
    }

    /// Delivers local messages, including those that result from a delivery, and queues the others for their peers.
    fn route_messages(&mut self, now: Micros) {
        while !self.messages.is_empty() {
            for envelope in mem::take(&mut self.messages) {
                if envelope.destination() != self.id {
                    self.peers.send(now, &envelope, self.poll.registry());
                } else if envelope.to.is_client() {
                    self.clients.deliver(now, &envelope, &mut self.messages);
                } else {
                    self.step(now, Input::Message { from: envelope.from, message: envelope.message });
                }
            }
        }
    }

    fn step(&mut self, now: Micros, input: Input<N>) {
        let mut effects = Effects::new();
        self.node.on(&self.config, now, input, &mut effects);
        self.queue_effects(now, effects);
    }

    fn queue_effects(&mut self, now: Micros, effects: Effects<N>) {
        self.timers.update(now, effects.timers);
        self.writes.extend(effects.writes);
        for output in effects.outputs {
            if let Output::Event(event) = &output {
                self.record.add(event);
            }
            match output {
                Output::Send { to, message } => self.messages.push(Envelope { from: self.id, to, message }),
                Output::Event(Event::Leader { ballot, .. }) => self.led_term = ballot.round,
                // A restarted primary knows that it still leads once it completes an operation.
                Output::Event(Event::View(
                    ViewEvent::Acknowledged { num, .. } | ViewEvent::Completed { num, .. },
                )) => {
                    self.led_term = num;
                }
                Output::Event(_) | Output::Answer(_) => {}
            }
        }
    }
}
