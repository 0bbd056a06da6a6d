//! A path that leads each writer to a file of its own, so that none can truncate or overwrite what another has written.
//!
//! A thread holds a lease (`F_SETLEASE`) on the file at the path. When a program opens that file for writing, the kernel stops the
//! program and signals the thread, which puts a new file at the path and gives up the lease. The file stays an ordinary one, which
//! a pipe would not: some libraries give up if they cannot truncate it. Without leases, all writers share the first file.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::mpsc::sync_channel;
use std::thread::{self, JoinHandle};

/// The files of the programs that have opened one path for writing.
#[derive(Debug)]
pub struct WriterFiles {
    state: Arc<State>,
    watcher: Option<JoinHandle<()>>,
}

#[derive(Debug)]
struct State {
    path: PathBuf,
    /// The number of the file that is at the path now, from 0.
    current: AtomicU64,
    is_watched: AtomicBool,
}

impl State {
    fn file(&self, number: u64) -> PathBuf {
        self.path.with_extension(number.to_string())
    }

    /// Puts the file with this number at the path. Returns it if it has a lease.
    fn offer(&self, number: u64) -> io::Result<Option<File>> {
        let (file, link) = (self.file(number), self.path.with_extension("next"));
        drop(File::create(&file)?);
        let leased = Some(File::open(&file)?).filter(lease::take_patiently);
        fs::hard_link(&file, &link)?;
        fs::rename(&link, &self.path)?;
        self.current.store(number, Ordering::SeqCst);
        Ok(leased)
    }

    /// Replaces the file at the path whenever a writer opens it.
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
    /// Creates the first file at a path. The others lie beside it.
    ///
    /// # Errors
    ///
    /// If the file or the thread cannot be created.
    pub fn create(path: &Path) -> io::Result<Self> {
        Self::watch(path, 0, |state| state.offer(0))
    }

    /// Goes on with copies of the files. `current` is what [`current`](Self::current) has returned for the originals.
    ///
    /// # Errors
    ///
    /// If the thread cannot be created.
    pub fn resume(path: &Path, current: u64) -> io::Result<Self> {
        Self::watch(path, current, |state| Ok(File::open(&state.path).ok().filter(lease::take_patiently)))
    }

    /// Returns the number of the file that is at the path now.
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

    /// Returns the path of the file with this number, from 0.
    pub fn file(&self, number: u64) -> PathBuf {
        self.state.file(number)
    }

    /// Returns true if the file with this number, which the caller has opened for reading, cannot grow any more.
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

    /// The signal for a broken lease. A thread that does not wait for it ignores it.
    const SIGNAL: c_int = libc::SIGURG;
    const F_SETSIG: c_int = 10;
    const F_SETOWN_EX: c_int = 15;
    const F_OWNER_TID: c_int = 0;
    /// The attempts to lease a new file, one per millisecond.
    const ATTEMPTS_MAX: usize = 2_000;

    /// Takes a lease for this thread. That fails while the file is open for writing.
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

    /// Leases a new file. A process that another thread starts has a copy of the descriptor that created it, for a moment.
    pub(super) fn take_patiently(file: &File) -> bool {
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

    /// Keeps the signal pending until this thread waits for it.
    pub(super) fn block_signal() {
        // SAFETY: The set is initialized, and the old one is not asked for.
        unsafe { libc::pthread_sigmask(libc::SIG_BLOCK, &signals(), std::ptr::null_mut()) };
    }

    pub(super) fn wait() {
        // SAFETY: The set is initialized, and no details are asked for.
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

    pub(super) use self::{take as is_unbroken, take as take_patiently};

    pub(super) fn take(_: &File) -> bool {
        false
    }
    pub(super) fn give_up(_: &File) {}
    pub(super) fn block_signal() {}
    pub(super) fn wait() {}
    pub(super) fn wake(_: &std::thread::JoinHandle<()>) {}
}
