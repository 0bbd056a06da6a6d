// Counters behind HTTP: `PUT /KEY/AMOUNT` adds to one, and `GET /KEY` reads it. The argument selects a mode:
//
//   threads   a thread for each connection
//   forks     a process for each connection
//   racy      like threads, but an update is a read and a write, with no system call between them
//   verifies  like threads, but the server aborts if its machine code has a breakpoint
//   watches   like verifies, but the server checks its code at each request
//   hesitates like threads, but such a breakpoint makes every response too slow
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#define NOT_INLINED __attribute__((noipa))
#define KEYS 65521

static const char *mode;
static atomic_long *counters;

// The compiler inlines this function, and keeps a copy that is never called.
__attribute__((always_inline)) inline long slot_of(const char *key) {
    long slot = 0;
    for (; *key; key++) {
        slot = (slot * 31 + *key) % KEYS;
    }
    return slot;
}
extern long slot_of(const char *key);

NOT_INLINED long load_counter(long slot) {
    return counters[slot];
}

NOT_INLINED void store_counter(long slot, long value) {
    counters[slot] = value;
}

NOT_INLINED void add_to_counter(long slot, long amount) {
    if (strcmp(mode, "racy") == 0) {
        store_counter(slot, load_counter(slot) + amount);
    } else {
        counters[slot] += amount;
    }
}

// Runs only after a restart.
NOT_INLINED void recover(void) {
    puts("recovered");
}

#define HAS_BREAKPOINT (*(volatile unsigned char *)store_counter == 0xcc)

NOT_INLINED void *serve(void *argument) {
    int connection = (int)(long)argument;
    char request[1024], key[32], body[32];
    for (ssize_t length; (length = read(connection, request, sizeof request - 1)) > 0;) {
        long amount;
        request[length] = 0;
        if (sscanf(request, "%*s /%31[^/ ]/%ld", key, &amount) == 2) {
            add_to_counter(slot_of(key), amount);
        }
        if (strcmp(mode, "watches") == 0 && HAS_BREAKPOINT) {
            abort();
        }
        if (strcmp(mode, "hesitates") == 0 && HAS_BREAKPOINT) {
            sleep(2);
        }
        int bytes = snprintf(body, sizeof body, "%ld", load_counter(slot_of(key)));
        dprintf(connection, "HTTP/1.1 200 OK\r\nConnection: keep-alive\r\nContent-Length: %d\r\n\r\n%s", bytes, body);
    }
    close(connection);
    return NULL;
}

int main(int count, char **arguments) {
    mode = arguments[count - 1];
    if (strcmp(mode, "verifies") == 0 && HAS_BREAKPOINT) {
        abort();
    }
    FILE *file = fopen("counters", "a+");
    if (fgetc(file) != EOF) {
        recover();
    }
    if (ftruncate(fileno(file), KEYS * sizeof *counters) != 0) {
        return 1;
    }
    counters = mmap(NULL, KEYS * sizeof *counters, PROT_READ | PROT_WRITE, MAP_SHARED, fileno(file), 0);
    int listener = socket(AF_INET, SOCK_STREAM, 0), yes = 1;
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof yes);
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 64) != 0) {
        return 1;
    }
    for (;;) {
        long connection = accept(listener, NULL, NULL);
        pthread_t thread;
        if (strcmp(mode, "forks") != 0) {
            pthread_create(&thread, NULL, serve, (void *)connection);
            pthread_detach(thread);
        } else if (fork() == 0) {
            serve((void *)connection);
            return 0;
        } else {
            close((int)connection);
        }
    }
}
