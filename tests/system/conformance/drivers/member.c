/* SPDX-License-Identifier: MIT
 *
 * member.c - the member program of docs/internals/conformance.md. C has no map, so this member has
 * no entries and no server. client/examples/counter.c is the member that hands over.
 */
#include <err.h>
#include <errno.h>
#include <regfast.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

constexpr int DRAIN_MS = 100;
constexpr int LEAVE_TIMEOUT_MS = 12000;
constexpr int LINE_SIZE = 4096;

static struct regfast_register_options options = {.size = sizeof(options)};
static struct regfast_registration *member;

static int pack(void *, const struct regfast_keys *, struct regfast_message *)
{
    return 0;
}

static int install(void *, const void *, size_t, const void *, size_t)
{
    return -ENOTSUP;
}

static void drop(void *, const struct regfast_keys *)
{
}

static void ignore_loss(void *, const struct regfast_keys *, const char *)
{
}

static void fail_to_send(void *, struct regfast_message *message)
{
    strcpy(message->reply, "this member has no transport");
}

static const char *next_word(char **rest)
{
    const char *word = strsep(rest, " \n");
    return word != nullptr ? word : "";
}

static int join(char *words)
{
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    struct regfast_exclusive_options exclusive = {
        .size = sizeof(exclusive), .install = install, .drop = drop, .send = fail_to_send};
    struct regfast_register_options own = options;
    own.lease = &lease;
    own.exclusive = &exclusive;
    own.id = next_word(&words);
    own.addr = next_word(&words);
    own.handover_timeout_ms = 1000 * (uint32_t)strtoul(next_word(&words), nullptr, 10);
    exclusive.secret = next_word(&words);
    exclusive.second_secret = next_word(&words);
    const char *parts = next_word(&words);
    exclusive.pack = strstr(parts, "map") != nullptr ? pack : nullptr;
    exclusive.reset = strstr(parts, "reset") != nullptr ? ignore_loss : nullptr;
    exclusive.conflict = strstr(parts, "conflict") != nullptr ? ignore_loss : nullptr;
    return regfast_register(&own, &member, nullptr, 0);
}

static int run(char *words)
{
    const char *command = next_word(&words);
    if (strcmp(command, "join") == 0) {
        return join(words);
    }
    if (strcmp(command, "ready") == 0) {
        return regfast_exclusive_ready(member, nullptr, 0);
    }
    if (strcmp(command, "leave") == 0) {
        return regfast_drain_and_leave(member, DRAIN_MS, LEAVE_TIMEOUT_MS, nullptr, 0);
    }
    if (strcmp(command, "leave-now") == 0) {
        return regfast_leave(member, LEAVE_TIMEOUT_MS, nullptr, 0);
    }
    return -ENOTSUP;
}

static const char *reply_of(int code)
{
    switch (code) {
    case 0:
        return "";
    case -EINVAL:
        return "error invalid";
    case REGFAST_ESTATELOST:
        return "error state_lost";
    default:
        return regfast_strerror(code);
    }
}

int main(int argc, char **argv)
{
    if (argc != 3) {
        errx(2, "usage: conformance_member REGISTRIES GROUP");
    }
    options.registries = argv[1];
    options.group = argv[2];
    const struct regfast_options background = {.size = sizeof(background), .background = 1};
    char error[REGFAST_ERROR_SIZE];
    struct regfast_client *client;
    if (regfast_open(options.registries, &background, &client, error, sizeof(error)) < 0 ||
        regfast_watch(client, options.group, &options.handover_watch, error, sizeof(error)) < 0) {
        errx(1, "%s", error);
    }
    char line[LINE_SIZE];
    while (fgets(line, sizeof(line), stdin) != nullptr) {
        puts(reply_of(run(line)));
        (void)fflush(stdout);
    }
    regfast_registration_free(member);
    regfast_close(client);
    return 0;
}
