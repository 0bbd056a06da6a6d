//! The machine code in the [time page](crate::linux::time::page), and the vDSO patches that lead to it.

use std::arch::global_asm;

use libc::user_regs_struct;

use super::registers::Registers;
use crate::linux::arch::VdsoFunction;
use crate::linux::time::page::{CODE, CODE_BYTES, STREAK_READS_MIN, STUB};
use crate::linux::tracing::memory::{Address, Memory};

/// The fixed address of the time page in every tracee.
pub(crate) const ADDRESS: u64 = 0x2000_0000_0000;

// The three clock functions are at offsets 0, 0x100 and 0x180, and clobber no callee-saved registers.
global_asm!(
    ".globl squall_tracer_page_code",
    "squall_tracer_page_code:", // clock_gettime(edi: clock, rsi: time)
    "mov ecx, edi",
    "call 5f",
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "cmp rcx, [rax+24]",
    "jb 9f",
    "push rdi",
    "push rsi",
    "push rcx",
    "push rax",
    "mov eax, 24", // sched_yield
    "syscall",
    "pop rax",
    "pop rcx",
    "pop rsi",
    "pop rdi",
    "9:",
    "cmp edi, 0", // realtime
    "je 2f",
    "cmp edi, 5", // realtime, coarse
    "je 2f",
    "cmp edi, 11", // tai
    "je 2f",
    "cmp edi, 2", // CPU time of the process
    "je 4f",
    "cmp edi, 3", // CPU time of the thread
    "je 4f",
    "test edi, edi", // CPU time of another process
    "js 4f",
    "add rcx, [rax+16]",
    "jmp 4f",
    "2: add rcx, [rax+8]",
    "4: mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "mov [rsi], rax",
    "mov [rsi+8], rdx",
    "xor eax, eax",
    "ret",
    "5: movabs rax, 0x200000000000", // the equivalent of `extend_streak` (ecx: clock)
    "xor rcx, rsp",
    "cmp rcx, [rax+32]",
    "je 6f",
    "mov [rax+32], rcx",
    "mov qword ptr [rax+40], 0",
    "mov qword ptr [rax+48], {streak_reads_min}",
    "6: inc qword ptr [rax+40]",
    "mov rcx, [rax+40]",
    "cmp rcx, [rax+48]",
    "jne 8f",
    "mov eax, 24", // sched_yield
    "syscall",
    "8: ret",
    ".skip 0x100 - (. - squall_tracer_page_code)", // time(rdi: output pointer)
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "add rcx, [rax+8]",
    "mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "test rdi, rdi",
    "je 7f",
    "mov [rdi], rax",
    "7: ret",
    ".skip 0x180 - (. - squall_tracer_page_code)", // gettimeofday(rdi: time, rsi: time zone)
    "xor ecx, ecx",
    "call 5b",
    "movabs rax, 0x200000000000",
    "mov ecx, 200",
    "lock xadd [rax], rcx",
    "add rcx, 200",
    "add rcx, [rax+8]",
    "mov rax, rcx",
    "xor edx, edx",
    "mov ecx, 1000000000",
    "div rcx",
    "test rdi, rdi",
    "je 7f",
    "mov [rdi], rax",
    "mov rax, rdx",
    "xor edx, edx",
    "mov ecx, 1000",
    "div rcx",
    "mov [rdi+8], rax",
    "7: xor eax, eax",
    "ret",
    ".skip {stub} - (. - squall_tracer_page_code)", // the stub (rbx: list of syscalls)
    "2: mov rax, [rbx]",
    "mov rdi, [rbx+8]",
    "mov rsi, [rbx+16]",
    "mov rdx, [rbx+24]",
    "mov r10, [rbx+32]",
    "mov r8, [rbx+40]",
    "mov r9, [rbx+48]",
    "syscall",
    "mov [rbx], rax",
    "add rbx, 56",
    "jmp 2b",
    ".skip {bytes} - (. - squall_tracer_page_code)",
    stub = const STUB - CODE,
    bytes = const CODE_BYTES,
    streak_reads_min = const STREAK_READS_MIN,
);

/// Returns the offset and the bytes that redirect a vDSO function, or `None` if it needs no patch.
pub(crate) fn vdso_patch(function: &VdsoFunction, _vdso: Address) -> Option<(u64, Vec<u8>)> {
    let jump = |offset: u64| {
        let address = (CODE + offset).to_ne_bytes();
        [&[0x48, 0xb8], address.as_slice(), &[0xff, 0xe0]].concat() // mov rax, address; jmp rax
    };
    let code = match function.name.trim_start_matches("__vdso_") {
        "clock_gettime" => jump(0),
        "time" => jump(0x100),
        "gettimeofday" => jump(0x180),
        // Report CPU 0 and NUMA node 0: for rdi and rsi, "test; jz over; and dword [ptr], 0". Then "xor eax, eax; ret".
        "getcpu" => b"\x48\x85\xff\x74\x03\x83\x27\0\x48\x85\xf6\x74\x03\x83\x26\0\x31\xc0\xc3".into(),
        // Return `ENOSYS`, so that programs fall back to the system call.
        "getrandom" => vec![0x48, 0xc7, 0xc0, 0xda, 0xff, 0xff, 0xff, 0xc3], // mov rax, -38; ret
        _ => return None,
    };
    Some((function.code_offset, code))
}

/// Returns the caller's registers, for a thread that has yielded in a clock function.
pub(crate) fn clock_caller(registers: &Registers, memory: Memory) -> Option<Registers> {
    // The code has pushed four registers.
    let place = Address(registers.0.rsp).plus(32);
    let [rip] = memory.read_words(place).ok()?;
    Some(Registers(user_regs_struct { rip, rsp: place.plus(8).0, ..registers.0 }))
}

/// Returns the registers with which the stub executes the syscalls at `list`.
pub(crate) fn entering_stub(registers: Registers, list: u64) -> Registers {
    Registers(user_regs_struct { rip: STUB, rbx: list, ..registers.0 }).without_call()
}
