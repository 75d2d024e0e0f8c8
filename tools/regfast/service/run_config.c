/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/run_config.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "tools/regfast/service/drain.h"

constexpr int DRAIN_MS = 2000; /* twice the time that clients need to see a change */

static int check_usage(const struct cli_options *options, struct rf_error *err)
{
    if (options->registration.group == nullptr) {
        return rf_error_set(err, -EINVAL, "-group is missing; see regfast run --help");
    }
    /* Without "--", a --port meant for the program would be taken as ours. */
    if (options->arguments_count > options->literals_count) {
        return rf_error_set(err, -EINVAL, "write -- before the program %s",
                            RF_QUOTED(options->arguments[0]));
    }
    if (options->port == 0 && options->registration.addr == nullptr) {
        return rf_error_set(err, -EINVAL, "-port is missing; see regfast run --help");
    }
    return 0;
}

/* Accepts what an image's STOPSIGNAL may be: USR1, SIGUSR1, 10 or SIGRTMIN+3. Returns 0 for others,
 * and for signals that have a fixed meaning. */
static int parse_signal(const char *text)
{
    static const struct {
        const char *name;
        int number;
    } signals[] = {{"HUP", SIGHUP},   {"INT", SIGINT},   {"QUIT", SIGQUIT},   {"USR1", SIGUSR1},
                   {"USR2", SIGUSR2}, {"TERM", SIGTERM}, {"WINCH", SIGWINCH}, {"PWR", SIGPWR}};
    const char *name = strncasecmp(text, "SIG", 3) == 0 ? text + 3 : text;
    const bool is_realtime = strncasecmp(name, "RTMIN+", 6) == 0;
    uint64_t parsed = 0;
    const int number =
        rf_options_parse_number("", is_realtime ? name + 6 : text, 0, NSIG, &parsed, nullptr) == 0
            ? (int)parsed + (is_realtime ? SIGRTMIN : 0)
            : 0;
    for (size_t i = 0; i < RF_COUNTOF(signals); i++) {
        if (strcasecmp(name, signals[i].name) == 0 || number == signals[i].number) {
            return signals[i].number;
        }
    }
    return number >= SIGRTMIN && number <= SIGRTMAX ? number : 0;
}

static int set_stop_signal(struct cli_run_config *config, struct rf_error *err)
{
    const char *text = config->options.stop_signal;
    if (text != nullptr && (config->stop_signal = parse_signal(text)) == 0) {
        return rf_error_set(err, -EINVAL,
                            "-stop-signal %s: expected HUP, INT, QUIT, USR1, USR2, TERM, WINCH, "
                            "PWR or RTMIN+N",
                            RF_QUOTED(text));
    }
    return 0;
}

/* Sets the member's address and id, and the address at which the program listens. */
static int set_identity(struct cli_run_config *config, struct rf_error *err)
{
    struct regfast_register_options *registration = &config->options.registration;
    const uint16_t port = (uint16_t)config->options.port;
    if (registration->addr == nullptr) {
        snprintf(config->addr, sizeof(config->addr), ":%u", port);
        registration->addr = config->addr;
    }
    struct rf_host_port announced;
    int code = rf_host_port_parse(registration->addr, 0, &announced, err);
    if (code < 0) {
        return code;
    }
    if (registration->id == nullptr) {
        char host[HOST_NAME_MAX + 1] = "";
        (void)gethostname(host, sizeof(host));
        snprintf(config->id, sizeof(config->id), "%s-%u", host, announced.port);
        registration->id = config->id;
    }
    config->port.endpoint = port != 0 ? (struct rf_host_port){.port = port} : announced;
    return 0;
}

int rf_cli_run_config_find_port(struct cli_run_config *config, struct rf_error *err)
{
    const struct regfast_register_options *registration = &config->options.registration;
    int code =
        rf_cli_port_find(&config->port.endpoint, registration->registries, &config->port, err);
    if (code == 0 && rf_cli_port_decides_host(&config->port.endpoint, registration->addr)) {
        rf_cli_port_limit_loopback(&config->port, registration->registries);
    }
    return code;
}

int rf_cli_run_config_init(struct cli_run_config *config, const struct cli_options *options,
                           struct rf_error *err)
{
    *config = (struct cli_run_config){.options = *options};
    struct cli_options *own = &config->options;
    own->arguments[own->arguments_count] = nullptr; /* a slice of main's argv, so there is space */
    own->check = own->check != nullptr ? own->check : "tcp";
    own->drain_ms = own->has_drain ? own->drain_ms : DRAIN_MS;
    int code = rf_cli_drain_check_usage(own, err);
    if (code < 0) {
        return code;
    }
    if ((code = check_usage(options, err)) < 0 || (code = set_identity(config, err)) < 0 ||
        (code = set_stop_signal(config, err)) < 0) {
        return code;
    }
    return rf_cli_checker_init(&config->checker, own, &config->port.endpoint, err);
}
