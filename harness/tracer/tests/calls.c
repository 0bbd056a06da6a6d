// Tests of Linux system call guarantees, shared by traced programs and the nodes of Rust systems.
// `calls` lists the cases, and `calls NAME` prints what one of them observes.
// The output of a case does not depend on the speed of the host.
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <mqueue.h>
#include <poll.h>
#include <pthread.h>
#include <sched.h>
#include <semaphore.h>
#include <signal.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/ptrace.h>
#include <sys/resource.h>
#include <sys/sem.h>
#include <sys/sendfile.h>
#include <sys/signalfd.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/timerfd.h>
#include <sys/uio.h>
#include <sys/wait.h>
#include <time.h>
#include <unistd.h>

#include "arch.h"

#define SHOW(call) show(#call, (errno = 0, (long)(call)))
#define MS 1000000

static int ends[2];
static char big[1 << 20], small[8];
static volatile long seen;
static const struct timespec SOON = {0, 5 * MS};

static void show(const char *call, long result) { printf("%s = %ld %s\n", call, result, result < 0 ? strerror(errno) : ""); }
static void nap(void) { nanosleep(&SOON, 0); }
static void note(int signal) { seen = signal; }
static void note_value(int signal, siginfo_t *about, void *context) { seen = about->si_code == SI_TIMER ? about->si_value.sival_int : -1; }
static void note_in_thread(union sigval value) { seen = value.sival_int; }
static void catch(int signal, int flags) { sigaction(signal, &(struct sigaction){.sa_handler = note, .sa_flags = flags}, 0); }
static void tick(void) { setitimer(ITIMER_REAL, &(struct itimerval){{0, 5000}, {0, 5000}}, 0); }
static void untick(void) { setitimer(ITIMER_REAL, &(struct itimerval){0}, 0); }
static void *send_late(void *unused) { nap(), nap(), nap(), write(ends[1], "x", 1); return 0; }
static void *drain(void *unused) { char piece[5000]; long sum = 0, count; while ((count = read(ends[0], piece, sizeof piece)) > 0) sum += count; return (void *)sum; }
static long join(pthread_t thread) { void *result; pthread_join(thread, &result); return (long)result; }
static int status_of(int child) { int status = -1; waitpid(child, &status, 0); return status; }
static sigset_t block(int signal) { sigset_t set; sigemptyset(&set), sigaddset(&set, signal), sigprocmask(SIG_BLOCK, &set, 0); return set; }
static struct timespec *soon_by_wall_clock(void) {
    static struct timespec time;
    clock_gettime(CLOCK_REALTIME, &time), time.tv_nsec += 5 * MS;
    time.tv_sec += time.tv_nsec / (1000 * MS), time.tv_nsec %= 1000 * MS;
    return &time;
}
static pthread_t start(void *(*function)(void *)) {
    sigset_t all, before; pthread_t thread;
    sigfillset(&all), pthread_sigmask(SIG_BLOCK, &all, &before);
    pthread_create(&thread, 0, function, 0), pthread_sigmask(SIG_SETMASK, &before, 0);
    return thread;
}

static void long_writes(void) {
    pthread_t reader = start(drain);
    struct iovec pieces[] = {{big, 300000}, {big, 0}, {big, 400000}};
    SHOW(write(ends[1], big, sizeof big));
    SHOW(writev(ends[1], pieces, 3));
    SHOW(sendmsg(ends[1], &(struct msghdr){.msg_iov = pieces, .msg_iovlen = 3}, 0));
    close(ends[1]), SHOW(join(reader));
}
static void long_output(void) { memset(big, 'x', sizeof big), fflush(stdout), write(1, big, sizeof big), SHOW(write(1, big, sizeof big)); }
static void splices(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600), other[2]; off_t at = 0;
    write(file, big, sizeof big), pipe(other), start(send_late);
    SHOW(splice(ends[0], 0, other[1], 0, 9, 0));
    pthread_t reader = start(drain);
    while (sendfile(ends[1], file, &at, sizeof big) > 0) {}
    close(ends[1]), SHOW(join(reader));
}
static void socket_timeouts(void) {
    SHOW(recv(ends[0], small, 1, MSG_DONTWAIT));
    setsockopt(ends[0], SOL_SOCKET, SO_RCVTIMEO, &(struct timeval){0, 5000}, sizeof(struct timeval));
    setsockopt(ends[0], SOL_SOCKET, SO_SNDTIMEO, &(struct timeval){0, 5000}, sizeof(struct timeval));
    SHOW(read(ends[0], small, 1));
    SHOW(write(ends[0], big, sizeof big) < sizeof big);
    SHOW(write(ends[0], big, sizeof big));
}
static void whole_reads(void) {
    struct iovec one = {small, 1};
    struct mmsghdr messages[2] = {{{.msg_iov = &one, .msg_iovlen = 1}}, {{.msg_iov = &one, .msg_iovlen = 1}}};
    write(ends[1], "x", 1), start(send_late), SHOW(recv(ends[0], small, 2, MSG_WAITALL));
    write(ends[1], "x", 1), start(send_late), SHOW(recvmmsg(ends[0], messages, 2, 0, 0));
}
static void polls(void) {
    struct pollfd entry = {ends[0], POLLIN, POLLIN};
    SHOW(poll(&entry, 1, 5)), SHOW(entry.revents);
    SHOW(poll(&(struct pollfd){77, POLLIN}, 1, -1));
    SHOW(keeps_registers_while_polling());
}
static void selects(void) {
    struct timeval rest = {0, 5000}; fd_set set;
    FD_ZERO(&set); FD_SET(ends[0], &set), SHOW(select(ends[0] + 1, &set, 0, 0, &rest)), SHOW(FD_ISSET(ends[0], &set)), SHOW(rest.tv_usec);
    FD_SET(ends[0], &set), rest.tv_sec = 1000, start(send_late), SHOW(select(ends[0] + 1, &set, 0, 0, &rest)), SHOW(rest.tv_sec / 100);
}
static void locks(void) {
    int file = open("lock", O_RDWR | O_CREAT, 0600); struct flock whole = {.l_type = F_WRLCK};
    if (!fork()) file = open("lock", O_RDWR), flock(file, LOCK_EX), fcntl(file, F_SETLK, &whole), write(ends[1], "x", 1), nap(), flock(file, LOCK_UN), nap(), _exit(0);
    read(ends[0], small, 1), SHOW(flock(file, LOCK_EX)), SHOW(fcntl(file, F_SETLKW, &whole));
}
static void fifos(void) {
    mkfifo("fifo", 0600);
    if (!fork()) nap(), write(open("fifo", O_WRONLY | O_CREAT | O_TRUNC, 0600), "abc", 3), _exit(0);
    int fifo = open("fifo", O_RDONLY);
    SHOW(read(fifo, small, 8)), SHOW(read(fifo, small, 8));
}
static void system_v(void) {
    int queue = msgget(IPC_PRIVATE, 0600), set = semget(IPC_PRIVATE, 1, 0600); long message[2] = {1, 7};
    SHOW(semtimedop(set, &(struct sembuf){0, -1}, 1, &SOON));
    if (!fork()) nap(), semop(set, &(struct sembuf){0, 1}, 1), nap(), msgsnd(queue, message, 8, 0), _exit(0);
    SHOW(semop(set, &(struct sembuf){0, -1}, 1)), SHOW(msgrcv(queue, message, 8, 0, 0));
    msgctl(queue, IPC_RMID, 0), semctl(set, 0, IPC_RMID);
}
static void shared_futex(void) {
    int file = memfd_create("shared", 0); ftruncate(file, 4096);
    sem_t *one = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0), *other = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    sem_init(one, 1, 0), SHOW(sem_timedwait(one, soon_by_wall_clock()));
    if (!fork()) nap(), nap(), nap(), sem_post(other), _exit(0);
    catch(SIGALRM, SA_RESTART), tick(), SHOW(sem_wait(one)), untick();
}
static pthread_mutex_t mutex;
static void *hold(void *unused) { pthread_mutex_lock(&mutex), write(ends[1], "x", 1), read(ends[1], small, 1), nap(), pthread_mutex_unlock(&mutex); return 0; }
static void inherited_priority(void) {
    pthread_mutexattr_t kind; pthread_mutexattr_init(&kind), pthread_mutexattr_setprotocol(&kind, PTHREAD_PRIO_INHERIT);
    pthread_mutex_init(&mutex, &kind), start(hold), read(ends[0], small, 1);
    SHOW(pthread_mutex_timedlock(&mutex, soon_by_wall_clock())), write(ends[0], "x", 1), SHOW(pthread_mutex_lock(&mutex));
}
static void interruptions(void) {
    struct timespec rest = {0};
    catch(SIGALRM, 0), tick();
    SHOW(read(ends[0], small, 1)), SHOW(poll(0, 0, -1)), SHOW(pause());
    SHOW(nanosleep(&(struct timespec){1000}, &rest)), SHOW((rest.tv_sec + 50) / 100);
    SHOW(write(ends[0], big, sizeof big) < sizeof big);
    catch(SIGALRM, SA_RESTART), start(send_late), SHOW(read(ends[0], small, 1)), untick();
}
// These calls are not trapped, so a signal finds the thread asleep in the kernel.
static void interrupted_sleeps(void) {
    int file = open("lock", O_RDWR | O_CREAT, 0600); struct flock whole = {.l_type = F_WRLCK};
    if (!fork()) fcntl(file, F_SETLK, &whole), write(ends[1], "x", 1), read(ends[1], small, 1), nap(), nap(), nap(), _exit(0);
    read(ends[0], small, 1), mkfifo("fifo", 0600), catch(SIGALRM, 0), tick();
    SHOW(fcntl(file, F_SETLKW, &whole)), SHOW(open("fifo", O_WRONLY | O_CREAT, 0600));
    catch(SIGALRM, SA_RESTART), SHOW(poll(0, 0, -1)), SHOW(epoll_wait(epoll_create1(0), &(struct epoll_event){0}, 1, -1));
    write(ends[0], "x", 1), SHOW(fcntl(file, F_SETLKW, &whole)), untick();
}
static void awaited_signals(void) {
    sigset_t set = block(SIGALRM), none; struct signalfd_siginfo about; struct epoll_event event = {EPOLLIN};
    int signals = signalfd(-1, &set, 0), polled = epoll_create1(0);
    SHOW(sigtimedwait(&set, 0, &SOON));
    tick(), SHOW(sigwaitinfo(&set, 0)), SHOW(read(signals, &about, sizeof about));
    epoll_ctl(polled, EPOLL_CTL_ADD, signals, &event), SHOW(epoll_wait(polled, &event, 1, -1));
    catch(SIGALRM, 0), sigemptyset(&none), SHOW(ppoll(0, 0, 0, &none)), SHOW(sigsuspend(&none)), untick();
}
static void *sleep_for_ever(void *unused) { for (;;) sleep(1000); }
static void kills(void) {
    for (int round = 0; round < 3; round++) {
        int child = fork();
        if (!child) setpgid(0, 0), start(sleep_for_ever), write(ends[1], "x", 1), round == 2 ? kill(0, SIGKILL) : pause();
        read(ends[0], small, 1), kill(-child, round ? SIGKILL : SIGTERM), SHOW(status_of(child));
    }
    SHOW(wait(0));
}
static void *replace(void *unused) { nap(), execl("/bin/sh", "sh", "-c", "exit 7", (char *)0); return 0; }
static void executions(void) {
    for (int round = 0; round < 2; round++) {
        int child = fork();
        if (!child) start(sleep_for_ever), start(round ? replace : sleep_for_ever), (round ? sleep_for_ever : replace)(0);
        SHOW(status_of(child));
    }
}
static void posix_timers(void) {
    timer_t timer; struct itimerspec rest;
    sigaction(SIGRTMIN, &(struct sigaction){.sa_sigaction = note_value, .sa_flags = SA_SIGINFO}, 0);
    timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN, .sigev_value = {42}}, &timer);
    timer_settime(timer, 0, &(struct itimerspec){.it_value = {1000}}, 0), timer_settime(timer, 0, &(struct itimerspec){.it_value = SOON}, &rest);
    while (!seen) nap();
    SHOW((rest.it_value.tv_sec + 50) / 100), SHOW(seen), SHOW(timer_delete(timer)), seen = 0;
    timer_create(CLOCK_REALTIME, &(struct sigevent){.sigev_notify = SIGEV_THREAD, .sigev_notify_function = note_in_thread, .sigev_value = {43}}, &timer);
    timer_settime(timer, TIMER_ABSTIME, &(struct itimerspec){.it_value = *soon_by_wall_clock()}, 0);
    while (!seen) nap();
    SHOW(seen), alarm(1000), SHOW((alarm(0) + 50) / 100);
}
static void timer_descriptors(void) {
    int timer = timerfd_create(CLOCK_MONOTONIC, 0), polled = epoll_create1(0); uint64_t count; struct epoll_event event = {EPOLLIN};
    timerfd_settime(timer, 0, &(struct itimerspec){{0, MS}, {0, MS}}, 0), nap(), nap();
    SHOW(read(timer, &count, 8)), SHOW(count >= 9);
    epoll_ctl(polled, EPOLL_CTL_ADD, timer, &event), close(timer), SHOW(epoll_wait(polled, &event, 1, 5));
}
static void asynchronous_io(void) {
    aio_context_t context = 0; struct io_event event;
    struct iocb request = {.aio_lio_opcode = IOCB_CMD_PWRITE, .aio_fildes = open("file", O_RDWR | O_CREAT, 0600), .aio_buf = (long)big, .aio_nbytes = 4096}, *requests = &request;
    syscall(SYS_io_setup, 4, &context), SHOW(syscall(SYS_io_getevents, context, 1, 1, &event, &SOON));
    for (int round = 0; round < 2; round++) {
        SHOW(syscall(SYS_io_submit, context, 1, &requests)), SHOW(syscall(SYS_io_getevents, context, 1, 1, &event, 0)), SHOW(event.res);
        request = (struct iocb){.aio_lio_opcode = IOCB_CMD_FDSYNC, .aio_fildes = request.aio_fildes};
    }
}
static long open_by(const char *path, uint64_t flags, uint64_t resolve) {
    uint64_t how[] = {flags, flags & O_CREAT ? 0600 : 0, resolve};
    return syscall(437, AT_FDCWD, path, how, sizeof how);
}
static void restricted_paths(void) {
    const uint64_t BENEATH = 8, IN_ROOT = 16;
    SHOW(open_by("/new", O_WRONLY | O_CREAT, BENEATH)), SHOW(write(open_by("/new", O_WRONLY | O_CREAT, IN_ROOT), "abc", 3));
    SHOW(read(open_by("new", O_RDONLY, BENEATH), small, 8)), mkfifo("fifo", 0600);
    if (!fork()) nap(), write(open_by("/fifo", O_WRONLY, IN_ROOT), "ab", 2), _exit(0);
    SHOW(read(open_by("fifo", O_RDONLY, BENEATH), small, 8));
}
static void *set_late(void *unused) { nap(), seen = 1; return 0; }
static void busy_waiting(void) {
    start(set_late);
    while (!seen) sched_yield();
    fcntl(ends[0], F_SETFL, O_NONBLOCK), start(send_late);
    while (read(ends[0], small, 1) < 0) {}
    SHOW(seen);
}
static void closing_all(void) {
    int high = dup2(1, 1000);
    SHOW(syscall(436, ends[0], ~0U, 0)), SHOW(fcntl(ends[1], F_GETFD)), SHOW(fcntl(high, F_GETFD));
    execlp("date", "date", "+runs", NULL);
}
static void bad_addresses(void) {
    void *bad = (void *)8, *last = (void *)-8;
    int word = 0, timer, random = open("/dev/urandom", O_RDONLY), file = open("file", O_RDWR | O_CREAT, 0600);
    struct itimerspec setting = {0};
    sigset_t set = block(SIGALRM);
    SHOW(syscall(SYS_clock_gettime, CLOCK_MONOTONIC, bad));
    SHOW(syscall(SYS_gettimeofday, bad, 0));
    SHOW(syscall(SYS_gettimeofday, 0, 0));
#ifdef SYS_time
    SHOW(syscall(SYS_time, bad));
#endif
    SHOW(syscall(SYS_nanosleep, bad, 0));
    SHOW(syscall(SYS_futex, bad, FUTEX_WAIT_PRIVATE, 0, &SOON));
    SHOW(syscall(SYS_futex, &word, FUTEX_WAIT_PRIVATE, 0, bad));
    SHOW(syscall(SYS_futex, bad, FUTEX_CMP_REQUEUE_PRIVATE, 1, 1, &word, 0));
    SHOW(syscall(SYS_futex, &word, FUTEX_WAKE_OP_PRIVATE, 1, 1, bad, 0));
    SHOW(syscall(SYS_getrandom, bad, 8, 0));
    SHOW(read(random, bad, 8));
    SHOW(read(open("/proc/uptime", O_RDONLY), bad, 8));
    SHOW(writev(file, bad, 1));
    SHOW(open(bad, O_WRONLY | O_CREAT, 0600));
    SHOW(rename("file", bad));
    SHOW(poll(bad, 1, 5));
    SHOW(select(1, bad, 0, 0, &(struct timeval){0, 5000}));
    SHOW(syscall(SYS_ppoll, 0, 0, bad, 0, 8));
    SHOW(syscall(SYS_rt_sigtimedwait, &set, 0, bad, 8));
    SHOW(syscall(SYS_setitimer, ITIMER_REAL, last, 0));
    SHOW(syscall(SYS_getitimer, ITIMER_REAL, bad));
    SHOW(syscall(SYS_timer_create, CLOCK_MONOTONIC, bad, &timer));
    SHOW(syscall(SYS_timer_create, CLOCK_MONOTONIC, 0, &timer));
    SHOW(syscall(SYS_timer_settime, timer, 0, &setting, last));
    SHOW(syscall(SYS_io_submit, 0, 2, last));
    SHOW(syscall(SYS_getrusage, RUSAGE_SELF, bad));
    SHOW(syscall(SYS_sysinfo, bad));
    SHOW(syscall(SYS_getcpu, bad, 0, 0));
}

static long size_of(int file) { struct stat status; return fstat(file, &status) ? -1 : status.st_size; }
static void files(void) {
    int file = open("file", O_RDWR | O_CREAT | O_EXCL, 0600), appending = open("file", O_WRONLY | O_APPEND);
    SHOW(pwrite(file, "end", 3, 5000)), SHOW(write(file, "start", 5)), SHOW(write(appending, "!", 1)), SHOW(size_of(file));
    SHOW(lseek(dup(file), 0, SEEK_CUR)), SHOW(lseek(file, -9, SEEK_CUR)), SHOW(read(appending, small, 1));
    SHOW(ftruncate(file, 2)), SHOW(fallocate(file, 0, 0, 9000)), SHOW(pread(file, small, 8, 0)), SHOW(small[1] + small[2]);
    SHOW(fsync(file)), SHOW(fdatasync(appending)), SHOW(fsync(open(".", O_RDONLY))), SHOW(fsync(ends[0]));
    SHOW(mkdir("folder", 0700)), SHOW(link("file", "folder/twin")), SHOW(rmdir("folder")), SHOW(rename("file", "folder"));
    SHOW(close(creat("other", 0600))), SHOW(renameat2(AT_FDCWD, "other", AT_FDCWD, "file", RENAME_NOREPLACE));
    SHOW(rename("other", "file")), SHOW(unlink("folder/twin")), SHOW(size_of(file)), SHOW(size_of(open("file", O_RDONLY)));
}
static void mappings(void) {
    int file = open("file", O_RDWR | O_CREAT, 0600); ftruncate(file, 3 * 4096);
    char *map = mmap(0, 4096, PROT_READ, MAP_SHARED, file, 0), *copy = mmap(0, 4096, PROT_READ | PROT_WRITE, MAP_PRIVATE, file, 0);
    SHOW(pwrite(file, "a", 1, 0)), SHOW(map[0]), SHOW(mprotect(map, 4096, PROT_READ | PROT_WRITE));
    map[1] = 'b', copy[2] = 'c', SHOW(pread(file, small, 3, 0)), SHOW(small[1]), SHOW(small[2]);
    map = mremap(map, 4096, 3 * 4096, MREMAP_MAYMOVE), map[8192] = 'd';
    SHOW(msync(map + 8192, 1, MS_SYNC)), SHOW(msync(map + 1, 1, MS_SYNC)), SHOW(munmap(map, 3 * 4096));
    SHOW(pread(file, small, 1, 8192)), SHOW(small[0]);
    SHOW(mmap(0, 4096, PROT_WRITE, MAP_SHARED, open("file", O_RDONLY), 0));
}

static pthread_mutex_t free_lock = PTHREAD_MUTEX_INITIALIZER;
static void *rise(void *late) { return late && nanosleep(&SOON, 0), seen++, NULL; }

// Waits for other threads in spin loops that change no state.
static void idle_loops(void) {
    pthread_t thread;
    pthread_create(&thread, 0, rise, 0);
    while (seen < 1) spin_hint();
    SHOW(pthread_join(thread, 0));
    pthread_create(&thread, 0, rise, "late");
    while (seen < 2) pthread_mutex_lock(&free_lock), pthread_mutex_unlock(&free_lock);
    SHOW(pthread_join(thread, 0));
    pthread_create(&thread, 0, rise, "late");
    while (fetch_and_add(&seen, 0) < 3) {}
    SHOW(pthread_join(thread, 0));
}

// Waits twice in a spin loop that counts its iterations.
static void counting_loops(void) {
    for (int nth = 1; nth <= 2; nth++) {
        pthread_t thread;
        long rounds = 0;
        pthread_create(&thread, 0, rise, "late");
        while (seen < nth) rounds++;
        printf("%ld\n", rounds);
    }
}

// Computes for long enough to be checked for a spin loop, while another thread exists.
static void flag_loops(int way) {
    pthread_t thread;
    for (int burst = 0; burst < 5; burst++) {
        pthread_create(&thread, 0, rise, "late");
        for (long round = 0; round < 500000; round++) save_and_restore_flags(way);
        pthread_join(thread, 0);
    }
}

#define CASE(name) {#name, name}
static const struct { const char *name; void (*run)(void); } CASES[] = {
    CASE(long_writes), CASE(long_output), CASE(splices), CASE(socket_timeouts), CASE(whole_reads), CASE(polls), CASE(selects), CASE(locks), CASE(fifos),
    CASE(system_v), CASE(shared_futex), CASE(inherited_priority), CASE(interruptions), CASE(awaited_signals), CASE(kills),
    CASE(executions), CASE(posix_timers), CASE(timer_descriptors), CASE(asynchronous_io), CASE(busy_waiting), CASE(restricted_paths),
    CASE(closing_all), CASE(bad_addresses), CASE(idle_loops), CASE(files), CASE(mappings), CASE(interrupted_sleeps),
};

int main(int count, char **words) {
    setvbuf(stdout, 0, _IOLBF, 0), socketpair(AF_UNIX, SOCK_STREAM, 0, ends);
    if (count > 1 && !strcmp(words[1], "ptrace")) return ptrace(PTRACE_TRACEME, 0, 0, 0);
    if (count > 1 && !strcmp(words[1], "stop")) return raise(SIGSTOP);
    if (count > 1 && !strcmp(words[1], "counting")) return counting_loops(), 0;
    if (count > 2 && !strcmp(words[1], "flags")) return flag_loops(atoi(words[2])), 0;
    if (count > 1 && !strcmp(words[1], "random")) return print_random_numbers(), 0;
    for (size_t index = 0; index < sizeof CASES / sizeof *CASES; index++) {
        if (count == 1) puts(CASES[index].name);
        else if (!strcmp(words[1], CASES[index].name)) CASES[index].run();
    }
    return 0;
}
