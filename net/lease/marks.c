/* SPDX-License-Identifier: MIT
 *
 * A drain "mark" takes a member out of its group's ring, and an undrain "lifts" the mark. A lifted
 * mark is kept for some time as a "tombstone", so that it overrides older copies of the mark at
 * other registries. core/lease/marks.h has the details.
 */
#include "net/lease/marks.h"

#include <errno.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/lease/codec.h"
#include "core/lease/marks.h"

enum { AGE_INTERVAL_S = 60 };

/* ---- requests ---- */

static const struct rf_group *find_group(const struct rf_catalog *catalog, const char *name)
{
    return catalog != NULL ? rf_catalog_group(catalog, name, strlen(name)) : NULL;
}

static const struct rf_member *find_member(const struct rf_group *group, const char *id)
{
    return group != NULL ? rf_group_member(group, rf_slice_text(id)) : NULL;
}

static bool is_marked_here(const void *leases, const char *group, const char *id)
{
    const struct rf_drain *drain = rf_leases_find_drain(leases, group, id);
    return drain != NULL && !drain->is_lifted;
}

/* Returns whether the member is in the ring and is not drained. It consults `marks` because the
 * catalog may not show the latest drain marks yet. */
static bool keeps_keys(const struct rf_drain_marks *marks, const struct rf_member *member)
{
    return rf_member_is_in_ring(member) && !marks->has(marks->context, member->group, member->id);
}

static bool is_last(const struct rf_drain_marks *marks, const struct rf_group *group,
                    const struct rf_member *member)
{
    if (!keeps_keys(marks, member)) {
        return false;
    }
    RF_GROUP_EACH(other, group) {
        if (other != member && keeps_keys(marks, other)) {
            return false;
        }
    }
    return true;
}

static int fail_unknown(const struct rf_lease_request *request, struct rf_error *err)
{
    return rf_error_set(err, RF_ENOTFOUND, "group %s has no member %s; %s",
                        RF_QUOTED(request->lease.member.group), RF_QUOTED(request->lease.member.id),
                        request->op == RF_LEASE_DRAIN
                            ? "check the id, or use -force to drain it before it joins"
                            : "regfast drain lists the drained members");
}

int rf_lease_drains_check(const struct rf_catalog *catalog, const struct rf_drain_marks *marks,
                          const struct rf_lease_request *request, struct rf_error *err)
{
    const struct rf_group *group = find_group(catalog, request->lease.member.group);
    const struct rf_member *member = find_member(group, request->lease.member.id);
    if (member == NULL) {
        return marks->has(marks->context, request->lease.member.group, request->lease.member.id)
                   ? 0
                   : fail_unknown(request, err);
    }
    return request->op == RF_LEASE_UNDRAIN || !is_last(marks, group, member)
               ? 0
               : rf_error_set(err, -EISCONN,
                              "%s is the last member in the ring of group %s; add or undrain "
                              "another one, or use -force",
                              RF_QUOTED(request->lease.member.id),
                              RF_QUOTED(request->lease.member.group));
}

static int check_drain(const struct rf_lease_drains *drains, const struct rf_catalog *catalog,
                       const struct rf_lease_request *request, struct rf_error *err)
{
    const struct rf_leases *leases = drains->shared->leases;
    if (drains->shared->has_go_registry) {
        return rf_error_set(
            err, -EISCONN,
            "a Go registry is alive in this cluster, and would keep giving keys to %s; "
            "replace that registry first, or stop the member",
            RF_QUOTED(request->lease.member.id));
    }
    if (request->is_forced) {
        return 0;
    }
    if (!rf_leases_status(leases).has_majority) {
        return rf_error_set(err, -EAGAIN,
                            "this registry hears no majority, so it cannot tell which members "
                            "would be left; retry on another registry, or use -force");
    }
    return rf_lease_drains_check(catalog, &(struct rf_drain_marks){is_marked_here, leases}, request,
                                 err);
}

/* Rejects an undrain if both the member and its drain mark are unknown. If this registry cannot
 * reach a majority of the registries, it accepts every undrain, because the mark may exist at the
 * others. */
static int check_undrain(const struct rf_leases *leases, const struct rf_group *group,
                         const struct rf_lease_request *request, struct rf_error *err)
{
    return find_member(group, request->lease.member.id) == NULL &&
                   rf_leases_status(leases).has_majority &&
                   rf_leases_find_drain(leases, request->lease.member.group,
                                        request->lease.member.id) == NULL
               ? fail_unknown(request, err)
               : 0;
}

int rf_lease_drains_execute(struct rf_lease_drains *drains, const struct rf_catalog *catalog,
                            const struct rf_lease_request *request, uint64_t *ret_version,
                            struct rf_error *err)
{
    struct rf_leases *leases = drains->shared->leases;
    const struct rf_group *group = find_group(catalog, request->lease.member.group);
    const struct rf_drain drain = {.group = request->lease.member.group,
                                   .id = request->lease.member.id,
                                   .reason = request->lease.member.output,
                                   .is_lifted = request->op == RF_LEASE_UNDRAIN};
    const int code = drain.is_lifted ? check_undrain(leases, group, request, err)
                                     : check_drain(drains, catalog, request, err);
    return code < 0 ? code : rf_leases_drain(leases, &drain, ret_version, err);
}

/* ---- time ---- */

static bool is_running(void *catalog, const struct rf_drain *drain)
{
    const struct rf_member *member = find_member(find_group(catalog, drain->group), drain->id);
    return member != NULL && rf_member_state_is_running(member->state);
}

bool rf_lease_drains_are_saved(const struct rf_lease_drains *drains)
{
    return drains->file == NULL ||
           atomic_load(&drains->saved_version) == rf_leases_drains_version(drains->shared->leases);
}

void rf_lease_drains_tick(struct rf_lease_drains *drains, const struct rf_catalog *catalog)
{
    const uint64_t now_ns = rf_clock_ns();
    if (now_ns >= drains->age_at_ns) {
        drains->age_at_ns = now_ns + AGE_INTERVAL_S * RF_S;
        rf_leases_age_drains(drains->shared->leases, is_running, (void *)catalog);
    }
    if (!rf_lease_drains_are_saved(drains)) {
        rf_log_file_wake(drains->file);
        rf_log_file_check(drains->file);
    }
}

/* ---- the file ---- */

/* Restores one drain mark, and deducts this registry's downtime from the mark's remaining lifetime.
 * Otherwise this registry could bring back a mark that the other registries lifted so long ago that
 * they have purged its tombstone. */
static bool load(void *context, const void *message)
{
    const struct rf_lease_drains *drains = context;
    const RfPeer__Drain *saved = message;
    struct rf_drain_record record = rf_drain_record_decode(saved);
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    record.remaining_ms = saved->expires_ms - rf_earlier(saved->expires_ms, now_ms);
    if (record.remaining_ms == 0) {
        return true;
    }
    const bool is_merged = rf_leases_merge_drain(rf_lease_lock(drains->shared), &record);
    rf_lease_unlock(drains->shared);
    return is_merged;
}

static bool put_record(void *out, const struct rf_drain_record *record)
{
    RfPeer__Drain saved = rf_drain_record_encode(record);
    saved.expires_ms = rf_clock_wall_ns() / RF_MS + saved.remaining_ms;
    saved.remaining_ms = 0;
    rf_log_file_put(out, &saved.base);
    return true;
}

static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    const struct rf_lease_drains *drains = context;
    rf_leases_visit_drains(rf_lease_lock(drains->shared), version, put_record, out);
    rf_lease_unlock(drains->shared);
}

static void on_written(void *context, uint64_t version)
{
    struct rf_lease_drains *drains = context;
    if (atomic_exchange(&drains->saved_version, version) != version) {
        rf_lease_wake(drains->shared, RF_THREAD_RECONCILER);
    }
}

int rf_lease_drains_open(struct rf_lease_drains *drains, int dir_fd, struct rf_error *err)
{
    const struct rf_log_file_config config = {.dir_fd = dir_fd,
                                              .name = "drains.log",
                                              .type = &rf_peer__drain__descriptor,
                                              .is_synced = true,
                                              .log = drains->shared->log,
                                              .failing = &drains->shared->counters.drains_failing,
                                              .load = load,
                                              .encode = encode,
                                              .on_written = on_written,
                                              .context = drains};
    return dir_fd < 0 ? 0 : rf_log_file_open(&config, &drains->file, err);
}
