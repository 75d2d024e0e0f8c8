/* SPDX-License-Identifier: MIT
 *
 * counter.c - the stateful service of services.py in C, written as the manual advises.
 */
#include <err.h>
#include <regfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int KEYS_COUNT = 1000;

static unsigned counts[KEYS_COUNT];

static void drop_lost_keys(struct regfast_tracker *tracker)
{
    struct regfast_moves *moves;
    if (regfast_tracker_next(tracker, &moves) != 1) {
        return;
    }
    for (int i = 0; i < KEYS_COUNT; i++) {
        char key[16];
        const int size = snprintf(key, sizeof(key), "%d", i);
        if (regfast_moves_lost(moves, key, (size_t)size) != nullptr) {
            counts[i] = 0;
        }
    }
    regfast_moves_free(moves);
}

static void serve(struct regfast_reader *reader, struct regfast_tracker *tracker, const char *id,
                  const char *key)
{
    struct regfast_ownership ownership;
    const int code = regfast_local_ownership(reader, id, key, strlen(key), &ownership);
    drop_lost_keys(tracker);
    if (code < 0 || ownership.owner.id[0] == '\0') {
        printf("error no owner\n");
    } else if (ownership.is_mine) {
        printf("count %u\n", ++counts[strtoul(key, nullptr, 10) % KEYS_COUNT]);
    } else {
        printf("owner %s\n", ownership.owner.id);
    }
    (void)fflush(stdout);
}

int main(int argc, char **argv)
{
    if (argc != 5) {
        errx(2, "usage: counter REGISTRIES ID ADDR TTL");
    }
    const struct regfast_options options = {.size = sizeof(options), .background = 1};
    const struct regfast_lease_options lease = {.size = sizeof(lease),
                                                .ttl_s = (uint32_t)strtoul(argv[4], nullptr, 10)};
    const struct regfast_register_options member = {.size = sizeof(member),
                                                    .registries = argv[1],
                                                    .group = "counters",
                                                    .id = argv[2],
                                                    .addr = argv[3],
                                                    .lease = &lease};
    char error[REGFAST_ERROR_SIZE];
    struct regfast_registration *registration;
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_reader *reader;
    struct regfast_tracker *tracker;
    if (regfast_register(&member, &registration, error, sizeof(error)) < 0 ||
        regfast_open(argv[1], &options, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, member.group, &watch, error, sizeof(error)) < 0 ||
        regfast_reader_new(watch, &reader, error, sizeof(error)) < 0 ||
        regfast_tracker_new(watch, member.id, &tracker, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    for (char key[16]; scanf("%15s", key) == 1;) {
        serve(reader, tracker, member.id, key);
    }
    regfast_tracker_free(tracker);
    regfast_reader_free(reader);
    regfast_close(client);
    regfast_registration_free(registration);
    return 0;
}
