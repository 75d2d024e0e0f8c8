/* SPDX-License-Identifier: MIT
 *
 * register.c - regfast register: a member for as long as this process runs.
 */
#include <errno.h>
#include <signal.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "core/program/lines.h"
#include "tools/regfast/program.h"

enum {
    LOOK_MS = 100,       /* how late the join is seen */
    PATIENCE_LOOKS = 20, /* then it says why there is no join yet; again after 10 times as many */
    /* Serf gives its two announcements 5 s each to spread at the most, and the end 1 s. */
    LEAVE_TIMEOUT_MS = 12 * 1000,
    PRINT_PATIENCE_MS = 500,
};

/* This thread must see signals, so it does not wait for the reader of what it prints. */
struct output {
    struct rf_lines *out;
    struct rf_lines *err;
};

static int check_required(const struct cli_options *options)
{
    const struct {
        const char *name;
        const char *value;
    } required[] = {{"group", options->registration.group},
                    {"id", options->registration.id},
                    {"addr", options->registration.addr},
                    {"registries", options->registration.registries}};
    for (size_t i = 0; i < sizeof(required) / sizeof(required[0]); i++) {
        if (required[i].value == NULL) {
            return rf_cli_fail(-EINVAL, "register: -%s is missing; see regfast register --help",
                               required[i].name);
        }
    }
    return CLI_OK;
}

static void print_joined(struct rf_lines *out, const struct regfast_registration *registration,
                         const struct cli_options *options)
{
    const char *addr = regfast_registration_addr(registration);
    char *text = NULL;
    if (options->json) {
        json_t *document =
            json_pack("{s:b, s:o, s:o, s:o}", "joined", 1, "group",
                      rf_cli_json_name(options->registration.group), "id",
                      rf_cli_json_name(options->registration.id), "addr", rf_cli_json_name(addr));
        text = json_dumps(document, CLI_JSON_FLAGS);
        json_decref(document);
    } else if (asprintf(&text, "joined group '%s' as '%s' for %s", options->registration.group,
                        options->registration.id, addr) < 0) {
        text = NULL;
    }
    rf_lines_put(out, text == NULL ? "joined" : text); /* out of memory */
    free(text);
}

/*
 * Says when it has joined, and why it has not when that takes long, until a signal comes. A member
 * whose id another one gets waits for the id, and joins again.
 */
static int stay(const struct output *output, struct regfast_registration *registration,
                const struct cli_options *options, const sigset_t *signals)
{
    const struct timespec step = {.tv_nsec = LOOK_MS * 1000000L};
    bool has_joined = false;
    uint64_t patience = PATIENCE_LOOKS;
    for (uint64_t looks = 0;; looks++) {
        char error[REGFAST_ERROR_SIZE];
        int code = regfast_registration_wait(registration, 0, error, sizeof(error));
        if (code < 0 && code != -ETIMEDOUT && code != -EEXIST) {
            (void)sigprocmask(SIG_UNBLOCK, signals, NULL); /* printing may wait */
            return rf_cli_fail(code, "register '%s': %s", options->registration.id, error);
        }
        if (code == -EEXIST && has_joined) {
            has_joined = false;
            looks = 0;
            patience = PATIENCE_LOOKS;
        }
        if (code == 0 && !has_joined) {
            has_joined = true;
            print_joined(output->out, registration, options);
        } else if (code < 0 && !has_joined && looks == patience) {
            patience *= 10;
            char text[REGFAST_ERROR_SIZE + 512]; /* an id has 128 bytes at most */
            (void)snprintf(text, sizeof(text), "regfast: register '%s': %s; still trying",
                           options->registration.id, error);
            rf_lines_put(output->err, text);
        }
        if (sigtimedwait(signals, NULL, &step) > 0) {
            return CLI_OK;
        }
    }
}

int rf_cli_register(const struct cli_options *options)
{
    int status = check_required(options);
    if (status != CLI_OK) {
        return status;
    }
    /* Before the library starts its thread, which inherits it. */
    sigset_t signals;
    (void)sigemptyset(&signals); /* cannot fail, as those that follow */
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);

    struct output output;
    struct rf_error err = {0};
    int code = rf_lines_start(STDOUT_FILENO, &output.out, &err);
    if (code == 0) {
        code = rf_lines_start(STDERR_FILENO, &output.err, &err);
    }
    if (code < 0) {
        return rf_cli_fail(code, "%s", err.text);
    }
    char error[REGFAST_ERROR_SIZE];
    struct regfast_registration *registration;
    code = regfast_register(&options->registration, &registration, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail(code, "%s", error);
    }
    status = stay(&output, registration, options, &signals);
    /* timeout(1) signals the program and then its process group: that is one request, not two. */
    const struct timespec moment = {.tv_nsec = 50 * 1000000L};
    (void)sigtimedwait(&signals, NULL, &moment);
    (void)sigprocmask(SIG_UNBLOCK, &signals, NULL); /* a second one ends us at once */
    code = status == CLI_OK && options->drain_ms > 0
               ? regfast_drain(registration, options->drain_ms, LEAVE_TIMEOUT_MS)
               : regfast_leave(registration, LEAVE_TIMEOUT_MS);
    regfast_registration_free(registration);
    (void)rf_lines_flush(output.out, PRINT_PATIENCE_MS); /* what nobody reads is lost */
    (void)rf_lines_flush(output.err, PRINT_PATIENCE_MS);
    if (code < 0) {
        (void)rf_cli_fail(code, "left, but not everybody may know: %s",
                          code == -EHOSTUNREACH ? "no other member answers"
                                                : regfast_strerror(code));
        return CLI_FAILED; /* whatever the code: nobody was asked */
    }
    return status;
}
