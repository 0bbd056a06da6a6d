//! The machine code in the [time page](crate::linux::time::page), and the vDSO patches that lead to it.

use std::arch::global_asm;

use super::registers::{LR, Registers};
use crate::linux::arch::VdsoFunction;
use crate::linux::time::page::{CLOCK_READ_NS, CODE, CODE_BYTES, STREAK_READS_MIN, STUB};
use crate::linux::tracing::memory::{Address, Memory};

/// The fixed address of the time page in every tracee. It exists even on kernels with 39-bit addresses, and lies between
/// the heaps of the JVM and of Go.
pub(crate) const ADDRESS: u64 = 0x30_0000_0000;

/// The offsets of the functions after `clock_gettime`.
const GETTIMEOFDAY: u64 = 0x180;
const GETRANDOM: u64 = 0x1c0;
/// The register that points to the stub's next syscall.
const LIST: usize = 19;

// The clock functions use neither the stack nor callee-saved registers.
global_asm!(
    ".globl squall_tracer_page_code",
    ".balign 4",
    "squall_tracer_page_code:", // clock_gettime(w0: clock, x1: time)
    "mov w2, w0",
    "mov x3, 1",
    "2: mov x9, {address}", // the shared part (x1: time, w2: clock, x3: nanoseconds per unit of the fraction)
    "mov x8, {sched_yield}",
    "mov x0, 0",
    "mov x10, sp", // the equivalent of `extend_streak`
    "eor x10, x10, x2",
    "ldr x11, [x9, 32]",
    "cmp x10, x11",
    "b.eq 3f",
    "stp x10, xzr, [x9, 32]",
    "mov x11, {streak_reads_min}",
    "str x11, [x9, 48]",
    "3: ldp x10, x11, [x9, 40]",
    "add x10, x10, 1",
    "str x10, [x9, 40]",
    "cmp x10, x11",
    "b.ne 4f",
    "svc 0",
    "4: ldxr x10, [x9]", // the equivalent of `read_ns`
    "add x10, x10, {read_ns}",
    "stxr w11, x10, [x9]",
    "cbnz w11, 4b",
    "ldr x11, [x9, 24]",
    "cmp x10, x11",
    "b.lo 5f",
    "svc 0",
    "5: ldr x11, [x9, 8]",
    "cbz w2, 6f", // realtime
    "cmp w2, 5", // realtime, coarse
    "b.eq 6f",
    "cmp w2, 11", // tai
    "b.eq 6f",
    "cmp w2, 2", // CPU time of the process
    "b.eq 7f",
    "cmp w2, 3", // CPU time of the thread
    "b.eq 7f",
    "tbnz w2, 31, 7f", // CPU time of another process
    "ldr x11, [x9, 16]",
    "6: add x10, x10, x11",
    "7: mov x11, 1000000000 & 0xffff",
    "movk x11, 1000000000 >> 16, lsl 16",
    "udiv x12, x10, x11",
    "msub x10, x12, x11, x10",
    "udiv x10, x10, x3",
    "stp x12, x10, [x1]",
    "ret",
    ".org squall_tracer_page_code + {gettimeofday}", // gettimeofday(x0: time, x1: time zone)
    "mov x1, x0",
    "mov w2, 0",
    "mov x3, 1000",
    "cbnz x1, 2b",
    "ret",
    ".org squall_tracer_page_code + {getrandom}", // getrandom fails, so that programs fall back to the system call
    "mov x0, -{enosys}",
    "ret",
    ".org squall_tracer_page_code + {stub}", // the stub (x19: list of syscalls)
    "8: ldp x8, x0, [x19]",
    "ldp x1, x2, [x19, 16]",
    "ldp x3, x4, [x19, 32]",
    "ldr x5, [x19, 48]",
    "svc 0",
    "str x0, [x19], 56",
    "b 8b",
    ".org squall_tracer_page_code + {bytes}",
    address = const ADDRESS,
    sched_yield = const libc::SYS_sched_yield,
    streak_reads_min = const STREAK_READS_MIN,
    read_ns = const CLOCK_READ_NS,
    enosys = const libc::ENOSYS,
    gettimeofday = const GETTIMEOFDAY,
    getrandom = const GETRANDOM,
    stub = const STUB - CODE,
    bytes = const CODE_BYTES,
);

/// Returns the offset and the bytes that redirect a vDSO function, or `None` if it needs no patch.
///
/// A function may be too short to hold a far jump, so its symbol is changed instead.
pub(crate) fn vdso_patch(function: &VdsoFunction, vdso: Address) -> Option<(u64, Vec<u8>)> {
    let offset = match function.name.as_str() {
        "__kernel_clock_gettime" => 0,
        "__kernel_gettimeofday" => GETTIMEOFDAY,
        "__kernel_getrandom" => GETRANDOM,
        _ => return None,
    };
    Some((function.symbol_offset, (CODE + offset).wrapping_sub(vdso.0).to_ne_bytes().into()))
}

/// Returns the caller's registers, for a thread that has yielded in a clock function.
pub(crate) fn clock_caller(registers: &Registers, _memory: Memory) -> Option<Registers> {
    Some(registers.at(registers.words[LR]))
}

/// Returns the registers with which the stub executes the syscalls at `list`.
pub(crate) fn entering_stub(mut registers: Registers, list: u64) -> Registers {
    registers.words[LIST] = list;
    registers.at(STUB).without_call()
}
