//! Routes the messages that a program writes to other nodes, services and clients.
//!
//! As in Maelstrom, a message's `src` may be any existing name, and any node may reply to a client. A node can
//! therefore forward a request to its leader or to a service on the client's behalf.

use std::time::Duration;

use serde_json::Value as Json;
use squall_checker::ViolationKind;
use squall_engine::sans_io::Blame;
use squall_engine::sans_io::Io;
use squall_workloads::application::{unwrap_numbers, wrap_integers};
use squall_workloads::decide::Draw;
use squall_workloads::{MaelstromWorkload, OpError};

use super::shared::OpenRequest;
use super::{LOGGED_LINE_MAX, Line, PREPARING_CLIENT, ProgramNode, Stage, cut, shortened};
use crate::maelstrom::messages::{kind, result};
use crate::maelstrom::services::Services;
use crate::running::assertions::is_library_output;

/// The default one-way latency between a node and a service, in milliseconds.
const SERVICE_MS: std::ops::RangeInclusive<u64> = 1..=3;

/// An in-flight message between a node and a service, or from a node to itself.
#[derive(Debug)]
pub(super) enum Transit {
    /// A message addressed to this node.
    ToNode(String),
    /// A request addressed to a service. `draw` supplies the randomness for the response.
    ToService { service: String, source: String, body: Json, draw: Draw },
}

impl ProgramNode {
    /// Handles a line that the program has written to its standard output.
    pub(super) fn handle_line(&mut self, line: &str, io: &mut Io<Self>) {
        if is_library_output(line) {
            return;
        }
        let Ok(message @ Json::Object(_)) = serde_json::from_str(&wrap_integers(line)) else {
            let text = format!(
                "wrote a line to its standard output that is not a message: {}; write logs to standard error",
                shortened(line)
            );
            return self.fail(ViolationKind::Output, text, io);
        };
        let (Some(source), Some(target), body @ Json::Object(_)) =
            (message["src"].as_str(), message["dest"].as_str(), &message["body"])
        else {
            let name = ["src", "dest"].into_iter().find(|name| !message[name].is_string());
            let (name, expected) = name.map_or(("body", "an object"), |name| (name, "a name such as \"n1\""));
            let text = format!("wrote a message whose field `{name}` is not {expected}: {}", shortened(line));
            return self.fail(ViolationKind::Output, text, io);
        };
        if self.pace().is_some_and(|pace| pace.logs_sent) {
            io.event("log", cut(&format!("sends {line}"), LOGGED_LINE_MAX));
        }
        if let Some(text) = self.run.count_message() {
            // The volume grows with the length of the run, so reaching the limit proves no bug.
            let flags = if self.pace().is_some() { "--rate or --time-limit" } else { "--ops or --duration" };
            return self.fail_for(Blame::Bound, ViolationKind::Storm, format!("{text}; lower {flags}"), io);
        }
        if !self.exists(target) {
            let text = format!(
                "sent a message to {target:?}, which does not exist{}",
                self.run.names.advice(target)
            );
            return self.fail(ViolationKind::Destination, text, io);
        }
        // Some libraries reply to `init` before they have stored their node ID.
        let is_init_ok = matches!(self.stage, Stage::Initializing(_)) && body["type"] == "init_ok";
        if !self.exists(source) && (self.pace().is_some() || !is_init_ok) {
            let text = format!(
                "sent a message whose field `src` is {source:?}, which does not exist: {}",
                shortened(line)
            );
            return self.fail(ViolationKind::Source, text, io);
        }
        let line = if message.get("id").is_some() { line.to_owned() } else { self.run.with_id(line) };
        self.route(source, target, body, &line, io);
    }

    /// Returns true if `name` identifies a node, a service or a client.
    fn exists(&self, name: &str) -> bool {
        self.run.names.number(name).is_some()
            || Services::has(name)
            || name == PREPARING_CLIENT
            || self.shared().requests.contains_key(name)
    }

    /// Routes a message to `target`, which must exist.
    fn route(&mut self, source: &str, target: &str, body: &Json, line: &str, io: &mut Io<Self>) {
        match self.run.names.number(target) {
            Some(node) if node == self.number => {
                self.run.count_transit("to itself");
                let mut draw = self.draw();
                self.send_after(self.latency_ms(&mut draw), Transit::ToNode(line.to_owned()));
            }
            Some(node) => {
                io.send(node, Line { text: line.into(), kind: kind(body) });
                if self.stage != Stage::Ready {
                    self.has_asked_nodes = true;
                    self.release();
                }
            }
            None if Services::has(target) => {
                self.run.count_transit(target);
                let mut draw = self.draw();
                let latency_ms = self.latency_ms(&mut draw);
                let (service, source, body) = (target.to_owned(), source.to_owned(), body.clone());
                self.send_after(latency_ms, Transit::ToService { service, source, body, draw });
            }
            None if target == PREPARING_CLIENT => self.handle_preparation(body, io),
            None => self.handle_answer(target, body, io),
        }
    }

    /// Handles the program's reply to `init` or `topology`.
    fn handle_preparation(&mut self, body: &Json, io: &mut Io<Self>) {
        let request = match self.stage {
            Stage::Initializing(_) => "init",
            Stage::Connecting(_) => "topology",
            _ => return,
        };
        if request == "topology" && body["type"] == "init_ok" {
            return;
        }
        if body["type"] != format!("{request}_ok") {
            let shown = shortened(&unwrap_numbers(&body.to_string()));
            return self.fail(
                ViolationKind::Init,
                format!("answered `{request}` with {shown}: the field `type` must be \"{request}_ok\""),
                io,
            );
        }
        if self.pace().is_some() && body["in_reply_to"] != self.last_id {
            let shown = shortened(&unwrap_numbers(&body.to_string()));
            let text = format!(
                "answered `{request}` with {shown}: the field `in_reply_to` must be {}",
                self.last_id
            );
            return self.fail(ViolationKind::Init, text, io);
        }
        self.shared().initialized.insert(self.number);
        if request == "init" && self.run.test.workload() == MaelstromWorkload::Broadcast {
            self.stage = Stage::Initialized;
        } else {
            self.stage = Stage::Ready;
            self.shared().ready.insert(self.number);
            self.release();
        }
    }

    /// Handles the program's reply to a client request.
    fn handle_answer(&mut self, client: &str, body: &Json, io: &mut Io<Self>) {
        let shown = || shortened(&unwrap_numbers(&body.to_string()));
        let Some(message_id) = body["in_reply_to"].as_u64() else {
            let text = "sent a client a message without `in_reply_to`, which says what it answers";
            return self.fail(ViolationKind::Answer, format!("{text}: {}", shown()), io);
        };
        // Nodes may reply twice, or after the client has timed out.
        let open = self.shared().requests.get_mut(client).and_then(|requests| requests.remove(&message_id));
        let Some(OpenRequest { id, node, op, body: request }) = open else { return };
        let result = result(&self.run.test, &op, &request, body).unwrap_or_else(|mistake| {
            self.fail(ViolationKind::Answer, format!("answered {op} with {}: {mistake}", shown()), io);
            Err(OpError::Indeterminate("the answer makes no sense".into()))
        });
        if node == self.number {
            io.reply(id, result)
        } else {
            io.reply_for_other(id, self.run.clients, result)
        }
    }

    /// Returns the random source for a message sent now. It is independent of earlier messages, so a shrunk plan makes
    /// the same random choices.
    fn draw(&mut self) -> Draw {
        let now_ms = u64::try_from(self.now.steady.as_millis()).expect("a time of this century");
        self.drawn = if self.drawn.0 == now_ms { (now_ms, self.drawn.1 + 1) } else { (now_ms, 0) };
        self.run.decide.at("maelstrom.service", &[self.number, now_ms, self.drawn.1])
    }

    fn latency_ms(&self, draw: &mut Draw) -> u64 {
        match self.pace() {
            Some(pace) => pace.latency.draw_ms(draw),
            None => draw.range(SERVICE_MS),
        }
    }

    fn send_after(&mut self, latency_ms: u64, transit: Transit) {
        self.transits_begun += 1;
        let at = self.now.steady + Duration::from_millis(latency_ms);
        self.transits.insert((at, self.transits_begun), transit);
    }

    /// Delivers a message that is due. Service replies are delivered even before the program has replied to `init`.
    pub(super) fn arrive(&mut self, transit: Transit, io: &mut Io<Self>) {
        let (service, source, body, mut draw) = match transit {
            Transit::ToNode(line) => return self.write(&line),
            Transit::ToService { service, source, body, draw } => (service, source, body, draw),
        };
        let mut answer = self.shared().services.handle(&service, &source, &body, &mut draw);
        io.note(format!("asks {service}: {} → {}", describe_body(&body), describe_body(&answer)));
        answer["in_reply_to"] = body["msg_id"].clone();
        let line = unwrap_numbers(&self.run.line(&service, &source, &answer));
        if source == self.name() {
            self.run.count_transit(&service);
            self.send_after(self.latency_ms(&mut draw), Transit::ToNode(line));
        } else if !Services::has(&source) {
            self.route(&service, &source, &answer, &line, io);
        }
    }
}

/// Describes the body of a message to or from a service: `cas key "sum" from 3 to 5`.
fn describe_body(body: &Json) -> String {
    let field = |name: &&str| Some(format!(" {name} {}", body.get(name)?));
    let fields: String = ["key", "value", "from", "to", "ts", "text"].iter().filter_map(field).collect();
    shortened(&unwrap_numbers(&format!("{}{fields}", body["type"].as_str().unwrap_or("?"))))
}
