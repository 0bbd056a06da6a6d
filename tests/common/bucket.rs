//! An in-memory S3 mock on localhost that supports writing, reading and listing objects.
//!
//! It serves one request per connection. Requests must be signed, but the signature is not verified.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Write as _;
use std::io::{BufRead, BufReader, Read, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::{Arc, Mutex};

/// The objects of a bucket, by key.
type Objects = Arc<Mutex<BTreeMap<String, Vec<u8>>>>;

/// A mock S3 bucket named `squall`.
pub(crate) struct Bucket {
    at: SocketAddr,
    objects: Objects,
}

impl Bucket {
    /// Starts serving an empty bucket until the process exits.
    pub(crate) fn serve() -> Self {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a port");
        let at = listener.local_addr().expect("bound");
        let objects = Objects::default();
        let served = Arc::clone(&objects);
        std::thread::spawn(move || {
            for connection in listener.incoming() {
                let objects = Arc::clone(&served);
                std::thread::spawn(move || answer(&connection.expect("a client"), &objects));
            }
        });
        Self { at, objects }
    }

    /// Adds the bucket's endpoint and credentials to a command's environment.
    pub(crate) fn configure(&self, mut command: Command) -> Command {
        command
            .env("AWS_ENDPOINT", format!("http://{}", self.at))
            .env("AWS_ALLOW_HTTP", "true")
            .env("AWS_REGION", "here")
            .env("AWS_ACCESS_KEY_ID", "user")
            .env("AWS_SECRET_ACCESS_KEY", "secret");
        command
    }

    /// Returns the keys of all objects.
    pub(crate) fn keys(&self) -> Vec<String> {
        self.objects.lock().expect("no panic while it is held").keys().cloned().collect()
    }
}

/// Reads one request and sends the response.
fn answer(connection: &TcpStream, objects: &Objects) {
    let mut reader = BufReader::new(connection);
    let mut lines = Vec::new();
    loop {
        let mut line = String::new();
        reader.read_line(&mut line).expect("a line");
        match line.trim_end() {
            "" => break,
            text => lines.push(text.to_owned()),
        }
    }
    // Clients also open connections in advance, without a request.
    let Some(request) = lines.first() else { return };
    let header = |name: &str| {
        let named = lines.iter().filter_map(|line| line.split_once(": "));
        named.filter(|(key, _)| key.eq_ignore_ascii_case(name)).map(|(_, value)| value.to_owned()).next()
    };
    let mut body = vec![0; header("content-length").map_or(0, |bytes| bytes.parse().expect("a number"))];
    reader.read_exact(&mut body).expect("a body");
    let is_signed = header("authorization").is_some_and(|value| value.starts_with("AWS4-HMAC-SHA256 "));
    let mut words = request.split(' ');
    let (method, target) = (words.next().expect("a method"), words.next().expect("a target"));
    let (path, query) = target.split_once('?').unwrap_or((target, ""));
    let key = path.trim_start_matches("/squall").trim_start_matches('/').to_owned();
    let mut objects = objects.lock().expect("no panic while it is held");
    let (status, body) = match method {
        _ if !is_signed || !path.starts_with("/squall") => ("403 Forbidden", Vec::new()),
        "PUT" => {
            objects.insert(key, body);
            ("200 OK", Vec::new())
        }
        "GET" if key.is_empty() => ("200 OK", listing(&objects, query).into_bytes()),
        "GET" => objects.get(&key).map_or(("404 Not Found", Vec::new()), |bytes| ("200 OK", bytes.clone())),
        other => panic!("unexpected method {other}"),
    };
    let head = format!(
        "HTTP/1.1 {status}\r\nContent-Length: {}\r\nETag: \"1\"\r\nLast-Modified: Sun, 12 Jul 2026 10:15:00 GMT\r\n\
         Connection: close\r\n\r\n",
        body.len()
    );
    let mut connection = connection;
    connection.write_all(head.as_bytes()).and_then(|()| connection.write_all(&body)).expect("written");
}

/// Lists the objects and the prefixes directly below a prefix.
fn listing(objects: &BTreeMap<String, Vec<u8>>, query: &str) -> String {
    let parameter = |name: &str| {
        let pairs = query.split('&').filter_map(|pair| pair.split_once('='));
        pairs.filter(|(key, _)| *key == name).map(|(_, value)| value.replace("%2F", "/")).next()
    };
    assert_eq!(parameter("delimiter").as_deref(), Some("/"), "{query}");
    let prefix = parameter("prefix").unwrap_or_default();
    let mut text = "<ListBucketResult>".to_owned();
    let mut directories = BTreeSet::new();
    for (key, bytes) in objects.iter().filter(|(key, _)| key.starts_with(&prefix)) {
        if let Some((directory, _)) = key[prefix.len()..].split_once('/') {
            directories.insert(directory);
            continue;
        }
        let size = bytes.len();
        let time = "2026-07-12T10:15:00.000Z";
        let _ = write!(
            text,
            "<Contents><Key>{key}</Key><LastModified>{time}</LastModified><ETag>1</ETag><Size>{size}</Size></Contents>"
        );
    }
    for directory in directories {
        let _ = write!(text, "<CommonPrefixes><Prefix>{prefix}{directory}/</Prefix></CommonPrefixes>");
    }
    text + "</ListBucketResult>"
}
