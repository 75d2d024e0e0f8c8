/* SPDX-License-Identifier: MIT
 *
 * watch.c - regfast watch prints a line for each change of a group.
 *
 * The library keeps a replica of the group. Each update is compared with the previous state, so a
 * failover or a registry restart prints nothing by itself.
 */
#include <errno.h>
#include <inttypes.h>
#include <poll.h>
#include <signal.h>
#include <string.h>
#include <sys/signalfd.h>
#include <time.h>
#include <unistd.h>

#include "client/c/replica/member_list.h"
#include "core/base/clock.h"
#include "tools/common/table.h"
#include "tools/common/terminal.h"
#include "tools/regfast/program.h"
#include "tools/regfast/query/listing.h"

static const struct rf_column columns[] = {
    {"TIME", RF_VERBATIM},  {"CHANGE", RF_VERBATIM}, {"MEMBER", RF_TEXT},  {"ADDR", RF_TEXT},
    {"WEIGHT", RF_NUMBER},  {"STATE", RF_STATE},     {"HEALTH", RF_STATE}, {"IN RING", RF_TEXT},
    {"REASON", RF_MESSAGE}, {"META", RF_TEXT}};

/* A narrower terminal does not get the last two columns. */
constexpr int WIDE_WIDTH_MIN = 100;
constexpr int NARROW_COLUMNS_COUNT = 8;

struct watcher {
    const struct cli_options *options;
    const char *group;
    struct regfast_client *client;
    struct regfast_watch *watch;
    struct regfast_member_list *known; /* NULL before the first update */
    uint64_t updates_seen;
    uint64_t refused_seen;
    int error;        /* of the last status */
    bool is_refusing; /* a refusal was reported, with no update since */
    uint32_t state;   /* enum regfast_watch_state, as last reported */
    int signals_fd;
    struct rf_table table; /* changes not yet printed */
};

/* ---- output ---- */

static void format_time(char ret_text[RF_TIME_TEXT_SIZE])
{
    (void)rf_clock_format(rf_clock_wall_ns() / RF_MS, ret_text);
}

/* Adds a table row. A terminal gets the local time without a date. */
static void add_change(struct watcher *watcher, const char *change,
                       const struct regfast_member *member)
{
    char text[RF_TIME_TEXT_SIZE];
    format_time(text);
    if (rf_terminal(stdout).is_tty) {
        struct tm parts;
        time_t now = time(nullptr);
        (void)strftime(text, sizeof(text), "%H:%M:%S", localtime_r(&now, &parts));
    }
    struct rf_table *table = &watcher->table;
    rf_table_add(table, "%s", text);
    rf_table_add(table, "%s", change);
    rf_table_add(table, "%s", member->id);
    rf_table_add(table, "%s", member->addr);
    rf_table_add(table, "%" PRIu32, member->weight);
    rf_table_add(table, "%s", rf_cli_state(member));
    rf_table_add(table, "%s", rf_cli_health(member));
    rf_table_add(table, "%s", member->in_ring ? "yes" : "no");
    if (table->columns_count > NARROW_COLUMNS_COUNT) {
        rf_cli_add_reason(table, member);
        rf_cli_add_meta(table, member);
    }
}

/* `was` is NULL for a new member. */
static int print_change(struct watcher *watcher, const struct regfast_watch_status *status,
                        const char *change, const struct regfast_member *member,
                        const struct regfast_member *was)
{
    char text[RF_TIME_TEXT_SIZE];
    const struct rf_member_filter *filter = &watcher->options->filter;
    if (!rf_cli_matches(filter, member) && (was == nullptr || !rf_cli_matches(filter, was))) {
        return CLI_OK;
    }
    if (!watcher->options->json) {
        add_change(watcher, change, member);
        return CLI_OK;
    }
    format_time(text);
    return rf_cli_print_json(rf_cli_json_with_token(
        json_pack("{s:s, s:s, s:o, s:s, s:I, s:o, s:o}", "time", text, "change", change, "group",
                  rf_cli_json_name(watcher->group), "server", status->registry, "version",
                  (json_int_t)status->version, "member", rf_cli_json_member(member), "was",
                  was != nullptr ? rf_cli_json_member(was) : json_null()),
        status->fencing_token));
}

/* Reports that the replica became stale, alone or live, or refused an update. */
static int print_state(const struct watcher *watcher, const struct regfast_watch_status *status,
                       const char *state, const char *why)
{
    char text[RF_TIME_TEXT_SIZE];
    if (watcher->options->json) {
        format_time(text);
        return rf_cli_print_json(
            json_pack("{s:s, s:s, s:o, s:s, s:I, s:o}", "time", text, "change", state, "group",
                      rf_cli_json_name(watcher->group), "server", status->registry, "age_ms",
                      (json_int_t)status->age_ms, "why", rf_cli_json_name(why)));
    }
    (void)rf_cli_fail(0, "watch '%s': %s%s%s", watcher->group, state, why[0] != '\0' ? ": " : "",
                      why);
    return CLI_OK;
}

/* ---- comparing ---- */

static bool has_equal_meta(const struct regfast_member *a, const struct regfast_member *b)
{
    bool is_same = a->meta_count == b->meta_count;
    for (size_t i = 0; is_same && i < a->meta_count; i++) {
        is_same = strcmp(a->meta[i].key, b->meta[i].key) == 0 &&
                  strcmp(a->meta[i].value, b->meta[i].value) == 0;
    }
    return is_same;
}

/* For a gossiping member, each registry has its own `since` and `reason`. They are ignored, so that
 * a failover is no change. Neither is a load report. */
static bool is_equal(const struct regfast_member *a, const struct regfast_member *b)
{
    const struct rf_member before = rf_member_from_public(a);
    struct rf_member after = rf_member_from_public(b);
    after.since_ms = before.since_ms;
    after.reason = before.reason;
    after.ttl_s = before.ttl_s;
    after.load = before.load;
    return rf_member_is_equal(&before, &after) && a->next_weight == b->next_weight &&
           has_equal_meta(a, b);
}

static int print_present(struct watcher *watcher, const struct regfast_watch_status *status,
                         const struct regfast_member_list *list)
{
    struct cli_listing listing;
    rf_cli_listing_init(&listing, watcher->options, list);
    int code = CLI_OK;
    for (size_t i = 0; code == CLI_OK && i < listing.count; i++) {
        code = print_change(watcher, status, "present", listing.members[i], nullptr);
    }
    if (watcher->table.count > 0) {
        rf_table_print(&watcher->table, stdout);
    }
    if (code == CLI_OK && list->count > 0) {
        rf_cli_print_omitted(&listing.counts);
    }
    rf_cli_listing_fini(&listing);
    return code;
}

/* Both lists are sorted by id. */
static int print_changes(struct watcher *watcher, const struct regfast_watch_status *status,
                         const struct regfast_member_list *before,
                         const struct regfast_member_list *after)
{
    size_t old_count = before->count;
    size_t new_count = after->count;
    size_t old_at = 0;
    size_t new_at = 0;
    int code = CLI_OK;
    while (code == CLI_OK && (old_at < old_count || new_at < new_count)) {
        const struct regfast_member *was = old_at < old_count ? before->members[old_at] : nullptr;
        const struct regfast_member *is = new_at < new_count ? after->members[new_at] : nullptr;
        int order = old_at >= old_count ? 1 : new_at >= new_count ? -1 : strcmp(was->id, is->id);
        if (order < 0) {
            code = print_change(watcher, status, "removed", was, was);
        } else if (order > 0) {
            code = print_change(watcher, status, "new", is, nullptr);
        } else if (!is_equal(was, is)) {
            code = print_change(watcher, status, "changed", is, was);
        }
        old_at += order <= 0 ? 1 : 0;
        new_at += order >= 0 ? 1 : 0;
    }
    if (watcher->table.count > 0) {
        rf_table_print(&watcher->table, stdout);
    }
    return code;
}

static int handle_update(struct watcher *watcher, const struct regfast_watch_status *status)
{
    char error[REGFAST_ERROR_SIZE];
    struct regfast_member_list *list;
    int code = regfast_watch_members(watcher->watch, &list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail(code, "watch '%s': %s", watcher->group, error);
    }
    code = watcher->known == nullptr ? print_present(watcher, status, list)
                                     : print_changes(watcher, status, watcher->known, list);
    regfast_member_list_free(watcher->known);
    watcher->known = list;
    watcher->updates_seen = status->updates;
    watcher->is_refusing = false;
    return code;
}

/* The library refuses snapshots from a new registry that lacks known members. Reports this once. */
static int handle_refusal(struct watcher *watcher, const struct regfast_watch_status *status)
{
    bool is_new = status->refused != watcher->refused_seen && !watcher->is_refusing;
    watcher->refused_seen = status->refused;
    if (!is_new) {
        return CLI_OK;
    }
    watcher->is_refusing = true;
    return print_state(watcher, status, "refused",
                       "the registry lacks known members; keeping the previous list");
}

static int handle_state(struct watcher *watcher, const struct regfast_watch_status *status,
                        bool is_timeout_over)
{
    char error[REGFAST_ERROR_SIZE] = "";
    bool was_stale = watcher->state == REGFAST_WATCH_STALE;
    bool is_stale = status->state == REGFAST_WATCH_STALE ||
                    (status->state == REGFAST_WATCH_EMPTY && is_timeout_over);
    const bool is_alone = status->state == REGFAST_WATCH_ALONE;
    const bool has_new_error = status->error != 0 && status->error != watcher->error;
    watcher->error = status->error;
    if (!has_new_error && is_stale == was_stale &&
        is_alone == (watcher->state == REGFAST_WATCH_ALONE)) {
        return CLI_OK;
    }
    if (is_stale) {
        int code = regfast_watch_wait(watcher->watch, status->updates, 0, error, sizeof(error));
        watcher->state = REGFAST_WATCH_STALE;
        return code == 0 ? CLI_OK : print_state(watcher, status, "stale", error);
    }
    watcher->state = status->state;
    return status->state != REGFAST_WATCH_EMPTY
               ? print_state(watcher, status, is_alone ? "alone" : "live", status->registry)
               : CLI_OK;
}

/* ---- the command ---- */

/* Blocks the signals that end the command, and returns a signalfd for them or a negative errno.
 * Call it before threads are started, so that they inherit the mask. */
static int open_signals(void)
{
    sigset_t signals;
    (void)sigemptyset(&signals); /* these calls cannot fail */
    (void)sigaddset(&signals, SIGINT);
    (void)sigaddset(&signals, SIGTERM);
    (void)sigaddset(&signals, SIGHUP);
    (void)sigprocmask(SIG_BLOCK, &signals, nullptr);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC);
    return fd < 0 ? -errno : fd;
}

/* Returns false after a signal, or if the reader of standard output has gone. */
static bool wait_for_input(const struct watcher *watcher, int timeout_ms)
{
    struct pollfd fds[] = {{.fd = watcher->signals_fd, .events = POLLIN},
                           {.fd = STDOUT_FILENO}, /* POLLERR and POLLHUP are always reported */
                           {.fd = regfast_fd(watcher->client), .events = POLLIN}};
    return poll(fds, 3, timeout_ms) <= 0 || (fds[0].revents == 0 && fds[1].revents == 0);
}

/* Runs until a signal arrives. */
static int run(struct watcher *watcher)
{
    char error[REGFAST_ERROR_SIZE];
    uint64_t timeout_ns = rf_clock_ns() + watcher->options->timeout_ms * RF_MS;
    uint64_t ready_ns = 0; /* comparing two lists costs O(members), so it is paced */
    int status = CLI_OK;
    while (status == CLI_OK && ferror(stdout) == 0) {
        struct regfast_watch_status known = {.size = sizeof(known)};
        int code = regfast_process(watcher->client, error, sizeof(error));
        if (code >= 0) {
            code = regfast_watch_status(watcher->watch, &known);
        }
        if (code < 0) {
            return rf_cli_fail(code, "watch '%s': %s", watcher->group, regfast_strerror(code));
        }
        if (known.error != 0 && known.updates == 0) { /* later, access may return */
            (void)regfast_watch_wait(watcher->watch, 0, 0, error, sizeof(error));
            return rf_cli_fail(known.error, "watch '%s': %s", watcher->group, error);
        }
        if (known.updates != watcher->updates_seen) {
            const uint64_t before_ns = rf_clock_thread_ns();
            status = handle_update(watcher, &known);
            ready_ns = rf_pace_ns(ready_ns, rf_clock_ns(), rf_clock_thread_ns() - before_ns);
        }
        if (status == CLI_OK) {
            status = handle_refusal(watcher, &known);
        }
        uint64_t now_ns = rf_clock_ns();
        if (status == CLI_OK) {
            status = handle_state(watcher, &known, now_ns >= timeout_ns);
        }
        (void)fflush(stdout); /* a pipe's reader is waiting; main checks for errors */
        if (ready_ns > now_ns) {
            rf_clock_sleep(ready_ns - now_ns);
        }
        /* Wake up regularly to check the replica's age. */
        int timeout_ms = regfast_timeout_ms(watcher->client);
        if (!wait_for_input(watcher, timeout_ms < 0 || timeout_ms > 500 ? 500 : timeout_ms)) {
            return status;
        }
    }
    return status;
}

static void log_library_line(const char *line)
{
    fprintf(stderr, "regfast: %s\n", line);
}

int rf_cli_watch(const struct cli_options *options)
{
    regfast_set_log(log_library_line);
    char error[REGFAST_ERROR_SIZE];
    struct watcher watcher = {.options = options,
                              .group = options->arguments[0],
                              .client = options->client,
                              .signals_fd = open_signals(),
                              .table = {RF_TABLE(columns), .is_list = true}};
    if (rf_terminal(stdout).is_tty && rf_terminal(stdout).columns < WIDE_WIDTH_MIN) {
        watcher.table.columns_count = NARROW_COLUMNS_COUNT;
    }
    int code = watcher.signals_fd;
    if (code < 0) {
        return rf_cli_fail(code, "cannot wait for signals: %s", strerror(-code));
    }
    code = regfast_watch(options->client, watcher.group, &watcher.watch, error, sizeof(error));
    int status = code < 0 ? rf_cli_fail(code, "watch: %s", error) : run(&watcher);
    regfast_watch_close(watcher.watch);
    regfast_member_list_free(watcher.known);
    (void)close(watcher.signals_fd);
    return status;
}
