/* SPDX-License-Identifier: MIT */
#include "tools/regfast/service/member.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/calls/register.h"
#include "client/c/connection/credentials.h"
#include "core/base/clock.h"

constexpr int JOIN_POLL_MS = 100; /* bounds the delay in noticing the join */

static void print_joined(const struct cli_member *member)
{
    const struct regfast_register_options *options = &member->options;
    const char *addr = regfast_registration_addr(member->registration);
    char *text = nullptr;
    if (member->prints_json) {
        json_t *document = json_pack("{s:b, s:o, s:o, s:o}", "joined", 1, "group",
                                     rf_cli_json_name(options->group), "id",
                                     rf_cli_json_name(options->id), "addr", rf_cli_json_name(addr));
        text = RF_MUST(json_dumps(document, CLI_JSON_FLAGS));
        json_decref(document);
    } else {
        text = rf_asprintf("joined group '%s' as '%s' for %s", options->group, options->id, addr);
    }
    rf_async_log_put(member->console->out, text);
    free(text);
}

/* Runs on the library's thread. After a pause, the state is LOST too briefly for polling. */
static void note_state(void *context, int state)
{
    struct cli_member *member = context;
    if (state == REGFAST_REGISTRATION_LOST) {
        atomic_store(&member->has_lost_lease, true);
    }
}

/*
 * After losing its lease to another instance, or its access, the member waits and joins again. A
 * refusal before the first join is an error in the configuration, and is final.
 */
static int follow_join(struct cli_member *member, uint64_t now_ns, char error[REGFAST_ERROR_SIZE])
{
    const bool is_lost = atomic_exchange(&member->has_lost_lease, false);
    if (is_lost) {
        rf_cli_log(member->console, "lost the lease: no registry has renewed it within its TTL, so "
                                    "other members may own its keys");
    }
    int code = regfast_registration_wait(member->registration, 0, error, REGFAST_ERROR_SIZE);
    if (code == -EADDRNOTAVAIL) {
        if (!member->is_on_loopback) {
            rf_cli_log(member->console, "%s", error);
        }
        member->is_on_loopback = true;
        code = 0;
    } else if (code == 0) {
        member->is_on_loopback = false;
    }
    const bool is_revoked = rf_is_refusal(code) && member->was_accepted;
    member->was_accepted |= code == 0 || code == -EEXIST;
    if (code < 0 && code != -ETIMEDOUT && code != -EEXIST && !is_revoked) {
        return code;
    }
    if (is_revoked && member->has_joined) {
        rf_cli_log(member->console, "no longer registered: %s", error);
    }
    if ((code == -EEXIST || is_revoked || is_lost) && member->has_joined) {
        member->has_joined = false;
        member->reminder = (struct cli_reminder){};
    }
    if (code == 0 && !member->has_joined) {
        member->has_joined = true;
        member->follows_crash = false;
        print_joined(member);
    } else if (!member->has_joined && rf_cli_reminder_is_due(&member->reminder, now_ns)) {
        rf_cli_log(member->console, "%s; still trying",
                   code == -EEXIST && member->follows_crash
                       ? "the cluster has not confirmed the crash yet"
                       : error);
        member->follows_crash = false;
    }
    return 0;
}

static int announce_health(struct cli_member *member, char error[REGFAST_ERROR_SIZE])
{
    const bool is_failing = member->checker.health.is_failing;
    /* A command, or a check of another port, may pass although no client reaches the server. */
    const bool is_unhealthy = is_failing || member->is_on_loopback;
    const enum rf_failure failure = rf_health_failure(&member->checker.health);
    if (!member->was_unhealthy || failure != member->failure) { /* others are not broadcast */
        member->failure = failure;
        strcpy(member->output, is_failing ? member->checker.reason : "listens only on loopback");
    }
    int code = is_unhealthy
                   ? rf_registration_set_failure(member->registration, failure, member->output,
                                                 error, REGFAST_ERROR_SIZE)
                   : regfast_set_healthy(member->registration, 1, error, REGFAST_ERROR_SIZE);
    if (code < 0 || is_unhealthy == member->was_unhealthy) {
        return code == -ETIMEDOUT ? 0 : code; /* the next step retries */
    }
    member->was_unhealthy = is_unhealthy;
    if (is_failing) {
        rf_cli_log(member->console, "unhealthy after %u failed checks: %s",
                   member->checker.settings.fall, member->checker.reason);
    } else if (!is_unhealthy) {
        rf_cli_log(member->console, "healthy: the check passes");
    }
    return 0;
}

int rf_cli_member_step(struct cli_member *member, char error[REGFAST_ERROR_SIZE])
{
    const uint64_t now_ns = rf_clock_ns();
    const struct rf_health *health = &member->checker.health;
    if (member->registration != nullptr && member->checker.candidates.count > 0) {
        (void)regfast_registration_wait(member->registration, 0, nullptr,
                                        0); /* updates the address */
        rf_cli_checker_follow(&member->checker, regfast_registration_addr(member->registration));
    }
    rf_cli_checker_step(&member->checker, now_ns);
    member->deadline_ns = rf_earlier(member->checker.deadline_ns,
                                     now_ns + (member->has_joined ? RF_S : JOIN_POLL_MS * RF_MS));
    int code = 0;
    if (member->registration == nullptr) {
        if (!health->has_passed && !health->is_failing) {
            return 0;
        }
        member->options.starts_unhealthy = health->is_failing;
        member->options.on_state = note_state;
        member->options.on_state_context = member;
        code = regfast_register(&member->options, &member->registration, error, REGFAST_ERROR_SIZE);
    }
    if (code < 0) {
        return code;
    }
    code = announce_health(member, error);
    if (code < 0) {
        return code;
    }
    return follow_join(member, now_ns, error);
}
