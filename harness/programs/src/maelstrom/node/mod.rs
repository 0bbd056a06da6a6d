//! A node of the simulated world that is a program: its messages go through standard input and output.
//!
//! The node gets `init` when it starts, and requests only after its answer; with the workload `broadcast`, after `topology`, which
//! follows when all nodes have answered. Requests to services travel like messages, but suffer no faults.

mod names;
mod routing;
mod shared;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use serde_json::{Value as Json, json};
use squall_engine::driven::{Boot, DrivenNode, Io, RequestId};
use squall_tracer::SealedMachine;
use squall_workloads::OpError;
use squall_workloads::maelstrom::{MaelstromOp, MaelstromSpec, Pace, READY};

use crate::maelstrom::messages::request;
use crate::running::node_program::{NodeProgram, NodeTime};
use crate::servers::site::Site;
use crate::snapshots::taped::TapedAssertions;

pub(crate) use names::Names;
use routing::Transit;
pub(crate) use shared::NodeRun;
use shared::{OpenRequest, Shared};
use squall_engine::driven::Blame;

/// The time in which a node must answer `init` and `topology`, and that at Maelstrom's pace.
const INIT_MAX: Duration = Duration::from_secs(5);
const PACED_INIT_MAX: Duration = Duration::from_secs(10);
/// The longest time between two looks at a program.
const LOOK_MAX: Duration = Duration::from_secs(1);
/// The longest line that a failure shows, and that a log keeps, in characters.
const SHOWN_LINE_MAX: usize = 200;
const LOGGED_LINE_MAX: usize = 2_000;
/// The name under which clients appear that only prepare the nodes.
const PREPARING_CLIENT: &str = "c0";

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

/// The progress of a node until it takes requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The program has been sent `init` at this time.
    Initializing(Duration),
    /// It waits until all nodes have answered `init`.
    Initialized,
    /// It has been sent `topology` at this time.
    Connecting(Duration),
    Ready,
    /// It has ended or has never started. That is reported once.
    Ended,
}

/// A program as a node of the simulated world.
#[derive(Debug)]
pub(crate) struct ProgramNode {
    run: Arc<NodeRun>,
    number: u64,
    restarts: u64,
    program: NodeProgram,
    assertions: Option<TapedAssertions>,
    stage: Stage,
    now: NodeTime,
    /// The beginning of a line that the program has not finished, in its standard output and in its standard error.
    unfinished: [Vec<u8>; 2],
    last_id: u64,
    transits: BTreeMap<(Duration, u64), Transit>,
    transits_begun: u64,
    /// The last millisecond in which random numbers were drawn, and how often before in it.
    drawn: (u64, u64),
    /// True if the program has sent another node a message before it was ready. It may need the answer to become so.
    has_asked_nodes: bool,
    /// True if the program was given a line after its last turn.
    has_new_input: bool,
    /// The lines of other nodes and of clients that wait until the node is ready. True for those of nodes.
    held: Vec<(bool, String)>,
    /// The lines that the program was given in this turn, if the run records them.
    received: Vec<String>,
}

impl ProgramNode {
    pub(crate) fn new(boot: &Boot<()>, run: &Arc<NodeRun>) -> Self {
        Self {
            run: Arc::clone(run),
            number: boot.node,
            restarts: boot.restarts,
            program: NodeProgram::new(&run.programs),
            assertions: None,
            stage: Stage::Initializing(Duration::ZERO),
            now: NodeTime::default(),
            unfinished: Default::default(),
            last_id: 0,
            transits: BTreeMap::new(),
            transits_begun: 0,
            drawn: (0, 0),
            has_asked_nodes: false,
            has_new_input: false,
            held: Vec::new(),
            received: Vec::new(),
        }
    }

    fn shared(&self) -> MutexGuard<'_, Shared> {
        self.run.shared()
    }

    fn pace(&self) -> Option<&Pace> {
        self.run.test.pace()
    }

    fn name(&self) -> String {
        self.run.names.of(self.number)
    }

    /// Starts the program and sends it `init`.
    fn start(&mut self) -> Result<(), String> {
        let NodeRun { command, programs, folder, .. } = &*self.run;
        let site = if programs.real_time.is_some() {
            Site::on_host(folder.clone(), folder.clone())
        } else {
            let machine = programs.machines.get(
                &format!("n{}", self.number),
                || vec![command.clone()],
                SealedMachine::new,
            );
            Site::sealed(machine.map_err(|error| programs.note_launch(self.number, &error))?)
        };
        let (command, assertions) =
            site.with_assertions(&format!("{}-{}", self.number, self.restarts), command.clone())?;
        let seed = self.run.decide.at("maelstrom.program", &[self.number, self.restarts]).u64();
        self.program.start_on(site.machine.as_ref(), &command, seed, self.number, self.now)?;
        if let Some((machine, program)) = site.machine.as_ref().zip(self.program.simulated()) {
            self.run.hardware.install(self.number, machine, program);
        }
        self.assertions = Some(assertions);
        self.stage = Stage::Initializing(self.now.steady);
        self.prepare(json!({"type": "init", "node_id": self.name(), "node_ids": self.run.names.all()}));
        Ok(())
    }

    /// Sends the program a message that prepares it, whether it is ready or not.
    fn prepare(&mut self, mut body: Json) {
        body["msg_id"] = json!(self.next_id());
        self.write(&self.run.line(PREPARING_CLIENT, &self.name(), &body));
    }

    fn next_id(&mut self) -> u64 {
        self.last_id += 1;
        self.last_id
    }

    fn write(&mut self, line: &str) {
        if self.pace().is_some_and(|pace| pace.logs_received) {
            self.received.push(line.to_owned());
        }
        self.has_new_input = true;
        self.program.write_input(format!("{line}\n").as_bytes());
    }

    /// Passes a line of a node or a client to the program, now or when it is ready.
    fn pass(&mut self, line: &str, is_of_node: bool) {
        if self.stage == Stage::Ready || (is_of_node && self.has_asked_nodes) {
            self.write(line);
        } else {
            self.held.push((is_of_node, line.to_owned()));
        }
    }

    /// Passes on the lines that need not wait any longer.
    fn release(&mut self) {
        for (is_of_node, line) in std::mem::take(&mut self.held) {
            self.pass(&line, is_of_node);
        }
    }

    /// Lets the program run at this time, and handles what it writes.
    fn advance(&mut self, io: &mut Io<Self>) {
        self.now = NodeTime::of(io);
        if self.stage == Stage::Ended {
            return;
        }
        self.run.programs.begin_turn(self.number, self.now.steady);
        if !self.program.is_running()
            && let Err(error) = self.start()
        {
            return self.fail("start", error, io);
        }
        self.prepare_further(io);
        while let Some(entry) = self.transits.first_entry().filter(|entry| entry.key().0 <= self.now.steady) {
            let transit = entry.remove();
            self.arrive(transit, io);
        }
        let turns = self.program.turns();
        let output = self.program.run(self.now);
        self.has_new_input = false;
        self.log(io);
        if turns.is_none() || turns != self.program.turns() {
            self.check_assertions(io);
        }
        for line in finished_lines(&mut self.unfinished[0], output) {
            self.handle_line(&line, io);
        }
        if let Some((kind, text)) = self.program.failure() {
            self.fail(kind, text, io);
        }
        self.schedule(io);
    }

    /// Records what the program was given and what it wrote to its standard error, as far as the user has asked for that.
    fn log(&mut self, io: &mut Io<Self>) {
        let mut lines: Vec<String> = self.received.drain(..).map(|line| format!("receives {line}")).collect();
        if self.pace().is_some_and(|pace| pace.logs_errors) {
            lines.extend(finished_lines(
                &mut self.unfinished[1],
                std::mem::take(&mut self.program.new_errors),
            ));
        }
        lines.iter().for_each(|line| io.event("log", cut(line, LOGGED_LINE_MAX)));
    }

    fn check_assertions(&mut self, io: &mut Io<Self>) {
        let lines = self.assertions.as_mut().map(|file| file.take_lines()).unwrap_or_default();
        for line in lines {
            if let Some(broken) = self.run.programs.note_assertion(&line) {
                self.fail("assertion", broken, io);
            }
        }
    }

    /// Sends `topology` when all nodes have answered `init`, and reports a node that does not answer.
    fn prepare_further(&mut self, io: &mut Io<Self>) {
        let limit = if self.pace().is_some() { PACED_INIT_MAX } else { INIT_MAX };
        match self.stage {
            Stage::Initializing(since) if self.now.steady - since > limit => {
                self.fail("init", format!("has not answered the message `init` within {limit:?}"), io);
            }
            // A node that restarts may be cut off or paused meanwhile.
            Stage::Connecting(since) if self.now.steady - since > limit && self.restarts == 0 => {
                self.fail("init", format!("has not answered the message `topology` within {limit:?}"), io);
            }
            Stage::Initialized if self.shared().initialized.len() == self.run.names.count() => {
                self.prepare(json!({"type": "topology", "topology": self.run.topology()}));
                self.stage = Stage::Connecting(self.now.steady);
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
        // Programs that wait for others, or have something to read, are looked at soon.
        let has_input = self.has_new_input && !self.run.test.is_first_revision();
        let longest =
            if self.stage == Stage::Initialized || has_input { Duration::from_millis(1) } else { LOOK_MAX };
        io.tick_after(next.clamp(Duration::from_micros(100), longest));
    }

    /// Reports a failure of the program, with what it wrote last, and ends it.
    fn fail(&mut self, kind: &'static str, text: String, io: &mut Io<Self>) {
        self.fail_for(Blame::Node, kind, text, io);
    }

    fn fail_for(&mut self, blame: Blame, kind: &'static str, text: String, io: &mut Io<Self>) {
        if self.stage == Stage::Ended {
            return;
        }
        io.fail_for(blame, kind, text + &self.program.stop());
        self.stage = Stage::Ended;
    }
}

impl DrivenNode for ProgramNode {
    type Spec = MaelstromSpec;
    type Message = Line;
    type Record = ();

    fn tick(&mut self, io: &mut Io<Self>) {
        self.advance(io);
    }

    fn receive(&mut self, _from: u64, message: Line, io: &mut Io<Self>) {
        self.pass(&message.text, true);
        self.advance(io);
    }

    fn request(&mut self, id: RequestId, op: MaelstromOp, io: &mut Io<Self>) {
        if op.function == READY {
            let is_ready = self.shared().ready.len() == self.run.names.count();
            return io.reply(id, is_ready.then_some(Json::Null).ok_or(OpError::Definite("not ready".into())));
        }
        // Each connection of a client has a name of its own, beside the one that prepares the nodes.
        let client = format!("c{}", (id.0 >> 32) + 1);
        // In Maelstrom, each client counts its messages.
        let (counting, message_id) = match self.pace() {
            Some(_) => (client.clone(), id.0 & u64::from(u32::MAX)),
            None => (self.name(), self.next_id()),
        };
        let mut body = request(self.run.test.workload(), &op, &format!("{counting}-{message_id}"));
        body["msg_id"] = json!(message_id);
        let line = self.run.line(&client, &self.name(), &body);
        let open = OpenRequest { id, node: self.number, op, body };
        self.shared().requests.entry(client).or_default().insert(message_id, open);
        self.pass(&line, false);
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

/// Adds bytes to the beginning of a line, and takes the lines that are finished and not empty.
fn finished_lines(unfinished: &mut Vec<u8>, bytes: Vec<u8>) -> Vec<String> {
    let end = bytes.iter().rposition(|byte| *byte == b'\n').map(|end| unfinished.len() + end);
    unfinished.extend(bytes);
    let Some(end) = end else { return Vec::new() };
    let finished: Vec<u8> = unfinished.drain(..=end).collect();
    let lines = finished.split(|byte| *byte == b'\n').filter(|line| !line.trim_ascii().is_empty());
    lines.map(|line| String::from_utf8_lossy(line).into_owned()).collect()
}

fn shortened(text: &str) -> String {
    cut(text, SHOWN_LINE_MAX)
}

fn cut(text: &str, characters_max: usize) -> String {
    let mut characters = text.chars();
    let shown: String = characters.by_ref().take(characters_max).collect();
    if characters.next().is_some() { shown + " …" } else { shown }
}
