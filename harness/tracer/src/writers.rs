//! Gives each writer that opens a shared path its own file, so that writers cannot truncate or overwrite each other's
//! output.
//!
//! A watcher thread holds a lease (`F_SETLEASE`) on the file at the path. When a program opens it for writing, the
//! kernel blocks the program and signals the watcher, which puts a fresh file at the path and releases the lease. A
//! pipe would not work, because some libraries fail if they cannot truncate the file. If leases are unavailable, all
//! writers share the first file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread::{self, JoinHandle};

/// The per-writer files behind one shared path.
#[derive(Debug)]
pub struct WriterFiles {
    state: Arc<State>,
    watcher: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct State {
    path: PathBuf,
    /// The zero-based index of the file currently at the path.
    current: AtomicU64,
    is_watched: AtomicBool,
}

impl State {
    fn file(&self, number: u64) -> PathBuf {
        self.path.with_extension(number.to_string())
    }

    /// Creates file `number` and links it at the path. Returns the file if a lease was acquired.
    fn offer(&self, number: u64) -> io::Result<Option<File>> {
        let (file, link) = (self.file(number), self.path.with_extension("next"));
        drop(File::create(&file)?);
        let leased = Some(File::open(&file)?).filter(lease::take_with_retries);
        fs::hard_link(&file, &link)?;
        fs::rename(&link, &self.path)?;
        self.current.store(number, Ordering::SeqCst);
        Ok(leased)
    }

    /// Puts a fresh file at the shared path whenever a writer opens it.
    fn watch(&self, mut leased: Option<File>) {
        while let Some(file) = leased {
            while self.is_watched.load(Ordering::SeqCst) && lease::is_unbroken(&file) {
                lease::wait();
            }
            let next = self.current.load(Ordering::SeqCst) + 1;
            leased =
                if self.is_watched.load(Ordering::SeqCst) { self.offer(next).ok().flatten() } else { None };
            if leased.is_none() {
                self.is_watched.store(false, Ordering::SeqCst);
            }
            lease::give_up(&file);
        }
    }
}

impl WriterFiles {
    /// Creates the first file at `path`. Later files are created in the same directory.
    ///
    /// # Errors
    ///
    /// If the file or the thread cannot be created.
    pub fn create(path: &Path) -> io::Result<Self> {
        Self::watch(path, 0, |state| state.offer(0))
    }

    /// Resumes watching restored copies of the files. `current` is the value of [`current`](Self::current) for the
    /// originals.
    ///
    /// # Errors
    ///
    /// If the thread cannot be created.
    pub fn resume(path: &Path, current: u64) -> io::Result<Self> {
        Self::watch(path, current, |state| Ok(File::open(&state.path).ok().filter(lease::take_with_retries)))
    }

    /// Returns the index of the file currently at the path.
    pub fn current(&self) -> u64 {
        self.state.current.load(Ordering::SeqCst)
    }

    fn watch(path: &Path, current: u64, first: fn(&State) -> io::Result<Option<File>>) -> io::Result<Self> {
        let state =
            Arc::new(State { path: path.to_owned(), current: current.into(), is_watched: false.into() });
        let (sender, receiver) = sync_channel(1);
        let of_watcher = Arc::clone(&state);
        let watcher = thread::Builder::new().spawn(move || {
            lease::block_signal();
            let (leased, result) =
                first(&of_watcher).map_or_else(|error| (None, Err(error)), |file| (file, Ok(())));
            of_watcher.is_watched.store(leased.is_some(), Ordering::SeqCst);
            sender.send(result).expect("the creator waits");
            of_watcher.watch(leased);
        })?;
        let files = Self { state, watcher: Some(watcher) };
        receiver.recv().expect("the thread reports its start").map(|()| files)
    }

    /// Returns the number of files that writers may have opened.
    pub fn count(&self) -> u64 {
        let is_shared = !self.state.is_watched.load(Ordering::SeqCst);
        self.state.current.load(Ordering::SeqCst) + u64::from(is_shared)
    }

    /// Returns the path of the file with this zero-based index.
    pub fn file(&self, number: u64) -> PathBuf {
        self.state.file(number)
    }

    /// Returns true if file `number` cannot receive further writes. `file` must be a read-only handle to it.
    pub fn is_complete(&self, number: u64, file: &File) -> bool {
        let is_complete = number < self.state.current.load(Ordering::SeqCst) && lease::take(file);
        lease::give_up(file);
        is_complete
    }
}

impl Drop for WriterFiles {
    fn drop(&mut self) {
        self.state.is_watched.store(false, Ordering::SeqCst);
        let watcher = self.watcher.take().expect("it is dropped once");
        lease::wake(&watcher);
        watcher.join().expect("the thread does not panic");
    }
}

#[cfg(target_os = "linux")]
mod lease {
    use std::fs::File;
    use std::os::fd::AsRawFd;
    use std::os::unix::thread::JoinHandleExt;
    use std::thread::JoinHandle;
    use std::time::Duration;

    use libc::c_int;

    /// The signal that reports a lease break. Threads that are not waiting for it ignore it.
    const SIGNAL: c_int = libc::SIGURG;
    const F_SETSIG: c_int = 10;
    const F_SETOWN_EX: c_int = 15;
    const F_OWNER_TID: c_int = 0;
    /// The maximum number of attempts to lease a new file, at 1 ms intervals.
    const ATTEMPTS_MAX: usize = 2_000;

    /// Acquires a read lease for this thread. Fails while the file is open for writing.
    pub(super) fn take(file: &File) -> bool {
        let descriptor = file.as_raw_fd();
        // SAFETY: The descriptor is open, and `owner` has the layout of `f_owner_ex`.
        unsafe {
            let owner = [F_OWNER_TID, libc::gettid()];
            libc::fcntl(descriptor, F_SETSIG, SIGNAL) == 0
                && libc::fcntl(descriptor, F_SETOWN_EX, owner.as_ptr()) == 0
                && libc::fcntl(descriptor, libc::F_SETLEASE, libc::F_RDLCK) == 0
        }
    }

    /// Leases a new file, with retries. A process forked by another thread may briefly hold the descriptor that created
    /// the file.
    pub(super) fn take_with_retries(file: &File) -> bool {
        for _ in 0..ATTEMPTS_MAX {
            if take(file) {
                return true;
            }
            if std::io::Error::last_os_error().kind() != std::io::ErrorKind::WouldBlock {
                break;
            }
            std::thread::sleep(Duration::from_millis(1));
        }
        false
    }

    pub(super) fn is_unbroken(file: &File) -> bool {
        // SAFETY: The descriptor is open.
        unsafe { libc::fcntl(file.as_raw_fd(), libc::F_GETLEASE) == libc::F_RDLCK }
    }

    pub(super) fn give_up(file: &File) {
        // SAFETY: The descriptor is open.
        unsafe { libc::fcntl(file.as_raw_fd(), libc::F_SETLEASE, libc::F_UNLCK) };
    }

    fn signals() -> libc::sigset_t {
        // SAFETY: `sigemptyset` initializes the set.
        unsafe {
            let mut set = std::mem::zeroed();
            libc::sigemptyset(&raw mut set);
            libc::sigaddset(&raw mut set, SIGNAL);
            set
        }
    }

    /// Blocks the lease-break signal, so that it stays pending until this thread waits for it.
    pub(super) fn block_signal() {
        // SAFETY: The set is initialized, and the old-mask pointer may be null.
        unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &signals(), std::ptr::null_mut()) };
    }

    pub(super) fn wait() {
        // SAFETY: The set is initialized, and the `siginfo_t` pointer may be null.
        unsafe { libc::sigwaitinfo(&signals(), std::ptr::null_mut()) };
    }

    pub(super) fn wake(thread: &JoinHandle<()>) {
        // SAFETY: The thread is not joined yet, so its id is valid.
        unsafe { libc::pthread_kill(thread.as_pthread_t() as libc::pthread_t, SIGNAL) };
    }
}

#[cfg(not(target_os = "linux"))]
mod lease {
    use std::fs::File;

    pub(super) use self::{take as is_unbroken, take as take_with_retries};

    pub(super) fn take(_: &File) -> bool {
        false
    }
    pub(super) fn give_up(_: &File) {}
    pub(super) fn block_signal() {}
    pub(super) fn wait() {}
    pub(super) fn wake(_: &std::thread::JoinHandle<()>) {}
}
