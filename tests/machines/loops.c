/* Loops that end natively, but make no system call. Prints each one's name and its number of iterations. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

#include "../../harness/tracer/tests/arch.h"

static long monotonic_ns(void) {
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000000 + now.tv_nsec;
}

static long syscall_ns(void) {
    struct timespec now;
    syscall(SYS_clock_gettime, CLOCK_THREAD_CPUTIME_ID, &now);
    return now.tv_sec * 1000000000 + now.tv_nsec;
}

static long wall_ns(void) {
    struct timeval now;
    gettimeofday(&now, NULL);
    return now.tv_sec * 1000000000 + now.tv_usec * 1000;
}


static void calibrate(const char *name, long (*clock)(void), long percent, long wanted) {
    for (long count = 10; count < 1 << 28; count = count * percent / 100) {
        long start = clock();
        for (volatile long done = 0; done < count; done++) {}
        if (clock() - start > wanted) return (void)printf("observed: %s %ld\n", name, count);
    }
    exit(1);
}

static pthread_mutex_t mutex = PTHREAD_MUTEX_INITIALIZER;
static pthread_spinlock_t spinlock;
static volatile long uses_mutex, reads_clock, is_stopped, step, iterations;

static void lock(void) { uses_mutex ? pthread_mutex_lock(&mutex) : pthread_spin_lock(&spinlock); }
static void unlock(void) { uses_mutex ? pthread_mutex_unlock(&mutex) : pthread_spin_unlock(&spinlock); }

/* Holds the lock almost all the time. */
static void *poll_flag(void *unused) {
    for (lock(); !is_stopped; lock()) {
        iterations += step;
        if (reads_clock) monotonic_ns();
        unlock();
    }
    unlock();
    return unused;
}

static void contend(const char *name, long with_mutex, long with_step) {
    pthread_t poller;
    uses_mutex = with_mutex, step = with_step, is_stopped = 0;
    pthread_create(&poller, NULL, poll_flag, NULL);
    usleep(1500);
    lock();
    is_stopped = 1;
    unlock();
    pthread_join(poller, NULL);
    printf("observed: %s %ld\n", name, iterations);
}

/* Waits with exponential backoff. Only the exponent is in a register while the clock is read. */
static __attribute__((noinline)) void back_off(long length_ns) {
    long deadline = monotonic_ns() + length_ns;
    for (int exponent = 0; monotonic_ns() <= deadline; exponent++) {
        if (exponent > 20) exit(1);
        for (unsigned done = 0; done >> exponent == 0; done++) spin_hint();
    }
}

static void *stop_later(void *unused) {
    usleep(20000);
    is_stopped = 1;
    return unused;
}

static void await_thread(long length_ns) {
    pthread_t other;
    is_stopped = 0;
    pthread_create(&other, NULL, stop_later, NULL);
    for (iterations = 0; !is_stopped; iterations++) {
        if (iterations * length_ns > 400000000) exit(1);
        back_off(length_ns);
    }
    pthread_join(other, NULL);
    printf("observed: backoff %ld\n", iterations);
}

int main(int argc, char **argv) {
    setlinebuf(stdout);
    if (strcmp(argv[1], "clocks") == 0) {
        calibrate("microsecond", monotonic_ns, 200, 1000);
        calibrate("tenfold", monotonic_ns, 1000, 20000000);
        calibrate("gettimeofday", wall_ns, 150, 1000000);
        calibrate("syscall", syscall_ns, 200, 1000000);
        calibrate("counter", read_counter, 300, 100000);
    } else if (strcmp(argv[1], "backoff") == 0) {
        await_thread(5000);
        await_thread(500000);
    } else {
        pthread_spin_init(&spinlock, 0);
        contend("mutex", 1, 0);
        contend("spinlock", 0, 0);
        contend("counting", 1, 1);
        reads_clock = 1;
        contend("clock", 1, 1);
    }
    pause();
}
