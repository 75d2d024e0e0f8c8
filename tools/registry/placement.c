/* SPDX-License-Identifier: MIT */
#include "tools/registry/placement.h"

#include <errno.h>
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"

/* An empty file in the data directory: the last run had a placement other than the default. */
#define FILE_NAME "other-placement"

constexpr int SEEDS_WAIT_MS = 1000;

/* A failure only makes a later start without -placement more or less strict. */
static void set_file(const struct rf_registry_placement *placement, bool is_wanted)
{
    if (placement->data_dir_fd >= 0) {
        (void)(is_wanted ? mknodat(placement->data_dir_fd, FILE_NAME, S_IFREG | 0600, 0)
                         : unlinkat(placement->data_dir_fd, FILE_NAME, 0));
    }
}

/* A registry answers once it has saved members, has been part of a cluster, or has served alone. */
static bool is_established(void *context)
{
    struct rf_registry_placement *placement = context;
    struct rf_lease_shared *shared = rf_lease_source_shared(placement->leases);
    const bool is_unavailable = rf_leases_status(rf_lease_lock(shared)).freshness.is_unavailable;
    rf_lease_unlock(shared);
    return !is_unavailable && !atomic_load(&placement->had_other);
}

static bool has_had_members(void *context)
{
    const struct rf_registry_placement *placement = context;
    return rf_reconciler_thread_has_had_members(placement->reconciler);
}

void rf_registry_placement_prepare(struct rf_registry_placement *placement,
                                   const struct rf_registry_config *config,
                                   struct rf_gossip_config *gossip)
{
    gossip->has_had_members = config->is_placement_given ? nullptr : has_had_members;
    gossip->is_established_context = placement;
    if (config->is_placement_given || gossip->seeds_count == 0) {
        set_file(placement, config->spec.placement != RF_PLACEMENT_V2);
        return;
    }
    atomic_store(&placement->had_other,
                 placement->data_dir_fd >= 0 &&
                     faccessat(placement->data_dir_fd, FILE_NAME, F_OK, 0) == 0);
    if (!is_established(placement)) {
        gossip->is_established = is_established;
    }
}

int rf_registry_placement_poll(struct rf_registry_placement *placement,
                               const struct rf_gossip_status *status, struct rf_error *err)
{
    if (status->refusal.code == -EPERM) {
        return rf_error_set(err, -EPERM, "%s", status->refusal.text);
    }
    if (status->joined && atomic_exchange(&placement->had_other, false)) {
        set_file(placement, false);
    }
    return 0;
}

int rf_registry_placement_await(struct rf_registry_placement *placement, struct rf_gossip *gossip,
                                struct rf_error *err)
{
    const uint64_t end_ns = rf_clock_ns() + SEEDS_WAIT_MS * RF_MS;
    struct rf_gossip_status status;
    while (atomic_load(&placement->had_other) && rf_clock_ns() < end_ns &&
           rf_gossip_get_status(gossip, &status) == 0) {
        if (rf_registry_placement_poll(placement, &status, err) < 0) {
            return -EPERM;
        }
        rf_clock_sleep(RF_MS);
    }
    return 0;
}
