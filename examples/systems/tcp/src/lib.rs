//! A small replicated list store over plain TCP. It does not depend on Squall.
//!
//! The first host owns the data, and sends the others a copy of each list that changes. The others forward requests to it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use tokio::fs::{self, File};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::Mutex;
use tokio::time::timeout;

const PORT: u16 = 7_379;
/// The request timeout.
const TIMEOUT: Duration = Duration::from_millis(400);

struct Server {
    is_owner: bool,
    hosts: Vec<String>,
    /// The elements of each list, separated by commas.
    lists: Mutex<HashMap<String, String>>,
    reads_copies: bool,
}

/// Runs the server on `hosts[index]`. If `reads_copies` is true, it serves reads from its local copy, which may be
/// stale.
pub async fn serve(index: usize, hosts: Vec<String>, reads_copies: bool) -> io::Result<()> {
    let stored =
        if fs::try_exists("lists").await? { fs::read_to_string("lists").await? } else { String::new() };
    let lists = stored.lines().filter_map(|line| line.split_once(' '));
    let lists = lists.map(|(key, list)| (key.into(), list.into())).collect();
    // The previous process may have crashed before its change was durable.
    save(&lists).await?;
    let server = Arc::new(Server { is_owner: index == 0, hosts, lists: Mutex::new(lists), reads_copies });
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    loop {
        tokio::spawn(Arc::clone(&server).answer(listener.accept().await?.0));
    }
}

/// Atomically and durably replaces the file that stores the lists.
async fn save(lists: &HashMap<String, String>) -> io::Result<()> {
    let text: String = lists.iter().map(|(key, list)| format!("{key} {list}\n")).collect();
    let mut file = File::create("lists.new").await?;
    file.write_all(text.as_bytes()).await?;
    file.flush().await?;
    file.sync_all().await?;
    fs::rename("lists.new", "lists").await?;
    File::open(".").await?.sync_all().await
}

impl Server {
    async fn answer(self: Arc<Self>, mut stream: TcpStream) -> io::Result<()> {
        let line = read_line(&mut stream).await?;
        let reply = match line.split(' ').collect::<Vec<_>>()[..] {
            ["get", key] if self.is_owner || self.reads_copies => {
                self.lists.lock().await.get(key).cloned().unwrap_or_default()
            }
            ["append", key, element] if self.is_owner => {
                let mut lists = self.lists.lock().await;
                let mut changed = lists.clone();
                *changed.entry(key.into()).or_default() += &format!("{element},");
                save(&changed).await?;
                *lists = changed;
                for host in &self.hosts[1..] {
                    tokio::spawn(request(host.clone(), format!("copy {key} {}", lists[key])));
                }
                "done".into()
            }
            _ if self.is_owner => return Err(io::ErrorKind::InvalidInput.into()),
            ["copy", key, list] => {
                self.lists.lock().await.insert(key.into(), list.into());
                "done".into()
            }
            _ => request(self.hosts[0].clone(), line.clone()).await?,
        };
        stream.write_all(format!("{reply}\n").as_bytes()).await
    }
}

/// Sends `get KEY` or `append KEY ELEMENT` to a server and returns the response line.
pub async fn request(host: String, line: String) -> io::Result<String> {
    let exchange = async {
        let mut stream = TcpStream::connect((host, PORT)).await?;
        stream.write_all(format!("{line}\n").as_bytes()).await?;
        read_line(&mut stream).await
    };
    timeout(TIMEOUT, exchange).await?
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    BufReader::new(stream).lines().next_line().await?.ok_or(io::ErrorKind::UnexpectedEof.into())
}
