/* SPDX-License-Identifier: MIT
 *
 * spread.c - looks up one key forty times. Once the key counts as hot, other members share it.
 *
 *   spread 10.0.0.1:9800,10.0.0.2:9800 web alice
 *
 * Shown in regfast_match_with(3).
 */
#include <regfast.h>
#include <stdio.h>
#include <string.h>

enum {
    REQUESTS_COUNT = 40,
    WAIT_MS = 5000,
};

static int run_lookups(struct regfast_reader *reader, const char *key)
{
    const struct regfast_match_options options = {.size = sizeof(options), .spread = 1};
    for (int i = 0; i < REQUESTS_COUNT; i++) {
        struct regfast_choice choice;
        int code = regfast_local_match_with(reader, key, strlen(key), &options, &choice);
        if (code < 0) {
            return code;
        }
        /* Your program would now send the request to choice.member.addr. */
        printf("%s %s\n", choice.member.id, choice.is_owner ? "owner" : "copy");
    }
    return 0;
}

int main(int argc, char **argv)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_reader *reader;
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    if (argc != 4) {
        fprintf(stderr, "usage: spread REGISTRIES GROUP KEY\n");
        return 2;
    }
    if (regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0) {
        fprintf(stderr, "spread: %s\n", error);
        return 1;
    }
    int code = regfast_watch(client, argv[2], &watch, error, sizeof(error));
    if (code == 0) {
        code = regfast_watch_wait(watch, 0, WAIT_MS, error, sizeof(error));
    }
    if (code < 0) {
        fprintf(stderr, "spread: %s\n", error);
        regfast_close(client); /* also closes the watch */
        return 1;
    }
    code = regfast_reader_new(watch, &reader, NULL, 0);
    if (code == 0) {
        code = run_lookups(reader, argv[3]);
        regfast_reader_free(reader);
    }
    if (code < 0) {
        fprintf(stderr, "spread: %s\n", regfast_strerror(code));
    }
    regfast_close(client);
    return code < 0;
}
