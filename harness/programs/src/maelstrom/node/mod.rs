//! A simulated node backed by a Maelstrom program, which exchanges messages over stdin and stdout.
//!
//! A node receives `init` on startup, and gets requests only after it replies. In the `broadcast` workload, requests
//! also wait for `topology`, which is sent once all nodes have replied to `init`. Requests to services are delivered
//! like messages but are exempt from faults.

mod names;
mod routing;
mod shared;

use std::collections::BTreeMap;
use std::fmt;
use std::sync::{Arc, MutexGuard};
use std::time::Duration;

use serde_json::{Value as Json, json};
use squall_checker::ViolationKind;
use squall_engine::sans_io::{Boot, Io, RequestId, SansIoNode};
use squall_tracer::Sandbox;
use squall_workloads::OpError;
use squall_workloads::maelstrom::{MaelstromOp, MaelstromSpec, Pace, READY};

use crate::maelstrom::messages::request;
use crate::running::node_program::{NodeProgram, NodeTime};
use crate::servers::site::Site;
use crate::snapshots::logged::LoggedAssertions;

pub(crate) use names::Names;
use routing::Transit;
pub(crate) use shared::NodeRun;
use shared::{OpenRequest, Shared};
use squall_engine::sans_io::Blame;

/// The timeout for replying to `init` and `topology`.
const INIT_MAX: Duration = Duration::from_secs(5);
/// The timeout for replying to `init` and `topology` when using Maelstrom's timing.
const PACED_INIT_MAX: Duration = Duration::from_secs(10);
/// The maximum interval between polls of a program.
const POLL_INTERVAL_MAX: Duration = Duration::from_secs(1);
/// The maximum line length in failure messages, in characters.
const SHOWN_LINE_MAX: usize = 200;
/// The maximum line length in the log, in characters.
const LOGGED_LINE_MAX: usize = 2_000;
/// The client ID used for setup messages (`init` and `topology`).
const PREPARING_CLIENT: &str = "c0";

/// A message from one program to another, as a line of text.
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

/// A node's lifecycle stage, which determines whether it accepts requests.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Stage {
    /// The node is waiting for a reply to `init`, which was sent at the given time.
    Initializing(Duration),
    /// The node is waiting for all nodes to reply to `init`.
    Initialized,
    /// The program was sent `topology` at this time.
    Connecting(Duration),
    Ready,
    /// The program exited or failed to start. This is reported only once.
    Ended,
}

/// A simulated node that runs a Maelstrom program.
#[derive(Debug)]
pub(crate) struct ProgramNode {
    run: Arc<NodeRun>,
    number: u64,
    restarts: u64,
    program: NodeProgram,
    assertions: Option<LoggedAssertions>,
    stage: Stage,
    now: NodeTime,
    /// Buffered partial lines from the program's stdout and stderr.
    unfinished: [Vec<u8>; 2],
    last_id: u64,
    transits: BTreeMap<(Duration, u64), Transit>,
    transits_begun: u64,
    /// The millisecond of the most recent random decision, and the number of earlier decisions in that millisecond.
    drawn: (u64, u64),
    /// True if the program messaged another node before becoming ready. It may need the reply to finish initializing.
    has_asked_nodes: bool,
    /// True if the program has received input since its last time slice.
    has_new_input: bool,
    /// Messages held back until the node is ready. The flag is true if the sender is a node rather than a client.
    held: Vec<(bool, String)>,
    /// The lines delivered to the program in this time slice, if they are being logged.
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
        let NodeRun { command, programs, directory, .. } = &*self.run;
        let site = if programs.real_time.is_some() {
            Site::on_host(directory.clone(), directory.clone())
        } else {
            let machine =
                programs.machines.get(&format!("n{}", self.number), || vec![command.clone()], Sandbox::new);
            Site::sandbox(machine.map_err(|error| programs.note_launch(self.number, &error))?)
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

    /// Sends a setup message to the program without waiting for it to be ready.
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

    /// Delivers a message from a node or client to the program, or holds it until the program is ready.
    fn pass(&mut self, line: &str, is_of_node: bool) {
        if self.stage == Stage::Ready || (is_of_node && self.has_asked_nodes) {
            self.write(line);
        } else {
            self.held.push((is_of_node, line.to_owned()));
        }
    }

    /// Delivers any held messages that the program can now accept.
    fn release(&mut self) {
        for (is_of_node, line) in std::mem::take(&mut self.held) {
            self.pass(&line, is_of_node);
        }
    }

    /// Runs the program at the current simulated time and processes its output.
    fn advance(&mut self, io: &mut Io<Self>) {
        self.now = NodeTime::of(io);
        if self.stage == Stage::Ended {
            return;
        }
        self.run.programs.begin_time_slice(self.number, self.now.steady);
        if !self.program.is_running()
            && let Err(error) = self.start()
        {
            return self.fail(ViolationKind::Start, error, io);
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

    /// Logs the program's input and stderr output, if the user enabled that.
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
                self.fail(ViolationKind::Assertion, broken, io);
            }
        }
    }

    /// Sends `topology` once all nodes have replied to `init`, and fails a node that does not reply in time.
    fn prepare_further(&mut self, io: &mut Io<Self>) {
        let limit = if self.pace().is_some() { PACED_INIT_MAX } else { INIT_MAX };
        match self.stage {
            Stage::Initializing(since) if self.now.steady - since > limit => {
                self.fail(
                    ViolationKind::Init,
                    format!("did not respond to the message `init` within {limit:?}"),
                    io,
                );
            }
            // The timeout does not apply after a restart, when the node may be partitioned or paused.
            Stage::Connecting(since) if self.now.steady - since > limit && self.restarts == 0 => {
                self.fail(
                    ViolationKind::Init,
                    format!("did not respond to the message `topology` within {limit:?}"),
                    io,
                );
            }
            Stage::Initialized if self.shared().initialized.len() == self.run.names.count() => {
                self.prepare(json!({"type": "topology", "topology": self.run.topology()}));
                self.stage = Stage::Connecting(self.now.steady);
            }
            _ => {}
        }
    }

    /// Schedules the next poll of the program for its next wake-up or message arrival.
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
            .map_or(POLL_INTERVAL_MAX, |next| next.saturating_sub(self.now.steady));
        // Poll soon if the program is waiting for other nodes or has unread input.
        let longest = if self.stage == Stage::Initialized || self.has_new_input {
            Duration::from_millis(1)
        } else {
            POLL_INTERVAL_MAX
        };
        io.tick_after(next.clamp(Duration::from_micros(100), longest));
    }

    /// Reports a program failure along with its last log lines, and kills the program.
    fn fail(&mut self, kind: ViolationKind, text: String, io: &mut Io<Self>) {
        self.fail_for(Blame::Node, kind, text, io);
    }

    fn fail_for(&mut self, blame: Blame, kind: ViolationKind, text: String, io: &mut Io<Self>) {
        if self.stage == Stage::Ended {
            return;
        }
        io.fail_for(blame, kind.name(), text + &self.program.stop_node());
        self.stage = Stage::Ended;
    }
}

impl SansIoNode for ProgramNode {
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
        // Each client connection gets its own ID. `c0` is reserved for setup messages.
        let client = format!("c{}", (id.0 >> 32) + 1);
        // In Maelstrom, message IDs are numbered per client.
        let (counting, message_id) = match self.pace() {
            Some(_) => (client.clone(), id.0 & u64::from(u32::MAX)),
            // A restarted node counts from the start again.
            None if self.restarts > 0 => (format!("{}.{}", self.name(), self.restarts), self.next_id()),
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

/// Appends `bytes` to the partial-line buffer, then drains and returns the complete, non-empty lines.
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
