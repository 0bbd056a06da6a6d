//! A job queue backed by a log. It does not depend on Squall.

use std::collections::VecDeque;
use std::io;

use tokio::fs::{self, File};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const PORT: u16 = 7_000;

/// Executes a request and returns the response. `claim` takes the oldest job; any other line adds a job.
fn execute(jobs: &mut VecDeque<String>, request: &str) -> String {
    if request != "claim" {
        jobs.push_back(request.into());
        return String::new();
    }
    jobs.pop_front().unwrap_or_default()
}

/// Serves one request per connection. If `syncs_claims` is false, a job may be handed out again after a power loss.
pub async fn serve(syncs_claims: bool) -> io::Result<()> {
    let mut log = File::options().create(true).append(true).open("log").await?;
    let mut lines = fs::read_to_string("log").await?;
    lines.truncate(lines.rfind('\n').map_or(0, |end| end + 1));
    log.set_len(lines.len() as u64).await?;
    log.sync_all().await?;
    let mut jobs = VecDeque::new();
    lines.lines().for_each(|line| _ = execute(&mut jobs, line));
    let listener = TcpListener::bind(("0.0.0.0", PORT)).await?;
    loop {
        let (mut stream, _) = listener.accept().await?;
        let Ok(request) = read_line(&mut stream).await else { continue };
        log.write_all(format!("{request}\n").as_bytes()).await?;
        log.flush().await?;
        if syncs_claims || request != "claim" {
            log.sync_data().await?;
        }
        let _ = stream.write_all((execute(&mut jobs, &request) + "\n").as_bytes()).await;
    }
}

/// Connects to a server.
pub async fn connect(host: &str) -> io::Result<TcpStream> {
    TcpStream::connect((host, PORT)).await
}

/// Sends a request and returns the response.
pub async fn ask(mut stream: TcpStream, request: String) -> io::Result<String> {
    stream.write_all((request + "\n").as_bytes()).await?;
    read_line(&mut stream).await
}

async fn read_line(stream: &mut TcpStream) -> io::Result<String> {
    let mut line = String::new();
    BufReader::new(stream).read_line(&mut line).await?;
    line.strip_suffix('\n').map(Into::into).ok_or(io::ErrorKind::UnexpectedEof.into())
}
