//! The command line. Only the cluster files use it, so every option is required and their order is fixed.

use std::error::Error;
use std::net::SocketAddr;

use squall_cluster::bugs::{Bug, Bugs};
use squall_model::node::NodeId;

const USAGE: &str = "usage: squall-bench-server paxos|primary-backup --id N --listen ADDRESS --peers ADDRESS,... --bug NAME|none";

#[derive(Clone, Copy, PartialEq)]
pub enum Protocol {
    Paxos,
    PrimaryBackup,
}

pub struct Options {
    pub protocol: Protocol,
    pub id: NodeId,
    /// The address that clients connect to.
    pub listen: SocketAddr,
    /// The peer addresses of all nodes, including this one, in node order.
    pub peers: Vec<SocketAddr>,
    pub bugs: Bugs,
}

impl Options {
    pub fn parse(arguments: &[String]) -> Result<Self, Box<dyn Error>> {
        let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
        let [protocol, "--id", id, "--listen", listen, "--peers", peers, "--bug", bug] = words[..] else {
            return Err(USAGE.into());
        };
        let protocol = match protocol {
            "paxos" => Protocol::Paxos,
            "primary-backup" => Protocol::PrimaryBackup,
            _ => return Err(USAGE.into()),
        };
        let bugs = match bug {
            "none" => Bugs::NONE,
            name => Bugs::new(&[Bug::parse(name).ok_or(format!("unknown bug {name}"))?]),
        };
        let peers = peers.split(',').map(str::parse).collect::<Result<_, _>>()?;
        let options = Self { protocol, id: NodeId(id.parse()?), listen: listen.parse()?, peers, bugs };
        if !options.nodes().contains(&options.id) {
            return Err(format!("--peers has no address for node {id}").into());
        }
        Ok(options)
    }

    pub fn nodes(&self) -> Vec<NodeId> {
        (1..).map(NodeId).take(self.peers.len()).collect()
    }

    /// Returns the nodes that hold data: all but the view service.
    pub fn replicas(&self) -> Vec<NodeId> {
        let mut nodes = self.nodes();
        if self.protocol == Protocol::PrimaryBackup {
            nodes.pop();
        }
        nodes
    }
}
