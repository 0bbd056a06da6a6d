// The architecture-specific parts of the test programs.
#include <stdint.h>
#include <stdio.h>
#include <sys/syscall.h>
#include <time.h>

#if defined(__x86_64__)

#define spin_hint() __builtin_ia32_pause()

static inline long read_counter(void) { return __builtin_ia32_rdtsc(); }

static inline long fetch_and_add(volatile long *word, long amount) { return __sync_fetch_and_add(word, amount); }

// Saves and restores the flags register in one of three ways. Slow instructions make an interrupt likely to arrive
// in between. The stack pointer first skips the red zone.
#define SAVE_FLAGS(save, restore) \
    __asm__ volatile("lea -128(%%rsp), %%rsp;" save "; pause; pause; pause;" restore "; lea 128(%%rsp), %%rsp" : : : "rax", "cc")
static inline void save_and_restore_flags(int way) {
    if (way == 0) SAVE_FLAGS("pushfq", "popfq");
    if (way == 1) SAVE_FLAGS("pushfw", "popfw");
    if (way == 2)
        SAVE_FLAGS("mov %%ss, %%eax; push %%rax; lea 8(%%rsp), %%rax; push %%rax; pushfq;"
                   "mov %%cs, %%eax; push %%rax; lea 1f(%%rip), %%rax; push %%rax", "iretq; 1:");
}

// Returns 1 if a blocking syscall preserves the registers that the tracer changes.
static inline int keeps_registers_while_polling(void) {
    long result = SYS_poll, timeout = 5;
    __asm__ volatile("syscall" : "+a"(result), "+d"(timeout) : "D"(0), "S"(0) : "rcx", "r11", "memory");
    return timeout == 5;
}

// Prints hardware random numbers of each operand width. The constant contains the bytes of such an instruction.
static inline void print_random_numbers(void) {
    uint64_t wide, seed;
    uint16_t narrow;
    uint8_t is_ready;
    volatile uint32_t constant = 0xf0c70f;
    __asm__ volatile("rdrand %0; rdseed %%r9; mov %%r9, %1; rdrand %2; setc %3"
                     : "=&r"(wide), "=&r"(seed), "=&r"(narrow), "=&r"(is_ready) : : "r9", "cc");
    printf("%x %d %lx %lx %x\n", constant, is_ready, wide, seed, narrow);
}

#elif defined(__aarch64__)

#define spin_hint() __asm__ volatile("yield")

static inline long read_counter(void) {
    long counter, frequency;
    __asm__ volatile("mrs %0, cntvct_el0; mrs %1, cntfrq_el0" : "=r"(counter), "=r"(frequency));
    return counter * (3000000000 / frequency);
}

// Uses an exclusive load and store, even if the CPU has atomic instructions.
static inline long fetch_and_add(volatile long *word, long amount) {
    long old, sum, has_failed;
    __asm__ volatile("1: ldaxr %0, %3; add %1, %0, %4; stlxr %w2, %1, %3; cbnz %w2, 1b"
                     : "=&r"(old), "=&r"(sum), "=&r"(has_failed), "+Q"(*word) : "r"(amount));
    return old;
}

// There is only one way to save and restore the flags register.
static inline void save_and_restore_flags(int way) {
    long flags;
    __asm__ volatile("mrs %0, nzcv; yield; msr nzcv, %0" : "=r"(flags) : : "cc");
}

// Returns 1 if a blocking syscall preserves the registers that the tracer or ptrace changes.
static inline int keeps_registers_while_polling(void) {
    struct timespec time = {0, 5000000};
    const long no_signals = 0;
    register long x0 __asm__("x0") = 0, x1 __asm__("x1") = 0, x2 __asm__("x2") = (long)&time;
    register long x3 __asm__("x3") = (long)&no_signals, x4 __asm__("x4") = 8;
    register long x7 __asm__("x7") = 777, x8 __asm__("x8") = SYS_ppoll;
    __asm__ volatile("svc 0" : "+r"(x0), "+r"(x2), "+r"(x7), "+r"(x8) : "r"(x1), "r"(x3), "r"(x4) : "memory");
    return x0 == 0 && x2 == (long)&time && x7 == 777 && x8 == SYS_ppoll;
}

// Prints a signed address, which must not depend on a random key, and hardware random numbers from both sources.
static inline void print_random_numbers(void) {
    uint64_t plain, reseeded;
    int is_ready;
    register long x16 __asm__("x16") = 0, x17 __asm__("x17") = 0xf0c70f;
    __asm__ volatile("pacia1716" : "+r"(x17) : "r"(x16));
    long address = x17;
    __asm__ volatile("cmp xzr, xzr; mrs %0, s3_3_c2_c4_0; mrs %1, s3_3_c2_c4_1; cset %w2, ne"
                     : "=r"(plain), "=r"(reseeded), "=r"(is_ready) : : "cc");
    printf("%lx %d %lx %lx\n", address, is_ready, plain, reseeded);
}

#endif
