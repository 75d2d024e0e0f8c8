/* SPDX-License-Identifier: MIT
 *
 * host_process.c - programs that libregfast must not disturb, for test_host_process.py.
 *
 * usage: host_process SCENARIO REGISTRIES [KEYRING_FILE]
 */
#include <err.h>
#include <openssl/crypto.h>
#include <openssl/rand.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>
#include <sys/wait.h>
#include <unistd.h>

#include "client/c/regfast.h"

constexpr int TIMEOUT_MS = 50 * 1000;

static char error[REGFAST_ERROR_SIZE];
static struct regfast_registration *registration;

/* It also runs in an exit handler, which must not call exit. */
static void must(int code)
{
    if (code < 0) {
        warnx("%s: %s", regfast_strerror(code), error);
        _exit(1);
    }
}

static struct regfast_client *open_client(const char *registries, uint32_t timeout_ms)
{
    const struct regfast_options options = {.size = sizeof(options), .call_timeout_ms = timeout_ms};
    struct regfast_client *client;
    must(regfast_open(registries, &options, &client, error, sizeof(error)));
    return client;
}

static int time_out_repeatedly(const char *registries)
{
    must(setrlimit(RLIMIT_NOFILE, &(struct rlimit){32, 32}));
    struct regfast_client *client = open_client(registries, 5);
    for (int i = 0; i < 50; i++) {
        (void)regfast_ping(client, nullptr, error, sizeof(error));
    }
    must(dup(STDIN_FILENO));
    regfast_close(client);
    puts(error);
    return 0;
}

/* Forks at the end of the input. */
static int fork_in_lookup(const char *registries)
{
    struct regfast_client *client = open_client(registries, 200);
    (void)regfast_ping(client, nullptr, nullptr, 0);
    (void)getchar();
    if (fork() == 0) {
        while (regfast_ping(client, nullptr, nullptr, 0) < 0) {
        }
        _exit(0);
    }
    int status = 1;
    (void)wait(&status);
    regfast_close(client);
    return status != 0;
}

/* Without a keyring, it registers by lease. */
static void join(const char *registries, const char *keyring_file)
{
    const struct regfast_gossip_options gossip = {
        .size = sizeof(gossip), .bind = "127.0.0.1:0", .keyring_file = keyring_file};
    const struct regfast_lease_options lease = {.size = sizeof(lease)};
    const struct regfast_register_options options = {
        .size = sizeof(options),
        .id = "a",
        .group = "web",
        .addr = "10.0.0.1:80",
        .registries = registries,
        .gossip = keyring_file != nullptr ? &gossip : nullptr,
        .lease = keyring_file != nullptr ? nullptr : &lease};
    must(regfast_register(&options, &registration, error, sizeof(error)));
    must(regfast_registration_wait(registration, TIMEOUT_MS, error, sizeof(error)));
}

static void leave(void)
{
    must(regfast_leave(registration, TIMEOUT_MS, error, sizeof(error)));
    regfast_registration_free(registration);
}

/* An exit handler of OpenSSL would run before this program's. */
static int leave_at_exit(const char *registries, const char *keyring_file)
{
    unsigned char byte;
    if (atexit(leave) != 0 || RAND_bytes(&byte, 1) != 1) {
        return 1;
    }
    join(registries, keyring_file);
    return 0;
}

/* This also happens at exit, if the library was loaded after the first use of OpenSSL. */
static int leave_after_cleanup(const char *registries, const char *keyring_file)
{
    join(registries, keyring_file);
    OPENSSL_cleanup();
    const int code = regfast_leave(registration, 500, error, sizeof(error));
    regfast_registration_free(registration);
    _exit(code < 0 ? 0 : 1); /* no leak check: the objects of OpenSSL could not be freed */
}

int main(int argc, char **argv)
{
    const char *scenario = argc >= 3 ? argv[1] : "";
    if (strcmp(scenario, "time-out") == 0) {
        return time_out_repeatedly(argv[2]);
    }
    if (strcmp(scenario, "fork") == 0) {
        return fork_in_lookup(argv[2]);
    }
    if (strcmp(scenario, "exit") == 0) {
        return leave_at_exit(argv[2], argv[3]);
    }
    if (strcmp(scenario, "cleanup") == 0) {
        return leave_after_cleanup(argv[2], argv[3]);
    }
    errx(2, "usage: host_process time-out|fork|exit|cleanup REGISTRIES [KEYRING_FILE]");
}
