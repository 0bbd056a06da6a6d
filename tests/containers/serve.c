// Listens on port 80, and runs the shell script in its argument with each connection as stdin and stdout.
#include <netinet/in.h>
#include <sys/wait.h>
#include <unistd.h>

int main(int count, char **arguments) {
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &on, sizeof on);
    if (count != 2 || bind(listener, (struct sockaddr *)&address, sizeof address) || listen(listener, 64)) return 1;
    for (;;) {
        int connection = accept(listener, 0, 0);
        if (fork() == 0) {
            dup2(connection, 0);
            dup2(connection, 1);
            return execl("/bin/sh", "sh", "-c", arguments[1], (char *)0);
        }
        close(connection);
        wait(0);
    }
}
