//! The clients of a server: they turn operations into requests, and answers into results.
//!
//! A client is a connection of Squall's own, or a program of the user that gets operations as lines of JSON.

use std::collections::BTreeMap;
use std::fmt;
use std::time::Duration;

use squall_checker::Spec;
use squall_checker::kv::{KvOp, KvSpec};
use squall_engine::driven::RequestId;
use squall_workloads::OpError;

use crate::client_protocol::{Answer, ClientProtocol, remove_library_output, stray_output, uncertain};
use crate::connection::Connection;
use crate::machine::{Machine, MachineProgram};
use crate::ports::PortKind;
use crate::program_run::CLIENT_OUTPUT;

/// The most programs of clients on one machine.
const PROGRAMS_MAX: usize = 100;

/// The result of an operation on a server with such clients.
pub(crate) type ResultOf<C> = Result<<<C as Clients>::Spec as Spec>::Ret, OpError>;

/// The clients of a server.
pub(crate) trait Clients: fmt::Debug + Sized + 'static {
    /// The specification of their operations.
    type Spec: Spec<State: 'static> + 'static;

    /// Begins an operation.
    ///
    /// # Errors
    ///
    /// If the operation has ended already.
    fn request(
        &mut self,
        id: RequestId,
        op: <Self::Spec as Spec>::Op,
        machine: &mut Machine,
    ) -> Result<(), OpError>;

    /// Lets the programs of clients run. Returns the results that are complete, and whether a program has done anything that the
    /// server may notice.
    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ResultOf<Self>)>, bool);

    /// Returns the time at which a program of a client continues by itself.
    fn continues_at(&self, machine: &Machine) -> Option<Duration>;
}

/// Clients that read and write registers.
#[derive(Debug, Default)]
pub(crate) struct RegisterClients {
    requests: BTreeMap<RequestId, Request>,
    /// The programs that wait for the next operation.
    idle: Vec<MachineProgram>,
}

/// A request without an answer.
#[derive(Debug)]
struct Request {
    op: KvOp,
    way: Way,
    received: Vec<u8>,
}

/// The way of a request to the server.
#[derive(Debug)]
enum Way {
    Connection(Connection),
    Program(Box<MachineProgram>),
}

impl Request {
    /// Reads what has arrived. Returns the result when it is complete, and whether a program has done anything.
    fn advance(&mut self, protocol: &ClientProtocol, machine: &mut Machine) -> (Option<Answer>, bool) {
        let (has_ended, has_acted) = match &mut self.way {
            Way::Connection(connection) => {
                let read = if machine.may_have_sent { connection.read() } else { None };
                let Some(sent) = read else { return (None, false) };
                self.received.extend(sent.bytes);
                (sent.has_ended || sent.is_broken, false)
            }
            Way::Program(running) => {
                let (output, has_acted) = machine.run(running);
                self.received.extend(output);
                if let Err(error) = check_output(&mut self.received, 1, machine) {
                    running.program.stop();
                    return (Some(Err(error)), has_acted);
                }
                let failure = running.program.failure();
                if let Some((_, text)) = &failure {
                    let text = format!("has a client that {text}{}", running.program.stop());
                    machine.fail("client", text);
                }
                (failure.is_some(), has_acted)
            }
        };
        (protocol.answer(&self.op, &self.received, has_ended), has_acted)
    }
}

/// Ends the run if a client has written anything but this number of answers. Later answers would belong to the wrong operations.
fn check_output(output: &mut Vec<u8>, expected: usize, machine: &mut Machine) -> Result<(), OpError> {
    remove_library_output(output);
    let Some(text) = stray_output(output, expected) else { return Ok(()) };
    let advice =
        "a client writes one answer per operation to its standard output, and logs to standard error";
    machine.fail(CLIENT_OUTPUT, format!("has a client that {text}; {advice}"));
    Err(OpError::Indeterminate(text))
}

impl Clients for RegisterClients {
    type Spec = KvSpec;

    fn request(&mut self, id: RequestId, op: KvOp, machine: &mut Machine) -> Result<(), OpError> {
        let protocol = machine.cluster().protocol().clone();
        let refused = || OpError::Refused("the cluster's file has no request for this".into());
        let bytes = protocol.request(&op).ok_or_else(refused)?;
        let way = if let ClientProtocol::Command { command } = &protocol {
            let mut idle = self.idle.pop();
            if let Some(running) = &mut idle {
                check_output(&mut machine.run(running).0, 0, machine)?;
            }
            if idle.is_none() && self.requests.len() >= PROGRAMS_MAX {
                return Err(OpError::Definite(format!("{PROGRAMS_MAX} clients wait for answers")));
            }
            let start = || machine.client_command(command.words()).and_then(|command| machine.start(command));
            match idle.map_or_else(start, Ok) {
                Ok(mut running) => {
                    running.program.write_input(&bytes);
                    Way::Program(running.into())
                }
                Err(error) => {
                    machine.fail("client", format!("has no client: {error}"));
                    return Err(OpError::Definite(error));
                }
            }
        } else {
            let connected = machine.connect(PortKind::Client);
            let mut connection =
                connected.map_err(|_| OpError::Definite("the server does not listen".into()))?;
            if !connection.write(&bytes) {
                return Err(uncertain(&op, "the server closed the connection".into()));
            }
            Way::Connection(connection)
        };
        self.requests.insert(id, Request { op, way, received: Vec::new() });
        Ok(())
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, Answer)>, bool) {
        let protocol = machine.cluster().protocol().clone();
        let (mut answered, mut has_acted) = (Vec::new(), false);
        for (id, request) in &mut self.requests {
            let (answer, acted) = request.advance(&protocol, machine);
            answered.extend(answer.map(|answer| (*id, answer)));
            has_acted |= acted;
        }
        for (id, _) in &answered {
            let request = self.requests.remove(id);
            if let Some(Request { way: Way::Program(running), .. }) = request
                && running.program.is_running()
            {
                self.idle.push(*running);
            }
        }
        (answered, has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let programs = self.requests.values().filter_map(|request| match &request.way {
            Way::Program(running) => running.program.continues_at(machine.now),
            Way::Connection(_) => None,
        });
        programs.min()
    }
}
