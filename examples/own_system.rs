//! An example of testing your own system: a small replicated key-value server, written for tokio.
//!
//! Three nodes speak a line protocol over TCP. Node `n1` owns the data and has a disk. The other nodes forward
//! requests to `n1`, and `n1` sends them a copy of the data after each write. With the bug they answer reads from
//! their copy, which may be stale.
//!
//! ```text
//! cargo run --release --example own_system            # every run is valid
//! cargo run --release --example own_system -- --bug   # Squall finds and explains a stale read
//! ```

use std::cell::RefCell;
use std::collections::BTreeMap;
use std::io;
use std::rc::Rc;
use std::time::Duration;

use squall::checker::kv::{KvOp, KvRet, KvSpec};
use squall::checker::{ProcessId, Value};
use squall::trial::Simulator;
use squall::workloads::{Client, OpError};
use squall::{NodeContext, NodeName, System};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::time::timeout;
// In production this line imports the same types from `tokio::net`.
use squall::host::net::{TcpListener, TcpStream};

const PORT: u16 = 7_379;
const OWNER: &str = "n1";
/// The time after which a request to another node fails. Partitions and crashes lose requests.
const TIMEOUT: Duration = Duration::from_millis(200);

// ---------------------------------------------------------------- the server

type Data = BTreeMap<String, Vec<i64>>;

#[derive(Debug)]
struct Server {
    name: String,
    peers: Vec<String>,
    data: RefCell<Data>,
    /// The data that survives a crash.
    disk: Rc<RefCell<Data>>,
    reads_from_copy: bool,
}

impl Server {
    async fn serve(self: Rc<Self>) -> io::Result<()> {
        let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
        loop {
            let (stream, _) = listener.accept().await?;
            let server = Rc::clone(&self);
            tokio::task::spawn_local(async move {
                // A broken connection affects only its client.
                let _ = server.handle_connection(stream).await;
            });
        }
    }

    async fn handle_connection(&self, stream: TcpStream) -> io::Result<()> {
        let (reader, mut writer) = stream.into_split();
        let mut lines = BufReader::new(reader).lines();
        while let Some(line) = lines.next_line().await? {
            let reply = self.handle(&line).await?;
            writer.write_all(format!("{reply}\n").as_bytes()).await?;
        }
        Ok(())
    }

    async fn handle(&self, line: &str) -> io::Result<String> {
        let words: Vec<&str> = line.split(' ').collect();
        match words[..] {
            ["get", key] if self.name == OWNER || self.reads_from_copy => {
                Ok(format_list(self.data.borrow().get(key)))
            }
            ["append", key, element] if self.name == OWNER => {
                let element = element.parse().map_err(io::Error::other)?;
                self.disk.borrow_mut().entry(key.into()).or_default().push(element);
                let value = format_list(self.disk.borrow().get(key));
                self.store(key, &value);
                self.publish(key, &value);
                Ok("done".into())
            }
            ["copy", key, value] => {
                self.store(key, value);
                Ok("done".into())
            }
            _ => request(OWNER, line).await,
        }
    }

    fn store(&self, key: &str, value: &str) {
        self.data.borrow_mut().insert(key.into(), parse_list(value));
    }

    /// Sends the new value to every peer, without waiting for them.
    fn publish(&self, key: &str, value: &str) {
        for peer in self.peers.clone() {
            let line = format!("copy {key} {value}");
            tokio::task::spawn_local(async move {
                let _ = request(&peer, &line).await;
            });
        }
    }
}

/// Sends one line to a node and returns the line that it answers.
async fn request(node: &str, line: &str) -> io::Result<String> {
    let exchange = async {
        let (reader, mut writer) = TcpStream::connect((node, PORT)).await?.into_split();
        writer.write_all(format!("{line}\n").as_bytes()).await?;
        let reply = BufReader::new(reader).lines().next_line().await?;
        reply.ok_or_else(|| io::Error::from(io::ErrorKind::UnexpectedEof))
    };
    timeout(TIMEOUT, exchange).await?
}

fn format_list(value: Option<&Vec<i64>>) -> String {
    let items: Vec<String> = value.into_iter().flatten().map(ToString::to_string).collect();
    if items.is_empty() { "-".into() } else { items.join(",") }
}

fn parse_list(value: &str) -> Vec<i64> {
    value.split(',').filter_map(|item| item.parse().ok()).collect()
}

// ---------------------------------------------------------------- the test

/// The system under test. Every run creates a new instance.
#[derive(Debug, Default)]
struct MyStore {
    disk: Rc<RefCell<Data>>,
    reads_from_copy: bool,
}

impl System for MyStore {
    type Client = Connection;

    fn nodes(&self) -> Vec<NodeName> {
        NodeName::numbered(3)
    }

    async fn serve(self: Rc<Self>, context: NodeContext) -> Result<(), Box<dyn std::error::Error>> {
        let name = context.node.to_string();
        let others = context.nodes.iter().filter(|node| **node != context.node);
        let server = Server {
            peers: others.map(ToString::to_string).collect(),
            data: RefCell::new(if name == OWNER { self.disk.borrow().clone() } else { Data::new() }),
            disk: Rc::clone(&self.disk),
            reads_from_copy: self.reads_from_copy,
            name,
        };
        Rc::new(server).serve().await?;
        Ok(())
    }

    async fn connect(self: Rc<Self>, node: NodeName, _process: ProcessId) -> Result<Connection, OpError> {
        Ok(Connection { node: node.to_string() })
    }
}

/// The connection of a client to its node. Each operation opens a TCP connection of its own.
#[derive(Debug)]
struct Connection {
    node: String,
}

impl Client<KvSpec> for Connection {
    async fn invoke(&mut self, op: KvOp) -> Result<KvRet, OpError> {
        match op {
            KvOp::Get { key } => {
                let reply = request(&self.node, &format!("get {key}")).await?;
                let items = parse_list(&reply);
                Ok(KvRet::Value(if items.is_empty() { Value::Nil } else { Value::list(items) }))
            }
            KvOp::Append { key, value: Value::Int(element) } => {
                request(&self.node, &format!("append {key} {element}")).await?;
                Ok(KvRet::Done)
            }
            other => Err(OpError::Definite(format!("not supported: {other:?}"))),
        }
    }
}

fn my_store(reads_from_copy: bool) -> impl Fn() -> MyStore + Send + Sync {
    move || MyStore { reads_from_copy, ..MyStore::default() }
}

fn main() {
    let bug = std::env::args().any(|argument| argument == "--bug");
    squall::trial(my_store(bug), squall::workloads::append(3))
        .simulator(Simulator::Tokio)
        .seeds(0..20)
        .duration_ms(3_000)
        .assert_valid();
    println!("20 seeds under partitions and crashes: valid");
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn survives_partitions_and_crashes() {
        squall::trial(my_store(false), squall::workloads::append(3))
            .simulator(Simulator::Tokio)
            .seeds(0..4)
            .duration_ms(4_000)
            .assert_valid();
    }

    #[test]
    #[should_panic(expected = "invalid: append is not exactly-once")]
    fn stale_reads_from_a_copy_are_found() {
        squall::trial(my_store(true), squall::workloads::append(3))
            .simulator(Simulator::Tokio)
            .seeds(0..20)
            .duration_ms(2_000)
            .shrink_s(0)
            .results(std::env::temp_dir().join("squall-own-system"))
            .assert_valid();
    }
}
