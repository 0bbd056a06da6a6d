//! Keeps a copy of a soak in an object store up to date while the soak runs.
//!
//! All requests are made by other threads, so a store that does not answer does not delay the soak: the next update catches up.
//! Only the final update must succeed.

use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use crate::console::Console;
use squall_pipeline::store::{RemoteError, RemoteStore, SoakFolder, SoakUpload};

/// The time between two updates of the copy in the object store.
const INTERVAL: Duration = Duration::from_secs(20);
/// The time for which the start of a soak waits for the store, and the time for which its end does.
const START_PATIENCE: Duration = Duration::from_secs(3);
const END_PATIENCE: Duration = Duration::from_secs(20);

/// Returns true if the store answers a small request in time, and its error if it refuses.
fn answers(address: &str, patience: Duration) -> Result<bool, RemoteError> {
    let (address, (sender, receiver)) = (address.to_owned(), channel());
    thread::spawn(move || drop(sender.send(RemoteStore::open(&address).and_then(|store| store.soaks()))));
    Ok(receiver.recv_timeout(patience).ok().transpose()?.is_some())
}

/// Opens a store to look for a soak to resume. Returns `None`, and says so, if it does not answer.
pub(super) fn answering_store(console: &Console, address: &str) -> Result<Option<RemoteStore>, RemoteError> {
    if answers(address, START_PATIENCE)? {
        return RemoteStore::open(address).map(Some);
    }
    console
        .say(format!("the object store {address} does not answer, so earlier results there are not resumed"));
    Ok(None)
}

/// The result of an update: the address of the copy after the final one.
type Updated = Result<Option<String>, RemoteError>;

/// The thread that makes the copy.
struct Uploader {
    address: String,
    /// Requests an update; true for the final one.
    requests: Sender<bool>,
    results: Receiver<Updated>,
    is_busy: bool,
}

/// Makes one update. The copy begins with the first that reaches the store.
fn update(copy: &mut Option<SoakUpload>, address: &str, folder: &Path, is_final: bool) -> Updated {
    let upload = copy.take().map_or_else(|| RemoteStore::open(address)?.upload(folder), Ok)?;
    if is_final { upload.finish().map(Some) } else { copy.insert(upload).update().map(|()| None) }
}

impl Uploader {
    fn start(address: &str, folder: &Path) -> Self {
        let ((requests, requested), (updated, results)) = (channel(), channel());
        let (of_thread, folder) = (address.to_owned(), folder.to_owned());
        thread::spawn(move || {
            let mut copy = None;
            for is_final in requested {
                drop(updated.send(update(&mut copy, &of_thread, &folder, is_final)));
            }
        });
        Self { address: address.to_owned(), requests, results, is_busy: false }
    }

    fn request(&mut self, is_final: bool) {
        self.requests.send(is_final).expect("the uploads do not panic");
        self.is_busy = true;
    }

    /// Waits for the result of the requested update. `None` if there is none in time.
    fn result(&mut self, patience: Duration) -> Option<Updated> {
        let result = self.results.recv_timeout(patience);
        assert!(!matches!(result, Err(RecvTimeoutError::Disconnected)), "the uploads do not panic");
        self.is_busy &= result.is_err();
        result.ok()
    }

    /// Waits for the result of the requested update for as long as the store answers other requests.
    fn awaited_result(&mut self) -> Result<Updated, RemoteError> {
        loop {
            if let Some(result) = self.result(START_PATIENCE) {
                return Ok(result);
            }
            if !answers(&self.address, END_PATIENCE)? {
                let message = format!("no answer within {END_PATIENCE:?}");
                return Err(RemoteError::Refused { action: "write", place: self.address.clone(), message });
            }
        }
    }
}

/// The copy of a soak in an object store, if the user asked for one.
pub(super) struct PeriodicUpload<'a> {
    console: &'a Console,
    uploader: Option<Uploader>,
    last_update: Option<Duration>,
}

impl<'a> PeriodicUpload<'a> {
    /// Begins or continues the copy at an address. Without an address, all methods do nothing.
    pub(super) fn begin(
        console: &'a Console,
        address: Option<&str>,
        folder: &SoakFolder,
    ) -> Result<Self, RemoteError> {
        let mut uploader = address.map(|address| Uploader::start(address, folder.path()));
        if let Some(uploader) = &mut uploader {
            // A wrong address or a refusal ends the soak before its first seed.
            uploader.request(false);
            uploader.result(START_PATIENCE).transpose()?;
        }
        Ok(Self { console, uploader, last_update: None })
    }

    /// Begins an update if the interval has passed and the last one has ended. `now` is the time since the start of the soak.
    pub(super) fn update(&mut self, now: Duration) {
        let is_due = self.last_update.is_none_or(|last| now - last >= INTERVAL);
        let Some(uploader) = self.uploader.as_mut().filter(|_| is_due) else { return };
        if let Some(Err(error)) = uploader.result(Duration::ZERO) {
            self.console.say(format!("  upload postponed: {error}"));
        }
        if !uploader.is_busy {
            self.last_update = Some(now);
            uploader.request(false);
        }
    }

    /// Uploads everything that is missing after the end of the soak.
    pub(super) fn finish(self) -> Result<(), RemoteError> {
        let Some(mut uploader) = self.uploader else { return Ok(()) };
        if uploader.is_busy {
            // The final update repeats what this one could not do.
            drop(uploader.awaited_result()?);
        }
        uploader.request(true);
        let address = uploader.awaited_result()??.expect("the final update returns the address");
        self.console.say(format!("uploaded to {address}"));
        Ok(())
    }
}
