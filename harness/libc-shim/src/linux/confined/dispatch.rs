//! Dispatches each system call in a confined run: simulates it, passes it to the kernel, or reports it as an escape.

use std::ffi::c_long;
use std::rc::Rc;
use std::sync::atomic::Ordering::Relaxed;

use squall_host::kernel;

use crate::confinement::{OWN_PROCESSES, Termination};

use super::super::arch::SYS_RENAMEAT;
use super::super::to_ns;

use super::call::{Argument, Errno, Pointer, Syscall, SyscallResult};
use super::descriptors::{Kind, owner};
use super::pipes::PipeEnd;
use super::polling::{self, Counter, Poller};
use super::sockets::Socket;
use super::threads::{NS_PER_MS, Node};
use super::world::{World, inside, is_inside, with_world};
use super::{descriptor_calls, exits, futex, mappings, paths, preemption, socket_options, stopping};

/// The work units charged for `sched_yield`, so that a spinning thread advances simulated time.
const YIELD_WORK: u64 = 20;
pub(super) const OWN_SIGNAL: &str = "sends a signal to its own process";
const SIGNAL_TIMER: &str = "sets a timer that sends a signal";

/// System calls whose first two arguments are a directory descriptor and a path.
#[rustfmt::skip]
pub(super) const PATH_CALLS: [c_long; 15] = [
    libc::SYS_openat, libc::SYS_openat2, libc::SYS_newfstatat, libc::SYS_statx, libc::SYS_mkdirat, libc::SYS_unlinkat,
    libc::SYS_renameat2, libc::SYS_linkat, libc::SYS_readlinkat, libc::SYS_faccessat, libc::SYS_faccessat2, libc::SYS_fchmodat,
    libc::SYS_fchownat, libc::SYS_utimensat, libc::SYS_mknodat,
];

/// System calls for the extended attributes of a path.
#[rustfmt::skip]
pub(super) const XATTR_CALLS: [c_long; 8] = [
    libc::SYS_getxattr, libc::SYS_lgetxattr, libc::SYS_setxattr, libc::SYS_lsetxattr, libc::SYS_listxattr, libc::SYS_llistxattr,
    libc::SYS_removexattr, libc::SYS_lremovexattr,
];

/// System calls that have external side effects when used on a real file descriptor.
#[rustfmt::skip]
pub(super) const WRITING_CALLS: [c_long; 11] = [
    libc::SYS_write, libc::SYS_writev, libc::SYS_pwrite64, libc::SYS_pwritev, libc::SYS_pwritev2, libc::SYS_ftruncate,
    libc::SYS_connect, libc::SYS_accept4, libc::SYS_sendto, libc::SYS_sendmsg, libc::SYS_sendmmsg,
];

/// System calls that the seccomp filter traps regardless of their arguments.
#[rustfmt::skip]
pub(super) const TRAPPED_CALLS: [&[c_long]; 5] = [
    &PATH_CALLS,
    &XATTR_CALLS,
    &WRITING_CALLS,
    &[
        SYS_RENAMEAT, libc::SYS_symlinkat, libc::SYS_truncate, libc::SYS_statfs, libc::SYS_sync, libc::SYS_msync, libc::SYS_socket,
        libc::SYS_socketpair, libc::SYS_epoll_create1, libc::SYS_eventfd2, libc::SYS_ppoll, libc::SYS_futex, libc::SYS_sched_yield,
        libc::SYS_nanosleep, libc::SYS_clock_nanosleep, libc::SYS_io_uring_setup, libc::SYS_io_setup, libc::SYS_timerfd_create,
        libc::SYS_inotify_init1, libc::SYS_setitimer, libc::SYS_timer_create, libc::SYS_umask, libc::SYS_pipe2, libc::SYS_kill,
        libc::SYS_pselect6, libc::SYS_uname,
    ],
    #[cfg(target_arch = "x86_64")]
    &[
        libc::SYS_open, libc::SYS_creat, libc::SYS_stat, libc::SYS_lstat, libc::SYS_mkdir, libc::SYS_rmdir, libc::SYS_unlink,
        libc::SYS_rename, libc::SYS_link, libc::SYS_symlink, libc::SYS_readlink, libc::SYS_access, libc::SYS_chmod, libc::SYS_chown,
        libc::SYS_poll, libc::SYS_epoll_create, libc::SYS_alarm, libc::SYS_lchown, libc::SYS_pipe,
    ],
    #[cfg(not(target_arch = "x86_64"))]
    &[],
];

/// System calls that do not take a descriptor first, although that register may happen to look like a simulated one.
#[rustfmt::skip]
pub(super) const WITHOUT_DESCRIPTOR: [&[c_long]; 2] = [
    &[
        libc::SYS_rt_sigreturn, libc::SYS_clone, libc::SYS_getpid, libc::SYS_getppid, libc::SYS_gettid, libc::SYS_getuid,
        libc::SYS_geteuid, libc::SYS_getgid, libc::SYS_getegid, libc::SYS_setsid, libc::SYS_munlockall, libc::SYS_sched_yield,
        libc::SYS_sync,
    ],
    #[cfg(target_arch = "x86_64")]
    &[libc::SYS_fork, libc::SYS_vfork, libc::SYS_pause, libc::SYS_getpgrp, libc::SYS_inotify_init],
    #[cfg(not(target_arch = "x86_64"))]
    &[],
];

/// Translates a legacy system call, of which x86-64 has many, to its modern equivalent. Returns `None` for other calls.
///
/// # Safety
///
/// The result must not outlive `call`, whose memory it uses.
unsafe fn modern_equivalent(call: &Syscall) -> Option<Syscall> {
    let [a, b, c, d, ..] = call.arguments();
    #[cfg(target_arch = "x86_64")]
    let (here, flags) = (Argument::WORKING_DIRECTORY, |flags: i32| Argument::new(flags));
    let (number, arguments): (c_long, &[Argument]) = match call.number() {
        SYS_RENAMEAT => (libc::SYS_renameat2, &[a, b, c, d]),
        #[cfg(target_arch = "x86_64")]
        number => match number {
            libc::SYS_open => (libc::SYS_openat, &[here, a, b, c]),
            libc::SYS_creat => {
                (libc::SYS_openat, &[here, a, flags(libc::O_CREAT | libc::O_WRONLY | libc::O_TRUNC), b])
            }
            libc::SYS_stat | libc::SYS_lstat => (libc::SYS_newfstatat, &[here, a, b]),
            libc::SYS_mkdir => (libc::SYS_mkdirat, &[here, a, b]),
            libc::SYS_rmdir => (libc::SYS_unlinkat, &[here, a, flags(libc::AT_REMOVEDIR)]),
            libc::SYS_unlink => (libc::SYS_unlinkat, &[here, a]),
            libc::SYS_rename => (libc::SYS_renameat2, &[here, a, here, b]),
            libc::SYS_link => (libc::SYS_linkat, &[here, a, here, b]),
            libc::SYS_symlink => (libc::SYS_symlinkat, &[a, here, b]),
            libc::SYS_readlink => (libc::SYS_readlinkat, &[here, a, b, c]),
            libc::SYS_access => (libc::SYS_faccessat, &[here, a, b]),
            libc::SYS_chmod => (libc::SYS_fchmodat, &[here, a, b]),
            libc::SYS_chown | libc::SYS_lchown => (libc::SYS_fchownat, &[here, a, b, c]),
            libc::SYS_pipe => (libc::SYS_pipe2, &[a]),
            libc::SYS_epoll_create => (libc::SYS_epoll_create1, &[]),
            libc::SYS_epoll_wait => (libc::SYS_epoll_pwait, &[a, b, c, d]),
            _ => return None,
        },
        #[cfg(not(target_arch = "x86_64"))]
        _ => return None,
    };
    // SAFETY: each address has the same meaning in the newer call.
    Some(unsafe { call.like(number, arguments) })
}

/// Converts a timeout from milliseconds to nanoseconds. A negative timeout is infinite.
pub(super) fn limit_ns(timeout: Argument) -> u64 {
    u64::try_from(timeout.int()).map_or(u64::MAX, |ms| ms * NS_PER_MS)
}

/// Simulates a system call and returns its result, or `None` if it should go to the real kernel.
pub(super) fn answer(call: &Syscall) -> Option<SyscallResult> {
    with_world(|world| match world {
        Some(world) => answer_in(world, call),
        None => of_another_run(None, call),
    })
}

fn answer_in(world: &World, call: &Syscall) -> Option<SyscallResult> {
    if call.number() == libc::SYS_futex {
        return futex::answer(world, call);
    } else if call.number() == libc::SYS_exit_group {
        exits::terminate(Termination::Exit);
    }
    // SAFETY: the translated call does not outlive this function.
    let newer = unsafe { modern_equivalent(call) };
    let call = newer.as_ref().unwrap_or(call);
    let thread = world.current_thread();
    let was_inside = is_inside();
    let is_watched = !was_inside && (thread.is_some() || world.is_watching.get());
    inside(|| {
        let node = thread.map(|thread| &thread.node);
        let answer = is_watched.then(|| paths::answer(world, node, call)).flatten();
        let answer = answer.or_else(|| with_descriptor(world, call));
        let answer = answer.or_else(|| is_watched.then(|| without_descriptor(world, node, call)).flatten());
        if let Some((thread, result)) = thread.zip(answer)
            && !was_inside
        {
            thread.spend(1);
            if thread.is_dying() {
                stopping::after_call(thread, call, result);
            } else if world.rules.preempts {
                preemption::after_call(thread, call.number());
            }
        }
        answer
    })
}

/// Handles a system call on a descriptor that belongs to a different run than the current thread.
fn of_another_run(world: Option<&World>, call: &Syscall) -> Option<SyscallResult> {
    let [descriptor, _, length, ..] = call.arguments();
    let (slot, _) = owner(descriptor.int())?;
    match call.number() {
        libc::SYS_close | libc::SYS_fcntl => Some(Ok(0)),
        // A waker is writing to its eventfd.
        libc::SYS_write if length.size() == 8 => {
            slot.has_external_wakeup.store(true, Relaxed);
            Some(Ok(8))
        }
        // Do not allocate outside a run: allocators make system calls whose first argument can look like a descriptor.
        _ => world.map(|world| {
            let remedy = format!(
                "Open it in `serve`, or make the file real with .allow_escape(PATH). If a library keeps it in a static variable, \
                 {OWN_PROCESSES}"
            );
            Err(world.escape("uses a file or socket from another run", &remedy))
        }),
    }
}

fn with_descriptor(world: &World, call: &Syscall) -> Option<SyscallResult> {
    let is_mapping = call.number() == libc::SYS_mmap;
    let descriptor = call.arguments()[if is_mapping { 4 } else { 0 }];
    let path = call.arguments()[1];
    // SAFETY: the second argument of these calls is a path.
    let has_path =
        PATH_CALLS.contains(&call.number()) && unsafe { path.text() }.is_ok_and(|path| !path.is_empty());
    if descriptor.size() >> 32 != 0 || has_path {
        return None;
    }
    let (slot, _) = owner(descriptor.int())?;
    if WITHOUT_DESCRIPTOR.iter().any(|calls| calls.contains(&call.number())) {
        return None;
    }
    let Some(description) = world.description(descriptor.int()) else {
        return if std::ptr::eq(slot, world.slot()) { None } else { of_another_run(Some(world), call) };
    };
    let node = &description.node;
    Some(match &description.kind {
        Kind::File(_) | Kind::Socket(_)
            if node.is_dead.get() && ![libc::SYS_close, libc::SYS_fcntl].contains(&call.number()) =>
        {
            let remedy = format!(
                "Open it in `serve`, and keep it there. If a library keeps it in a static variable, {OWN_PROCESSES}"
            );
            Err(world.escape("uses a file or socket from before a crash", &remedy))
        }
        Kind::File(file) if is_mapping => {
            let is_writable = description.refuse(libc::O_RDONLY, 0).is_ok();
            let map = |kernel: &mut kernel::Kernel| {
                node.mappings.map(kernel.disk_of(node.host), file.inode, is_writable, call)
            };
            kernel::with(map).map_err(Errno::from).and_then(|answer| answer)
        }
        _ => descriptor_calls::answer(world, description, call),
    })
}

fn without_descriptor(world: &World, node: Option<&Rc<Node>>, call: &Syscall) -> Option<SyscallResult> {
    let [a, b, c, d, e, _] = call.arguments();
    let unsupported = |act| (!world.allows("system-calls")).then(|| Err(world.unsupported(act)));
    match (call.number(), node) {
        (number, _) if WRITING_CALLS.contains(&number) && a.int() > libc::STDERR_FILENO => real_write(world, a),
        (libc::SYS_socket, _) => match node.zip(Socket::new(a.int(), b.int())) {
            Some((node, socket)) => Some(socket.open(world, node, b)),
            None => (!world.allows("socket")).then(|| {
                let remedy = "TCP, UDP and Unix sockets are simulated only for software on Squall's hosts. Use \
                 those, or allow real sockets with .allow_escape(\"socket\")";
                Err(world.escape("opens a real socket", remedy))
            }),
        },
        (libc::SYS_socketpair, Some(node)) => Socket::new(a.int(), b.int()).map(|socket| {
            let other = socket.pair()?;
            // SAFETY: the fourth argument of this call points to an array of two descriptors.
            unsafe { d.pointer() }.write([socket.open(world, node, b)? as i32, other.open(world, node, b)? as i32]);
            Ok(0)
        }),
        // A child process can inherit only real pipes.
        // SAFETY: the first argument of this call points to an array of two descriptors.
        (libc::SYS_pipe2, Some(node)) if !world.allows("process") => Some(pipe(world, node, unsafe { a.pointer() }, b)),
        (libc::SYS_epoll_create1, Some(node)) => Some(world.open(node, Kind::Poller(Poller::default()), 0)),
        (libc::SYS_eventfd2, Some(node)) => {
            let counter = Counter::new(a.int().cast_unsigned().into(), b.has(libc::EFD_SEMAPHORE));
            Some(world.open(node, Kind::Counter(counter), b.int() & libc::O_NONBLOCK))
        }
        #[cfg(target_arch = "x86_64")]
        // SAFETY: this call takes a `pollfd` array and its length.
        (libc::SYS_poll, Some(_)) => poll(world, unsafe { a.array(b.size()) }, limit_ns(c)),
        (libc::SYS_ppoll, Some(_)) => {
            // SAFETY: this call takes a `pollfd` array, its length and a `timespec`.
            let (entries, time) = unsafe { (a.array(b.size()), c.pointer().read()) };
            poll(world, entries, time.map_or(u64::MAX, |time| to_ns(time).cast_unsigned()))
        }
        (libc::SYS_setsockopt, Some(_)) => socket_options::set_on_placeholder(world, call),
        (libc::SYS_uname, Some(_)) => Some(uname(call)),
        (libc::SYS_umask, Some(node)) => Some(Ok(node.umask.replace(a.int() & 0o777).into())),
        (libc::SYS_msync, Some(node)) if c.has(libc::MS_SYNC) => Some(mappings::sync(node, call)),
        (libc::SYS_sched_yield, Some(_)) => world.current_thread().map(|thread| thread.spend(YIELD_WORK)).map(|()| Ok(0)),
        // SAFETY: the first argument of this call points to a `timespec`.
        (libc::SYS_nanosleep, Some(_)) => sleep(world, unsafe { a.pointer() }.read()?),
        // SAFETY: the third argument of this call points to a `timespec`.
        (libc::SYS_clock_nanosleep, Some(_)) if b.int() == 0 => sleep(world, unsafe { c.pointer() }.read()?),
        // SAFETY: the fifth argument of this call is a `timespec` or null.
        (libc::SYS_pselect6, Some(_)) if a.int() == 0 => sleep(world, unsafe { e.pointer() }.read()?),
        (libc::SYS_kill, Some(_)) if b.int() != 0 && a.int().cast_unsigned() == std::process::id() => unsupported(OWN_SIGNAL),
        (libc::SYS_sync, Some(_)) => unsupported("syncs all files"),
        (libc::SYS_io_uring_setup | libc::SYS_io_setup, _) => unsupported("uses io_uring or kernel AIO"),
        (libc::SYS_timerfd_create, _) => unsupported("creates a timerfd"),
        (libc::SYS_setitimer | libc::SYS_timer_create, Some(_)) => unsupported(SIGNAL_TIMER),
        #[cfg(target_arch = "x86_64")]
        (libc::SYS_alarm, Some(_)) => unsupported(SIGNAL_TIMER),
        (libc::SYS_inotify_init1, _) => unsupported("watches files with inotify"),
        _ => None,
    }
}

fn pipe(
    world: &World,
    node: &Rc<Node>,
    descriptors: Pointer<'_, [i32; 2]>,
    flags: Argument,
) -> SyscallResult {
    if flags.has(libc::O_DIRECT) {
        world.ignored("creates a pipe in packet mode");
    }
    let open = |end, access| world.open(node, Kind::Pipe(end), access | flags.int() & libc::O_NONBLOCK);
    let [reader, writer] = PipeEnd::pair();
    descriptors.write([open(reader, libc::O_RDONLY)? as i32, open(writer, libc::O_WRONLY)? as i32]);
    Ok(0)
}

/// Simulates `uname`, which `gethostname` also uses. Only the host name differs from the real result.
fn uname(call: &Syscall) -> SyscallResult {
    assert_eq!(call.number(), libc::SYS_uname);
    call.pass()?;
    let [place, ..] = call.arguments();
    // SAFETY: this call takes a `utsname`.
    let place = unsafe { place.pointer::<libc::utsname>() };
    let mut names = place.read().ok_or(Errno(libc::EFAULT))?;
    let name = kernel::with(|kernel| kernel.host_name().to_owned())?;
    names.nodename.fill(0);
    let [characters @ .., _terminator] = &mut names.nodename;
    for (character, byte) in characters.iter_mut().zip(name.bytes()) {
        *character = byte as _;
    }
    place.write(names);
    Ok(0)
}

fn sleep(world: &World, time: libc::timespec) -> Option<SyscallResult> {
    world.current_thread()?.sleep(to_ns(time).max(0).cast_unsigned());
    Some(Ok(0))
}

/// Simulates `poll`, unless all its descriptors are real.
fn poll<'a>(
    world: &World,
    entries: impl Iterator<Item = Pointer<'a, libc::pollfd>> + Clone,
    limit_ns: u64,
) -> Option<SyscallResult> {
    let is_empty = entries.clone().next().is_none();
    let is_simulated =
        is_empty || entries.clone().filter_map(Pointer::read).any(|entry| owner(entry.fd).is_some());
    is_simulated.then(|| polling::poll(world, entries, limit_ns))
}

/// Rejects a write to a real descriptor, unless the trial allows it.
fn real_write(world: &World, descriptor: Argument) -> Option<SyscallResult> {
    let name = paths::real_name(descriptor.int());
    let (act, escape) = match name.split_once(':') {
        _ if name.is_empty() || paths::is_special(&name) || [1, 2].map(paths::real_name).contains(&name) => {
            return None;
        }
        // A memfd exists only in memory.
        Some(("/memfd", _)) => return None,
        _ if name.starts_with('/') => (format!("writes to the real file {name}"), name.as_str()),
        Some(("socket", _)) => ("uses a real socket".into(), "socket"),
        _ => ("writes to a pipe, or wakes a runtime outside the run".into(), "process"),
    };
    let remedy = format!(
        "Open it in `serve`, where files and sockets are simulated; or allow it with .allow_escape({escape:?})"
    );
    (!world.allows(escape) && !world.allows_path(escape)).then(|| Err(world.escape(&act, &remedy)))
}
