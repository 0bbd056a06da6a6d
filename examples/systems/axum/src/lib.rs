//! An HTTP service that stores lists in a write-ahead log, built on axum, `tokio::net` and `tokio::fs`. It does not
//! depend on Squall.
//!
//! `GET /KEY` returns a list, and `POST /KEY/ELEMENT` appends to it.

use std::collections::HashMap;
use std::io;
use std::sync::Arc;

use axum::extract::{Path, State};
use axum::http::StatusCode;
use axum::routing::{get, post};
use axum::{Json, Router};
use tokio::fs::{self, File};
use tokio::io::AsyncWriteExt;
use tokio::net::TcpListener;
use tokio::sync::{Mutex, Notify};

struct Store {
    lists: HashMap<String, Vec<i64>>,
    /// `None` after a disk error, because the file's contents are unknown until the service restarts.
    log: Option<File>,
}

impl Store {
    /// Replays the log up to the first torn line and rewrites it, because after a failed fsync some of it may exist
    /// only in the page cache.
    async fn open() -> io::Result<Self> {
        let bytes = if fs::try_exists("log").await? { fs::read("log").await? } else { Vec::new() };
        let (mut lists, mut log) = (HashMap::<String, Vec<i64>>::new(), File::create("log.new").await?);
        for line in String::from_utf8_lossy(&bytes).split_inclusive('\n') {
            let Some((key, element)) = line.strip_suffix('\n').and_then(|line| line.rsplit_once(' ')) else {
                break;
            };
            let Ok(element) = element.parse() else { break };
            lists.entry(key.into()).or_default().push(element);
            log.write_all(line.as_bytes()).await?;
        }
        sync(&mut log).await?;
        fs::rename("log.new", "log").await?;
        File::open(".").await?.sync_all().await?;
        tracing::info!(lists = lists.len(), "has read the log");
        Ok(Self { lists, log: Some(log) })
    }

    async fn append(&mut self, key: String, element: i64) -> io::Result<()> {
        let log = self.log.as_mut().ok_or(io::ErrorKind::NotFound)?;
        log.write_all(format!("{key} {element}\n").as_bytes()).await?;
        sync(log).await?;
        self.lists.entry(key).or_default().push(element);
        Ok(())
    }
}

/// Flushes and fsyncs a file. Tokio writes in the background, and only `flush` reports write errors.
async fn sync(file: &mut File) -> io::Result<()> {
    file.flush().await?;
    file.sync_all().await
}

struct Service {
    store: Mutex<Store>,
    failed: Notify,
    is_cancellable: bool,
}

/// Serves on port 8080 until the disk fails. `is_cancellable` enables a common bug; see the `append` handler.
pub async fn serve(is_cancellable: bool) -> io::Result<()> {
    let service =
        Arc::new(Service { store: Mutex::new(Store::open().await?), failed: Notify::new(), is_cancellable });
    let routes = Router::new().route("/{key}", get(read)).route("/{key}/{element}", post(append));
    let listener = TcpListener::bind("0.0.0.0:8080").await?;
    tokio::select! {
        result = axum::serve(listener, routes.with_state(Arc::clone(&service))) => result,
        () = service.failed.notified() => Err(io::Error::other("the log has failed")),
    }
}

async fn read(State(service): State<Arc<Service>>, Path(key): Path<String>) -> Json<Vec<i64>> {
    Json(service.store.lock().await.lists.get(&key).cloned().unwrap_or_default())
}

async fn append(
    State(service): State<Arc<Service>>,
    Path((key, element)): Path<(String, i64)>,
) -> StatusCode {
    if key.contains('\n') {
        return StatusCode::BAD_REQUEST;
    }
    let is_cancellable = service.is_cancellable;
    let work = async move {
        let mut store = service.store.lock().await;
        if store.append(key, element).await.is_ok() {
            return StatusCode::OK;
        }
        store.log = None;
        service.failed.notify_one();
        StatusCode::INTERNAL_SERVER_ERROR
    };
    // A handler is dropped when its client disconnects. If that happens during the fsync, the element is in the log but
    // not in the list. A spawned task always runs to completion.
    if is_cancellable { work.await } else { tokio::spawn(work).await.expect("no panic") }
}
