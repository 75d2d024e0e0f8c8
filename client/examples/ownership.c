/* SPDX-License-Identifier: MIT
 *
 * ownership.c - prints what a member loses and gains, and what that means for some keys:
 *
 *     ownership 10.0.0.1:9800,10.0.0.2:9800 web web-1 alice bob
 *
 * Shown in regfast_local_ownership(3).
 */
#include <err.h>
#include <poll.h>
#include <regfast.h>
#include <stdio.h>
#include <string.h>

static void print_moves(const char *what, const struct regfast_move *const *moves, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        printf("%s '%s': %.1f%%\n", what, moves[i]->id, 100 * moves[i]->share);
    }
}

static void print_key(struct regfast_reader *reader, const char *id,
                      const struct regfast_moves *moves, const char *key)
{
    struct regfast_ownership ownership;
    if (regfast_moves_lost(moves, key, strlen(key)) != NULL) {
        printf("%s: drop its state\n", key);
    }
    if (regfast_local_ownership(reader, id, key, strlen(key), &ownership) < 0) {
        errx(1, "a key is too long");
    }
    if (ownership.is_mine) { /* also while the registries are away */
        printf("%s: serve%s\n", key, ownership.is_current ? "" : ", by the last copy");
    } else {
        printf("%s: redirect to '%s'\n", key, ownership.owner.addr);
    }
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_reader *reader;
    struct regfast_tracker *tracker;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (argc < 4) {
        errx(2, "usage: ownership REGISTRIES GROUP ID [KEY...]");
    }
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, argv[2], &watch, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    int code = regfast_reader_new(watch, &reader, NULL, 0);
    if (code < 0) {
        errx(1, "%s", regfast_strerror(code));
    }
    code = regfast_tracker_new(watch, argv[3], &tracker, NULL, 0);
    while (code >= 0) {
        struct pollfd input = {.fd = regfast_tracker_fd(tracker), .events = POLLIN};
        struct regfast_moves *moves;
        poll(&input, 1, -1);
        code = regfast_tracker_next(tracker, &moves);
        if (code == 1) {
            print_moves("lost to", moves->lost, moves->lost_count);
            print_moves("gained from", moves->gained, moves->gained_count);
            for (int i = 4; i < argc; i++) {
                print_key(reader, argv[3], moves, argv[i]);
            }
            fflush(stdout);
            regfast_moves_free(moves);
        }
    }
    errx(1, "%s", regfast_strerror(code));
}
