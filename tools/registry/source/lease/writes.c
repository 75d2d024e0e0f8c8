/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/writes.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/text.h"

enum {
    PEERS_WAIT_MS = 100,
    CATALOG_WAIT_MS = 500, /* only the ring of a very large group takes longer to build */
};

struct rf_source_member rf_lease_source_member(const struct rf_lease_request *lease,
                                               char weight_text[RF_WEIGHT_TEXT_SIZE])
{
    (void)snprintf(weight_text, RF_WEIGHT_TEXT_SIZE, "%u", lease->weight);
    return (struct rf_source_member){
        .id = lease->id,
        .group = lease->group,
        .addr = lease->addr,
        .replicas = weight_text,
        .weight = lease->has_weight && lease->weight > 0 ? weight_text : NULL,
        .hash_key = lease->hash_key,
        .placement = lease->placement,
        .meta = lease->meta,
        .instance = lease->instance,
        .ttl_s = lease->ttl_s,
        .source = lease->ttl_s != 0 ? RF_MEMBER_LEASE : RF_MEMBER_GOSSIP, /* from the snapshot */
    };
}

static const struct rf_group *find_group(const struct rf_lease_writes *writes, const char *name)
{
    return writes->catalog != NULL ? rf_catalog_group(writes->catalog, name, strlen(name)) : NULL;
}

/* Returns NULL unless lookups in the published catalog know the member, and it is running. */
static const struct rf_member *find_running(const struct rf_lease_writes *writes,
                                            const struct rf_lease_request *lease)
{
    const struct rf_group *group = find_group(writes, lease->group);
    const struct rf_member *member =
        group == NULL
            ? NULL
            : rf_group_member(rf_group_oldest_for_lookups(group), rf_slice_text(lease->id));
    return member != NULL && rf_member_state_is_running(member->state) ? member : NULL;
}

static bool belongs_to_gossip(const struct rf_lease_writes *writes,
                              const struct rf_lease_request *lease)
{
    const struct rf_member *member = find_running(writes, lease);
    return member != NULL && member->source == RF_MEMBER_GOSSIP;
}

/* Like a service that gossips, a member without a weight follows a group that the Go registry's
 * services have filled. Otherwise it would get a tenth of their keys. */
static bool has_go_weights(const struct rf_group *group, const char *except_id)
{
    if (group == NULL || group->go_weight_count == 0) {
        return false;
    }
    size_t count = group->state_counts[RF_MEMBER_ALIVE] + group->state_counts[RF_MEMBER_LEAVING];
    size_t go_count = group->go_weight_count;
    const struct rf_member *own = rf_group_member(group, rf_slice_text(except_id));
    if (own != NULL && rf_member_state_is_active(own->state)) {
        count--;
        go_count -= own->replicas == RF_REPLICAS_GO;
    }
    return 2 * go_count > count;
}

static int admit(void *context, struct rf_lease_request *lease, bool is_new, struct rf_error *err)
{
    const struct rf_lease_writes *writes = context;
    if (is_new && belongs_to_gossip(writes, lease)) {
        return rf_error_set(
            err, -EEXIST, "id %s belongs to a process that gossips; stop it, or choose another id",
            RF_QUOTED(lease->id));
    }
    if (is_new && writes->has_go_registry) {
        return rf_error_set(err, -EEXIST,
                            "a Go registry is alive in this cluster, and could not see the leased "
                            "member %s; register by gossip until the last one is replaced",
                            RF_QUOTED(lease->id));
    }
    if (!lease->has_weight && has_go_weights(find_group(writes, lease->group), lease->id)) {
        lease->weight = RF_REPLICAS_GO;
    }
    char weight_text[RF_WEIGHT_TEXT_SIZE];
    const struct rf_source_member member = rf_lease_source_member(lease, weight_text);
    return writes->source->admit(writes->source->admit_context, &member, err);
}

/* Whether the published catalog agrees with the view about the member of a write. */
static bool is_listed(const struct rf_lease_writes *writes, const struct rf_lease_request *request)
{
    struct rf_lease_view view;
    const struct rf_member *member = find_running(writes, request);
    const bool is_running =
        rf_leases_find(writes->shared->leases, request->group, request->id, &view) &&
        view.state == RF_MEMBER_ALIVE;
    if (member == NULL || member->source == RF_MEMBER_GOSSIP) {
        return member != NULL || !is_running;
    }
    const struct rf_lease_request *lease = is_running ? view.lease : NULL;
    return lease != NULL && member->instance == lease->instance &&
           member->since_ms == view.since_ms && member->ttl_s == lease->ttl_s &&
           (!lease->has_weight || member->replicas == lease->weight) &&
           strcmp(member->addr, lease->addr) == 0 && rf_text_is_equal(member->meta, lease->meta);
}

/* Sets the result, unless peers may still confirm the write in time. */
static bool settle(struct rf_lease_writes *writes, struct rf_pending_write *write, bool is_late)
{
    const struct rf_lease_confirmation confirmation =
        rf_leases_confirmation(writes->shared->leases, write->version);
    if (!confirmation.is_complete && !is_late) {
        return false;
    }
    write->lease_result.is_confirmed = confirmation.is_confirmed;
    if (!confirmation.is_confirmed) {
        write->result = (struct rf_error){0}; /* a minority cannot judge a conflict */
    } else if (write->result.code == 0 && write->lease.op != RF_LEASE_DELETE &&
               belongs_to_gossip(writes, &write->lease)) {
        (void)rf_error_set(&write->result, -EEXIST,
                           "member %s is listed as a process that gossips; keep renewing to take "
                           "over when it ends",
                           RF_QUOTED(write->lease.id));
    }
    return true;
}

static struct rf_pending_write *pop(struct rf_list *list)
{
    struct rf_pending_write *write = RF_LIST_FIRST(list, struct rf_pending_write, link);
    if (write != NULL) {
        rf_list_remove(list, &write->link);
    }
    return write;
}

bool rf_lease_writes_execute(struct rf_lease_writes *writes)
{
    if (writes->taken.first == NULL) {
        rf_write_queue_take(&writes->queue, &writes->taken);
    }
    struct rf_pending_write *write = pop(&writes->taken);
    if (write == NULL) {
        return false;
    }
    if (write->lease.op == RF_LEASE_CLOSED) {
        rf_probes_add(writes->probes, write);
        writes->wakes_checks = true;
        return true;
    }
    struct rf_leases *leases = writes->shared->leases;
    write->version = 0;
    if (!rf_pending_write_is_abandoned(write)) {
        write->result.code = rf_leases_write(leases, &write->lease, admit, writes,
                                             &write->lease_result, &write->version, &write->result);
    }
    struct rf_lease_view view;
    if (write->version == 0 ||
        (!rf_leases_peek_change(leases, &view) && settle(writes, write, false))) {
        rf_list_append(&writes->done, &write->link);
        return true;
    }
    write->deadline_ns = rf_clock_ns(); /* both waits count from here */
    rf_list_append(&writes->unlisted, &write->link);
    atomic_store(&writes->shared->has_waiting_writes, true);
    writes->wakes_streams = true;
    return true;
}

uint64_t rf_lease_writes_review(struct rf_lease_writes *writes)
{
    const uint64_t now_ns = rf_clock_ns();
    uint64_t next_ns = UINT64_MAX;
    struct rf_list before = writes->unlisted;
    writes->unlisted = (struct rf_list){0};
    for (struct rf_pending_write *write; (write = pop(&before)) != NULL;) {
        const uint64_t end_ns = write->deadline_ns + CATALOG_WAIT_MS * RF_MS;
        const bool is_over = now_ns >= end_ns || is_listed(writes, &write->lease);
        rf_list_append(is_over ? &writes->unconfirmed : &writes->unlisted, &write->link);
        next_ns = is_over ? next_ns : rf_earlier(next_ns, end_ns);
    }
    before = writes->unconfirmed;
    writes->unconfirmed = (struct rf_list){0};
    for (struct rf_pending_write *write; (write = pop(&before)) != NULL;) {
        const uint64_t end_ns = write->deadline_ns + PEERS_WAIT_MS * RF_MS;
        const bool is_over = settle(writes, write, now_ns >= end_ns);
        rf_list_append(is_over ? &writes->done : &writes->unconfirmed, &write->link);
        next_ns = is_over ? next_ns : rf_earlier(next_ns, end_ns);
    }
    atomic_store(&writes->shared->has_waiting_writes, next_ns != UINT64_MAX);
    return writes->taken.first != NULL ? now_ns : next_ns;
}

void rf_lease_writes_flush(struct rf_lease_writes *writes)
{
    if (writes->wakes_streams) {
        rf_lease_wake(writes->shared, RF_THREAD_STREAMS);
    }
    if (writes->wakes_checks) {
        rf_lease_wake(writes->shared, RF_THREAD_CHECKS);
    }
    writes->wakes_streams = writes->wakes_checks = false;
    for (struct rf_pending_write *write; (write = pop(&writes->done)) != NULL;) {
        rf_pending_write_complete(write);
    }
}

void rf_lease_writes_fini(struct rf_lease_writes *writes)
{
    rf_write_queue_take(&writes->queue, &writes->taken);
    struct rf_list *const lists[] = {&writes->taken, &writes->unlisted, &writes->unconfirmed};
    for (size_t i = 0; i < sizeof(lists) / sizeof(lists[0]); i++) {
        for (struct rf_pending_write *write; (write = pop(lists[i])) != NULL;) {
            (void)rf_error_set(&write->result, -ESHUTDOWN, "this registry is shutting down");
            rf_pending_write_complete(write);
        }
    }
}
