//! Starts a process that is traced from its first instruction.
//!
//! The process runs in its sandbox's PID namespace, or in a new one, so its PID is deterministic. Everything it needs
//! is prepared in advance, because it must not allocate between `clone` and `execve`.

use std::ffi::{CString, NulError, OsString};
use std::fs::File;
use std::io::{self, Read, Write};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::ffi::OsStrExt;
use std::sync::{PoisonError, RwLock, RwLockReadGuard, RwLockWriteGuard};

use libc::{c_char, c_int, pid_t, sock_filter, sock_fprog};

use crate::linux::arch;
use crate::linux::calls::filter::filter;
use crate::linux::descriptors::streams::Streams;
use crate::linux::time::page::{DESCRIPTOR, TimePage};
use crate::linux::tracing::ptrace::{self, Stop};
use crate::{Command, LaunchError};

use super::file_limit;
use super::steps::{Step, take_all};

/// The capacity of a program's stdio pipes, in bytes. This is the maximum for unprivileged users.
const PIPE_BYTES: c_int = 1 << 20;
/// The lowest number used for the tracer's descriptors that a new process keeps open.
const KEPT_MIN: c_int = 500;
/// The minimum required `RLIMIT_NOFILE`. The time page's descriptor must be below it.
const DESCRIPTORS_MIN: u64 = 1_024;

/// The exit code of a process that could not execute its program.
const NOT_PREPARED: c_int = 200;
/// Environment variables that disable runtime features the tracer does not simulate: OpenSSL's use of the CPU's random
/// number generator, and the JVM's per-PID performance data file, which would collide because programs have the same
/// PID.
const VARIABLES: [&str; 2] =
    ["OPENSSL_ia32cap=~0x4000000000000000:~0x40000", "JAVA_TOOL_OPTIONS=-XX:-UsePerfData"];

/// A process at its first instruction, with the tracer's ends of its standard streams.
#[derive(Debug)]
pub(crate) struct Launched {
    /// For a program outside a sandbox, the parent process, which stays stopped and dies with the program. It acts as
    /// PID 1 of the namespace, because signals could not kill the program if it were PID 1 itself.
    pub(crate) ancestors: Vec<pid_t>,
    pub(crate) process: pid_t,
    pub(crate) streams: Streams,
}

/// A command converted to C strings for `execve`.
struct Prepared {
    program: CString,
    directory: CString,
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
            directory: CString::new(command.directory.as_os_str().as_bytes())?,
            arguments: [&command.program]
                .into_iter()
                .chain(&command.arguments)
                .map(text)
                .collect::<Result<_, _>>()?,
            environment: command.environment.iter().map(variable).chain(own).collect::<Result<_, _>>()?,
        })
    }
}

/// Builds a null-terminated array of pointers to the strings.
fn pointers(texts: &[CString]) -> Vec<*const c_char> {
    texts.iter().map(|text| text.as_ptr()).chain([std::ptr::null()]).collect()
}

/// Starts a program and stops it at its first instruction. If `entry` is given, those steps move it into a sandbox.
///
/// # Errors
///
/// If the program cannot be started.
pub(crate) fn launch(
    command: &Command,
    entry: Option<&[Step]>,
    is_in_container: bool,
    time: &TimePage,
) -> Result<Launched, LaunchError> {
    let program = command.program.to_string_lossy().into_owned();
    let untraceable = |what: &str, error: io::Error| LaunchError::Untraceable(format!("{what}: {error}"));
    let prepared = Prepared::new(command).map_err(|_| LaunchError::ZeroByte { program: program.clone() })?;
    arch::check_host()?;
    allow_descriptors()?;
    let pipe = || io::pipe().map_err(|error| untraceable("it has no pipes left", error));
    let ((input, to_input), (from_output, output), (from_errors, errors)) = (pipe()?, pipe()?, pipe()?);
    let input = input_of(command, input).map_err(|error| untraceable("it has no /dev/null", error))?;
    let (gate, mut open_gate) = pipe()?;
    let (mut reports, report) = pipe()?;
    let child = Child {
        filter: &filter(is_in_container, command),
        file_limit: command.has_fixed_file_limit.then(file_limit::real),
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
    // Unprivileged users need a user namespace to create a PID namespace. Without one, PIDs are nondeterministic.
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
    // The child waits for this byte, and exits if the tracer dies first.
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
        // The sandbox's init process adopts the program.
        ancestors.drain(..).for_each(end);
    }
    let streams =
        Streams::new(stream(to_input.into()), stream(from_output.into()), stream(from_errors.into()));
    Ok(Launched { ancestors, process, streams })
}

/// Returns the descriptor that becomes the program's stdin.
fn input_of(command: &Command, pipe: io::PipeReader) -> io::Result<OwnedFd> {
    Ok(if command.has_empty_input { File::open("/dev/null")?.into() } else { pipe.into() })
}

/// Raises the open file limit, which programs inherit, to the required minimum.
pub(super) fn allow_descriptors() -> Result<(), LaunchError> {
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

/// A setup failure that a new process reports to the tracer through a pipe.
#[derive(Debug)]
pub(crate) struct Failure {
    pub(crate) step: usize,
    pub(crate) error: io::Error,
}

impl Failure {
    const BYTES: usize = 8;

    /// Reports the failed step and `errno`, then exits. Does not allocate.
    pub(crate) fn report(pipe: c_int, step: usize) -> ! {
        // SAFETY: `report` is `Self::BYTES` bytes long.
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
            DIRECTORY => {
                let error = io::Error::new(
                    error.kind(),
                    format!("its directory {}: {error}", command.directory.display()),
                );
                return LaunchError::Start { program, error };
            }
            SECCOMP => "does not allow seccomp".into(),
            ADDRESSES => "does not allow fixed addresses (personality)".into(),
            CLONE => "cannot create a process in a namespace".into(),
            _ => format!("cannot {}", entry.expect("all other steps belong to the sandbox entry")[step]),
        };
        LaunchError::Untraceable(format!("it {what}: {error}"))
    }
}

/// Write-locked while a forked child still holds inherited copies of this process's descriptors.
static CLOSING: RwLock<()> = RwLock::new(());

/// Waits until no forked child holds copies of this process's descriptors, and blocks new forks until the guard is
/// dropped.
pub(crate) fn keep_descriptors() -> RwLockReadGuard<'static, ()> {
    CLOSING.read().unwrap_or_else(PoisonError::into_inner)
}

/// Waits until no program is running, and keeps programs from running until the guard is dropped. A forked child
/// briefly inherits all descriptors, which would keep a connection open after a program closes it.
pub(crate) fn copy_descriptors() -> RwLockWriteGuard<'static, ()> {
    CLOSING.write().unwrap_or_else(PoisonError::into_inner)
}

/// Kills and reaps a process. Killing a namespace's init process kills everything in that namespace.
pub(crate) fn end(process: pid_t) {
    ptrace::send_signal(process, libc::SIGKILL);
    wait_for_end(process);
}

/// Waits for a killed thread to exit.
pub(crate) fn wait_for_end(thread: pid_t) {
    while !matches!(ptrace::wait(thread), Stop::Exited(_) | Stop::Killed(_) | Stop::Vanished) {
        ptrace::resume(thread, 0);
    }
}

/// Enlarges a pipe and makes the tracer's end non-blocking.
fn stream(pipe: OwnedFd) -> File {
    // SAFETY: the descriptor is open. If resizing fails, the program merely blocks more often.
    unsafe {
        libc::fcntl(pipe.as_raw_fd(), libc::F_SETPIPE_SZ, PIPE_BYTES);
        libc::fcntl(pipe.as_raw_fd(), libc::F_SETFL, libc::O_NONBLOCK);
    }
    pipe.into()
}

/// Forks with the first set of namespace flags in `choices` that the kernel allows. Returns the PID (0 in the child)
/// and the flags used.
pub(crate) fn clone_process(choices: &[c_int]) -> io::Result<(pid_t, c_int)> {
    for namespaces in choices {
        let flags = libc::c_long::from(namespaces | libc::SIGCHLD);
        // SAFETY: without a new stack, `clone` behaves like `fork`. Callers make only system calls in the child.
        let process = unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) };
        if process >= 0 {
            return Ok((process as pid_t, *namespaces));
        }
    }
    Err(io::Error::last_os_error())
}

/// Gives every signal its default action and unblocks it. Does not allocate.
///
/// Both settings survive `execve`, so a run would otherwise depend on how Squall was started, such as by `nohup`.
fn reset_signals() {
    const SIGNALS: c_int = 64;
    // The kernel's `sigaction` for `SIG_DFL` is all zeros. libc would reject the signals that it reserves for threads.
    let (default_action, no_signals) = ([0_u64; 4], 0_u64);
    // SAFETY: the calls only read these values, which have the sizes that the kernel expects.
    unsafe {
        for signal in 1..=SIGNALS {
            libc::syscall(
                libc::SYS_rt_sigaction,
                signal,
                &raw const default_action,
                0_usize,
                size_of::<u64>(),
            );
        }
        libc::syscall(
            libc::SYS_rt_sigprocmask,
            libc::SIG_SETMASK,
            &raw const no_signals,
            0_usize,
            size_of::<u64>(),
        );
    }
}

/// Codes for the setup steps that a new process can report as failed. Sandbox entry steps are reported by index.
const DIRECTORY: usize = 1_001;
const SECCOMP: usize = 1_002;
const EXECUTE: usize = 1_003;
const ADDRESSES: usize = 1_004;
const CLONE: usize = 1_005;

unsafe extern "C" {
    static mut environ: *const *const c_char;
}

/// The data that a child process needs between `clone` and `execve`.
struct Child<'a> {
    filter: &'a [sock_filter],
    file_limit: Option<u64>,
    entry: Option<&'a [Step]>,
    is_in_container: bool,
    arguments: &'a [*const c_char],
    environment: &'a [*const c_char],
    command: &'a Prepared,
    streams: [c_int; 3],
    /// The read and write ends of a pipe on which the child waits for one byte before it continues.
    gate: [c_int; 2],
    report: c_int,
    time: c_int,
}

impl Child<'_> {
    /// Executes the program, or reports which setup step failed. Does not allocate or take locks.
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
            // If init ignores `SIGCHLD`, the kernel reaps orphans automatically.
            libc::signal(libc::SIGCHLD, libc::SIG_IGN);
            if let Some(entry) = self.entry {
                if let Some(step) = take_all(entry) {
                    self.fail(step);
                }
                libc::umask(0o022);
                // Fork twice: only children enter the PID namespace, and only grandchildren are reparented to its init.
                self.continue_in_child();
            }
            self.continue_in_child();
            // A sandbox has no controlling terminal.
            if self.entry.is_some() {
                libc::setsid();
            } else {
                libc::setpgid(0, 0);
            }
            reset_signals();
            if libc::personality(libc::ADDR_NO_RANDOMIZE as libc::c_ulong) < 0 {
                self.fail(ADDRESSES);
            }
            libc::setrlimit(libc::RLIMIT_CORE, &libc::rlimit { rlim_cur: 0, rlim_max: 0 });
            if let Some(limit) = self.file_limit {
                libc::setrlimit(libc::RLIMIT_NOFILE, &libc::rlimit { rlim_cur: limit, rlim_max: limit });
            }
            if libc::chdir(self.command.directory.as_ptr()) != 0 {
                self.fail(DIRECTORY);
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

    /// Closes unneeded descriptors inherited from the tracer. Otherwise the namespace's init process would keep
    /// connections open and ports in use.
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

    /// Forks and continues in the child. The tracer never resumes the parent, so the child takes over its memory, which
    /// is cheaper than copying the page tables of all of Squall.
    fn continue_in_child(&self) {
        let flags = libc::c_long::from(libc::CLONE_VM | libc::SIGCHLD);
        // SAFETY: only the child uses the shared stack. The parent stays in its ptrace stop until it is killed.
        if unsafe { libc::syscall(libc::SYS_clone, flags, 0, 0, 0, 0) } != 0 {
            self.fail(CLONE);
        }
    }

    fn fail(&self, step: usize) -> ! {
        Failure::report(self.report, step)
    }
}
