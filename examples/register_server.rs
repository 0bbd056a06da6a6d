//! An example program to test: a small replicated register server that speaks HTTP and stores its data in a file.
//!
//! The first node owns the data, and the others forward every request to it. `GET /key` reads, `PUT /key` writes the
//! body, and `PUT /key?from=VALUE` is a compare-and-set; an empty `from=` requires the key to be absent. The optional
//! last argument enables a planted bug.
//!
//! ```text
//! cargo build --examples
//! squall run --programs examples/servers/register.toml            # every run is valid
//! squall soak --programs examples/servers/register-no-sync.toml   # a crash loses writes: found and explained
//! ```

use std::collections::BTreeMap;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::thread;

/// A planted bug in the server.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mistake {
    /// Acknowledges writes before they are durable.
    NoSync,
    /// Forwarding nodes cache values and serve reads from that cache.
    CachedReads,
}

/// The command-line names of the planted bugs.
const MISTAKES: [(&str, Mistake); 2] = [("no-sync", Mistake::NoSync), ("cached-reads", Mistake::CachedReads)];

/// A node's in-memory data and its write log.
struct Store {
    values: BTreeMap<String, String>,
    log: File,
}

impl Store {
    /// Loads the store from the log, ignoring an incomplete final write.
    fn open() -> io::Result<Self> {
        let log = File::options().read(true).append(true).create(true).open("writes.log")?;
        let mut text = String::new();
        (&log).read_to_string(&mut text)?;
        let whole = text.rfind('\n').map_or(0, |end| end + 1);
        log.set_len(whole as u64)?;
        let writes = text[..whole].lines().filter_map(|line| line.split_once(' '));
        Ok(Self { values: writes.map(|(key, value)| (key.into(), value.into())).collect(), log })
    }

    fn write(&mut self, key: &str, value: &str, mistake: Option<Mistake>) -> io::Result<()> {
        writeln!(self.log, "{key} {value}")?;
        if mistake != Some(Mistake::NoSync) {
            self.log.sync_data()?;
        }
        self.values.insert(key.into(), value.into());
        Ok(())
    }
}

/// The start line and body of an HTTP request or response.
struct Message {
    first: String,
    body: String,
}

impl Message {
    fn new(first: String, body: String) -> Self {
        Self { first, body }
    }

    fn read(stream: &TcpStream) -> io::Result<Self> {
        let mut reader = BufReader::new(stream);
        let (mut first, mut length) = (String::new(), 0);
        reader.read_line(&mut first)?;
        loop {
            let mut line = String::new();
            reader.read_line(&mut line)?;
            match line.trim().to_lowercase().split_once(':') {
                Some(("content-length", value)) => length = value.trim().parse().unwrap_or(0),
                Some(_) => {}
                None => break,
            }
        }
        let mut body = vec![0; length];
        reader.read_exact(&mut body)?;
        Ok(Self::new(first.trim().into(), String::from_utf8_lossy(&body).into_owned()))
    }

    fn write(&self, mut stream: &TcpStream) -> io::Result<()> {
        write!(stream, "{}\r\nContent-Length: {}\r\n\r\n{}", self.first, self.body.len(), self.body)
    }
}

/// Executes a request against the store.
fn execute(request: &Message, store: &Mutex<Store>, mistake: Option<Mistake>) -> io::Result<Message> {
    let answer = |status: &str, body: &str| Ok(Message::new(format!("HTTP/1.0 {status}"), body.into()));
    let mut words = request.first.split(' ');
    let (method, path) = (words.next().unwrap_or_default(), words.next().unwrap_or_default());
    let (key, expected) = path.split_once("?from=").map_or((path, None), |(key, from)| (key, Some(from)));
    let mut store = store.lock().expect("no panic");
    let current = store.values.get(key);
    match (method, expected) {
        ("GET", _) => current.map_or_else(|| answer("404 Not Found", ""), |value| answer("200 OK", value)),
        ("PUT", Some(expected)) if current.map_or("", String::as_str) != expected => {
            answer("412 Precondition Failed", "")
        }
        ("PUT", _) => {
            store.write(key, &request.body, mistake)?;
            answer("200 OK", "")
        }
        _ => answer("405 Method Not Allowed", ""),
    }
}

/// Forwards a request to the first node.
fn forward(request: &Message, owner: &str, cache: &Mutex<BTreeMap<String, Message>>) -> io::Result<Message> {
    let path = request.first.split(' ').nth(1).unwrap_or_default().to_owned();
    if let Some(known) = cache.lock().expect("no panic").get(&path)
        && request.first.starts_with("GET")
    {
        return Ok(Message::new(known.first.clone(), known.body.clone()));
    }
    let stream = TcpStream::connect(owner)?;
    request.write(&stream)?;
    Message::read(&stream)
}

fn main() -> io::Result<()> {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let [name, address, owner, ..] = &arguments[..] else {
        panic!(
            "expected arguments: node name, node address, first node's address, and optionally a planted bug"
        );
    };
    let mistake = arguments.get(3).map(|name| {
        let known = MISTAKES.iter().find(|(known, _)| known == name);
        known.unwrap_or_else(|| panic!("unknown mistake {name}; use one of {MISTAKES:?}")).1
    });
    let store = if address == owner { Some(Arc::new(Mutex::new(Store::open()?))) } else { None };
    let cache = Arc::new(Mutex::new(BTreeMap::new()));
    eprintln!("{name} listens at {address}");
    for stream in TcpListener::bind(address)?.incoming() {
        let (stream, store, cache, owner) = (stream?, store.clone(), Arc::clone(&cache), owner.clone());
        thread::spawn(move || -> io::Result<()> {
            let request = Message::read(&stream)?;
            let answer = match &store {
                Some(store) => execute(&request, store, mistake)?,
                None => forward(&request, &owner, &cache)?,
            };
            if store.is_none() && mistake == Some(Mistake::CachedReads) && request.first.starts_with("GET") {
                let path = request.first.split(' ').nth(1).unwrap_or_default().to_owned();
                let known = Message::new(answer.first.clone(), answer.body.clone());
                cache.lock().expect("no panic").insert(path, known);
            }
            answer.write(&stream)
        });
    }
    Ok(())
}
