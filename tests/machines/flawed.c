// Registers behind HTTP, with a log: `PUT /KEY/VALUE` writes one, and `GET /KEY` reads it. Each argument plants a bug:
//
//   unsynced      the log is never synced
//   ignores-eio   a write is acknowledged although its fsync has failed
//   drops-last    the recovery forgets the last record
//   bad-index     the recovery fails if the number of records is a multiple of five
//   overflows     the server exits at the 40th write since its start
//   terse         the message of that exit has only single words between its numbers
//   curt          that message is "EOF"
//   wordy         that message is "EOF in the write buffer"
//   usage         no bug: a usage text follows every message
//   indented      no bug: each boot prints a banner, and every message has an indent and a time
//   no-zeros      each write adds an unsynced note, and the recovery fails at a zero among the notes
//   sized         a table grows with the log, and its length is never synced
//   revives       a write copies the value that it replaces to a file that the recovery applies last
//   two-files     the first boot creates two files, and a later one fails if it finds only one
//   tidy          SIGTERM empties the log
//   drafts        no bug: each boot creates and renames a file with a random name of lower-case letters
//   typo          the server exits at its first request
//   worse-each-boot  the second boot takes two seconds, and the third one never ends
#include <errno.h>
#include <fcntl.h>
#include <netinet/in.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/random.h>
#include <unistd.h>

#define NOT_INLINED __attribute__((noipa))
#define KEYS 4096

struct record {
    int key, value;
};

static char **flaws;
static int log_file, notes, table, values[KEYS];
static long records;

static bool has(const char *flaw) {
    char **next = flaws;
    while (*next && strcmp(*next, flaw) != 0) {
        next++;
    }
    return *next;
}

static void fail(const char *reason) {
    fprintf(stderr, "%s%s\n", has("indented") ? "    10:11:12 " : "", reason);
    if (has("usage")) {
        fprintf(stderr, "Usage: flawed [BUG...]\nOptions:\n  --quiet  print nothing\nSee flawed --help for more.\n");
    }
    exit(1);
}

NOT_INLINED void rebuild_index(void) {
    if (has("bad-index") && records > 0 && records % 5 == 0) {
        fprintf(stderr, "rebuilding %ld records\n", records);
        fail("the index is corrupt");
    }
}

NOT_INLINED void prepare_directory(void) {
    if (has("two-files")) {
        if (access("identity", F_OK) != access("members", F_OK)) {
            fail("the directory is incomplete");
        }
        close(open("identity", O_WRONLY | O_CREAT, 0600));
        close(open("members", O_WRONLY | O_CREAT, 0600));
    }
    char draft[] = "draft.??????";
    if (has("drafts") && getrandom(draft + 6, 6, 0) == 6) {
        for (char *letter = draft + 6; letter < draft + 12; letter++) {
            *letter = 'a' + (unsigned char)*letter % 26;
        }
        close(open(draft, O_WRONLY | O_CREAT, 0600));
        rename(draft, "settings");
    }
    if (has("worse-each-boot") && open("first", O_CREAT | O_EXCL, 0600) < 0) {
        sleep(open("second", O_CREAT | O_EXCL, 0600) < 0 ? 3600 : 2);
    }
}

NOT_INLINED void recover(void) {
    prepare_directory();
    log_file = open("log", O_RDWR | O_CREAT, 0600);
    if (log_file < 0 || fsync(open(".", O_RDONLY)) != 0) {
        fail(strerror(errno));
    }
    long count = lseek(log_file, 0, SEEK_END) / (long)sizeof(struct record) - has("drops-last");
    struct record record;
    for (; records < count && pread(log_file, &record, sizeof record, records * sizeof record) > 0; records++) {
        values[record.key % KEYS] = record.value;
    }
    if (has("no-zeros")) {
        notes = open("notes", O_RDWR | O_CREAT | O_APPEND, 0600);
        for (char letter; read(notes, &letter, 1) == 1;) {
            if (letter == 0) {
                fail("bad file format");
            }
        }
    }
    if (has("sized")) {
        table = open("table", O_RDWR | O_CREAT, 0600);
        if (fsync(open(".", O_RDONLY)) != 0 || lseek(table, 0, SEEK_END) < records) {
            fail("the table is too short");
        }
    }
    if (has("revives") && read(open("merged", O_RDONLY), &record, sizeof record) > 0) {
        values[record.key % KEYS] = record.value;
    }
    rebuild_index();
}

// A record whose fsync has failed is written again, because Linux does not retry that.
NOT_INLINED void store(struct record record) {
    static int writes;
    if (has("overflows") && ++writes == 40) {
        if (has("curt") || has("wordy")) {
            fail(has("curt") ? "EOF" : "EOF in the write buffer");
        }
        fail(has("terse") ? "expected 39, not 40" : "the write buffer is full");
    }
    if (has("no-zeros")) {
        dprintf(notes, "storing record %ld\n", records);
    }
    bool is_stored = false;
    while (!is_stored) {
        is_stored = pwrite(log_file, &record, sizeof record, records * sizeof record) == sizeof record &&
                    (has("unsynced") || fsync(log_file) == 0 || has("ignores-eio"));
    }
    records++;
    struct record old = {record.key, values[record.key % KEYS]};
    if (has("revives") && old.value != 0) {
        int merged = open("merged", O_WRONLY | O_CREAT, 0600);
        if (write(merged, &old, sizeof old) < 0 || close(merged) != 0) {
            fail(strerror(errno));
        }
    }
    if (has("sized") && ftruncate(table, records) != 0) {
        fail(strerror(errno));
    }
    values[record.key % KEYS] = record.value;
}

NOT_INLINED void serve(int connection) {
    char request[1024] = "", key[32] = "", body[16] = "";
    struct record record = {0, 0};
    if (read(connection, request, sizeof request - 1) <= 0) {
        return;
    }
    if (has("typo")) {
        fail("no such method");
    }
    int fields = sscanf(request, "%*s /%31[^/ ]/%d", key, &record.value);
    record.key = *key == 'k' ? atoi(key + 1) + 1 : 0;
    if (fields == 2) {
        store(record);
    } else if (values[record.key % KEYS] != 0) {
        sprintf(body, "%d", values[record.key % KEYS]);
    }
    dprintf(connection, "HTTP/1.0 %d -\r\n\r\n%s", fields == 2 || *body ? 200 : 404, body);
}

static void tidy_up(int signal) {
    _exit(signal != SIGTERM || ftruncate(log_file, 0) != 0);
}

int main(int count, char **arguments) {
    flaws = arguments + (count > 0);
    if (has("indented")) {
        fputs("==> starting\n", stderr);
    }
    recover();
    if (has("tidy")) {
        signal(SIGTERM, tidy_up);
    }
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(80)};
    int listener = socket(AF_INET, SOCK_STREAM, 0);
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &(int){1}, sizeof(int));
    if (bind(listener, (struct sockaddr *)&address, sizeof address) != 0 || listen(listener, 99) != 0) {
        fail("cannot listen");
    }
    for (;;) {
        int connection = accept(listener, NULL, NULL);
        serve(connection);
        close(connection);
    }
}
