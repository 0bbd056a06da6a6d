//! Starts a process that is traced from its first instruction.
//!
//! The process belongs to the namespace of its machine, or else to one of its own, so that its number is the same in every run. Everything that it needs is
//! prepared before it is created: between `clone` and `execve` it must not allocate memory.

use std::ffi::{CString, NulError, OsString};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use libc::{c_char, c_int, pid_t, sock_filter, sock_fprog};

use crate::linux::calls::filter::filter;
use crate::linux::descriptors::streams::Streams;
use crate::linux::time::page::{DESCRIPTOR, TimePage};
use crate::linux::tracing::ptrace::{self, Stop};
use crate::{Command, LaunchError};

use super::steps::{Step, take_all};

/// The capacity of the pipes of a program, in bytes: the most that an ordinary user may have.
const PIPE_BYTES: c_int = 1 << 20;
/// The first number for descriptors that a new process keeps.
const KEPT_MIN: c_int = 500;
/// The least limit of open files. The descriptor of the time page lies below it.
const DESCRIPTORS_MIN: u64 = 1_024;

/// The exit code of a process that could not execute its program.
const NOT_PREPARED: c_int = 200;
/// Variables for runtimes that use what the tracer does not simulate: OpenSSL draws random numbers from the CPU, and Java
/// has a file for each number of a process, which all programs have in common.
const VARIABLES: [&str; 2] =
    ["OPENSSL_ia32cap=~0x4000000000000000:~0x40000", "JAVA_TOOL_OPTIONS=-XX:-UsePerfData"];

/// A process at its first instruction, with the tracer's ends of its standard streams.
#[derive(Debug)]
pub(crate) struct Launched {
    /// The process that has started a program without a machine. It is always stopped, and ends with the program. It is the first
    /// process of the namespace, in whose place the program itself could not be killed by signals.
    pub(crate) ancestors: Vec<pid_t>,
    pub(crate) process: pid_t,
    pub(crate) streams: Streams,
}

/// The command in the form that `execve` wants.
struct Prepared {
    program: CString,
    folder: CString,
    arguments: Vec<CString>,
    environment: Vec<CString>,
}

impl Prepared {
    fn new(command: &Command) -> Result<Self, NulError> {
        let text = |text: &OsString| CString::new(text.as_bytes());
        let variable = |(name, value): &(OsString, OsString)| {
            CString::new([name.as_bytes(), b"=", value.as_bytes()].concat())
        };
        let own = VARIABLES.into_iter().map(CString::new);
        Ok(Self {
            program: text(&command.program)?,
            folder: CString::new(command.folder.as_os_str().as_bytes())?,
            arguments: [&command.program]
                .into_iter()
                .chain(&command.arguments)
                .map(text)
                .collect::<Result<_, _>>()?,
            environment: command.environment.iter().map(variable).chain(own).collect::<Result<_, _>>()?,
        })
    }
}

/// Returns pointers to texts, with a null pointer at the end.
fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

/// Starts a program and stops it at its first instruction. With an `entry`, it enters a sandbox.
///
/// # Errors
///
/// The reason why it does not start.
pub(crate) fn launch(
    command: &Command,
    entry: Option<&[Step]>,
    is_in_container: bool,
    time: &TimePage,
) -> Result<Launched, LaunchError> {
    let program = command.program.to_string_lossy().into_owned();
    let untraceable = |what: &str, error: io::Error| LaunchError::Untraceable(format!("{what}: {error}"));
    let prepared = Prepared::new(command).map_err(|_| LaunchError::ZeroByte { program: program.clone() })?;
    allow_descriptors()?;
    let pipe = || io::pipe().map_err(|error| untraceable("it has no pipes left", error));
    let ((input, to_input), (from_output, output), (from_errors, errors)) = (pipe()?, pipe()?, pipe()?);
    let (gate, mut open_gate) = pipe()?;
    let (mut reports, report) = pipe()?;
    let child = Child {
        filter: &filter(is_in_container, command.stalls_anywhere),
        is_in_container,
        entry,
        arguments: &pointers(&prepared.arguments),
        environment: &pointers(&prepared.environment),
        command: &prepared,
        streams: [input.as_raw_fd(), output.as_raw_fd(), errors.as_raw_fd()],
        gate: [gate.as_raw_fd(), open_gate.as_raw_fd()],
        report: report.as_raw_fd(),
        time: time.descriptor(),
    };
    let mut closing = Some(copy_descriptors());
    // Only root may create a namespace of processes; others also need one of users. Without both, numbers of processes differ.
    let own = libc::CLONE_NEWPID | libc::CLONE_NEWIPC;
    let choices = [own, libc::CLONE_NEWUSER | own, 0];
    let created = clone_process(if entry.is_some() { &[0] } else { &choices });
    let (mut process, _) = created.map_err(|error| untraceable("it cannot create a process", error))?;
    if process == 0 {
        child.execute();
    }
    drop((input, output, errors, gate, report));
    if let Err(error) = ptrace::seize(process) {
        end(process);
        return Err(untraceable("it does not allow ptrace", error));
    }
    // The process waits for this byte. If the tracer ends before, so does the process.
    let _ = open_gate.write_all(b"x");
    let mut ancestors = Vec::new();
    loop {
        match ptrace::wait(process) {
            Stop::Executed => break,
            Stop::NewProcess(next) => {
                ancestors.insert(0, std::mem::replace(&mut process, next));
                drop(closing.take());
            }
            Stop::Exited(_) | Stop::Killed(_) | Stop::Vanished => {
                ancestors.into_iter().for_each(end);
                let mut bytes = [0; Failure::BYTES];
                let failure = reports.read_exact(&mut bytes).ok().and_then(|()| Failure::parse(&bytes));
                let unknown = || Failure { step: CLONE, error: io::ErrorKind::Other.into() };
                return Err(failure.unwrap_or_else(unknown).into_error(command, entry));
            }
            _ => ptrace::resume(process, 0),
        }
    }
    if entry.is_some() {
        // The first process of the machine adopts the program.
        ancestors.drain(..).for_each(end);
    }
    let streams =
        Streams::new(stream(to_input.into()), stream(from_output.into()), stream(from_errors.into()));
    Ok(Launched { ancestors, process, streams })
}

/// Raises the limit of open files, which programs inherit, to the least that they need.
fn allow_descriptors() -> Result<(), LaunchError> {
    let mut limit = libc::rlimit { rlim_cur: 0, rlim_max: 0 };
    // SAFETY: the calls read or write one `rlimit`.
    let is_enough = unsafe {
        libc::getrlimit(libc::RLIMIT_NOFILE, &raw mut limit);
        let raised = libc::rlimit { rlim_cur: DESCRIPTORS_MIN, ..limit };
        limit.rlim_cur >= DESCRIPTORS_MIN || libc::setrlimit(libc::RLIMIT_NOFILE, &raw const raised) == 0
    };
    is_enough.then_some(()).ok_or_else(|| {
        let most = limit.rlim_max;
        LaunchError::Untraceable(format!(
            "it allows only {most} open files; raise `ulimit -n` to {DESCRIPTORS_MIN}"
        ))
    })
}

/// The step at which a new process has failed, as it reports it through a pipe.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) step: usize,
    pub(crate) error: io::Error,
}

impl Failure {
    const BYTES: usize = 8;

    /// Reports a step with the last error, and ends the process. Allocates no memory.
    pub(crate) fn report(pipe: c_int, step: usize) -> ! {
        // SAFETY: the report has this length.
        unsafe {
            let report = [step as c_int, *libc::__errno_location()];
            libc::write(pipe, report.as_ptr().cast(), Self::BYTES);
            libc::_exit(NOT_PREPARED);
        }
    }

    pub(crate) fn parse(bytes: &[u8]) -> Option<Self> {
        let number = |at: usize| Some(c_int::from_ne_bytes(bytes.get(at..at + 4)?.try_into().ok()?));
        Some(Self { step: number(0)? as usize, error: io::Error::from_raw_os_error(number(4)?) })
    }

    fn into_error(self, command: &Command, entry: Option<&[Step]>) -> LaunchError {
        let (Self { step, error }, program) = (self, command.program.to_string_lossy().into_owned());
        let what = match step {
            EXECUTE => return LaunchError::Start { program, error },
            FOLDER => {
                let error = io::Error::new(
                    error.kind(),
                    format!("its directory {}: {error}", command.folder.display()),
                );
                return LaunchError::Start { program, error };
            }
            SECCOMP => "does not allow seccomp".into(),
            ADDRESSES => "does not allow fixed addresses (personality)".into(),
            CLONE => "cannot create a process in a namespace".into(),
            _ => format!("cannot {}", entry.expect("only an entry has further steps")[step]),
        };
        LaunchError::Untraceable(format!("it {what}: {error}"))
    }
}

/// Locked for writing while a new process has copies of this one's descriptors.
static CLOSING: RwLock<()> = RwLock::new(());

/// Waits until no new process has copies of this one's descriptors, and prevents such copies for as long as the result lives.
pub(crate) fn keep_descriptors() -> RwLockReadGuard<'static, ()> {
    CLOSING.read().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until no program runs, and prevents that for as long as the result lives. Until a new process has closed them, it has
/// copies of all descriptors: a connection that a program closes would not end.
pub(crate) fn copy_descriptors() -> RwLockWriteGuard<'static, ()> {
    CLOSING.write().unwrap_or_else(PoisonError::into_inner)
}

/// Ends a process. If it is the first one of a namespace, all others there end with it.
pub(crate) fn end(process: pid_t) {
    ptrace::send_signal(process, libc::SIGKILL);
    wait_for_end(process);
}

/// Waits until a thread that was killed is gone.
pub(crate) fn wait_for_end(thread: pid_t) {
    while !matches!(ptrace::wait(thread), Stop::Exited(_) | Stop::Killed(_) | Stop::Vanished) {
        ptrace::resume(thread, 0);
    }
}

/// Returns the tracer's end of a pipe, which never blocks.
fn stream(pipe: OwnedFd) -> File {
    // SAFETY: the descriptor is open. If the capacity stays as it is, the program only stops more often.
    unsafe {
        libc::fcntl(pipe.as_raw_fd(), libc::F_SETPIPE_SZ, PIPE_BYTES);
        libc::fcntl(pipe.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK);
    }
    pipe.into()
}

/// Creates a process as `fork` does, with the first of these sets of namespaces that the kernel allows. Returns its number, which
/// is 0 in the new process, and that set.
pub(crate) fn clone_process(choices: &[c_int]) -> io::Result<(pid_t, c_int)> {
    for namespaces in choices {
        let flags = libc::c_long::from(namespaces | libc::SIGCHLD);
        // SAFETY: without a new stack, the call is `fork`. The callers let the new process make only system calls.
        let process = unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) };
        if process >= 0 {
            return Ok((process as pid_t, *namespaces));
        }
    }
    Err(io::Error::last_os_error())
}

/// The steps that a new process reports if they fail. Those of an entry have their indexes.
const FOLDER: usize = 1_001;
const SECCOMP: usize = 1_002;
const EXECUTE: usize = 1_003;
const ADDRESSES: usize = 1_004;
const CLONE: usize = 1_005;

unsafe extern "C" {
    static mut environ: *const *const c_char;
}

/// Everything that a new process needs until it executes the program.
struct Child<'a> {
    filter: &'a [sock_filter],
    entry: Option<&'a [Step]>,
    is_in_container: bool,
    arguments: &'a [*const c_char],
    environment: &'a [*const c_char],
    command: &'a Prepared,
    streams: [c_int; 3],
    /// The end from which the process reads a byte before it continues, and the other end.
    gate: [c_int; 2],
    report: c_int,
    time: c_int,
}

impl Child<'_> {
    /// Executes the program, or reports the step that failed. Neither allocates memory nor takes a lock.
    fn execute(mut self) -> ! {
        // SAFETY: these are system calls with arguments that were prepared for them. The pointers are valid, because this
        // process has a copy of the memory in which they were created.
        unsafe {
            for (stream, number) in self.streams.iter().zip(0..) {
                libc::dup2(*stream, number);
            }
            libc::close(self.gate[1]);
            let mut byte = 0_u8;
            if libc::read(self.gate[0], (&raw mut byte).cast(), 1) != 1 {
                libc::_exit(NOT_PREPARED);
            }
            self.close_others();
            // The kernel removes the processes that outlive their parents if the first one ignores their ends.
            libc::signal(libc::SIGCHLD, libc::SIG_IGN);
            if let Some(entry) = self.entry {
                if let Some(step) = take_all(entry) {
                    self.fail(step);
                }
                libc::umask(0o022);
                // Only the children of this process belong to the machine, and only theirs are adopted there.
                self.continue_in_child();
            }
            self.continue_in_child();
            libc::signal(libc::SIGCHLD, libc::SIG_DFL);
            let mut signals: libc::sigset_t = std::mem::zeroed();
            libc::sigemptyset(&raw mut signals);
            libc::sigprocmask(libc::SIG_SETMASK, &raw const signals, std::ptr::null_mut());
            libc::signal(libc::SIGPIPE, libc::SIG_DFL);
            // A machine has no terminal.
            if self.entry.is_some() {
                libc::setsid();
            } else {
                libc::setpgid(0, 0);
            }
            if libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) < 0 {
                self.fail(ADDRESSES);
            }
            libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 });
            if libc::chdir(self.command.folder.as_ptr()) != 0 {
                self.fail(FOLDER);
            }
            libc::dup2(self.time, DESCRIPTOR);
            let program = sock_fprog {
                len: u16::try_from(self.filter.len()).unwrap_or_default(),
                filter: self.filter.as_ptr().cast_mut(),
            };
            libc::prctl(libc::PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0);
            let filters = libc::SECCOMP_MODE_FILTER;
            if libc::prctl(libc::PR_SET_SECCOMP, filters, &raw const program, 0, 0) != 0 {
                self.fail(SECCOMP);
            }
            if self.is_in_container {
                // The program is looked up in the `PATH` of this process.
                environ = self.environment.as_ptr();
            }
            libc::execvpe(self.command.program.as_ptr(), self.arguments.as_ptr(), self.environment.as_ptr());
            self.fail(EXECUTE);
        }
    }

    /// Closes the descriptors of the tracer that are no longer needed. The first process of the namespace would keep its copies
    /// open, so connections would not end and ports would stay in use.
    fn close_others(&mut self) {
        // SAFETY: as above.
        unsafe {
            self.report = libc::fcntl(self.report, libc::F_DUPFD_CLOEXEC, KEPT_MIN);
            self.time = libc::fcntl(self.time, libc::F_DUPFD_CLOEXEC, KEPT_MIN);
            let (first, last) = (self.report.min(self.time), self.report.max(self.time));
            for (from, to) in [(3, first - 1), (first + 1, last - 1), (last + 1, c_int::MAX)] {
                if from <= to {
                    libc::syscall(libc::SYS_close_range, from, to, 0);
                }
            }
        }
    }

    /// Creates a process that continues in place of this one, which the tracer never lets run again.
    fn continue_in_child(&self) {
        if !matches!(clone_process(&[0]), Ok((0, _))) {
            self.fail(CLONE);
        }
    }

    fn fail(&self, step: usize) -> ! {
        Failure::report(self.report, step)
    }
}
