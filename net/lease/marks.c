/* SPDX-License-Identifier: MIT
 *
 * A lifted mark is kept for some time as a "tombstone", so that it overrides older copies of the
 * mark at other registries. core/lease/marks.h has the details.
 */
#include "net/lease/marks.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/marks.h"

constexpr int AGE_INTERVAL_S = 60;
/* a smaller step does not matter, because marks last for days */
constexpr int CLOCK_STEP_MS = 10 * 1000;

/* ---- requests ---- */

static const struct rf_group *find_group(const struct rf_catalog *catalog, const char *name)
{
    return catalog != nullptr ? rf_catalog_group(catalog, name, strlen(name)) : nullptr;
}

static const struct rf_member *find_member(const struct rf_group *group, const char *id)
{
    return group != nullptr ? rf_group_member(group, rf_slice_text(id)) : nullptr;
}

static bool is_marked_here(const void *leases, const struct rf_mark *named)
{
    const struct rf_mark *mark = rf_leases_find_mark(leases, named);
    return mark != nullptr && !mark->is_lifted;
}

/* Returns whether the member is in the ring and is not drained. It consults `store` because the
 * catalog may not show the latest marks yet. */
static bool keeps_keys(const struct rf_mark_store *store, const struct rf_member *member)
{
    const struct rf_mark drain = {.kind = RF_MARK_DRAIN, .group = member->group, .id = member->id};
    return rf_member_is_in_ring(member) && !store->has(store->context, &drain);
}

static bool is_last(const struct rf_mark_store *store, const struct rf_group *group,
                    const struct rf_member *member)
{
    if (!keeps_keys(store, member)) {
        return false;
    }
    RF_GROUP_EACH(other, group) {
        if (other != member && keeps_keys(store, other)) {
            return false;
        }
    }
    return true;
}

bool rf_lease_mark_is_listed(const struct rf_catalog *catalog, const struct rf_mark *mark)
{
    const struct rf_group *group = find_group(catalog, mark->group);
    return mark->kind == RF_MARK_REBALANCING_OFF ? group != nullptr
                                                 : find_member(group, mark->id) != nullptr;
}

static int fail_unknown(const struct rf_mark *mark, struct rf_error *err)
{
    static const char *const remedies[][2] = {
        [RF_MARK_DRAIN] = {"check the id, or use -force to drain it before it joins",
                           "regfast drain lists the drained members"},
        [RF_MARK_WEIGHT] = {"check the id, or use -force to set its weight before it joins",
                            "regfast weight lists the weight overrides"},
        [RF_MARK_PIN] = {"check the id, or use -force to pin the key before it joins"},
    };
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        return rf_error_set(err, RF_ENOTFOUND, "there is no group %s; check the name%s",
                            RF_QUOTED(mark->group), mark->is_lifted ? "" : ", or use -force");
    }
    if (mark->kind == RF_MARK_PIN && mark->is_lifted) {
        return rf_error_set(err, RF_ENOTFOUND,
                            "group %s has no pin for this key; regfast pin lists the pins",
                            RF_QUOTED(mark->group));
    }
    return rf_error_set(err, RF_ENOTFOUND, "group %s has no member %s; %s", RF_QUOTED(mark->group),
                        RF_QUOTED(mark->id), remedies[mark->kind][mark->is_lifted]);
}

int rf_lease_marks_check(const struct rf_catalog *catalog, const struct rf_mark_store *store,
                         const struct rf_mark *mark, struct rf_error *err)
{
    const struct rf_group *group = find_group(catalog, mark->group);
    if (!rf_lease_mark_is_listed(catalog, mark)) {
        /* That a key is pinned already says nothing about the member that it is to move to. */
        const bool may_exist = mark->kind != RF_MARK_PIN || mark->is_lifted;
        return may_exist && store->has(store->context, mark) ? 0 : fail_unknown(mark, err);
    }
    if (mark->kind == RF_MARK_DRAIN && !mark->is_lifted &&
        is_last(store, group, find_member(group, mark->id))) {
        return rf_error_set(err, -EISCONN,
                            "%s is the last member in the ring of group %s; add or undrain another "
                            "one, or use -force",
                            RF_QUOTED(mark->id), RF_QUOTED(mark->group));
    }
    return 0;
}

static int check_set(const struct rf_lease_marks *marks, const struct rf_catalog *catalog,
                     const struct rf_mark *mark, bool is_forced, struct rf_error *err)
{
    const struct rf_leases *leases = marks->shared->leases;
    if (marks->shared->has_go_registry) {
        return rf_error_set(
            err, -EISCONN,
            "a Go registry is alive in this cluster, and would keep giving keys to %s; "
            "replace that registry first, or stop the member",
            RF_QUOTED(mark->id));
    }
    if (is_forced) {
        return 0;
    }
    if (!rf_leases_status(leases).has_majority) {
        return rf_error_set(err, -EAGAIN,
                            "this registry cannot reach a majority, so it cannot tell which "
                            "members %s; retry on another registry, or use -force",
                            mark->kind == RF_MARK_DRAIN ? "would be left" : "exist");
    }
    const int code =
        rf_lease_marks_check(catalog, &(struct rf_mark_store){is_marked_here, leases}, mark, err);
    if (code == 0 && marks->file == nullptr && rf_leases_status(leases).size == 1) {
        return rf_error_set(err, -EISCONN,
                            "the only registry has no -data-dir, so its next restart would undo "
                            "this change; start it with -data-dir DIR, or use -force");
    }
    return code;
}

/* Refuses to lift a mark if both it and its member are unknown. If this registry cannot reach a
 * majority of the registries, it lifts every mark, because the mark may exist at the others. */
static int check_lift(const struct rf_leases *leases, const struct rf_catalog *catalog,
                      const struct rf_mark *mark, struct rf_error *err)
{
    if (rf_lease_mark_is_listed(catalog, mark) || !rf_leases_status(leases).has_majority ||
        rf_leases_find_mark(leases, mark) != nullptr) {
        return 0;
    }
    return fail_unknown(mark, err);
}

int rf_lease_marks_execute(struct rf_lease_marks *marks, const struct rf_catalog *catalog,
                           const struct rf_lease_request *request, uint64_t *ret_version,
                           struct rf_error *err)
{
    struct rf_leases *leases = marks->shared->leases;
    const struct rf_mark *mark = &request->mark;
    const int code = mark->is_lifted ? check_lift(leases, catalog, mark, err)
                                     : check_set(marks, catalog, mark, request->is_forced, err);
    if (code < 0) {
        return code;
    }
    return rf_leases_set_mark(leases, mark, rf_lease_mark_is_listed(catalog, mark), ret_version,
                              err);
}

/* ---- time ---- */

static bool is_running(void *catalog, const struct rf_mark *mark)
{
    const struct rf_group *group = find_group(catalog, mark->group);
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        return group != nullptr && group->members_count > group->state_counts[RF_MEMBER_LEFT] +
                                                              group->state_counts[RF_MEMBER_FAILED];
    }
    const struct rf_member *member = find_member(group, mark->id);
    return member != nullptr && rf_member_state_is_running(member->state);
}

bool rf_lease_marks_are_saved(const struct rf_lease_marks *marks, uint64_t version)
{
    return marks->file == nullptr || atomic_load(&marks->saved_version) >= version;
}

void rf_lease_marks_tick(struct rf_lease_marks *marks, const struct rf_catalog *catalog)
{
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns >= marks->age_at_ns) {
        marks->age_at_ns = now_ns + AGE_INTERVAL_S * RF_S;
        rf_leases_age_marks(marks->shared->leases, is_running, (void *)catalog);
    }
    if (!rf_lease_marks_are_saved(marks, rf_leases_marks_version(marks->shared->leases))) {
        rf_log_file_wake(marks->file);
        rf_log_file_check(marks->file);
    }
}

/* ---- the file ---- */

/* A later record of a mark replaces an earlier one. Returns false if out of memory. */
static bool track_expiry(struct rf_map *expired, const struct rf_mark_record *record)
{
    char name[RF_MARK_NAME_SIZE];
    (void)rf_mark_format_name(&record->mark, name);
    if (record->remaining_ms == 0 && !record->mark.is_lifted) {
        return rf_map_get(expired, sizeof(struct rf_map_key), name, record->mark.group) != nullptr;
    }
    struct rf_map_key *earlier = rf_map_find(expired, name, record->mark.group);
    if (earlier != nullptr) {
        rf_map_delete(expired, earlier);
    }
    return true;
}

/* Restores one mark, and deducts this registry's downtime from the mark's remaining lifetime.
 * Otherwise this registry could bring back a mark that the other registries lifted so long ago that
 * they have purged its tombstone. */
static bool load(void *context, const void *message)
{
    struct rf_lease_marks *marks = context;
    const RfPeer__Drain *saved = message;
    struct rf_mark_record record = rf_mark_record_decode(saved);
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    record.remaining_ms = saved->expires_ms - rf_earlier(saved->expires_ms, now_ms);
    if (!rf_mark_is_valid(&record.mark)) {
        marks->invalid_count++;
        return true;
    }
    if (!track_expiry(&marks->expired, &record)) {
        return false;
    }
    if (record.remaining_ms == 0) {
        return true;
    }
    const bool is_merged = rf_leases_merge_mark(rf_lease_lock(marks->shared), &record);
    rf_lease_unlock(marks->shared);
    return is_merged;
}

static bool on_loaded(void *context)
{
    const struct rf_lease_marks *marks = context;
    const size_t expired_count = marks->expired.table.count;
    if (expired_count == 0 && marks->invalid_count == 0) {
        return true;
    }
    rf_log(&marks->shared->log, RF_LOG_WARN,
           "drains_dropped expired=%zu unknown=%zu text=\"these saved drains, weights or pins are "
           "not in force; if the clock is or was wrong, set them again\"",
           expired_count, marks->invalid_count);
    return false;
}

static bool put_record(void *out, const struct rf_mark_record *record)
{
    RfPeer__Drain saved = rf_mark_record_encode(record);
    saved.expires_ms = rf_clock_wall_ns() / RF_MS + saved.remaining_ms;
    saved.remaining_ms = 0;
    rf_log_file_put(out, &saved.base);
    return true;
}

/* The file has deadlines by the wall clock, so a step of that clock outdates all of them. */
static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    struct rf_lease_marks *marks = context;
    const int64_t offset_ms =
        (int64_t)(rf_clock_wall_ns() / RF_MS) - (int64_t)(rf_clock_ns() / RF_MS);
    if (out->is_all || llabs(offset_ms - marks->clock_offset_ms) > CLOCK_STEP_MS) {
        marks->clock_offset_ms = offset_ms;
        out->is_all = true;
        *version = 0;
    }
    rf_leases_visit_marks(rf_lease_lock(marks->shared), version, put_record, out);
    rf_lease_unlock(marks->shared);
}

static void on_written(void *context, uint64_t version)
{
    struct rf_lease_marks *marks = context;
    if (atomic_exchange(&marks->saved_version, version) != version) {
        rf_lease_wake(marks->shared, RF_THREAD_RECONCILER);
    }
}

int rf_lease_marks_open(struct rf_lease_marks *marks, int dir_fd, struct rf_error *err)
{
    const struct rf_log_file_config config = {.dir_fd = dir_fd,
                                              .name = "drains.log",
                                              .type = &rf_peer__drain__descriptor,
                                              .is_synced = true,
                                              .log = marks->shared->log,
                                              .failing = &marks->shared->counters.drains_failing,
                                              .load = load,
                                              .on_loaded = on_loaded,
                                              .encode = encode,
                                              .on_written = on_written,
                                              .context = marks};
    const int code = dir_fd < 0 ? 0 : rf_log_file_open(&config, &marks->file, err);
    rf_map_fini(&marks->expired);
    return code;
}
