/* SPDX-License-Identifier: MIT
 *
 * drain.c - regfast drain and undrain.
 */
#include <errno.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/handover.h"
#include "core/value/meta.h"
#include "tools/regfast/query/api.h"

constexpr int POLL_MS = 200;
constexpr int PROBLEM_SIZE = 256;
/* a member's status may be this old: it changes at most once a second */
constexpr int STATUS_AGE_MS = 2000;

static void print_drains(const json_t *drains)
{
    static const struct rf_column columns[] = {
        {"GROUP", RF_TEXT}, {"MEMBER", RF_TEXT}, {"SINCE", RF_VERBATIM}, {"REASON", RF_PROSE}};
    struct rf_table table = {RF_TABLE(columns), .is_list = true};
    for (size_t i = 0; i < json_array_size(drains); i++) {
        const json_t *drain = json_array_get(drains, i);
        rf_table_add(&table, "%s", rf_cli_field(drain, "group", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "id", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "since", "-"));
        rf_table_add(&table, "%s", rf_cli_field(drain, "reason", "-"));
    }
    rf_table_print(&table, stdout);
}

static int list(const struct cli_options *options)
{
    if (options->arguments_count > 0 || options->reason != nullptr || options->force ||
        options->has_wait) {
        return rf_cli_fail(-EINVAL,
                           "drain: expected GROUP and ID, or nothing to list the drained members");
    }
    struct rf_error err = {};
    json_auto_t *result = nullptr;
    const int code = rf_cli_api_send(options, "GET", "/v1/drains", nullptr, &result, &err);
    if (code < 0) {
        return rf_cli_fail(code, "%s", err.text);
    }
    if (options->json) {
        return rf_cli_print_json(json_incref(result));
    }
    print_drains(json_object_get(result, "drains"));
    return CLI_OK;
}

/* Returns an exit code. */
static int make_path(const struct cli_options *options, char ret_path[CLI_PATH_SIZE])
{
    char group[CLI_ESCAPED_SIZE];
    char id[CLI_ESCAPED_SIZE];
    if (rf_cli_escape("GROUP", options->arguments[0], group) != CLI_OK ||
        rf_cli_escape("ID", options->arguments[1], id) != CLI_OK) {
        return CLI_USAGE;
    }
    snprintf(ret_path, CLI_PATH_SIZE, "/v1/groups/%s/members/%s", group, id);
    return CLI_OK;
}

/* Takes `body`, which is NULL for undrain. */
static int change(const struct cli_options *options, const char *member_path, json_t *body)
{
    char path[CLI_PATH_SIZE];
    snprintf(path, sizeof(path), "%s/drain", member_path);
    struct rf_error err = {};
    json_auto_t *result = nullptr;
    const int code =
        rf_cli_api_send(options, body != nullptr ? "PUT" : "DELETE", path, body, &result, &err);
    int status = CLI_OK;
    if (result != nullptr && options->json) {
        status = rf_cli_print_json(json_incref(result));
    } else if (result != nullptr) {
        rf_cli_print("%s '%s' in group '%s'\n", body != nullptr ? "drained" : "undrained",
                     options->arguments[1], options->arguments[0]);
    }
    json_decref(body);
    return code < 0 && status == CLI_OK ? rf_cli_fail(code, "%s", err.text) : status;
}

/* ---- the handover ---- */

/* What a registry lists of the member. */
struct progress {
    char state[16];
    char status[RF_HANDOVER_STATUS_SIZE]; /* "": it is not exclusive */
    char problem[PROBLEM_SIZE];           /* "": none */
    json_int_t instance;
    bool is_running;
    bool is_drained;
};

static int read_progress(const struct cli_options *options, const char *path,
                         struct progress *ret_progress, struct rf_error *err)
{
    json_auto_t *member = nullptr;
    const int code = rf_cli_api_send(options, "GET", path, nullptr, &member, err);
    if (code < 0) {
        return code;
    }
    const char *state = rf_cli_field(member, "state", "");
    snprintf(ret_progress->state, sizeof(ret_progress->state), "%s", state);
    snprintf(ret_progress->status, sizeof(ret_progress->status), "%s",
             rf_cli_field(json_object_get(member, "meta"), RF_HANDOVER_KEY, ""));
    snprintf(ret_progress->problem, sizeof(ret_progress->problem), "%s",
             rf_cli_field(json_object_get(member, "meta"), RF_HANDOVER_PROBLEM_KEY, ""));
    ret_progress->instance = rf_cli_number(member, "instance");
    ret_progress->is_running = strcmp(state, "left") != 0 && strcmp(state, "failed") != 0;
    ret_progress->is_drained = strcmp(rf_cli_field(member, "reason", ""), "drained") == 0;
    return code;
}

static bool holds_nothing(const struct progress *progress)
{
    return strcmp(progress->status, RF_HANDOVER_EMPTY) == 0 ||
           strcmp(progress->status, RF_HANDOVER_JOINING) == 0;
}

/* Returns an exit code. An instance that is deleted with keys is listed as left, not as failed. */
static int check_for_loss(const char *id, const struct progress *progress, json_int_t instance)
{
    if (rf_handover_text_is_loss(rf_slice_text(progress->problem))) {
        return rf_cli_fail(-EIO, "%s has lost keys; it reports \"%s\"", RF_QUOTED(id),
                           progress->problem);
    }
    if (progress->instance != instance) {
        return rf_cli_fail(-EIO,
                           "%s was replaced by another instance; keys that it still held may be "
                           "lost, so see the logs of both",
                           RF_QUOTED(id));
    }
    if (strcmp(progress->state, "failed") == 0) {
        return rf_cli_fail(-EIO, "%s has failed; keys that it still held start empty",
                           RF_QUOTED(id));
    }
    if (!progress->is_running && !holds_nothing(progress)) {
        return rf_cli_fail(-EIO,
                           "%s has left before it reported the end of its handover; keys may be "
                           "lost, so see its log",
                           RF_QUOTED(id));
    }
    return CLI_OK;
}

/* Progress goes to standard error, so that standard output stays as it is without -wait. */
static void print_progress(const char *id, const struct progress *progress,
                           const struct progress *shown)
{
    const double share = strtod(progress->status, nullptr);
    if (share > 0 && strcmp(progress->status, shown->status) != 0) {
        fprintf(stderr, "%s has still to hand over %.2f%% of the group's keys\n", RF_QUOTED(id),
                100 * share);
    }
    if (progress->problem[0] != '\0' && strcmp(progress->problem, shown->problem) != 0) {
        (void)rf_cli_fail(-EIO, "%s reports \"%s\"; still waiting", RF_QUOTED(id),
                          progress->problem);
    }
}

static int fail_stuck(const char *id, const struct progress *progress)
{
    const char *cause = progress->problem[0] != '\0'
                            ? progress->problem
                            : "it reports no problem; check that another member is in the ring, "
                              "and see the logs of both";
    return rf_cli_fail(-EIO,
                       "%s is drained, but still holds keys (%s). Do not stop it. Repair the cause "
                       "and wait again, or keep the keys there with regfast undrain; regfast pin "
                       "then keeps a single key at its holder",
                       RF_QUOTED(id), cause);
}

static int await_handover(const struct cli_options *options, const char *path, json_int_t instance)
{
    const char *id = options->arguments[1];
    const uint64_t start_ns = rf_clock_ns();
    const uint64_t wait_ms = MAX(options->wait_ms, STATUS_AGE_MS);
    struct progress shown = {};
    struct rf_error err = {};
    (void)fflush(stdout);
    for (;; rf_clock_sleep(POLL_MS * RF_MS)) {
        const uint64_t elapsed_ms = (rf_clock_ns() - start_ns) / RF_MS;
        struct progress progress = {};
        const int code = read_progress(options, path, &progress, &err);
        if (code == REGFAST_ENOTFOUND) {
            return rf_cli_fail(
                -EIO, "%s is no longer listed; keys that it still held may be lost, so see its log",
                RF_QUOTED(id));
        }
        if (code < 0 && elapsed_ms >= wait_ms) {
            return rf_cli_fail(code, "%s is drained, but its progress is unknown: %s",
                               RF_QUOTED(id), err.text);
        }
        if (code < 0) {
            continue;
        }
        const int status = check_for_loss(id, &progress, instance);
        if (status != CLI_OK) {
            return status;
        }
        if (elapsed_ms >= STATUS_AGE_MS && progress.is_running && !progress.is_drained) {
            return rf_cli_fail(-EIO, "%s is no longer drained; see regfast history", RF_QUOTED(id));
        }
        if (elapsed_ms >= STATUS_AGE_MS && holds_nothing(&progress)) {
            fprintf(stderr, "%s holds no keys now\n", RF_QUOTED(id));
            return CLI_OK;
        }
        print_progress(id, &progress, &shown);
        shown = progress;
        if (elapsed_ms >= wait_ms) {
            return fail_stuck(id, &progress);
        }
    }
}

int rf_cli_drain(const struct cli_options *options)
{
    if (options->arguments_count < 2) {
        return list(options);
    }
    if (options->reason != nullptr && !rf_text_is_printable(options->reason)) {
        return rf_cli_fail(-EINVAL, "-reason %s: only printable characters are allowed",
                           RF_QUOTED(options->reason));
    }
    char path[CLI_PATH_SIZE];
    if (make_path(options, path) != CLI_OK) {
        return CLI_USAGE;
    }
    struct progress member = {};
    struct rf_error err = {};
    int code = options->has_wait ? read_progress(options, path, &member, &err) : 0;
    if (code < 0 && code != REGFAST_ENOTFOUND) {
        return rf_cli_fail(code, "-wait needs to read the member, so nothing was drained: %s",
                           err.text);
    }
    const int status =
        change(options, path,
               json_pack("{s:s*, s:b}", "reason", options->reason, "force", options->force));
    if (status == CLI_OK && options->has_wait && member.status[0] != '\0') {
        return await_handover(options, path, member.instance);
    }
    if (status == CLI_OK && !options->has_wait) {
        code = read_progress(options, path, &member, &err);
    }
    if (status != CLI_OK || (code >= 0 && !member.is_running) || code == REGFAST_ENOTFOUND) {
        return status;
    }
    (void)fflush(stdout);
    if (member.status[0] == '\0') {
        fprintf(stderr, "nothing is handed over%s\n",
                code < 0 ? ", unless the member uses the exclusive handover"
                         : ": the member does not use the exclusive handover");
    } else if (!holds_nothing(&member)) {
        fputs("the handover has only begun; before you stop the member, repeat this command "
              "with -wait 5m\n",
              stderr);
    }
    return CLI_OK;
}

int rf_cli_undrain(const struct cli_options *options)
{
    char path[CLI_PATH_SIZE];
    return make_path(options, path) != CLI_OK ? CLI_USAGE : change(options, path, nullptr);
}
