//! A store of lists on turmoil's sockets, which knows nothing of Squall. The primary `n1` serves all requests, and copies
//! its lists to the backup `n2` in the background. Both keep them only in memory.

use std::cell::RefCell;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::rc::Rc;
use std::time::Duration;

use serde::{Deserialize, Serialize};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::task::spawn_local;
use tokio::time::timeout;
use turmoil::net::{TcpListener, TcpStream};

const PORT: u16 = 7000;
const ATTEMPT_TIMEOUT: Duration = Duration::from_millis(300);

/// A planted bug.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Bug {
    /// The primary applies a retried append again.
    NoDeduplication,
    /// Clients read from the backup.
    BackupReads,
}

#[derive(Serialize, Deserialize)]
enum Request {
    Append { key: String, element: i64 },
    Read { key: String },
    Copy { key: String, list: Vec<i64> },
}

#[derive(Default)]
struct Lists {
    by_key: BTreeMap<String, Vec<i64>>,
    /// Elements are unique, so each identifies its request.
    applied: BTreeSet<i64>,
}

/// Runs the primary or the backup.
pub(crate) async fn serve(bug: Option<Bug>) -> turmoil::Result {
    let (listener, lists) = (TcpListener::bind(("0.0.0.0", PORT)).await?, Rc::new(RefCell::default()));
    loop {
        spawn_local(respond(listener.accept().await?.0, Rc::clone(&lists), bug));
    }
}

async fn respond(stream: TcpStream, lists: Rc<RefCell<Lists>>, bug: Option<Bug>) -> io::Result<()> {
    let (mut stream, mut line) = (BufReader::new(stream), String::new());
    stream.read_line(&mut line).await?;
    let list = execute(serde_json::from_str(&line)?, &mut lists.borrow_mut(), bug);
    stream.write_all(format!("{}\n", serde_json::to_string(&list)?).as_bytes()).await
}

fn execute(request: Request, lists: &mut Lists, bug: Option<Bug>) -> Vec<i64> {
    match request {
        Request::Read { key } => return lists.by_key.get(&key).cloned().unwrap_or_default(),
        Request::Append { key, element } => {
            let list = lists.by_key.entry(key.clone()).or_default();
            if lists.applied.insert(element) || bug == Some(Bug::NoDeduplication) {
                list.push(element);
            }
            spawn_local(send("n2", Request::Copy { key, list: list.clone() }));
        }
        Request::Copy { key, list } => {
            let own = lists.by_key.entry(key).or_default();
            if list.len() > own.len() {
                *own = list;
            }
        }
    }
    Vec::new()
}

/// Sends a request, and repeats it once if there is no response in time.
async fn send(node: &str, request: Request) -> io::Result<Vec<i64>> {
    let line = serde_json::to_string(&request)? + "\n";
    let attempt = async || {
        let (mut stream, mut response) =
            (BufReader::new(TcpStream::connect((node, PORT)).await?), String::new());
        stream.write_all(line.as_bytes()).await?;
        stream.read_line(&mut response).await?;
        Ok(serde_json::from_str(&response)?)
    };
    match timeout(ATTEMPT_TIMEOUT, attempt()).await {
        Ok(result) => result,
        Err(_) => timeout(ATTEMPT_TIMEOUT, attempt()).await?,
    }
}

/// A client of the store.
#[derive(Clone, Copy)]
pub(crate) struct StoreClient(pub(crate) Option<Bug>);

impl StoreClient {
    pub(crate) async fn append(self, key: &str, element: i64) -> io::Result<()> {
        send("n1", Request::Append { key: key.into(), element }).await.map(drop)
    }

    pub(crate) async fn read(self, key: &str) -> io::Result<Vec<i64>> {
        let node = if self.0 == Some(Bug::BackupReads) { "n2" } else { "n1" };
        send(node, Request::Read { key: key.into() }).await
    }
}
