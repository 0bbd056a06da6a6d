//! Periodically uploads a running soak's results to an object store.
//!
//! Requests run on background threads, so an unresponsive store does not delay the soak, and the next upload catches
//! up. Only the final upload must succeed.

use std::path::Path;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;
use std::time::Duration;

use crate::console::Console;
use squall_soak::store::{RemoteError, RemoteStore, SoakDirectory, SoakUpload};

/// The interval between uploads to the object store.
const INTERVAL: Duration = Duration::from_secs(20);
/// How long to wait for the object store when a soak starts. `END_TIMEOUT` applies when it finishes.
const START_TIMEOUT: Duration = Duration::from_secs(3);
const END_TIMEOUT: Duration = Duration::from_secs(20);

/// Returns whether the store responds to a probe request in time, or an error if it rejects the request.
fn answers(address: &str, timeout: Duration) -> Result<bool, RemoteError> {
    let (address, (sender, receiver)) = (address.to_owned(), channel());
    thread::spawn(move || drop(sender.send(RemoteStore::open(&address).and_then(|store| store.soaks()))));
    Ok(receiver.recv_timeout(timeout).ok().transpose()?.is_some())
}

/// Opens an object store to look for a soak to resume. Prints a warning and returns `None` if it does not respond.
pub(super) fn answering_store(console: &Console, address: &str) -> Result<Option<RemoteStore>, RemoteError> {
    if answers(address, START_TIMEOUT)? {
        return RemoteStore::open(address).map(Some);
    }
    console.say(format!(
        "the object store {address} does not respond, so earlier results there are not resumed"
    ));
    Ok(None)
}

/// The result of an upload. The final upload yields the URL of the remote copy.
type Updated = Result<Option<String>, RemoteError>;

/// A handle to the background upload thread.
struct Uploader {
    address: String,
    /// Sends upload requests to the thread. `true` marks the final upload.
    requests: Sender<bool>,
    results: Receiver<Updated>,
    is_busy: bool,
}

/// Performs one upload. The first upload that reaches the store creates the remote copy.
fn update(copy: &mut Option<SoakUpload>, address: &str, directory: &Path, is_final: bool) -> Updated {
    let upload = copy.take().map_or_else(|| RemoteStore::open(address)?.upload(directory), Ok)?;
    if is_final { upload.finish().map(Some) } else { copy.insert(upload).update().map(|()| None) }
}

impl Uploader {
    fn start(address: &str, directory: &Path) -> Self {
        let ((requests, requested), (updated, results)) = (channel(), channel());
        let (of_thread, directory) = (address.to_owned(), directory.to_owned());
        thread::spawn(move || {
            let mut copy = None;
            for is_final in requested {
                drop(updated.send(update(&mut copy, &of_thread, &directory, is_final)));
            }
        });
        Self { address: address.to_owned(), requests, results, is_busy: false }
    }

    fn request(&mut self, is_final: bool) {
        self.requests.send(is_final).expect("the uploads do not panic");
        self.is_busy = true;
    }

    /// Waits for the result of the pending upload. Returns `None` on timeout.
    fn result(&mut self, timeout: Duration) -> Option<Updated> {
        let result = self.results.recv_timeout(timeout);
        assert!(!matches!(result, Err(RecvTimeoutError::Disconnected)), "the uploads do not panic");
        self.is_busy &= result.is_err();
        result.ok()
    }

    /// Waits for the pending upload for as long as the store keeps responding to probe requests.
    fn awaited_result(&mut self) -> Result<Updated, RemoteError> {
        loop {
            if let Some(result) = self.result(START_TIMEOUT) {
                return Ok(result);
            }
            if !answers(&self.address, END_TIMEOUT)? {
                let message = format!("no response within {END_TIMEOUT:?}");
                return Err(RemoteError::Refused { action: "write", place: self.address.clone(), message });
            }
        }
    }
}

/// Periodically uploads a soak's results to an object store, if `--upload` was given.
pub(super) struct PeriodicUpload<'a> {
    console: &'a Console,
    uploader: Option<Uploader>,
    last_update: Option<Duration>,
}

impl<'a> PeriodicUpload<'a> {
    /// Starts or resumes uploading to `address`. If `address` is `None`, all methods are no-ops.
    pub(super) fn begin(
        console: &'a Console,
        address: Option<&str>,
        directory: &SoakDirectory,
    ) -> Result<Self, RemoteError> {
        let mut uploader = address.map(|address| Uploader::start(address, directory.path()));
        if let Some(uploader) = &mut uploader {
            // A bad URL or a rejected request fails the soak before its first seed.
            uploader.request(false);
            uploader.result(START_TIMEOUT).transpose()?;
        }
        Ok(Self { console, uploader, last_update: None })
    }

    /// Starts an upload if the interval has passed and none is in flight. `now` is the time since the soak started.
    pub(super) fn update(&mut self, now: Duration) {
        let is_due = self.last_update.is_none_or(|last| now - last >= INTERVAL);
        if !is_due {
            return;
        }
        let Some(uploader) = self.uploader.as_mut() else { return };
        if let Some(Err(error)) = uploader.result(Duration::ZERO) {
            self.console.say(format!("  upload postponed: {error}"));
        }
        if !uploader.is_busy {
            self.last_update = Some(now);
            uploader.request(false);
        }
    }

    /// Uploads all remaining results once the soak has finished.
    pub(super) fn finish(self) -> Result<(), RemoteError> {
        let Some(mut uploader) = self.uploader else { return Ok(()) };
        if uploader.is_busy {
            // Ignore an error here, because the final upload retries whatever this one missed.
            drop(uploader.awaited_result()?);
        }
        uploader.request(true);
        let address = uploader.awaited_result()??.expect("the final update returns the address");
        self.console.say(format!("uploaded to {address}"));
        Ok(())
    }
}
