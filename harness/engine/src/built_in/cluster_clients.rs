//! Clients of the built-in cluster, which translate workload operations into requests.

use std::cell::RefCell;
use std::rc::Rc;

use squall_checker::ProcessId;
use squall_cluster::bugs::{Bug, Bugs};
use squall_cluster::client::{ClientAnswer, ClientConfig, ClientNode, Routing, client_identity};
use squall_cluster::node::{Micros, NodeId};
use squall_cluster::situation::ClientEvent;
use squall_workloads::{Client, OpError};

use crate::system::NodeName;
use crate::trial::{ConnectClient, EnabledBug, OpOf, RetOf};

use super::request_mapping::{AfterReply, ClientContext, RequestMapping};
use crate::trial::RunningCluster;

/// The settings that all clients have in common.
#[derive(Clone, Debug)]
pub(crate) struct ClientSettings {
    /// The number of clients.
    pub(crate) count: u32,
    /// The time after which a client gives up on an operation.
    pub(crate) timeout: Micros,
    /// The planted bugs that the plan enables.
    pub(crate) bugs: Vec<EnabledBug>,
    /// How clients route requests to servers.
    pub(crate) routing: Routing,
    /// True if all clients try the first server first. Otherwise they are spread across all servers.
    pub(crate) has_common_home: bool,
}

impl ClientSettings {
    /// Returns a client's configuration. Each connection gets a unique identity.
    pub(crate) fn config(&self, client: u32, connection: u32, servers: usize) -> ClientConfig {
        let servers: Vec<NodeId> = (1..=u32::try_from(servers).expect("few servers")).map(NodeId).collect();
        let id = NodeId(NodeId::FIRST_CLIENT + client);
        let bugs = bugs_on(&self.bugs, id);
        let name = client_identity(bugs, client, connection);
        let home = if self.has_common_home { servers[0] } else { servers[client as usize % servers.len()] };
        let (give_up, routing) = (self.timeout, self.routing.clone());
        ClientConfig { give_up, routing, bugs, ..ClientConfig::new(id, name, servers, home) }
    }
}

/// The requests and responses of all clients, in chronological order.
type RequestHistory = Rc<RefCell<Vec<(NodeId, ClientEvent)>>>;

/// Connects clients to the built-in cluster and translates workload operations into requests.
pub(crate) struct ClusterClients<W> {
    pub(crate) workload: Rc<W>,
    pub(crate) cluster: Rc<RunningCluster<ClientNode>>,
    pub(crate) settings: ClientSettings,
    /// The request history. Recorded only if the cluster is copied at the end of the run.
    pub(crate) history: Option<RequestHistory>,
}

impl<W: RequestMapping> ConnectClient for ClusterClients<W> {
    type Client = ClusterClient<W>;

    async fn connect(
        self: Rc<Self>,
        _node: NodeName,
        process: ProcessId,
    ) -> Result<ClusterClient<W>, OpError> {
        let count = u64::from(self.settings.count);
        let client = u32::try_from(process.0 % count).expect("below the number of clients");
        let connection = u32::try_from(process.0 / count).expect("few connections");
        let config = self.settings.config(client, connection, self.cluster.servers());
        let client = client as usize;
        self.cluster.connect(client, config).await?;
        Ok(ClusterClient { clients: self, client })
    }
}

/// A client that is connected to the cluster and executes operations of a workload.
pub(crate) struct ClusterClient<W> {
    clients: Rc<ClusterClients<W>>,
    /// The zero-based client index.
    client: usize,
}

impl<W: RequestMapping> Client<W::Spec> for ClusterClient<W> {
    async fn invoke(&mut self, op: OpOf<W>) -> Result<RetOf<W>, OpError> {
        let ClusterClients { workload, cluster, history, .. } = &*self.clients;
        let number = |count: usize| u32::try_from(count).expect("few clients and servers");
        let context = ClientContext { client: number(self.client), servers: number(cluster.servers()) };
        let mut request = workload.request(context, &op);
        let record = |event: &dyn Fn() -> ClientEvent| {
            if let Some(history) = history {
                history.borrow_mut().push((NodeId(NodeId::FIRST_CLIENT + context.client), event()));
            }
        };
        loop {
            record(&|| ClientEvent::Invoked(request.clone()));
            let answer = cluster.invoke(self.client, request.clone()).await;
            record(&|| ClientEvent::Answered(answer.clone().unwrap_or(ClientAnswer::Indeterminate)));
            let reply = match answer {
                Ok(ClientAnswer::Reply(reply)) => reply,
                Ok(ClientAnswer::Failed) => return Err(OpError::Definite("timed out".into())),
                Ok(ClientAnswer::Indeterminate) => return Err(OpError::Indeterminate("timed out".into())),
                Err(_) => return Err(OpError::Indeterminate("client crashed".into())),
            };
            match workload.handle_reply(&op, &request, reply) {
                AfterReply::Done(ret) => return Ok(ret),
                AfterReply::Refused(why) => return Err(OpError::Refused(why.into())),
                AfterReply::Request(next) => request = next,
                AfterReply::UnexpectedReply => {
                    return Err(OpError::Indeterminate("an answer to something else".into()));
                }
            }
        }
    }
}

/// Returns the planted bugs that are enabled on `node`.
pub(super) fn bugs_on(bugs: &[EnabledBug], node: NodeId) -> Bugs {
    let own = bugs.iter().filter(|bug| bug.except != Some(node));
    let known = own.map(|bug| Bug::parse(&bug.name).expect("plans are checked before they are run"));
    Bugs::new(&known.collect::<Vec<_>>())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_exception_is_the_only_node_without_the_bug() {
        let bugs = [
            EnabledBug { name: "local-reads".into(), except: Some(NodeId(2)) },
            EnabledBug::everywhere("late-reply"),
        ];
        let has = |node| [Bug::LocalReads, Bug::LateReply].map(|bug| bugs_on(&bugs, NodeId(node)).has(bug));
        assert_eq!(
            [has(1), has(2), has(NodeId::FIRST_CLIENT + 2)],
            [[true, true], [false, true], [true, true]]
        );
    }
}
