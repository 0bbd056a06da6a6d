// Connects to a host and port from a separate thread. This is the only program in the musl image.
#include <netdb.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

static void *reach(void *arguments) {
    char **words = arguments;
    struct addrinfo wanted = {.ai_family = AF_INET, .ai_socktype = SOCK_STREAM}, *found;
    sleep(1);
    if (getaddrinfo(words[1], words[2], &wanted, &found) != 0) exit(1);
    if (connect(socket(AF_INET, SOCK_STREAM, 0), found->ai_addr, found->ai_addrlen) != 0) exit(2);
    printf("user %u has reached %s\n", getuid(), words[1]);
    return NULL;
}

int main(int count, char **words) {
    pthread_t thread;
    return count != 3 || pthread_create(&thread, NULL, reach, words) || pthread_join(thread, NULL);
}
