//! Runs a program in real time, as an ordinary process.
//!
//! A guard shell forwards signals to the program, and kills the program and its children when the guard's stdin closes.
//! This leaves no stray processes, no matter how Squall exits.

use std::io::{self, Read, Write};
use std::process::{Child, ChildStdin, Command as Process, ExitStatus, Stdio};
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::mpsc::{Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::{self, JoinHandle};

use squall_tracer::{Command, End, LaunchError, retry_on_signal};

/// The shell script that forwards signals to a program and kills it when Squall exits.
const GUARD: &str = include_str!("guard.sh");

/// The environment variable that lets the guard script find a program's orphaned processes.
const MARK: &str = "SQUALL_PROGRAM";

/// The number of programs that this process has started.
static STARTED: AtomicU64 = AtomicU64::new(0);
/// The maximum number of bytes to read at once.
const READ_BYTES: usize = 1 << 16;

/// Spawns a process as the leader of a new process group.
#[cfg(unix)]
fn spawn_group(process: &mut Process) -> io::Result<Child> {
    std::os::unix::process::CommandExt::process_group(process, 0).spawn()
}

#[cfg(not(unix))]
fn spawn_group(_: &mut Process) -> io::Result<Child> {
    Err(io::Error::new(io::ErrorKind::Unsupported, "programs need Linux or macOS; on Windows, use WSL 2"))
}

/// Returns the number of the signal that killed a process, or 0 if there was none.
#[cfg(unix)]
fn signal(status: ExitStatus) -> i32 {
    std::os::unix::process::ExitStatusExt::signal(&status).unwrap_or_default()
}

#[cfg(not(unix))]
fn signal(_: ExitStatus) -> i32 {
    0
}

/// A handle for sending signals to a program through its guard script.
#[derive(Clone, Debug)]
pub(crate) struct Signals(Arc<Mutex<Option<ChildStdin>>>);

impl Signals {
    /// Returns true while the program is running.
    pub(crate) fn is_open(&self) -> bool {
        self.0.lock().unwrap_or_else(PoisonError::into_inner).is_some()
    }

    /// Sends the signal `name` to the program, if it is still running.
    pub(crate) fn send(&self, name: &str) {
        if let Some(guard) = &mut *self.0.lock().unwrap_or_else(PoisonError::into_inner) {
            // A write error means that the guard was killed, in which case the program terminates too.
            let _ = writeln!(guard, "{name}");
        }
    }
}

/// Buffers a program's stdout or stderr on a background thread.
#[derive(Debug)]
struct Stream {
    bytes: Arc<Mutex<Vec<u8>>>,
    reader: Option<JoinHandle<()>>,
}

impl Stream {
    fn new(mut pipe: impl Read + Send + 'static) -> Self {
        let bytes = Arc::new(Mutex::new(Vec::new()));
        let read = Arc::clone(&bytes);
        let reader = thread::spawn(move || {
            let mut buffer = vec![0; READ_BYTES];
            while let Ok(count @ 1..) = retry_on_signal(|| pipe.read(&mut buffer)) {
                read.lock().unwrap_or_else(PoisonError::into_inner).extend(&buffer[..count]);
            }
        });
        Self { bytes, reader: Some(reader) }
    }

    fn take(&self) -> Vec<u8> {
        std::mem::take(&mut *self.bytes.lock().unwrap_or_else(PoisonError::into_inner))
    }

    /// Waits until the stream reaches EOF.
    fn finish(&mut self) {
        // The thread does not panic.
        self.reader.take().map(JoinHandle::join);
    }
}

/// A program running in real time. Dropping this value kills it.
#[derive(Debug)]
pub(crate) struct RealProgram {
    child: Child,
    guard: Child,
    signals: Signals,
    input: Sender<Vec<u8>>,
    output: Stream,
    errors: Stream,
    end: Option<End>,
}

impl RealProgram {
    /// Starts a program.
    pub(crate) fn launch(command: &Command) -> Result<Self, LaunchError> {
        let mut process = command.to_process();
        let mark = format!("{}.{}.", std::process::id(), STARTED.fetch_add(1, Ordering::Relaxed));
        process.env(MARK, &mark);
        process.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let program = process.get_program().to_string_lossy().into_owned();
        let failed = |error| LaunchError::Start { program: program.clone(), error };
        let mut child = spawn_group(&mut process).map_err(failed)?;
        // The process group ID is the leader's PID.
        let group = child.id().to_string();
        let guard = spawn_group(
            Process::new("/bin/sh")
                .args(["-c", GUARD, "guard", &group, &format!("{MARK}={mark}")])
                .stdin(Stdio::piped()),
        );
        let mut guard = guard.inspect_err(|_| drop(child.kill())).map_err(failed)?;
        let signals = Signals(Arc::new(Mutex::new(guard.stdin.take())));
        let (input, lines) = channel::<Vec<u8>>();
        let mut pipe = child.stdin.take().expect("it has a pipe");
        // Write from another thread, so that a program that does not read stdin cannot block the run.
        thread::spawn(move || lines.into_iter().all(|bytes| pipe.write_all(&bytes).is_ok()));
        let output = Stream::new(child.stdout.take().expect("it has a pipe"));
        let errors = Stream::new(child.stderr.take().expect("it has a pipe"));
        Ok(Self { child, guard, signals, input, output, errors, end: None })
    }

    pub(crate) fn signals(&self) -> Signals {
        self.signals.clone()
    }

    pub(crate) fn write_input(&self, bytes: &[u8]) {
        // An error means that the program has closed its stdin.
        let _ = self.input.send(bytes.to_owned());
    }

    /// Drains and returns the program's stdout and stderr. Reaps the program if it has exited.
    pub(crate) fn take_output(&mut self) -> [Vec<u8>; 2] {
        if self.end.is_none()
            && let Ok(Some(status)) = self.child.try_wait()
        {
            self.end = Some(status.code().map_or_else(|| End::Killed(signal(status)), End::Exited));
            self.kill();
            self.output.finish();
            self.errors.finish();
        }
        [self.output.take(), self.errors.take()]
    }

    pub(crate) fn end(&self) -> Option<&End> {
        self.end.as_ref()
    }

    /// Kills the program and all processes that it spawned.
    fn kill(&mut self) {
        self.signals.0.lock().unwrap_or_else(PoisonError::into_inner).take();
        let _ = self.guard.wait();
    }
}

impl Drop for RealProgram {
    fn drop(&mut self) {
        self.kill();
        let _ = self.child.wait();
    }
}
