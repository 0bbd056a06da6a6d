//! A node of the simulated world that is a program: its messages go through standard input and output.
//!
//! The node gets `init` when it starts, and everything else only after its answer; with the workload `broadcast`, after
//! `topology`, which follows when all nodes have answered. Requests to services travel like messages, but suffer no faults.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, Mutex};
use std::time::Duration;

use serde_json::{Value as Json, json};
use squall_conductor::Command;
use squall_engine::driven::{Boot, DrivenNode, Io, RequestId};
use squall_workloads::decide::Draw;
use squall_workloads::maelstrom::{MaelstromOp, MaelstromSpec};
use squall_workloads::{Decide, MaelstromWorkload, OpError};

use crate::messages::{kind, request, result};
use crate::node_program::{NodeProgram, NodeTime};
use crate::program_run::ProgramRun;
use crate::services::Services;

/// The time in which a node must answer `init`.
const INIT_MAX: Duration = Duration::from_secs(5);
/// The longest time between two looks at a program.
const LOOK_MAX: Duration = Duration::from_secs(1);
/// The time of a message to a service, or from one, in milliseconds.
const SERVICE_MS: std::ops::RangeInclusive<u64> = 1..=3;
/// The number of messages in a run after which nodes are said to flood the network.
const MESSAGES_MAX: u64 = 500_000;
/// The longest line that a failure shows, in characters.
const SHOWN_LINE_MAX: usize = 200;
/// The name under which clients appear that only prepare the nodes.
const PREPARING_CLIENT: &str = "c0";

/// The state that the nodes of a run share.
#[derive(Debug)]
pub(crate) struct Shared {
    decide: Decide,
    services: Services,
    /// The nodes that have answered `init`.
    initialized: Vec<u64>,
    messages: u64,
}

impl Shared {
    pub(crate) fn new(key: u64) -> Self {
        Self { decide: Decide::new(key), services: Services::new(), initialized: Vec::new(), messages: 0 }
    }
}

/// A line that one program sends to another.
#[derive(Clone)]
pub(crate) struct Line {
    text: Arc<str>,
    kind: &'static str,
}

impl fmt::Debug for Line {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.text)
    }
}

/// A message between a node and a service, or of a node to itself.
#[derive(Debug)]
enum Transit {
    /// It arrives at the node.
    ToNode(String),
    /// It arrives at a service. The random numbers decide about the answer.
    ToService { service: String, id: Json, body: Json, draw: Draw },
}

/// The progress of a node until it takes requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The program has been sent `init` at this time.
    Initializing(Duration),
    /// It waits until all nodes have answered `init`.
    Initialized,
    /// It has been sent `topology`.
    Connecting,
    Ready,
    /// It has ended or has never started. That is reported once.
    Ended,
}

/// A program as a node of the simulated world.
#[derive(Debug)]
pub(crate) struct ProgramNode {
    workload: MaelstromWorkload,
    command: Arc<Command>,
    shared: Arc<Mutex<Shared>>,
    number: u64,
    nodes: Vec<u64>,
    restarts: u64,
    run: Arc<ProgramRun>,
    program: NodeProgram,
    stage: Stage,
    now: NodeTime,
    /// The beginning of a line that the program has not finished.
    unfinished: Vec<u8>,
    /// The requests without an answer, by the ids of their messages.
    requests: BTreeMap<u64, (RequestId, MaelstromOp)>,
    last_id: u64,
    transits: BTreeMap<(Duration, u64), Transit>,
    transits_begun: u64,
    /// The last millisecond in which random numbers were drawn, and how often before in it.
    drawn: (u64, u64),
    /// The lines that wait until the node is ready.
    held: Vec<String>,
}

impl ProgramNode {
    pub(crate) fn new(
        boot: Boot<()>,
        workload: MaelstromWorkload,
        command: &Arc<Command>,
        shared: &Arc<Mutex<Shared>>,
        run: &Arc<ProgramRun>,
    ) -> Self {
        Self {
            workload,
            command: Arc::clone(command),
            shared: Arc::clone(shared),
            number: boot.node,
            nodes: boot.nodes,
            restarts: boot.restarts,
            program: NodeProgram::new(run),
            run: Arc::clone(run),
            stage: Stage::Initializing(Duration::ZERO),
            now: NodeTime::default(),
            unfinished: Vec::new(),
            requests: BTreeMap::new(),
            last_id: 0,
            transits: BTreeMap::new(),
            transits_begun: 0,
            drawn: (0, 0),
            held: Vec::new(),
        }
    }

    fn shared(&self) -> std::sync::MutexGuard<'_, Shared> {
        self.shared.lock().expect("no panic while the nodes use it")
    }

    fn name(&self) -> String {
        name_of(self.number)
    }

    /// Returns the name of the request with this id, which no other request of the run has.
    fn request_name(&self, id: u64) -> String {
        format!("{}-{id}", self.name())
    }

    /// Starts the program and sends it `init`.
    fn start(&mut self, io: &mut Io<Self>) {
        let seed = self.shared().decide.at("maelstrom.program", &[self.number, self.restarts]).u64();
        if let Err(error) = self.program.start(&self.command, seed, self.number, self.now) {
            return self.fail("start", error, io);
        }
        self.stage = Stage::Initializing(self.now.steady);
        let names: Vec<_> = self.nodes.iter().copied().map(name_of).collect();
        self.prepare(json!({"type": "init", "node_id": self.name(), "node_ids": names}));
    }

    /// Sends the program a message that prepares it, whether it is ready or not.
    fn prepare(&mut self, body: Json) {
        let line = self.line_from(PREPARING_CLIENT, body);
        self.write(&line);
    }

    /// Returns the line of a message to this node, with a new id.
    fn line_from(&mut self, source: &str, mut body: Json) -> String {
        self.last_id += 1;
        body["msg_id"] = json!(self.last_id);
        json!({"src": source, "dest": self.name(), "body": body}).to_string()
    }

    fn write(&mut self, line: &str) {
        self.program.write_input(format!("{line}\n").as_bytes());
    }

    /// Passes a line to the program, now or when it is ready.
    fn pass(&mut self, line: &str) {
        if self.stage == Stage::Ready { self.write(line) } else { self.held.push(line.to_owned()) }
    }

    /// Lets the program run at this time, and handles what it writes.
    fn advance(&mut self, io: &mut Io<Self>) {
        self.now = NodeTime::of(io);
        if self.stage == Stage::Ended {
            return;
        }
        self.run.begin_turn(self.number, self.now.steady);
        if !self.program.is_running() {
            self.start(io);
        }
        self.prepare_further(io);
        while let Some(entry) = self.transits.first_entry().filter(|entry| entry.key().0 <= self.now.steady) {
            let transit = entry.remove();
            self.arrive(transit, io);
        }
        let output = self.program.run(self.now);
        self.unfinished.extend(output);
        for line in self.finished_lines() {
            self.handle_line(&line, io);
        }
        self.report_end(io);
        self.schedule(io);
    }

    /// Sends `topology` when all nodes have answered `init`, and reports a node that does not answer.
    fn prepare_further(&mut self, io: &mut Io<Self>) {
        match self.stage {
            Stage::Initializing(since) if self.now.steady - since > INIT_MAX => {
                self.fail("init", format!("has not answered the message `init` within {INIT_MAX:?}"), io);
            }
            Stage::Initialized if self.shared().initialized.len() == self.nodes.len() => {
                let topology: serde_json::Map<_, _> = self
                    .nodes
                    .iter()
                    .map(|node| (name_of(*node), json!(neighbours(*node, &self.nodes))))
                    .collect();
                self.prepare(json!({"type": "topology", "topology": topology}));
                self.stage = Stage::Connecting;
            }
            _ => {}
        }
    }

    /// Sets the time of the next look at the program: when it continues by itself, or a message arrives.
    fn schedule(&self, io: &mut Io<Self>) {
        if self.stage == Stage::Ended {
            return;
        }
        let own = self.program.continues_at(self.now);
        let transit = self.transits.keys().next().map(|(at, _)| *at);
        let next = own
            .into_iter()
            .chain(transit)
            .min()
            .map_or(LOOK_MAX, |next| next.saturating_sub(self.now.steady));
        // Programs that wait for others are looked at soon.
        let longest = if self.stage == Stage::Initialized { Duration::from_millis(1) } else { LOOK_MAX };
        io.tick_after(next.clamp(Duration::from_micros(100), longest));
    }

    /// Takes the lines that the program has finished.
    fn finished_lines(&mut self) -> Vec<String> {
        let Some(end) = self.unfinished.iter().rposition(|byte| *byte == b'\n') else { return Vec::new() };
        let finished: Vec<u8> = self.unfinished.drain(..=end).collect();
        let lines = finished.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
        lines.map(|line| String::from_utf8_lossy(line).into_owned()).collect()
    }

    fn handle_line(&mut self, line: &str, io: &mut Io<Self>) {
        let message: Json = serde_json::from_str(line).unwrap_or_default();
        let (Some(target), body) = (message["dest"].as_str(), &message["body"]) else {
            let text = format!(
                "wrote a line to its standard output that is no message: {}; write logs to standard error",
                shortened(line)
            );
            return self.fail("output", text, io);
        };
        let messages = {
            let mut shared = self.shared();
            shared.messages += 1;
            shared.messages
        };
        if messages == MESSAGES_MAX {
            let text = format!("sent the {messages}th message of the run: the nodes flood the network");
            return self.fail("storm", text, io);
        }
        let node = target.strip_prefix('n').and_then(|number| number.parse().ok());
        match node.filter(|node| self.nodes.contains(node)) {
            Some(node) if node == self.number => {
                let latency = self.draw().range(SERVICE_MS);
                self.send_after(latency, Transit::ToNode(line.to_owned()));
            }
            Some(node) => io.send(node, Line { text: line.into(), kind: kind(body) }),
            None if Services::has(target) => {
                let (id, body) = (body["msg_id"].clone(), body.clone());
                let mut draw = self.draw();
                let latency = draw.range(SERVICE_MS);
                self.send_after(latency, Transit::ToService { service: target.to_owned(), id, body, draw });
            }
            None if target.starts_with('c') => self.handle_answer(body, io),
            None => self.fail("destination", format!("sent a message to {target}, which does not exist"), io),
        }
    }

    /// Handles the answer to a request of a client.
    fn handle_answer(&mut self, body: &Json, io: &mut Io<Self>) {
        match (self.stage, body["type"].as_str()) {
            (Stage::Initializing(_), Some("init_ok")) => {
                let mut shared = self.shared();
                if !shared.initialized.contains(&self.number) {
                    shared.initialized.push(self.number);
                }
                drop(shared);
                let has_topology = self.workload == MaelstromWorkload::Broadcast;
                self.stage = Stage::Initialized;
                if !has_topology {
                    self.begin_service();
                }
            }
            (Stage::Connecting, Some("topology_ok")) => self.begin_service(),
            _ if !body["in_reply_to"].is_u64() => {
                let text = "sent a client a message without `in_reply_to`, which says what it answers";
                self.fail("answer", format!("{text}: {}", shortened(&body.to_string())), io);
            }
            _ => {
                let id = body["in_reply_to"].as_u64().unwrap_or_default();
                // Nodes may answer twice, or after the client has given up.
                let Some((request, op)) = self.requests.remove(&id) else { return };
                match result(self.workload, &op, &self.request_name(id), body) {
                    Some(result) => io.reply(request, result),
                    None => {
                        let text = format!("answered {op} with {}", shortened(&body.to_string()));
                        self.fail("answer", text, io);
                        io.reply(request, Err(OpError::Indeterminate("the answer makes no sense".into())));
                    }
                }
            }
        }
    }

    /// Passes on what has waited for the program to be ready.
    fn begin_service(&mut self) {
        self.stage = Stage::Ready;
        for line in std::mem::take(&mut self.held) {
            self.write(&line);
        }
    }

    /// Returns the random numbers for a message that is sent now. They do not depend on earlier messages, so that a smaller plan
    /// decides as before.
    fn draw(&mut self) -> Draw {
        let now_ms = u64::try_from(self.now.steady.as_millis()).expect("a time of this century");
        self.drawn = if self.drawn.0 == now_ms { (now_ms, self.drawn.1 + 1) } else { (now_ms, 0) };
        self.shared().decide.at("maelstrom.service", &[self.number, now_ms, self.drawn.1])
    }

    fn send_after(&mut self, latency_ms: u64, transit: Transit) {
        self.transits_begun += 1;
        let at = self.now.steady + Duration::from_millis(latency_ms);
        self.transits.insert((at, self.transits_begun), transit);
    }

    fn arrive(&mut self, transit: Transit, io: &mut Io<Self>) {
        match transit {
            Transit::ToNode(line) => self.pass(&line),
            Transit::ToService { service, id, body, mut draw } => {
                let name = self.name();
                let mut answer = self.shared().services.handle(&service, &name, &body, &mut draw);
                io.note(format!("asks {service}: {} → {}", in_words(&body), in_words(&answer)));
                answer["in_reply_to"] = id;
                let line = self.line_from(&service, answer);
                self.send_after(draw.range(SERVICE_MS), Transit::ToNode(line));
            }
        }
    }

    fn report_end(&mut self, io: &mut Io<Self>) {
        if let Some((kind, text)) = self.program.failure() {
            self.fail(kind, text, io);
        }
    }

    /// Reports a failure of the program, with what it wrote last, and ends it.
    fn fail(&mut self, kind: &'static str, text: String, io: &mut Io<Self>) {
        if self.stage == Stage::Ended {
            return;
        }
        io.fail(kind, text + &self.program.stop());
        self.stage = Stage::Ended;
    }
}

/// Describes the body of a message to or from a service: `cas key "sum" from 3 to 5`.
fn in_words(body: &Json) -> String {
    let field = |name: &&str| Some(format!(" {name} {}", body.get(name)?));
    let fields: String = ["key", "value", "from", "to", "ts", "text"].iter().filter_map(field).collect();
    shortened(&format!("{}{fields}", body["type"].as_str().unwrap_or("?")))
}

impl DrivenNode for ProgramNode {
    type Spec = MaelstromSpec;
    type Message = Line;
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        self.advance(io);
    }

    fn receive(&mut self, _from: u64, message: Line, io: &mut Io<Self>) {
        self.pass(&message.text);
        self.advance(io);
    }

    fn request(&mut self, id: RequestId, op: MaelstromOp, io: &mut Io<Self>) {
        let body = request(self.workload, &op, &self.request_name(self.last_id + 1));
        // Each connection of a client has a name of its own, beside the one that prepares the nodes.
        let line = self.line_from(&format!("c{}", (id.0 >> 32) + 1), body);
        self.requests.insert(self.last_id, (id, op));
        self.pass(&line);
        self.advance(io);
    }

    fn is_leader(&self) -> bool {
        false
    }

    fn kind(message: &Line) -> &'static str {
        message.kind
    }

    fn digest(message: &Line, bytes: &mut Vec<u8>) {
        bytes.extend_from_slice(message.text.as_bytes());
    }
}

fn name_of(node: u64) -> String {
    format!("n{node}")
}

fn shortened(text: &str) -> String {
    let mut characters = text.chars();
    let shown: String = characters.by_ref().take(SHOWN_LINE_MAX).collect();
    if characters.next().is_some() { shown + " …" } else { shown }
}

/// Returns the neighbours of a node in a grid, as in Maelstrom's default topology.
fn neighbours(node: u64, nodes: &[u64]) -> Vec<String> {
    let width =
        (1..).find(|width| width * width >= nodes.len()).expect("a grid is wide enough for all nodes");
    let place = nodes.iter().position(|other| *other == node).expect("a node of the cluster");
    let is_next = |other: usize| {
        let (rows, columns) =
            ((place / width).abs_diff(other / width), (place % width).abs_diff(other % width));
        rows + columns == 1
    };
    (0..nodes.len()).filter(|other| is_next(*other)).map(|other| name_of(nodes[other])).collect()
}
