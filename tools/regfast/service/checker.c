/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/checker.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"

#define SHELL "/bin/sh"

/* "ftp://..." and "tcp:8081" should be usage errors, not commands that fail every second. */
static bool is_command(const char *text)
{
    const size_t word_size = strspn(text, "abcdefghijklmnopqrstuvwxyz0123456789.");
    static const char *const kinds[] = {"tcp", "http", "https", "grpc", "grpcs"};
    for (size_t i = 0; i < RF_COUNTOF(kinds); i++) {
        if (strcmp(text, kinds[i]) == 0) {
            return false;
        }
    }
    return text[word_size] != ':';
}

static int init_network(struct cli_checker *checker, const struct cli_options *options,
                        const struct rf_host_port *service, struct rf_error *err)
{
    struct rf_check_target target;
    struct cli_port port;
    int code = rf_check_target_parse(options->check, service, &target, err);
    if (code < 0) {
        return code;
    }
    code = target.kind == RF_CHECK_TCP ? 0 : rf_curl_load(err);
    if (code == 0) {
        code = rf_cli_port_find(&target.address, options->registration.registries, &port, err);
    }
    if (code < 0) {
        return rf_error_prefix(err, code, "check %s", RF_QUOTED(options->check));
    }
    if (rf_cli_port_decides_host(&target.address, options->registration.addr)) {
        rf_cli_port_limit_loopback(&port, options->registration.registries);
        checker->candidates = port;
    }
    rf_check_init(&checker->network, &target, &checker->settings);
    rf_check_set_addresses(&checker->network, port.addresses, port.count);
    checker->kind = CLI_CHECK_NETWORK;
    return 0;
}

int rf_cli_checker_init(struct cli_checker *checker, const struct cli_options *options,
                        const struct rf_host_port *service, struct rf_error *err)
{
    if (strcmp(options->check, "none") == 0) {
        *checker = (struct cli_checker){.health.has_passed = true, .deadline_ns = UINT64_MAX};
        return 0;
    }
    *checker = (struct cli_checker){.settings = options->check_settings};
    if (!is_command(options->check)) {
        return init_network(checker, options, service, err);
    }
    if (access(SHELL, X_OK) < 0) {
        return rf_error_set(err, -EINVAL, "check %s: a command needs %s; use tcp or a URL here",
                            RF_QUOTED(options->check), SHELL);
    }
    checker->kind = CLI_CHECK_COMMAND;
    checker->command = options->check;
    return 0;
}

void rf_cli_checker_follow(struct cli_checker *checker, const char *addr)
{
    struct rf_address addresses[1 + RF_CHECK_ADDRESSES_MAX];
    struct rf_host_port advertised;
    if (checker->network.phase != RF_CHECK_IDLE ||
        rf_host_port_parse(addr, 0, &advertised, nullptr) < 0 || rf_host_is_any(advertised.host) ||
        rf_host_port_resolve(&advertised, addresses, 1, nullptr) < 0) {
        return;
    }
    size_t count = 1;
    for (size_t i = 0; checker->health.is_failing && i < checker->candidates.count; i++) {
        addresses[count] = checker->candidates.addresses[i];
        count += !rf_address_equal(&addresses[count], &addresses[0]);
    }
    rf_check_set_addresses(&checker->network, addresses, count);
}

void rf_cli_checker_stop(struct cli_checker *checker)
{
    rf_check_fini(&checker->network);
    rf_cli_process_tree_abandon(&checker->tree);
    checker->kind = CLI_CHECK_NONE;
    checker->deadline_ns = UINT64_MAX;
}

struct pollfd rf_cli_checker_pollfd(const struct cli_checker *checker)
{
    return checker->kind == CLI_CHECK_NETWORK ? rf_check_pollfd(&checker->network)
                                              : rf_cli_process_tree_pollfd(&checker->tree);
}

static_assert((int)CLI_EXIT_TEXT_SIZE <= (int)RF_CHECK_REASON_SIZE, "an exit text fits a reason");

/* Records the result, and kills any remaining processes of the command. */
static void end_attempt(struct cli_checker *checker, enum rf_check_result result)
{
    rf_health_count(&checker->health, &checker->settings, result);
    checker->deadline_ns =
        checker->started_ns + rf_health_period_ns(&checker->health, &checker->settings);
    rf_cli_process_tree_signal_all(&checker->tree, SIGKILL);
    checker->phase = CLI_COMMAND_COUNTED;
}

static void step_command(struct cli_checker *checker, uint64_t now_ns)
{
    struct cli_process_tree *tree = &checker->tree;
    rf_cli_process_tree_update(tree);
    if (checker->phase == CLI_COMMAND_STARTED && tree->ends_count > 0) {
        const bool is_missing = tree->first.exit_code == CLI_EXIT_NOT_FOUND;
        strcpy(checker->reason, is_missing
                                    ? "command not found; -check takes tcp, a full URL or a command"
                                    : tree->first.text);
        end_attempt(checker, tree->first.exit_code == 0 ? RF_CHECK_PASSED : RF_CHECK_ERROR);
    }
    if (checker->phase != CLI_COMMAND_COUNTED && now_ns >= checker->deadline_ns) {
        snprintf(checker->reason, sizeof(checker->reason), "timed out after %u ms",
                 checker->settings.timeout_ms);
        end_attempt(checker, RF_CHECK_TIMED_OUT);
    }
    if (checker->phase == CLI_COMMAND_COUNTED && now_ns >= checker->deadline_ns) {
        checker->phase = CLI_COMMAND_DUE;
        checker->started_ns = now_ns;
        checker->deadline_ns = now_ns + checker->settings.timeout_ms * RF_MS;
    }
    /* A command in uninterruptible sleep survives SIGKILL. Do not let such processes pile up. */
    if (checker->phase == CLI_COMMAND_DUE && !tree->is_any_running) {
        const char *argv[] = {SHELL, "-c", checker->command, nullptr};
        rf_cli_process_tree_start(tree, (char *const *)argv, nullptr);
        checker->phase = CLI_COMMAND_STARTED;
    }
}

void rf_cli_checker_step(struct cli_checker *checker, uint64_t now_ns)
{
    if (checker->kind == CLI_CHECK_COMMAND) {
        step_command(checker, now_ns);
    } else if (checker->kind == CLI_CHECK_NETWORK) {
        (void)rf_check_step(&checker->network, now_ns);
        checker->health = checker->network.health;
        checker->deadline_ns = rf_check_deadline_ns(&checker->network);
        strcpy(checker->reason, checker->network.reason);
    }
}
