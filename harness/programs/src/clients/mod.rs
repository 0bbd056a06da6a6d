//! Clients for the servers under test. They translate operations into requests, and responses into results.
//!
//! A client is either a built-in protocol connection, or a user's program that receives operations as JSON lines.

mod application_run;
pub(crate) mod client_connections;
pub(crate) mod command_clients;
pub(crate) mod command_run;
pub(crate) mod failing_calls;
pub(crate) mod health_client;
mod health_run;
pub(crate) mod line_client;
mod lone_client;
mod pages;
mod program_pool;
pub(crate) mod replica_reader;
pub(crate) mod rust_clients;
mod served_guarantees;
pub(crate) mod served_workloads;
pub(crate) mod test_controls;
mod test_report;
mod test_review;
mod test_suite_run;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use serde::Deserialize;
use squall_checker::{ProcessId, Spec, ViolationKind};
use squall_engine::facts::GapCause;
use squall_engine::nemesis::WRITE_ACKNOWLEDGED;
use squall_engine::sans_io::{Blame, RequestId};
use squall_engine::trial::RunSettings;
use squall_workloads::OpError;
use squall_workloads::application::{ApplicationRet, PROBE_TIMEOUT_MS};

use crate::clients::client_connections::{ClientConnection, ConnectionPool, closed};
use crate::clients::health_client::HealthClient;
use crate::clients::line_client::ANSWER_BYTES_MAX;
use crate::clients::program_pool::{ClientProgram, ProgramPool, WaitingCall};
use crate::clients::test_report::TestReport;
use crate::network::test_traffic::TestTraffic;
use crate::servers::machine::Machine;
use squall_clients::calls::{Call, Reply, shortened};
use squall_clients::http_client::HttpStep;
use squall_clients::http_response::ResponseReader;
use squall_clients::large_values::LargeValues;
use squall_clients::redis_client;
use squall_cluster_file::client_protocol::ClientProtocol;
use squall_cluster_file::cluster_file::ClusterFile;

use crate::clients::served_workloads::{OpOf, ServedWorkload};

/// The maximum number of client programs per machine.
const PROGRAMS_MAX: usize = 100;
/// How long after an operation times out its connection is closed or its client program is killed.
const ABANDON: Duration = Duration::from_secs(5);
/// The same for a call of an application, whose assertions count however late they fail.
const ABANDON_DECLARED: Duration = Duration::from_mins(2);
/// The grace period after a server restart in which surviving client programs may fail repeatedly.
const RECONNECT: Duration = Duration::from_secs(1);

/// The result type of an operation issued through clients of type `C`.
pub(crate) type ResultOf<C> = Result<<<C as Clients>::Spec as Spec>::Ret, OpError>;

/// The set of clients that issue operations to one server.
pub(crate) trait Clients: fmt::Debug + Sized + 'static {
    /// The specification of the operations that these clients issue.
    type Spec: Spec<State: 'static> + 'static;

    /// Begins an operation.
    ///
    /// # Errors
    ///
    /// Returns an error if the operation fails immediately.
    fn request(
        &mut self,
        id: RequestId,
        op: <Self::Spec as Spec>::Op,
        machine: &mut Machine,
    ) -> Result<(), OpError>;

    /// Runs the client programs. Returns the completed results, and whether a client did anything visible to the
    /// server.
    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ResultOf<Self>)>, bool);

    /// Returns the next time at which a client program wakes up without input.
    fn continues_at(&self, machine: &Machine) -> Option<Duration>;

    /// Removes and returns the client programs that keep running when the server crashes.
    fn take_survivors(&mut self) -> Option<Self> {
        None
    }
}

/// Clients that execute a workload's operations as calls to the server.
#[derive(Debug)]
pub(crate) struct WorkloadClients<W: ServedWorkload> {
    workload: W,
    large_values: Option<LargeValues>,
    operations: BTreeMap<RequestId, OpOf<W>>,
    /// Requests that were replaced with a probe write, because the cluster has not accepted a write yet.
    trying: BTreeSet<RequestId>,
    callers: Callers,
    health: Option<HealthClient>,
}

impl<W: ServedWorkload> WorkloadClients<W> {
    /// Creates a server's clients.
    pub(crate) fn new(
        workload: W,
        cluster: &ClusterFile,
        settings: &RunSettings,
        health: Option<HealthClient>,
    ) -> Self {
        let has_large_values = settings.workload_settings.large_values && workload.allows_large_values();
        let large_values = if has_large_values { cluster.large_values } else { None };
        let callers = Callers::new(cluster.protocol(), settings);
        Self { workload, large_values, operations: BTreeMap::new(), trying: BTreeSet::new(), callers, health }
    }

    fn result(&self, op: &OpOf<W>, mut reply: Reply, machine: &mut Machine) -> ResultOf<Self> {
        if let (Some(large_values), Reply::Ok(response)) = (self.large_values, &mut reply) {
            large_values.restore(response);
        }
        let call = self.workload.call(op);
        machine.readiness().note_reply(&call, &reply);
        let complaint = match reply {
            Reply::Ok(value) => match self.workload.decode(op, &value) {
                Ok(result) => return result,
                Err(shape) => {
                    format!(
                        "answered {} with {}; it must be {shape}",
                        call.function(),
                        shortened(&value.to_string())
                    )
                }
            },
            Reply::Fail(text) => return Err(OpError::Definite(text)),
            Reply::Declined(text) => return Err(OpError::Refused(text)),
            Reply::Info(text) if call.is_read() => return Err(OpError::Definite(text)),
            Reply::Info(text) => return Err(OpError::Indeterminate(text)),
            Reply::Unusable(complaint) => complaint,
        };
        // Bad output from a client program is not a bug in the system under test.
        machine.fail_for(
            Blame::Gap(GapCause::Client),
            ViolationKind::ClientOutput,
            format!("has a client that {complaint}"),
        );
        Err(OpError::Indeterminate(complaint))
    }
}

impl<W: ServedWorkload> Clients for WorkloadClients<W> {
    type Spec = W::Spec;

    fn request(&mut self, id: RequestId, op: OpOf<W>, machine: &mut Machine) -> Result<(), OpError> {
        let mut call = self.workload.call(&op);
        self.workload.admit(&call)?;
        if let Some(comparison) = machine.replica_comparison() {
            let reads = self.workload.final_reads(std::slice::from_ref(&op));
            comparison
                .note_call(&call, &reads.iter().map(|read| self.workload.call(read)).collect::<Vec<_>>());
        }
        if let Some(large_values) = self.large_values {
            call = large_values.expand(call);
        }
        // Until a write succeeds, the only operations are the reads that probe whether the run can start.
        let write = machine.readiness().probe_write(|number| self.workload.probe_write(&call, number));
        let is_trying = write.is_some();
        let call = write.unwrap_or(call);
        if let Err(reply) = self.callers.begin(id, call.clone(), machine) {
            let reply = self.workload.review(&call, reply);
            return self.result(&op, reply, machine).map(drop);
        }
        self.trying.extend(is_trying.then_some(id));
        self.operations.insert(id, op);
        Ok(())
    }

    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, ResultOf<Self>)>, bool) {
        let (replies, mut has_acted) = self.callers.advance(machine);
        let mut results = Vec::new();
        if let Some(health) = &mut self.health {
            has_acted |= health.advance(machine);
        }
        for (id, call, reply) in replies {
            let reply = self.workload.review(&call, reply);
            self.workload.note_reply(ProcessId(id.0 >> 32), &call, &reply);
            machine.replica_comparison().iter().for_each(|comparison| comparison.note_reply(&call, &reply));
            // A response to a request from before a crash has no waiting operation.
            let Some(op) = self.operations.remove(&id) else { continue };
            let has_tried = self.trying.remove(&id);
            if matches!(reply, Reply::Ok(_) | Reply::Declined(_)) {
                machine.readiness().note_first_write();
                if has_tried {
                    results.extend(self.request(id, op, machine).err().map(|error| (id, Err(error))));
                    has_acted = true;
                    continue;
                }
            }
            if matches!(reply, Reply::Ok(_)) && !self.workload.call(&op).is_read() {
                machine.note_event(WRITE_ACKNOWLEDGED);
            }
            results.push((id, self.result(&op, reply, machine)));
        }
        (results, has_acted)
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        self.callers.continues_at(machine)
    }

    fn take_survivors(&mut self) -> Option<Self> {
        Some(Self {
            callers: self.callers.take_survivors()?,
            workload: self.workload.clone(),
            large_values: self.large_values,
            operations: BTreeMap::new(),
            trying: BTreeSet::new(),
            health: self.health.as_ref().map(HealthClient::after_crash),
        })
    }
}

/// The client connections and client programs that send requests to one server.
#[derive(Debug)]
struct Callers {
    protocol: ClientProtocol,
    timeout: Duration,
    requests: BTreeMap<RequestId, Request>,
    pool: ProgramPool,
    /// The time at which the server started.
    since: Option<Duration>,
    kept: ConnectionPool,
}

/// An in-flight call that is awaiting its reply.
#[derive(Debug)]
struct Request {
    call: Call,
    transport: Transport,
    received: Vec<u8>,
    /// The response of an HTTP server, whose bytes are not in `received`.
    response: Option<ResponseReader>,
    abandoned_at: Duration,
    /// True if the server crashed after the request was sent. A success then does not prove that the client
    /// reconnected.
    is_outlived: bool,
    /// The result of a test that has just ended. It is judged in the next time slice, once its last packets have been read.
    test_result: Option<ApplicationRet>,
}

/// The transport that carries a request to the server.
#[derive(Debug)]
enum Transport {
    Connection(ClientConnection),
    /// The connection for the second request of a compare-and-set, after it has read the version.
    SecondConnection(ClientConnection),
    Program(Box<ClientProgram>),
}

impl Callers {
    fn new(protocol: &ClientProtocol, settings: &RunSettings) -> Self {
        Self {
            protocol: protocol.clone(),
            timeout: Duration::from_millis(settings.timeout_ms.max(settings.script_timeout_ms())),
            requests: BTreeMap::new(),
            pool: ProgramPool::new(settings),
            since: None,
            kept: ConnectionPool::default(),
        }
    }

    fn continues_at(&self, machine: &Machine) -> Option<Duration> {
        let programs = self.requests.values().filter_map(|request| match &request.transport {
            Transport::Program(client) => client.running.program.continues_at(machine.now),
            Transport::Connection(own) | Transport::SecondConnection(own) => {
                own.connection.continues_at(machine.now.steady)
            }
        });
        let Callers { pool, requests, .. } = self;
        let waiting =
            pool.waiting.front().map(|first| first.deadline.min(pool.available_at(requests.len(), machine)));
        programs.chain(waiting).min()
    }

    /// Removes and returns the client programs with their calls, after the server has crashed.
    fn take_survivors(&mut self) -> Option<Self> {
        if !matches!(self.protocol, ClientProtocol::Command { .. }) {
            return None;
        }
        let (mut requests, mut pool) = (std::mem::take(&mut self.requests), std::mem::take(&mut self.pool));
        for request in requests.values_mut() {
            request.is_outlived = true;
            if let Transport::Program(client) = &mut request.transport {
                client.errors_since_crash = Some(0);
            }
        }
        pool.idle.iter_mut().for_each(|client| client.errors_since_crash = Some(0));
        pool.waiting.clear();
        let (protocol, timeout) = (self.protocol.clone(), self.timeout);
        Some(Self { protocol, timeout, requests, pool, since: None, kept: ConnectionPool::default() })
    }

    /// Starts a call, or lets it wait for a client program. If it completes immediately, returns its reply as the error.
    fn begin(&mut self, id: RequestId, call: Call, machine: &mut Machine) -> Result<(), Reply> {
        let mut timeout = self.timeout;
        if let Call::Declared { op, .. } = &call {
            if let Some(source) = &op.missing_source {
                return Err(Reply::Declined(format!("skipped, because no {source} has succeeded yet")));
            }
            if op.is_probe {
                timeout = timeout.max(Duration::from_millis(PROBE_TIMEOUT_MS));
            }
        }
        let call = WaitingCall { id, call, deadline: machine.now.steady + timeout };
        let has_programs = matches!(self.protocol, ClientProtocol::Command { .. });
        if has_programs && machine.now.steady < self.pool.available_at(self.requests.len(), machine) {
            self.pool.waiting.push_back(call);
            return Ok(());
        }
        self.send(call, machine)
    }

    /// Gives waiting calls to client programs, and adds those that fail to `ended`. Returns true if there were any.
    fn send_waiting(&mut self, ended: &mut Vec<(RequestId, Call, Reply)>, machine: &mut Machine) -> bool {
        let has_success = ended.iter().any(|(.., reply)| matches!(reply, Reply::Ok(_) | Reply::Declined(_)));
        let (now, count) = (machine.now.steady, self.pool.waiting.len());
        while let Some(waiting) = self.pool.waiting.pop_front() {
            if waiting.deadline <= now {
                let reply = Reply::Fail("not sent, because all client programs wait for responses".into());
                ended.push((waiting.id, waiting.call, reply));
            } else if self.pool.available_at(self.requests.len(), machine) <= now
                || has_success && self.pool.may_grow(now)
            {
                let (id, call) = (waiting.id, waiting.call.clone());
                ended.extend(self.send(waiting, machine).err().map(|reply| (id, call, reply)));
            } else {
                self.pool.waiting.push_front(waiting);
                break;
            }
        }
        self.pool.waiting.len() < count
    }

    fn send(
        &mut self,
        WaitingCall { id, call, deadline }: WaitingCall,
        machine: &mut Machine,
    ) -> Result<(), Reply> {
        let transport = match &self.protocol {
            ClientProtocol::Redis { .. } => {
                Transport::Connection(self.kept.send(&redis_client::request(&call), machine)?)
            }
            ClientProtocol::Http(http) => {
                let bytes = http.request(&call).ok_or_else(|| match call {
                    Call::Cas { .. } | Call::Delete(_) => {
                        Reply::Declined("the cluster's file has no request for this".into())
                    }
                    _ => Reply::Unusable(format!("has no request {}; add it to [client]", call.function())),
                })?;
                Transport::Connection(self.kept.send(&bytes, machine)?)
            }
            ClientProtocol::Command { .. } if self.requests.len() >= PROGRAMS_MAX => {
                return Err(Reply::Fail(format!("{PROGRAMS_MAX} clients wait for answers")));
            }
            ClientProtocol::Command { command, .. } => {
                let mut client = self.pool.take(command, machine)?;
                client.traffic.iter().for_each(TestTraffic::begin_test);
                client.running.program.write_input(&line_client::request(&call));
                Transport::Program(client.into())
            }
        };
        let has_assertions = matches!(call, Call::Declared { .. }) && machine.rules().clients.pooled_clients;
        let abandoned_at = deadline + if has_assertions { ABANDON_DECLARED } else { ABANDON };
        self.requests.insert(
            id,
            Request {
                call,
                transport,
                received: Vec::new(),
                response: None,
                abandoned_at,
                is_outlived: false,
                test_result: None,
            },
        );
        Ok(())
    }

    /// Returns the completed replies, and whether a client did anything visible to the server.
    fn advance(&mut self, machine: &mut Machine) -> (Vec<(RequestId, Call, Reply)>, bool) {
        self.pool.warm_up(machine);
        let (mut replies, mut has_acted) = (Vec::new(), false);
        let has_had_time = machine.now.steady > *self.since.get_or_insert(machine.now.steady) + RECONNECT;
        for (id, request) in &mut self.requests {
            let (mut reply, acted) = request.advance(&self.protocol, &mut self.kept, machine);
            let is_too_long = request.response.as_ref().map_or(request.received.len(), ResponseReader::size)
                > ANSWER_BYTES_MAX;
            if reply.is_none() && (is_too_long || machine.now.steady >= request.abandoned_at) {
                if let Transport::Program(client) = &mut request.transport {
                    client.running.program.stop();
                }
                reply = Some(if is_too_long {
                    Reply::Unusable(format!("has an answer of more than {} MiB", ANSWER_BYTES_MAX >> 20))
                } else {
                    if let Call::Declared { op, kind: Some(_), .. } = &request.call {
                        machine.add_note(&format!(
                            "had a call of {} that was stopped long after its timeout",
                            op.function
                        ));
                    }
                    Reply::Info("timed out".into())
                });
                has_acted = true;
            }
            if let (Transport::Program(client), Some(reply)) = (&mut request.transport, &reply)
                && !request.is_outlived
            {
                let reconnects = client.errors_since_crash.is_some()
                    && machine.rules().clients.pooled_clients
                    && line_client::reconnects(&request.received);
                client.note(reply, has_had_time && !reconnects);
            }
            replies.extend(reply.map(|reply| (*id, reply)));
            has_acted |= acted;
        }
        let ended: Vec<_> = replies.iter().filter_map(|(id, _)| self.requests.remove(id)).collect();
        // Idle keep-alive connections could tie up all of a server's workers and starve a new connection.
        let may_keep = !self.requests.values().any(Request::has_new_connection);
        let mut results = Vec::new();
        for (Request { call, transport, response, .. }, (id, reply)) in ended.into_iter().zip(replies) {
            results.push((id, call, reply));
            match transport {
                Transport::Program(client) => {
                    self.pool.idle.extend(client.running.program.is_running().then_some(*client))
                }
                Transport::Connection(connection) | Transport::SecondConnection(connection) => {
                    if may_keep
                        && connection.connection.pending_bytes() == 0
                        && response.is_some_and(|it| it.keeps_connection())
                    {
                        self.kept.add(connection);
                    } else if matches!(self.protocol, ClientProtocol::Http(_)) {
                        has_acted |= self.kept.end(connection);
                    }
                }
            }
        }
        has_acted |= self.send_waiting(&mut results, machine);
        (results, has_acted)
    }
}

impl Request {
    fn has_new_connection(&self) -> bool {
        matches!(&self.transport, Transport::Connection(transport) | Transport::SecondConnection(transport) if transport.is_new)
    }

    /// Reads the available response bytes. Returns the reply if it is complete, and whether the client made progress.
    fn advance(
        &mut self,
        protocol: &ClientProtocol,
        kept: &mut ConnectionPool,
        machine: &mut Machine,
    ) -> (Option<Reply>, bool) {
        let is_second = matches!(self.transport, Transport::SecondConnection(_));
        let connection = match &mut self.transport {
            Transport::Connection(transport) | Transport::SecondConnection(transport) => {
                &mut transport.connection
            }
            Transport::Program(client) => {
                if let Some((result, traffic)) = self.test_result.take().zip(client.traffic.as_ref()) {
                    let report = TestReport::new(result, traffic, machine);
                    return (Some(Reply::Ok(serde_json::json!(report))), true);
                }
                let (output, has_acted) = client.run(machine);
                self.received.extend(output);
                let reply = line_client::reply(Some(&self.call), &mut self.received);
                let ClientProgram { running, errors_since_crash, traffic } = &mut **client;
                if let (Some(_), Some(Reply::Ok(result))) = (traffic, &reply)
                    && let (Call::Declared { kind: Some(_), .. }, Ok(result)) =
                        (&self.call, ApplicationRet::deserialize(result))
                {
                    self.test_result = Some(result);
                    return (None, true);
                }
                return match running.program.failure() {
                    Some((ViolationKind::Exit, _)) if errors_since_crash.is_some() => {
                        running.program.stop();
                        (reply.or_else(|| Some(closed())), has_acted)
                    }
                    Some((_, text)) if !matches!(reply, Some(Reply::Unusable(_))) => {
                        (Some(Reply::Unusable(text + &running.program.stop())), has_acted)
                    }
                    _ => (reply, has_acted),
                };
            }
        };
        // A large request does not fit into the server's receive buffer at once.
        let unsent = connection.pending_bytes();
        let has_sent = unsent > 0 && connection.flush() && connection.pending_bytes() < unsent;
        let read =
            if machine.may_have_sent || connection.is_sending_slowly() { connection.read() } else { None };
        let Some(sent) = read else { return (None, has_sent) };
        let has_ended = sent.has_ended || sent.is_broken;
        let step = if let ClientProtocol::Http(http) = protocol {
            let response = self.response.get_or_insert_default();
            response.read(&sent.bytes);
            if sent.has_ended && !sent.is_broken {
                response.note_end();
            }
            http.step(&self.call, is_second, response)
        } else {
            self.received.extend(sent.bytes);
            redis_client::reply(&self.call, &self.received).map(HttpStep::Reply)
        };
        match step {
            None => (has_ended.then(closed), has_sent),
            Some(HttpStep::Reply(reply)) => (Some(reply), false),
            Some(HttpStep::Request(bytes)) => {
                self.response = None;
                (
                    kept.send(&bytes, machine)
                        .map(|second| self.transport = Transport::SecondConnection(second))
                        .err(),
                    true,
                )
            }
        }
    }
}
