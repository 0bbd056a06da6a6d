//! Additional libc functions interposed for confined runs. Outside such a run, they call the original.
//!
//! Most are plain syscall wrappers, interposed only because a function call is much faster than a seccomp trap. The
//! rest spawn threads and programs, exit, resolve names or handle signals, which cannot be simulated one system call at
//! a time.

use std::ffi::{CString, c_char, c_int, c_long, c_void};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

use squall_host::kernel;

use crate::confinement::{OWN_PROCESSES, Termination};

use super::super::arch::jump_to;
use super::super::system_call::fail;

use super::call::{Argument, Pod, Syscall, zeroed};
use super::dispatch;
use super::exits::{notice_pause, status_outside_of_runs, terminate};
use super::threads::{self, Start, with_thread};
use super::world::{World, inside, is_inside, with_world};

/// The six integer argument registers of a C function. Those that it does not declare hold arbitrary values.
type Arguments = [c_long; 6];

/// The original implementation of an interposed libc function.
struct Original {
    /// The NUL-terminated symbol name.
    name: &'static str,
    address: AtomicUsize,
}

impl Original {
    fn look_up(&self) {
        // SAFETY: the name is NUL-terminated.
        self.address
            .store(unsafe { libc::dlsym(libc::RTLD_NEXT, self.name.as_ptr().cast()) } as usize, Relaxed);
    }

    /// Calls the original function.
    ///
    /// # Safety
    ///
    /// The arguments must be valid for the original function.
    unsafe fn call(&self, [a, b, c, d, e, f]: Arguments) -> c_long {
        type Function = unsafe extern "C-unwind" fn(c_long, c_long, c_long, c_long, c_long, c_long) -> c_long;
        // Other libraries may call the function before the executable is initialized.
        if self.address.load(Relaxed) == 0 {
            self.look_up();
        }
        // SAFETY: the address is null or that of a C function, which takes its arguments from these registers.
        match unsafe { std::mem::transmute::<usize, Option<Function>>(self.address.load(Relaxed)) } {
            // SAFETY: the caller passes valid arguments.
            Some(function) => unsafe { function(a, b, c, d, e, f) },
            None => fail(libc::ENOSYS).into(),
        }
    }
}

/// Defines C functions that forward the original function and their arguments to a handler. Each is an assembly jump,
/// which keeps the argument registers and has no stack frame that would stop the unwinding of a cancelled thread.
///
/// A function that Rust's runtime calls needs its signature, which the compiler checks. Handlers are unsafe to call,
/// because the arguments must be valid for the C function being interposed.
macro_rules! replace {
    ($($($name:ident $(($($parameters:tt)*) -> $result:ty)?)|+ => $handler:expr,)*) => {
        $($(mod $name {
            use super::*;

            pub(super) static ORIGINAL: Original =
                Original { name: concat!(stringify!($name), "\0"), address: AtomicUsize::new(0) };

            unsafe extern "C-unwind" fn handle(a: c_long, b: c_long, c: c_long, d: c_long, e: c_long, f: c_long) -> c_long {
                let handler: unsafe fn(&Original, Arguments) -> c_long = $handler;
                // SAFETY: the software has passed these arguments to the function for which the handler is written.
                unsafe { handler(&ORIGINAL, [a, b, c, d, e, f]) }
            }

            // SAFETY: this symbol overrides a C function whose contract `handle` upholds.
            #[unsafe(no_mangle)]
            #[unsafe(naked)]
            pub(super) unsafe extern "C" fn $name($($($parameters)*)?) $(-> $result)? {
                jump_to!(handle);
            }
        })+)*

        /// Resolves the original functions before `main`, since signal handlers cannot, and keeps the linker from
        /// discarding the replacements.
        extern "C" fn look_up() {
            $($($name::ORIGINAL.look_up(); std::hint::black_box($name::$name as *const ());)+)*
        }
    };
}

/// Generates the handler for a libc syscall wrapper, optionally remapping its arguments.
macro_rules! call {
    ($number:ident) => {
        call!($number, arguments => arguments)
    };
    ($number:ident, $given:pat => $passed:expr) => {{
        unsafe fn handler(original: &Original, arguments: Arguments) -> c_long {
            let $given = arguments;
            // SAFETY: the libc function has the same contract as the system call with these arguments.
            unsafe { system_call(original, arguments, libc::$number, $passed) }
        }
        handler
    }};
}

// SAFETY: the C library calls each function in this section once, after it has initialised itself.
#[used]
#[unsafe(link_section = ".init_array")]
static LOOK_UP: extern "C" fn() = look_up;

const HERE: c_long = libc::AT_FDCWD as c_long;

replace! {
    open(_: *const c_char, _: c_int, _: ...) -> c_int | open64 => call!(SYS_openat, [a, b, c, ..] => [HERE, a, b, c, 0, 0]),
    rename => call!(SYS_renameat2, [a, b, ..] => [HERE, a, HERE, b, 0, 0]),
    unlink => call!(SYS_unlinkat, [a, ..] => [HERE, a, 0, 0, 0, 0]),
    mkdir => call!(SYS_mkdirat, [a, b, ..] => [HERE, a, b, 0, 0, 0]),
    statx => call!(SYS_statx),
    close(_: c_int) -> c_int => call!(SYS_close),
    fcntl | fcntl64 => call!(SYS_fcntl),
    read(_: c_int, _: *mut c_void, _: usize) -> isize => call!(SYS_read),
    write(_: c_int, _: *const c_void, _: usize) -> isize => call!(SYS_write),
    readv => call!(SYS_readv),
    writev => call!(SYS_writev),
    pread | pread64 => call!(SYS_pread64),
    pwrite | pwrite64 => call!(SYS_pwrite64),
    lseek | lseek64 => call!(SYS_lseek),
    ftruncate | ftruncate64 => call!(SYS_ftruncate),
    fsync => call!(SYS_fsync),
    fdatasync => call!(SYS_fdatasync),
    ioctl => call!(SYS_ioctl),
    socket => call!(SYS_socket),
    bind => call!(SYS_bind),
    listen => call!(SYS_listen),
    accept4 => call!(SYS_accept4),
    connect => call!(SYS_connect),
    shutdown => call!(SYS_shutdown),
    getsockname => call!(SYS_getsockname),
    getpeername => call!(SYS_getpeername),
    getsockopt => call!(SYS_getsockopt),
    setsockopt => call!(SYS_setsockopt),
    send => call!(SYS_sendto, [a, b, c, d, ..] => [a, b, c, d, 0, 0]),
    recv => call!(SYS_recvfrom, [a, b, c, d, ..] => [a, b, c, d, 0, 0]),
    sendto => call!(SYS_sendto),
    recvfrom => call!(SYS_recvfrom),
    sendmsg => call!(SYS_sendmsg),
    recvmsg => call!(SYS_recvmsg),
    recvmmsg => call!(SYS_recvmmsg),
    epoll_create1 => call!(SYS_epoll_create1),
    epoll_ctl => call!(SYS_epoll_ctl),
    epoll_wait => call!(SYS_epoll_pwait, [a, b, c, d, ..] => [a, b, c, d, 0, 0]),
    eventfd => call!(SYS_eventfd2),
    sched_yield => call!(SYS_sched_yield, [..] => [0; 6]),
    pthread_create => create_thread,
    pthread_join => join_thread,
    getaddrinfo => resolve,
    sched_getaffinity => count_cpus,
    sigaction => ignore_signals::<libc::sigaction>,
    signal => ignore_handler,
    pthread_sigmask | sigprocmask => ignore_signals::<libc::sigset_t>,
    fork | system | execv | execve | execvp => start_program_or_fail,
    posix_spawn | posix_spawnp => start_program_or_return::<{ libc::EPERM }>,
    posix_spawn_file_actions_adddup2 => start_program_or_return::<{ libc::EPERM }>,
    popen => start_program_or_return::<0>,
    chdir => change_directory,
    exit(_: c_int) -> ! | _exit | quick_exit => exit_with_status,
    abort => abort_process,
    __assert_fail => fail_assertion,
    raise => raise_signal,
    pause => pause_thread,
}

fn is_in_node() -> bool {
    !is_inside() && with_thread(|_| ()).is_some()
}

/// Handles a call to a libc syscall wrapper.
///
/// # Safety
///
/// `given` must be valid arguments for `original`, and `arguments` must be valid for the system call.
unsafe fn system_call(
    original: &Original,
    given: Arguments,
    number: c_long,
    mut arguments: Arguments,
) -> c_long {
    // The first argument is 32 bits wide, and the upper half of its register is unspecified.
    arguments[0] = (arguments[0] as c_int).into();
    // SAFETY: the caller passes valid arguments.
    let call = unsafe { Syscall::new(number, arguments) };
    match dispatch::answer(&call).or_else(|| super::is_confined().then(|| call.pass())) {
        Some(answer) => answer.unwrap_or_else(|errno| fail(errno.0).into()),
        // SAFETY: the caller passes valid arguments.
        None => unsafe { original.call(given) },
    }
}

/// Handles `pthread_create`.
unsafe fn create_thread(original: &Original, arguments: Arguments) -> c_long {
    with_world(|world| match world.filter(|_| !is_inside()) {
        // SAFETY: these are the arguments of `pthread_create`.
        Some(world) => inside(|| unsafe { create_thread_in(world, original, arguments) }),
        // SAFETY: as above.
        None => unsafe { original.call(arguments) },
    })
}

/// # Safety
///
/// The arguments must be valid for `pthread_create`.
unsafe fn create_thread_in(world: &World, original: &Original, arguments: Arguments) -> c_long {
    let [id, attributes, start, argument, ..] = arguments;
    let Some(node) = threads::node_of_new_thread(world) else {
        if !world.allows("thread") {
            let remedy = format!(
                "Squall schedules only threads started from `System::serve`. Start it there, allow it \
                 with .allow_escape(\"thread\"), or {OWN_PROCESSES}"
            );
            world.escape("starts a thread that Squall does not control", &remedy);
        }
        // SAFETY: the caller passes valid arguments.
        return unsafe { original.call(arguments) };
    };
    let create = |start: Start, argument: *mut c_void| {
        // SAFETY: `threads::create` supplies a start routine and its argument. The other arguments come from the
        // caller.
        match unsafe { original.call([id, attributes, start as usize as c_long, argument as c_long, 0, 0]) }
            as c_int
        {
            // SAFETY: `pthread_create` has written the thread ID to `id`.
            0 => unsafe { Argument::new(id).pointer().read() }.ok_or(libc::EINVAL),
            error => Err(error),
        }
    };
    // SAFETY: the third argument of `pthread_create` is a function that takes the fourth.
    unsafe {
        let start = std::mem::transmute::<c_long, Start>(start);
        threads::create(world, node, (start, argument as *mut c_void), create).into()
    }
}

/// Handles `pthread_join`.
unsafe fn join_thread(original: &Original, arguments: Arguments) -> c_long {
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    let join = || unsafe { original.call(arguments) };
    with_world(|world| match world.filter(|_| is_in_node()) {
        Some(world) => inside(|| {
            threads::wait_for_end(world, arguments[0].cast_unsigned());
            join()
        }),
        None => join(),
    })
}

/// Handles `getaddrinfo`. Resolves a simulated host name, then passes the numeric address to the original function to
/// build the result list.
unsafe fn resolve(original: &Original, arguments @ [name, service, hints, list, ..]: Arguments) -> c_long {
    let (name, hints) = (Argument::new(name), Argument::new(hints));
    // SAFETY: the first argument is a C string or null.
    let Some(name) = is_in_node().then(|| unsafe { name.text() }.ok()).flatten() else {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        return unsafe { original.call(arguments) };
    };
    let Ok(Ok(ip)) = kernel::with(|kernel| kernel.lookup(name)) else { return libc::EAI_NONAME.into() };
    // SAFETY: the third argument is an `addrinfo`, or null.
    let mut hints = unsafe { hints.pointer::<libc::addrinfo>() }.read().unwrap_or_else(zeroed);
    hints.ai_flags = hints.ai_flags & !libc::AI_ADDRCONFIG | libc::AI_NUMERICHOST;
    let ip = CString::new(ip.to_string()).unwrap_or_default();
    // SAFETY: the string and the hints outlive the call, and the other arguments come from the caller.
    inside(|| unsafe {
        original.call([ip.as_ptr() as c_long, service, &raw const hints as c_long, list, 0, 0])
    })
}

/// Handles `sched_getaffinity`. Nodes always see two CPUs, so their thread pools have the same size on every machine.
unsafe fn count_cpus(original: &Original, arguments @ [_, length, set, ..]: Arguments) -> c_long {
    if !is_in_node() {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        return unsafe { original.call(arguments) };
    }
    let mut set = Argument::new(set);
    // SAFETY: the caller passes a CPU set of `length` bytes.
    for (index, byte) in unsafe { set.buffer(length as usize) }.iter_mut().enumerate() {
        *byte = if index == 0 { 0b11 } else { 0 };
    }
    0
}

/// Handles the functions that configure signal handling. In a node, they succeed without effect, and no signal is ever
/// delivered. The third argument is an output pointer for the old value, of type `T`.
unsafe fn ignore_signals<T: Pod>(original: &Original, arguments: Arguments) -> c_long {
    if !is_in_node() {
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        return unsafe { original.call(arguments) };
    }
    // SAFETY: the pointer is null or valid for writing a `T`.
    unsafe { Argument::new(arguments[2]).pointer().write(zeroed::<T>()) };
    0
}

/// Handles `signal`, which has no effect in a node either.
unsafe fn ignore_handler(original: &Original, arguments: Arguments) -> c_long {
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    if is_in_node() { libc::SIG_DFL as c_long } else { unsafe { original.call(arguments) } }
}

/// Handles `exit` and its variants.
unsafe fn exit_with_status(original: &Original, mut arguments: Arguments) -> c_long {
    terminate(Termination::Exit);
    arguments[0] = status_outside_of_runs(arguments[0] as c_int).into();
    // SAFETY: the only argument of the function is a number.
    unsafe { original.call(arguments) }
}

/// Handles a failed C assertion.
unsafe fn fail_assertion(original: &Original, arguments: Arguments) -> c_long {
    terminate(Termination::FailedAssertion);
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    unsafe { original.call(arguments) }
}

/// Handles `abort`.
unsafe fn abort_process(original: &Original, arguments: Arguments) -> c_long {
    terminate(Termination::Abort);
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    unsafe { original.call(arguments) }
}

/// Handles `pause`.
unsafe fn pause_thread(original: &Original, arguments: Arguments) -> c_long {
    notice_pause();
    // SAFETY: the function has no arguments.
    unsafe { original.call(arguments) }
}

/// Handles `raise`. A node's signal handlers are never installed, so the signal would kill the test process.
unsafe fn raise_signal(original: &Original, arguments: Arguments) -> c_long {
    with_world(|world| match world.filter(|world| is_in_node() && !world.allows("system-calls")) {
        Some(world) => fail(inside(|| world.unsupported(dispatch::OWN_SIGNAL)).0).into(),
        // SAFETY: the only argument of the function is a number.
        None => unsafe { original.call(arguments) },
    })
}

/// Handles `chdir`.
unsafe fn change_directory(original: &Original, arguments: Arguments) -> c_long {
    with_world(|world| match world.filter(|_| is_in_node()) {
        Some(world) => fail(inside(|| world.unsupported("changes its working directory")).0).into(),
        // SAFETY: the caller's arguments are forwarded unchanged to the original function.
        None => unsafe { original.call(arguments) },
    })
}

/// Handles process-spawning functions that report errors through `errno`.
unsafe fn start_program_or_fail(original: &Original, arguments: Arguments) -> c_long {
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    start_program(|| unsafe { original.call(arguments) }).unwrap_or_else(|| fail(libc::EPERM).into())
}

/// Handles process-spawning functions that report errors through their return value. A denied call returns `REFUSAL`.
unsafe fn start_program_or_return<const REFUSAL: c_int>(original: &Original, arguments: Arguments) -> c_long {
    // SAFETY: the caller's arguments are forwarded unchanged to the original function.
    start_program(|| unsafe { original.call(arguments) }).unwrap_or(REFUSAL.into())
}

/// Calls `start` to spawn a process. Returns `None` if the caller is a node that is not allowed to do so.
fn start_program(start: impl FnOnce() -> c_long) -> Option<c_long> {
    with_world(|world| {
        let Some(world) = world.filter(|world| is_in_node() || world.is_watching.get()) else {
            return Some(start());
        };
        inside(|| {
            if world.allows("process") {
                return Some(start());
            }
            world.escape(
                "starts a program",
                &format!("Allow it with .allow_escape(\"process\"), or {OWN_PROCESSES}"),
            );
            None
        })
    })
}
