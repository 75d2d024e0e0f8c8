/* SPDX-License-Identifier: MIT
 *
 * source.c - the driver for the members that are in etcd. docs/internals/etcd.md has the design.
 *
 * The etcd thread watches the keys, and writes leases and seals. A seal is the etcd key that holds
 * a group's fencing token (seals.h). The thread passes changes to the reconciler through a
 * mirror (net/source/mirror.h).
 */
#include <errno.h>
#include <inttypes.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <sys/eventfd.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/map.h"
#include "core/base/text.h"
#include "core/os/loop.h"
#include "net/source/driver.h"
#include "net/source/etcd/follower.h"
#include "net/source/etcd/lease/batch.h"
#include "net/source/etcd/lease/leases.h"
#include "net/source/etcd/options.h"
#include "net/source/etcd/quota.h"
#include "net/source/etcd/seals.h"
#include "net/source/etcd/silence.h"
#include "net/source/mirror.h"

constexpr int FDS_MAX = 96;
constexpr int STORE_SIZE_MAX = 512 << 20;
constexpr int SEALS_UNDER_WAY_MAX = 2 * RF_ETCD_OPERATIONS_MAX;
constexpr int SEAL_TIMEOUT_MS = 5000;
constexpr int SEAL_WARNING_INTERVAL_S = 60;
/* The loop runs at least once per TURN_MS. If a turn takes PAUSE_MS, the process was paused. */
constexpr int TURN_MS = 500;
constexpr int PAUSE_MS = 1500;

static_assert(FDS_MAX >= 2 * RF_ETCD_CALLS_MAX + 16, "calls, streams and files");

struct rf_etcd_source {
    struct rf_driver_config config;
    const struct rf_etcd_options *options;
    struct rf_mirror *mirror;
    struct rf_etcd_client *client;
    struct rf_etcd_store *store;
    struct rf_etcd_seals *seals;
    struct rf_etcd_follower follower;
    struct rf_etcd_silence_detector detector;
    struct rf_etcd_quota quota;
    struct rf_etcd_leases *leases;

    uint64_t sequence;     /* the sequence number of the last rf_mirror_put */
    uint64_t confirmed_ns; /* the time last passed to rf_mirror_confirm */
    uint64_t stale_at_ns;  /* when the last proof that the store is current runs out */
    uint64_t turn_ns;      /* when run_seals was last called */
    /* Seals share no transaction with leases, because all registries compete to write them. */
    struct rf_etcd_batcher seal_batcher;
    size_t seals_under_way;
    uint64_t seal_pause_ns; /* after a failed seal write, no seal is sent before this time */
    /* Rate-limits warnings about failed seal writes. The limit is reset when the error code differs
     * from the previous code, `seal_log_code`. */
    struct rf_log_limit seal_log;
    int seal_log_code;

    struct rf_loop loop;
    _Atomic(bool) is_settled;
};

/* ---- from the store and the follower ---- */

static void on_changed(void *context, const struct rf_etcd_entry *before,
                       const struct rf_etcd_entry *after)
{
    const struct rf_etcd_source *source = context;
    rf_etcd_leases_note(source->leases, before, after);
}

static int on_committed(void *context, const struct rf_etcd_group *group, int64_t revision)
{
    const struct rf_etcd_source *source = context;
    return rf_etcd_seals_update(source->seals, group, revision);
}

static void on_skipped(void *context, struct rf_slice key, const char *reason)
{
    const struct rf_etcd_source *source = context;
    rf_etcd_follower_skip(&source->follower, key, reason);
}

static void begin_commit(void *context)
{
    const struct rf_etcd_source *source = context;
    rf_etcd_seals_begin_list(source->seals);
}

static void keep_group(void *context, const char *group)
{
    rf_mirror_keep(context, group);
}

/* Called after all keys were read from etcd. Removes from the mirror the saved groups that have
 * only marks, if etcd no longer has them. The seals decide about saved groups with members. */
static void end_commit(void *context)
{
    const struct rf_etcd_source *source = context;
    rf_mirror_begin_list(source->mirror);
    rf_etcd_seals_visit(source->seals, keep_group, source->mirror);
    rf_mirror_end_list(source->mirror);
}

/* ---- seals ---- */

static bool publish(void *context, const struct rf_source_group *group)
{
    struct rf_etcd_source *source = context;
    const uint64_t sequence = rf_mirror_put(source->mirror, group);
    source->sequence = sequence != 0 ? sequence : source->sequence;
    return sequence != 0;
}

static uint64_t highest_token(void *context, const char *group)
{
    const struct rf_etcd_source *source = context;
    return rf_mirror_token(source->mirror, group);
}

static const struct rf_group_state *find_published(void *context, const char *group)
{
    const struct rf_etcd_source *source = context;
    return rf_mirror_find(source->mirror, group);
}

static void on_kept(void *context, const struct rf_etcd_entry *entry, bool is_kept)
{
    const struct rf_etcd_source *source = context;
    rf_etcd_leases_keep(source->leases, entry, is_kept);
}

static const struct rf_etcd_hold *find_hold(struct rf_etcd_source *source, const char *group)
{
    return rf_etcd_seals_hold(source->seals, group);
}

/* Handles the result of a seal write. It does not matter whether this registry or another one wrote
 * the seal first, so the response is ignored. The watch on etcd delivers the seal in either
 * case. */
static void on_sealed(void *context, const void *, const struct rf_error *failure)
{
    struct rf_etcd_source *source = context;
    source->seals_under_way--;
    if (failure == nullptr) {
        return;
    }
    const uint64_t now_ns = rf_clock_ns();
    source->seal_pause_ns = now_ns + RF_ETCD_SEAL_RETRY_MS * RF_MS;
    if (failure->code != source->seal_log_code) {
        source->seal_log_code = failure->code;
        source->seal_log = (struct rf_log_limit){};
    }
    if (rf_log_admit(&source->seal_log, now_ns, 1, SEAL_WARNING_INTERVAL_S)) {
        rf_log(&source->config.log, RF_LOG_WARN,
               "seal_failed error=\"%s\" text=\"changed groups have no fencing token until a "
               "registry can write to etcd: %s\"",
               failure->text, rf_etcd_options_remedy(source->options, failure->code));
    }
}

static void send_seal(struct rf_etcd_source *source, const struct rf_etcd_proposal *proposal)
{
    char *text =
        RF_MUST(rf_etcd_value_format(RF_ETCD_SEAL, &(union rf_etcd_value){.seal = proposal->seal}));
    char buffer[RF_ETCD_KEY_SIZE];
    Etcd__PutRequest put = ETCD__PUT_REQUEST__INIT;
    put.key = rf_etcd_bytes(
        rf_etcd_key_format(source->options->prefix, RF_ETCD_SEAL, proposal->group, "", buffer));
    put.value = rf_etcd_bytes(rf_slice_text(text));
    Etcd__Compare compare = ETCD__COMPARE__INIT;
    compare.target = ETCD__COMPARE__TARGET__MOD;
    compare.key = put.key;
    compare.operand_case = ETCD__COMPARE__OPERAND_MOD_REVISION;
    compare.mod_revision = proposal->mod_revision;
    Etcd__Operation operation = ETCD__OPERATION__INIT;
    operation.kind_case = ETCD__OPERATION__KIND_PUT;
    operation.put = &put;
    Etcd__TxnRequest request = ETCD__TXN_REQUEST__INIT;
    request.n_compare = request.n_success = 1;
    request.compare = (Etcd__Compare *[]){&compare};
    request.success = (Etcd__Operation *[]){&operation};
    source->seals_under_way++;
    rf_etcd_batcher_add(&source->seal_batcher, &request, rf_map_hash(0, proposal->group, nullptr),
                        on_sealed, source);
    free(text);
}

/* Publishes groups and writes seals. Returns the time by which this function must be called
 * again. */
static uint64_t run_seals(struct rf_etcd_source *source)
{
    const struct rf_etcd_time now = {rf_clock_ns(), rf_clock_wall_ns() / RF_MS};
    if (now.ns >= source->stale_at_ns || now.ns - source->turn_ns >= PAUSE_MS * RF_MS) {
        rf_etcd_seals_resume(source->seals, now.ns);
    }
    source->turn_ns = now.ns;
    rf_etcd_seals_set_outage(source->seals, rf_etcd_follower_outage_ns(&source->follower, now.ns));
    uint64_t next_ns = rf_earlier(rf_etcd_seals_run(source->seals, now), now.ns + TURN_MS * RF_MS);
    next_ns = rf_earlier(next_ns, rf_etcd_silence_detector_run(&source->detector, now.ns));
    rf_mirror_set_partial(source->mirror, rf_etcd_seals_status(source->seals).lacks_groups);
    struct rf_etcd_proposal proposal;
    while (now.ns >= source->seal_pause_ns && source->seals_under_way < SEALS_UNDER_WAY_MAX &&
           rf_etcd_seals_propose(source->seals, now, &proposal)) {
        send_seal(source, &proposal);
    }
    next_ns = rf_earlier(next_ns, rf_etcd_batcher_run(&source->seal_batcher, now.ns));
    /* `proven_ns` is the last time when the copy of etcd's keys was known to be current.
     * rf_mirror_confirm declares the mirror current as of that time, so call it only after all
     * groups in etcd are published or held. Otherwise a group that still waits for its seal would
     * be missing from a current catalog, and lookups would report it as not found. */
    const uint64_t proven_ns = source->follower.proven_ns;
    source->stale_at_ns = proven_ns + RF_ETCD_STALE_MS * RF_MS;
    if (proven_ns > source->confirmed_ns && rf_etcd_seals_is_settled(source->seals)) {
        source->confirmed_ns = proven_ns;
        rf_mirror_confirm(source->mirror, proven_ns,
                          (uint64_t)rf_etcd_store_revision(source->store));
        atomic_store(&source->is_settled, true);
    }
    return next_ns;
}

static bool shows(struct rf_etcd_source *source, const char *group, struct rf_etcd_wait *wait)
{
    if (wait->sequence == 0) {
        if (rf_etcd_store_revision(source->store) < wait->revision ||
            !rf_etcd_seals_is_published(source->seals, group, wait->revision)) {
            return false;
        }
        wait->sequence = source->sequence;
    }
    return rf_mirror_shows(source->mirror, group, wait->sequence);
}

/* ---- the thread ---- */

static void *run(void *context)
{
    struct rf_etcd_source *source = context;
    struct rf_etcd_view view = {
        .source = source,
        .client = source->client,
        .store = source->store,
        .prefix = source->options->prefix,
        .shows = shows,
        .find_hold = find_hold,
    };
    struct pollfd fds[] = {
        {.fd = source->loop.wake_fd, .events = POLLIN},
        {.fd = rf_mirror_published_fd(source->mirror), .events = POLLIN},
    };
    while (rf_loop_continues(&source->loop)) {
        uint64_t next_ns = rf_etcd_follower_run(&source->follower, rf_clock_ns());
        view.is_current = rf_etcd_follower_is_watching(&source->follower);
        if (view.is_current) {
            next_ns = rf_earlier(next_ns, run_seals(source));
            next_ns = rf_earlier(next_ns, rf_etcd_quota_run(&source->quota, rf_clock_ns()));
            view.holds_count = rf_etcd_seals_status(source->seals).silent_count;
        } else if (source->follower.failures_count > 0) {
            atomic_store(&source->is_settled, true);
        }
        rf_mirror_set_full(source->mirror, rf_etcd_quota_is_full(&source->quota));
        next_ns = rf_earlier(next_ns, rf_etcd_leases_run(source->leases, &view));
        rf_etcd_client_run(source->client, fds, 2, next_ns);
        eventfd_t count;
        (void)eventfd_read(fds[0].fd, &count); /* fails harmlessly if there was no wakeup */
        (void)eventfd_read(fds[1].fd, &count);
    }
    rf_etcd_leases_stop(source->leases);
    return nullptr;
}

static void add_name(void *names, const char *group)
{
    (void)RF_MUST(rf_map_get(names, sizeof(struct rf_map_key), group, nullptr));
}

/* The names are copied first, because the seals use the mirror, which a visit has locked. */
static int add_saved_groups(struct rf_etcd_source *source, struct rf_error *err)
{
    struct rf_map names = {};
    rf_mirror_visit(source->mirror, add_name, &names);
    int code = 0;
    RF_HASH_TABLE_EACH(group, &names.table, struct rf_map_key, link) {
        if (rf_etcd_seals_add_saved(source->seals, group->name) < 0) {
            code = rf_error_set(err, -ENOMEM, "out of memory for the saved groups");
        }
    }
    rf_map_fini(&names);
    return code;
}

static int open_parts(struct rf_etcd_source *source, struct rf_error *err)
{
    const struct rf_etcd_options *options = source->options;
    const struct rf_mirror_config mirror = {
        .source = RF_MEMBER_ETCD,
        .stale_after_ms = RF_ETCD_STALE_MS,
        .scope = options->prefix,
        .data_dir_fd = source->config.data_dir_fd,
        .log = source->config.log,
    };
    int code = rf_etcd_client_new(options, source->config.log, &source->client, err);
    if (code < 0) {
        return code;
    }
    code = rf_mirror_new(&mirror, &source->mirror, err);
    if (code < 0) {
        return code;
    }
    source->store = RF_MUST(rf_etcd_store_new(&(struct rf_etcd_store_config){
        options->prefix, STORE_SIZE_MAX, source, on_changed, on_committed, .skipped = on_skipped}));
    source->seals = RF_MUST(rf_etcd_seals_new(&(struct rf_etcd_seals_config){
        source->config.placement, source, publish, highest_token, find_published, on_kept}));
    source->seal_batcher = (struct rf_etcd_batcher){.client = source->client,
                                                    .timeout_ms = SEAL_TIMEOUT_MS,
                                                    .operations_max = RF_ETCD_OPERATIONS_MAX};
    source->detector = (struct rf_etcd_silence_detector){
        .client = source->client, .store = source->store, .seals = source->seals};
    source->quota = (struct rf_etcd_quota){.client = source->client, .prefix = options->prefix};
    source->leases =
        rf_etcd_leases_new(source->config.leases, source->config.registry, &source->loop);
    rf_etcd_follower_init(&source->follower,
                          &(struct rf_etcd_follower_config){source->client, source->store,
                                                            source->mirror, options, nullptr,
                                                            source, begin_commit, end_commit});
    code = rf_loop_open(&source->loop, err);
    return code < 0 ? code : add_saved_groups(source, err);
}

static unsigned count_fds(const void *untyped)
{
    const struct rf_etcd_options *options = untyped;
    return options->is_store ? FDS_MAX : 0;
}

static int open_source(const struct rf_driver_config *config, struct rf_external *ret,
                       struct rf_error *err)
{
    struct rf_etcd_source *source = ret->state = rf_alloc(sizeof(*source));
    source->config = *config;
    source->options = config->options;
    const int code = open_parts(source, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "option -etcd");
    }
    ret->source = rf_mirror_source(source->mirror);
    return 0;
}

static int start(void *state, struct rf_error *err)
{
    struct rf_etcd_source *source = state;
    return rf_loop_start(&source->loop, "etcd", run, source, err);
}

static bool is_settled(void *state)
{
    const struct rf_etcd_source *source = state;
    return atomic_load(&source->is_settled);
}

static void stop(void *state)
{
    struct rf_etcd_source *source = state;
    rf_loop_stop(&source->loop);
}

static void free_source(void *state)
{
    struct rf_etcd_source *source = state;
    rf_etcd_leases_free(source->leases);
    rf_loop_close(&source->loop);
    rf_etcd_client_free(source->client);
    rf_etcd_batcher_fini(&source->seal_batcher);
    rf_etcd_seals_free(source->seals);
    rf_etcd_store_free(source->store);
    rf_mirror_free(source->mirror);
    free(source);
}

const struct rf_driver rf_etcd_driver = {.count_fds = count_fds,
                                         .open = open_source,
                                         .free = free_source,
                                         .start = start,
                                         .stop = stop,
                                         .is_settled = is_settled};
