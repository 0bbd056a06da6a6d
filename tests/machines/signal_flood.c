/* A library to preload into Squall. Every thread that Squall creates then receives a signal about 5,000 times per
   second. The handler has no SA_RESTART, so each system call that a signal can interrupt fails with EINTR. */
#define _GNU_SOURCE
#include <dlfcn.h>
#include <pthread.h>
#include <signal.h>
#include <stdlib.h>
#include <time.h>
#include <unistd.h>

#define INTERVAL_NS 197000

struct start {
    void *(*routine)(void *);
    void *argument;
};

static void ignore(int signal) { (void)signal; }

__attribute__((constructor)) static void install_handler(void) {
    unsetenv("LD_PRELOAD");
    if (sigaction(SIGUSR2, &(struct sigaction){.sa_handler = ignore}, NULL) != 0) abort();
}

/* A timer also reaches a thread in the middle of a system call if the host has only one free CPU. */
static void *run_with_timer(void *allocated) {
    struct start start = *(struct start *)allocated;
    free(allocated);
    struct sigevent event = {.sigev_notify = SIGEV_THREAD_ID, .sigev_signo = SIGUSR2, ._sigev_un._tid = gettid()};
    struct itimerspec times = {.it_interval.tv_nsec = INTERVAL_NS, .it_value.tv_nsec = INTERVAL_NS};
    timer_t timer;
    if (timer_create(CLOCK_MONOTONIC, &event, &timer) != 0 || timer_settime(timer, 0, &times, NULL) != 0) abort();
    void *result = start.routine(start.argument);
    timer_delete(timer);
    return result;
}

int pthread_create(pthread_t *thread, const pthread_attr_t *attributes, void *(*routine)(void *), void *argument) {
    __typeof__(pthread_create) *create = dlsym(RTLD_NEXT, "pthread_create");
    struct start *start = malloc(sizeof *start);
    if (create == NULL || start == NULL) abort();
    *start = (struct start){routine, argument};
    return create(thread, attributes, run_with_timer, start);
}
