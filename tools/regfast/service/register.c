/* SPDX-License-Identifier: MIT
 *
 * register.c - regfast register keeps a member registered while this process runs.
 */
#include <errno.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "tools/regfast/service/drain.h"
#include "tools/regfast/service/member.h"

/* Serf allows up to 5 s for each of its two leave broadcasts, and 1 s for propagation. */
constexpr int LEAVE_TIMEOUT_MS = 12 * 1000;

static int check_required(const struct cli_options *options)
{
    const struct {
        const char *name;
        const char *value;
    } required[] = {{"group", options->registration.group},
                    {"id", options->registration.id},
                    {"addr", options->registration.addr}};
    for (size_t i = 0; i < RF_COUNTOF(required); i++) {
        if (required[i].value == nullptr) {
            return rf_cli_fail(-EINVAL, "register: -%s is missing; see regfast register --help",
                               required[i].name);
        }
    }
    /* No default is safe: tcp fails for a UDP service, and none leaves a dead one its keys. */
    if (options->check == nullptr) {
        return rf_cli_fail(-EINVAL,
                           "register: -check is missing; write -check tcp, or -check with a URL or "
                           "a command, or -check none if a stopped service may keep its keys");
    }
    return CLI_OK;
}

/* Runs until a signal arrives or the registration fails. Returns an exit code. */
static int stay_registered(struct cli_member *member, const sigset_t *signals)
{
    char error[REGFAST_ERROR_SIZE];
    int code;
    while ((code = rf_cli_member_step(member, error)) == 0) {
        const struct pollfd fd = rf_cli_checker_pollfd(&member->checker);
        if (rf_cli_console_wait(member->console, &fd, 1, member->deadline_ns) != 0) {
            const struct timespec moment = rf_clock_timespec(CLI_SAME_SIGNAL_MS * RF_MS);
            (void)sigtimedwait(signals, nullptr, &moment);
            break;
        }
    }
    rf_cli_checker_stop(&member->checker);
    (void)sigprocmask(SIG_UNBLOCK, signals, nullptr); /* a second signal terminates the process */
    if (code == 0) {
        return CLI_OK;
    }
    return member->registration == nullptr
               ? rf_cli_fail(code, "%s", error)
               : rf_cli_fail(code, "register '%s': %s", member->options.id, error);
}

/* Returns an exit code. */
static int leave(struct cli_member *member, uint32_t drain_ms)
{
    if (member->registration == nullptr) {
        return CLI_OK;
    }
    int code = drain_ms > 0 ? regfast_drain_and_leave(member->registration, drain_ms,
                                                      LEAVE_TIMEOUT_MS, nullptr, 0)
                            : regfast_leave(member->registration, LEAVE_TIMEOUT_MS, nullptr, 0);
    regfast_registration_free(member->registration);
    member->registration = nullptr;
    rf_cli_console_flush(member->console);
    if (code < 0) {
        const char *nobody =
            member->options.lease ? "no registry answers" : "no other member answers";
        (void)rf_cli_fail(code, "left, but the leave may not have reached all members: %s",
                          code == -EHOSTUNREACH ? nobody : regfast_strerror(code));
        return CLI_FAILED; /* not CLI_UNAVAILABLE: no registry was queried */
    }
    return CLI_OK;
}

/* Drains until the service is idle, and leaves. Returns an exit code. */
static int leave_when_idle(struct cli_member *member, const struct cli_port *port,
                           const struct cli_options *options, const sigset_t *signals)
{
    int status = CLI_OK;
    if (regfast_set_weight(member->registration, 0, nullptr, 0) < 0) {
        status = leave(member, 0); /* A Go registry does not support weight 0. */
    }
    (void)sigprocmask(SIG_BLOCK, signals, nullptr);
    struct cli_drain drain = rf_cli_drain_start(member, port, options);
    while (rf_cli_drain_step(&drain)) {
        const struct pollfd none = {.fd = -1};
        if (rf_cli_console_wait(member->console, &none, 1, drain.deadline_ns) != 0) {
            rf_cli_log(member->console, "the drain has ended: another signal has arrived");
            break;
        }
    }
    rf_cli_console_flush(member->console);
    (void)sigprocmask(SIG_UNBLOCK, signals, nullptr);
    return status != CLI_OK ? status : leave(member, 0);
}

int rf_cli_register(const struct cli_options *options)
{
    int status = check_required(options);
    if (status != CLI_OK) {
        return status;
    }
    sigset_t signals;
    (void)sigemptyset(&signals); /* these calls cannot fail for valid signals */
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGINT);

    struct cli_console console = {.command = "register", .id = options->registration.id};
    struct cli_member member = {
        .console = &console, .options = options->registration, .prints_json = options->json};
    struct rf_host_port service;
    struct rf_error err = {};
    if (rf_cli_drain_check_usage(options, &err) < 0 ||
        rf_host_port_parse(options->registration.addr, 0, &service, &err) < 0 ||
        rf_cli_checker_init(&member.checker, options, &service, &err) < 0 ||
        rf_cli_console_open(&console, signals, true, &err) < 0) {
        return rf_cli_fail(err.code, "%s", err.text);
    }
    struct cli_port port = {};
    if (options->idle_ms > 0 &&
        rf_cli_port_find(&service, options->registration.registries, &port, &err) < 0) {
        return rf_cli_fail(err.code, "-idle: %s", err.text);
    }
    status = stay_registered(&member, &signals);
    if (status == CLI_OK && options->idle_ms > 0 && member.registration != nullptr) {
        return leave_when_idle(&member, &port, options, &signals);
    }
    const int leave_status = leave(&member, status == CLI_OK ? options->drain_ms : 0);
    return status != CLI_OK ? status : leave_status;
}
