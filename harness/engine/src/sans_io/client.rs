//! The client for sans-IO nodes. It sends each operation once to its node and waits for the reply.
//!
//! The client never retries, so nodes need not deduplicate requests. After an error, the client task switches to
//! another node.

use std::fmt::Debug;
use std::marker::PhantomData;
use std::rc::Rc;

use squall_checker::ProcessId;
use squall_model::node::{Effects, Input, Micros, Never, Node, NodeId, Stored};
use squall_model::sharding::Change;
use squall_workloads::{Client, OpError, Workload};

use crate::sim::{ClientOfServers, HostableNode, SerializedRecords};
use crate::system::NodeName;
use crate::trial::RunningCluster;
use crate::trial::{ConnectClient, OpOf, RetOf, Service};

use super::host::SansIoEvent;
use super::message::SansIoMessage;
use super::{OperationOf, RequestId, ResultOf, SansIoNode};

/// A client, implemented as a node in the simulated world.
#[derive(Debug)]
pub(super) struct Requester<N> {
    /// The number of requests on this connection.
    requests: u64,
    nodes: PhantomData<fn() -> N>,
}

impl<N: SansIoNode> Node for Requester<N> {
    /// The client's process id, which is unique to this connection.
    type Config = ProcessId;
    type Message = SansIoMessage<N>;
    type Timer = Never;
    type Record = Never;
    type Invocation = (NodeId, OperationOf<N>);
    type Answer = Result<ResultOf<N>, OpError>;
    type Event = SansIoEvent;

    fn boot(_: &ProcessId, _: u64, _: &[Stored<Never>], _: &mut Effects<Self>) -> Self {
        Self { requests: 0, nodes: PhantomData }
    }

    fn on(&mut self, process: &ProcessId, _: Micros, input: Input<Self>, effects: &mut Effects<Self>) {
        let id = |requests| RequestId(process.0 << 32 | requests);
        match input {
            Input::Invoke((server, operation)) => {
                self.requests += 1;
                effects.send(server, SansIoMessage::Request(id(self.requests), operation));
            }
            Input::Message { message: SansIoMessage::Reply(request, result), .. } => {
                // Ignore late replies to earlier operations.
                if request == id(self.requests) {
                    effects.answer(result);
                }
            }
            Input::Message { .. } => unreachable!("clients get replies only"),
            Input::Timer(never) => match never {},
        }
    }
}

impl<N: SansIoNode> HostableNode for Requester<N> {
    type Codec = SerializedRecords;
}

impl<N: SansIoNode> ClientOfServers for Requester<N> {
    fn administer(_: Change) -> (NodeId, OperationOf<N>) {
        unreachable!("a sans-IO system has no administrator")
    }

    fn has_changed(_: &Result<ResultOf<N>, OpError>) -> bool {
        unreachable!("a sans-IO system has no administrator")
    }
}

/// Converts operations and results between the workload's types and the nodes' types.
pub(super) struct Translation<N: SansIoNode, W: Workload> {
    pub(super) request: fn(OpOf<W>) -> OperationOf<N>,
    pub(super) result: fn(ResultOf<N>) -> RetOf<W>,
}

/// Connects the clients of a run to the nodes.
pub(super) struct SansIoClients<N: SansIoNode, W: Workload> {
    pub(super) cluster: Rc<RunningCluster<Requester<N>>>,
    /// The number of clients.
    pub(super) clients: u64,
    pub(super) service: Service,
    pub(super) translation: Translation<N, W>,
}

impl<N: SansIoNode, W: Workload> ConnectClient for SansIoClients<N, W> {
    type Client = Connection<N, W>;

    const CHANGES_SERVER: bool = true;

    fn service(&self) -> Service {
        self.service
    }

    async fn connect(
        self: Rc<Self>,
        node: NodeName,
        process: ProcessId,
    ) -> Result<Connection<N, W>, OpError> {
        let client = usize::try_from(process.0 % self.clients).expect("few clients");
        let (cluster, server) = (Rc::clone(&self.cluster), self.cluster.server_id(&node));
        let connection = Connection {
            cluster,
            client,
            server,
            sees_crashes: self.service.shows_crashes,
            translation: Translation { ..self.translation },
        };
        connection.check_server()?;
        self.cluster.connect(client, process).await?;
        Ok(connection)
    }
}

/// A client's connection to one node.
pub(super) struct Connection<N: SansIoNode, W: Workload> {
    cluster: Rc<RunningCluster<Requester<N>>>,
    client: usize,
    server: NodeId,
    sees_crashes: bool,
    translation: Translation<N, W>,
}

impl<N: SansIoNode, W: Workload> Connection<N, W> {
    /// Fails if the client can detect that its server is down, so that it fails over without waiting for a timeout.
    fn check_server(&self) -> Result<(), OpError> {
        let is_down = self.sees_crashes && !self.cluster.is_up(self.server);
        if is_down { Err(OpError::Definite("the server is down".into())) } else { Ok(()) }
    }
}

impl<N: SansIoNode, W: Workload> Client<W::Spec> for Connection<N, W> {
    async fn invoke(&mut self, operation: OpOf<W>) -> Result<RetOf<W>, OpError> {
        self.check_server()?;
        let operation = (self.translation.request)(operation);
        match self.cluster.invoke(self.client, (self.server, operation)).await {
            Ok(result) => result.map(self.translation.result),
            Err(_) => Err(OpError::Indeterminate("client crashed".into())),
        }
    }
}
