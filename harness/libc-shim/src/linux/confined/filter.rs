//! Traps system calls that bypass the interposed libc functions. A seccomp filter raises `SIGSYS`, and the signal
//! handler simulates the call. libc makes such direct calls for `fopen`, `readdir` and its locks, and `rustix` always
//! does.
//!
//! The filter applies to a run's thread and the threads that it spawns. It traps only calls from code loaded in this
//! process, so child programs are unaffected.

use std::ffi::{c_int, c_long, c_void};
use std::ops::Range;
use std::sync::OnceLock;

use libc::{BPF_ABS, BPF_JEQ, BPF_JGE, BPF_JMP, BPF_LD, BPF_RET, BPF_W, sock_filter};

use super::super::arch::{AUDIT_ARCH, trapped_call};
use super::super::system_call::{raw, raw_range};

use super::call::{Syscall, zeroed};
use super::descriptors::FIRST_DESCRIPTOR;
use super::dispatch::{self, TRAPPED_CALLS, WITHOUT_DESCRIPTOR};
use super::supervision::freeze;

/// The `si_code` of a signal raised by a seccomp filter.
const SYS_SECCOMP: c_int = 1;

/// The memory layout of the executable and its shared libraries.
#[derive(Debug, Default)]
struct Layout {
    /// The address ranges of the code segments, with the executable's first.
    code: Vec<Range<usize>>,
    /// The address ranges of the data segments, with the executable's first.
    variables: Vec<Range<usize>>,
    /// The number of entries in `variables` that belong to the executable.
    own_parts: Option<usize>,
    /// The executable's load bias: the difference between run-time addresses and those in the ELF file.
    base: Option<usize>,
}

fn layout() -> &'static Layout {
    unsafe extern "C" fn add(object: *mut libc::dl_phdr_info, _: usize, layout: *mut c_void) -> c_int {
        // SAFETY: libc passes a valid object with its program headers, and the `Layout` pointer supplied below.
        let (base, headers, layout) = unsafe {
            let headers = std::slice::from_raw_parts((*object).dlpi_phdr, (*object).dlpi_phnum.into());
            ((*object).dlpi_addr, headers, &mut *layout.cast::<Layout>())
        };
        layout.base.get_or_insert(base as usize);
        for header in headers.iter().filter(|header| header.p_type == libc::PT_LOAD) {
            let start = (base + header.p_vaddr) as usize;
            let range = start..start + header.p_memsz as usize;
            if header.p_flags & libc::PF_X != 0 {
                layout.code.push(range);
            } else if header.p_flags & libc::PF_W != 0 {
                layout.variables.push(range);
            }
        }
        layout.own_parts.get_or_insert(layout.variables.len());
        0
    }
    static LAYOUT: OnceLock<Layout> = OnceLock::new();
    LAYOUT.get_or_init(|| {
        let mut layout = Layout::default();
        // SAFETY: the data pointer refers to a `Layout`, as `add` expects.
        unsafe { libc::dl_iterate_phdr(Some(add), (&raw mut layout).cast()) };
        layout
    })
}

/// Returns the address ranges that contain static variables.
pub(super) fn variables() -> impl Iterator<Item = Range<usize>> {
    layout().variables.iter().cloned()
}

/// Returns the address ranges of the executable's static variables, excluding shared libraries.
pub(super) fn own_variables() -> impl Iterator<Item = Range<usize>> {
    variables().take(layout().own_parts.unwrap_or(0))
}

/// Returns the address at which the program was loaded.
pub(super) fn base() -> usize {
    layout().base.unwrap_or(0)
}

/// Returns true if an instruction belongs to the executable rather than to a shared library.
pub(super) fn is_own_code(address: usize) -> bool {
    layout().code[0].contains(&address)
}

/// Returns true if an address lies within a static variable.
pub(super) fn is_static(address: usize) -> bool {
    layout().variables.iter().any(|range| range.contains(&address))
}

fn load(offset: u32) -> sock_filter {
    sock_filter { code: (BPF_LD | BPF_W | BPF_ABS) as u16, jt: 0, jf: 0, k: offset }
}

/// Builds a BPF jump that skips `jt` instructions if the comparison holds, and `jf` otherwise.
fn jump(comparison: u32, k: u32, jt: usize, jf: usize) -> sock_filter {
    let short = |skipped| u8::try_from(skipped).expect("a short jump");
    sock_filter { code: (BPF_JMP | comparison) as u16, jt: short(jt), jf: short(jf), k }
}

fn end(action: u32) -> sock_filter {
    sock_filter { code: BPF_RET as u16, jt: 0, jf: 0, k: action }
}

/// Builds the BPF program. Load offsets refer to `seccomp_data`: syscall number, architecture, instruction pointer,
/// arguments.
fn program() -> Vec<sock_filter> {
    let (allow, first) = (end(libc::SECCOMP_RET_ALLOW), FIRST_DESCRIPTOR.cast_unsigned());
    let is = |number: c_long, jt, jf| jump(BPF_JEQ, number as u32, jt, jf);
    #[rustfmt::skip]
    let by_argument = [
        is(libc::SYS_rt_sigprocmask, 0, 2), load(16), is(libc::SIG_BLOCK.into(), 9, 8),
        is(libc::SYS_mmap, 0, 2), load(48), jump(BPF_JGE, first, 4, 5),
        // Any call whose first argument is a simulated descriptor.
        load(20), is(0, 0, 3), load(16), jump(BPF_JGE, first, 0, 1), jump(BPF_JGE, 1 << 31, 0, 1),
        allow,
    ];
    let mut program = vec![load(4), jump(BPF_JEQ, AUDIT_ARCH, 1, 0), allow, load(0)];
    let (caught, free) = (TRAPPED_CALLS.concat(), WITHOUT_DESCRIPTOR.concat());
    // Trapped calls jump past all these instructions. Allowed calls jump to the last one.
    let end_of_numbers = program.len() + caught.len() + free.len() + by_argument.len();
    for (numbers, target) in [(caught, end_of_numbers), (free, end_of_numbers - 1)] {
        numbers.into_iter().for_each(|number| program.push(is(number, target - program.len() - 1, 0)));
    }
    program.extend(by_argument);
    let trapped = layout().code.iter().map(|code| (code.clone(), end(libc::SECCOMP_RET_TRAP)));
    for (Range { start, end }, action) in [(raw_range(), allow)].into_iter().chain(trapped) {
        for high in start >> 32..=end >> 32 {
            let (from, to) = (start.max(high << 32) as u32, end.min(high << 32 | 0xffff_ffff) as u32);
            program.extend([load(12), jump(BPF_JEQ, high as u32, 0, 4), load(8)]);
            program.extend([jump(BPF_JGE, from, 0, 2), jump(BPF_JGE, to, 1, 0), action]);
        }
    }
    program.push(allow);
    program
}

/// Installs the filter on the current thread. Returns false if seccomp is unavailable.
pub(super) fn install() -> bool {
    static PROGRAM: OnceLock<Vec<sock_filter>> = OnceLock::new();
    let program = PROGRAM.get_or_init(|| {
        let mut action: libc::sigaction = zeroed();
        (action.sa_sigaction, action.sa_flags) =
            (on_signal as *const () as usize, libc::SA_SIGINFO | libc::SA_NODEFER);
        // SAFETY: the handler's signature matches the flags.
        unsafe { libc::sigaction(libc::SIGSYS, &raw const action, std::ptr::null_mut()) };
        program()
    });
    let program = libc::sock_fprog { len: program.len() as u16, filter: program.as_ptr().cast_mut() };
    let (mode, flags) =
        (libc::SECCOMP_SET_MODE_FILTER.into(), libc::SECCOMP_FILTER_FLAG_SPEC_ALLOW as c_long);
    let signal = 1_u64 << (libc::SIGSYS - 1);
    // SAFETY: the calls only read the signal set and the filter program, and affect only this thread.
    unsafe {
        raw(libc::SYS_rt_sigprocmask, [libc::SIG_UNBLOCK.into(), &raw const signal as c_long, 0, 8, 0, 0]);
        raw(libc::SYS_prctl, [libc::PR_SET_NO_NEW_PRIVS.into(), 1, 0, 0, 0, 0]);
        raw(libc::SYS_seccomp, [mode, flags, &raw const program as c_long, 0, 0, 0]) == 0
    }
}

/// The `SIGSYS` handler. Simulates a trapped system call, or freezes a stalled run.
unsafe extern "C" fn on_signal(_: c_int, signal: *mut libc::siginfo_t, context: *mut libc::ucontext_t) {
    // SAFETY: the kernel passes valid signal information and context, and libc returns a valid `errno` pointer.
    let (signal, context, errno) = unsafe { (&*signal, &mut *context, *libc::__errno_location()) };
    let (address, number, arguments, result) = trapped_call(&mut context.uc_mcontext);
    let is_of_library = !is_own_code(address);
    if signal.si_code != SYS_SECCOMP {
        return freeze(is_of_library);
    }
    // SAFETY: the software has passed these arguments to this call.
    let mut call = unsafe { Syscall::new(number, arguments) };
    call.is_of_library = is_of_library;
    let answer = if number == libc::SYS_rt_sigprocmask {
        // A blocked SIGSYS would kill the process. The kernel restores this mask after the handler.
        // SAFETY: the first word of a `sigset_t` holds the kernel's signal mask.
        let mask = unsafe { &mut *(&raw mut context.uc_sigmask).cast::<u64>() };
        let [_, new, old, ..] = call.arguments();
        // SAFETY: this call takes pointers to the new and old signal sets. Either may be null.
        let (new, old) = unsafe { (new.pointer::<u64>(), old.pointer()) };
        let blocked = new.read().unwrap_or(0);
        old.write(*mask);
        *mask |= blocked & !(1 << (libc::SIGSYS - 1));
        Ok(0)
    } else {
        dispatch::answer(&call).unwrap_or_else(|| call.pass())
    };
    // SAFETY: both pointers are valid, as above.
    unsafe {
        result.write(answer.unwrap_or_else(|errno| (-errno.0).into()));
        *libc::__errno_location() = errno;
    }
}
