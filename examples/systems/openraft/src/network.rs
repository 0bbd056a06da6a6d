//! The transport for client and peer requests: newline-delimited JSON over TCP.

use std::error::Error;
use std::io;
use std::time::Duration;

use openraft::BasicNode;
use openraft::errors::{RPCError, ReplicationClosed, StreamingError, Unreachable};
use openraft::network::{RPCOption, RaftNetworkFactory, RaftNetworkV2};
use openraft::raft::{
    AppendEntriesRequest, AppendResult, SnapshotResponse, StreamAppendResult, VoteRequest, VoteResponse,
};
use openraft::type_config::alias::{SnapshotOf, VoteOf};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::to_string;
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::timeout;

use crate::{Command, Raft, Types};

const PORT: u16 = 7_000;
/// The request timeout.
const TIMEOUT: Duration = Duration::from_millis(400);

#[derive(Serialize, Deserialize)]
enum Request {
    Append(AppendEntriesRequest<Types>),
    Vote(VoteRequest<Types>),
    Execute(Command),
}

/// The response to a command.
#[derive(Serialize, Deserialize)]
pub enum Answer {
    /// The list's contents after the command was executed.
    List(Vec<i64>),
    /// The replica is not the leader and did not execute the command. Contains the leader's ID, if known.
    NotLeader(Option<u64>),
}

/// Serves requests until the replica stops, for example after a disk error.
pub async fn serve(raft: Raft) -> Result<(), Box<dyn Error>> {
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    let changes = raft.wait(None);
    let mut stopped = std::pin::pin!(changes.metrics(|now| now.running_state.is_err(), "the end"));
    loop {
        tokio::select! {
            accepted = listener.accept() => tokio::spawn(answer(raft.clone(), accepted?.0)),
            end = &mut stopped => return Ok(end?.running_state?),
        };
    }
}

async fn answer(raft: Raft, stream: TcpStream) -> Result<(), Box<dyn Error + Send + Sync>> {
    let (reader, mut writer) = stream.into_split();
    let mut lines = BufReader::new(reader).lines();
    while let Some(line) = lines.next_line().await? {
        let answer = match serde_json::from_str(&line)? {
            Request::Append(request) => to_string::<StreamAppendResult<Types>>(
                &raft.append_entries(request).await?.map_err(Into::into),
            ),
            Request::Vote(request) => to_string(&raft.vote(request).await?),
            Request::Execute(_) if !raft.is_leader() => {
                to_string(&Answer::NotLeader(raft.current_leader().await))
            }
            Request::Execute(command) => to_string(&Answer::List(raft.client_write(command).await?.data)),
        };
        writer.write_all((answer? + "\n").as_bytes()).await?;
    }
    Ok(())
}

/// A connection to a replica that reconnects after an error.
pub struct Connection {
    host: String,
    stream: Option<BufReader<TcpStream>>,
}

impl Connection {
    pub fn new(host: &str) -> Self {
        Self { host: host.into(), stream: None }
    }

    pub async fn execute(&mut self, command: Command) -> io::Result<Answer> {
        self.ask(Request::Execute(command)).await
    }

    async fn ask<T: DeserializeOwned>(&mut self, request: Request) -> io::Result<T> {
        let exchange = async {
            let mut stream = match self.stream.take() {
                Some(stream) => stream,
                None => BufReader::new(TcpStream::connect((self.host.as_str(), PORT)).await?),
            };
            stream.write_all((to_string(&request)? + "\n").as_bytes()).await?;
            let mut line = String::new();
            stream.read_line(&mut line).await?;
            let answer = serde_json::from_str(&line)?;
            self.stream = Some(stream);
            Ok(answer)
        };
        timeout(TIMEOUT, exchange).await?
    }
}

/// Creates connections to the other replicas.
pub struct Peers;

impl RaftNetworkFactory<Types> for Peers {
    type Network = Connection;

    async fn new_client(&mut self, _: u64, node: &BasicNode) -> Connection {
        Connection::new(&node.addr)
    }
}

impl RaftNetworkV2<Types> for Connection {
    type SnapshotData = ();

    async fn append_entries(
        &mut self,
        request: AppendEntriesRequest<Types>,
        _: RPCOption,
    ) -> Result<AppendResult<Types>, RPCError<Types>> {
        let answer: io::Result<StreamAppendResult<Types>> = self.ask(Request::Append(request)).await;
        Ok(answer.map_err(|error| Unreachable::new(&error))?.map_err(Into::into))
    }

    async fn vote(
        &mut self,
        request: VoteRequest<Types>,
        _: RPCOption,
    ) -> Result<VoteResponse<Types>, RPCError<Types>> {
        self.ask(Request::Vote(request)).await.map_err(|error| Unreachable::new(&error).into())
    }

    async fn full_snapshot(
        &mut self,
        _: VoteOf<Types>,
        _: SnapshotOf<Types, ()>,
        _: impl Future<Output = ReplicationClosed> + Send + 'static,
        _: RPCOption,
    ) -> Result<SnapshotResponse<Types>, StreamingError<Types>> {
        unreachable!("this store has no snapshots")
    }
}
