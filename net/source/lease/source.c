/* SPDX-License-Identifier: MIT
 *
 * source.c - reports the contents of the lease state machine (core/lease/leases.h) to the
 * reconciler: the members, the operators' marks, and the
 * "freshness", which says whether the members are current or stale (core/catalog/freshness.h). "The
 * lock" is the mutex that guards the state machine.
 */
#include "net/source/lease/source.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/random.h"
#include "core/base/text.h"
#include "core/lease/hosts.h"
#include "core/lease/marks.h"
#include "core/value/record.h"
#include "net/lease/embedded.h"
#include "net/lease/host_prober.h"
#include "net/lease/marks.h"
#include "net/source/lease/snapshot.h"

/* The maximum number of members in one event. The reconciler takes up to 4096 events for one
 * catalog, so a burst of about 260,000 changes can be published at once. */
constexpr int EVENT_MEMBERS_MAX = 64;
constexpr int LEAVE_TIMEOUT_MS = 500;

struct rf_lease_source {
    struct rf_lease_shared shared;
    struct rf_source interface;
    struct rf_lease_source_config config;
    struct rf_peer_streams *streams;
    struct rf_checks checks;
    struct rf_host_prober *prober; /* may be NULL */
    struct rf_ring_snapshot snapshot;
    atomic_bool is_settled;
    atomic_bool is_restored; /* the published catalog has the members from the snapshot file */

    struct rf_lease_backend embedded;
    struct rf_lease_marks marks;

    /* Only the reconciler thread uses the other fields. */
    /* The version of the mark that was last reported to the reconciler. Marks with a higher
     * version are still to be reported. */
    uint64_t drains_version;
    struct rf_mark mark; /* the mark last reported; its strings are in `mark_texts` */
    char mark_texts[RF_MARK_TEXTS_SIZE];
    unsigned panic_threshold; /* as last reported */
    struct rf_gossip_source *gossip;
    uint64_t gossip_version;
    uint64_t registries_version;
    /* The records of the last event, which the reconciler reads without the lock. */
    const struct rf_member **members;
    size_t members_count, members_capacity;
    bool has_lost_member;          /* memory ran out for one of them */
    const struct rf_member *found; /* the last result of `find` */
    struct rf_freshness freshness;
    bool is_idle; /* the last call of `next` found no event */
};

static struct rf_lease_source *self_of(const struct rf_source *interface)
{
    return RF_CONTAINER(interface, struct rf_lease_source, interface);
}

/* ---- events ---- */

static void release_event(struct rf_lease_source *self)
{
    while (self->members_count > 0) {
        rf_record_release(self->members[--self->members_count]);
    }
    if (self->members_capacity > 2 * (size_t)EVENT_MEMBERS_MAX) { /* after a snapshot */
        free((void *)self->members);
        self->members = nullptr;
        self->members_capacity = 0;
    }
    self->has_lost_member = false;
}

/* Returns a reference, or NULL if out of memory. */
static const struct rf_member *record_of(const struct rf_lease_view *view)
{
    if (view->lease == nullptr) {
        return rf_record_new(&view->member);
    }
    return rf_record_derive(&view->lease->member, &view->member);
}

static void add_to_event(void *context, const struct rf_lease_view *view)
{
    struct rf_lease_source *self = context;
    const struct rf_member *record =
        RF_GROW(self->members, self->members_count, self->members_capacity) ? record_of(view)
                                                                            : nullptr;
    if (record == nullptr) {
        self->has_lost_member = true;
        return;
    }
    self->members[self->members_count++] = record;
}

/* Passes the gossip source's summary of the cluster, such as its node counts, to the lease state
 * machine. Passes the list of registries to the peer thread. The summary covers only gossip events
 * that the reconciler has already applied, so it counts no node that the reconciler has not
 * seen. */
static void follow_gossip(struct rf_lease_source *self, struct rf_leases *leases)
{
    const struct rf_gossip_summary *summary = &self->gossip->summary;
    if (summary->version == self->gossip_version) {
        return;
    }
    self->gossip_version = summary->version;
    self->shared.has_go_registry = summary->counts[RF_NODE_GO_REGISTRY] > 0;
    const uint32_t registries_count = summary->counts[RF_NODE_REGISTRY];
    rf_leases_set_gossip(leases, &(struct rf_leases_gossip){
                                     .has_exchanged = summary->has_exchanged,
                                     .is_isolated = summary->is_isolated,
                                     .has_go_registry = self->shared.has_go_registry,
                                     .services_count = summary->counts[RF_NODE_SERVICE],
                                     .peers_count = registries_count > 0 ? registries_count - 1 : 0,
                                     .seeds_count = summary->seeds_count,
                                     .has_verified_start = summary->verified.has_first_service,
                                     .verified_absences_count = summary->verified.absences_count,
                                 });
    if (summary->registries_version != self->registries_version) {
        self->registries_version = summary->registries_version;
        struct rf_gossip_registries registries;
        rf_gossip_source_registries(self->gossip, &registries);
        rf_peer_streams_set_registries(self->streams, &registries);
    }
    rf_lease_wake(&self->shared, RF_THREAD_STREAMS);
}

/* Sets *ret_event to a new panic threshold, or returns false if it has not changed. */
static bool take_threshold(struct rf_lease_source *self, const struct rf_leases_status *status,
                           struct rf_source_event *ret_event)
{
    if (self->panic_threshold == status->settings.panic_threshold.percent) {
        return false;
    }
    self->panic_threshold = status->settings.panic_threshold.percent;
    *ret_event = (struct rf_source_event){.kind = RF_SOURCE_PANIC_THRESHOLD,
                                          .panic_threshold = self->panic_threshold};
    return true;
}

static bool copy_mark(void *context, const struct rf_mark_record *record)
{
    struct rf_lease_source *self = context;
    char *at = self->mark_texts;
    self->mark = rf_mark_put(&at, &record->mark);
    return false;
}

/* Sets *ret_event to the next changed mark, or returns false if there is none. marks
 * are reported before members, so that a drained member never enters the ring. */
static bool take_mark(struct rf_lease_source *self, const struct rf_leases *leases,
                      struct rf_source_event *ret_event)
{
    self->mark.id = nullptr;
    rf_leases_visit_marks(leases, &self->drains_version, copy_mark, self);
    if (self->mark.id != nullptr) {
        *ret_event = (struct rf_source_event){.kind = RF_SOURCE_MARK, .mark = self->mark};
    }
    return self->mark.id != nullptr;
}

/* Sets *ret_event to the next batch of changed members. Returns false if no member has changed. */
static bool take_changes(struct rf_lease_source *self, struct rf_leases *leases,
                         struct rf_source_event *ret_event)
{
    struct rf_lease_view view;
    if (!rf_leases_peek_change(leases, &view)) {
        return false;
    }
    const bool is_listed = view.lease != nullptr;
    do {
        add_to_event(self, &view);
        rf_leases_consume_change(leases);
    } while (self->members_count < EVENT_MEMBERS_MAX && rf_leases_peek_change(leases, &view) &&
             (view.lease != nullptr) == is_listed);
    *ret_event = (struct rf_source_event){.kind = is_listed ? RF_SOURCE_UPSERT : RF_SOURCE_REMOVE,
                                          .members = self->members,
                                          .count = self->members_count};
    return true;
}

static int next(struct rf_source *interface, struct rf_source_event *ret_event)
{
    struct rf_lease_source *self = self_of(interface);
    if (self->is_idle) {
        eventfd_t count;
        (void)eventfd_read(self->interface.fd, &count); /* resets the eventfd if it was signalled */
    }
    release_event(self);
    struct rf_leases *leases = rf_lease_lock(&self->shared);
    follow_gossip(self, leases);
    const struct rf_leases_status status = rf_leases_status(leases);
    self->is_idle = !take_threshold(self, &status, ret_event) &&
                    !take_mark(self, leases, ret_event) && !take_changes(self, leases, ret_event);
    rf_lease_unlock(&self->shared);
    /* A change toward stale is reported at once. A change toward current is reported only after all
     * pending events, so that a catalog is not called current while it still lacks members. */
    self->freshness =
        self->is_idle ? status.freshness : rf_freshness_worst(self->freshness, status.freshness);
    return self->has_lost_member ? -ENOMEM : !self->is_idle;
}

static int snapshot(struct rf_source *interface, struct rf_source_event *ret_event)
{
    struct rf_lease_source *self = self_of(interface);
    release_event(self);
    self->drains_version = 0;
    rf_leases_visit(rf_lease_lock(&self->shared), add_to_event, self);
    rf_lease_unlock(&self->shared);
    *ret_event = (struct rf_source_event){
        .kind = RF_SOURCE_SNAPSHOT, .members = self->members, .count = self->members_count};
    return self->has_lost_member ? -ENOMEM : 0;
}

static const struct rf_member *find(struct rf_source *interface, const char *group, const char *id)
{
    struct rf_lease_source *self = self_of(interface);
    struct rf_lease_view view;
    rf_record_release(self->found);
    self->found =
        rf_leases_find(rf_lease_lock(&self->shared), group, id, &view) ? record_of(&view) : nullptr;
    rf_lease_unlock(&self->shared);
    return self->found;
}

static struct rf_freshness freshness(const struct rf_source *interface)
{
    return self_of(interface)->freshness;
}

static void changed(struct rf_source *interface, const struct rf_catalog_diff *diff)
{
    rf_ring_snapshot_add(&self_of(interface)->snapshot, diff);
}

static uint64_t published(struct rf_source *interface, const struct rf_catalog *catalog, bool)
{
    struct rf_lease_source *self = self_of(interface);
    const uint64_t now_ns = rf_clock_ns();
    struct rf_leases *leases = rf_lease_lock(&self->shared);
    rf_leases_set_digest(leases, catalog->digest);
    rf_lease_marks_tick(&self->marks, catalog);
    const struct rf_leases_status status = rf_leases_status(leases);
    rf_lease_unlock(&self->shared);
    if (rf_freshness_is_equal(catalog->freshness,
                              rf_freshness_worst(catalog->freshness, status.freshness))) {
        rf_lease_renew_catalog(&self->shared, now_ns);
    }
    if (!self->is_idle) {
        return 0;
    }
    atomic_store(&self->is_restored, true);
    atomic_store(&self->is_settled,
                 catalog->freshness.current_s > 0 || (status.size == 1 && status.has_majority &&
                                                      !catalog->freshness.is_unavailable));
    return UINT64_MAX;
}

/* ---- for the thread that created the source ---- */

static void add_registry(struct rf_registry_digests *digests, const struct rf_member *member)
{
    struct rf_registry_digest *item = &digests->items[digests->count++];
    snprintf(item->id, sizeof(item->id), "%s", member->id);
    snprintf(item->addr, sizeof(item->addr), "%s", member->addr);
}

/* Collects the catalog digest of each registry, starting with this registry. Failed registries are
 * included, because they may still serve clients from a different catalog. */
static void list_registries(const struct rf_lease_source *self, const struct rf_leases *leases,
                            const struct rf_catalog *catalog, struct rf_registry_digests *digests)
{
    const struct rf_group *group =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    for (size_t i = 0; group != nullptr && i < group->members_count; i++) {
        if (strcmp(rf_group_member_at(group, i)->id, self->config.name) == 0) {
            add_registry(digests, rf_group_member_at(group, i));
            digests->items[0].digest = catalog->digest;
        }
    }
    for (size_t i = 0; group != nullptr && digests->count > 0 && i < group->members_count; i++) {
        const struct rf_member *member = rf_group_member_at(group, i);
        if (member->state == RF_MEMBER_LEFT || strcmp(member->id, self->config.name) == 0) {
            continue;
        }
        if (digests->count == RF_REGISTRY_DIGESTS_MAX) {
            digests->omitted_count++;
            continue;
        }
        struct rf_registry_digest *item = &digests->items[digests->count];
        add_registry(digests, member);
        if (strcmp(member->addr, digests->items[0].addr) == 0) {
            (void)rf_error_set(&item->error, -EINVAL,
                               "%s leads to the registry %s; check -advertise", member->addr,
                               RF_QUOTED(self->config.name));
        } else if (!rf_leases_peer_digest(leases, member->id, &item->digest)) {
            (void)rf_error_set(&item->error, -ENOTCONN,
                               "no peer stream: it is unreachable, or is a Go registry");
        }
    }
}

/* If rf_reader_init fails for lack of memory, this call does nothing, and the next one tries
 * again. */
void rf_lease_source_tick(struct rf_lease_source *source, struct rf_status_snapshot *status)
{
    struct rf_reader reader;
    if (!atomic_load(&source->is_restored) ||
        rf_reader_init(&reader, source->shared.catalogs) < 0) {
        return;
    }
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(&reader));
    struct rf_registry_digests digests = {.at_ns = rf_clock_ns()};
    const struct rf_leases *leases = rf_lease_lock(&source->shared);
    list_registries(source, leases, catalog, &digests);
    digests.majority_s = rf_leases_status(leases).majority_s;
    const struct rf_secret secret = rf_leases_secret(leases);
    struct rf_hosts_status hosts;
    rf_leases_hosts_status(leases, &hosts);
    rf_lease_unlock(&source->shared);
    rf_reader_leave(&reader);
    rf_status_snapshot_set_digests(status, &digests);
    rf_status_snapshot_set_hosts(status, &hosts);
    rf_hot_keys_set_secret(rf_status_snapshot_hot_keys(status), secret);
    rf_ring_snapshot_save(&source->snapshot);
    rf_reader_fini(&reader);
}

void rf_lease_source_leave(struct rf_lease_source *source)
{
    struct rf_lease_shared *shared = &source->shared;
    const uint64_t version = rf_leases_leave(rf_lease_lock(shared));
    rf_lease_unlock(shared);
    rf_lease_wake(shared, RF_THREAD_STREAMS);
    const uint64_t end_ns = rf_clock_ns() + LEAVE_TIMEOUT_MS * RF_MS;
    for (bool is_complete = false; !is_complete && rf_clock_ns() < end_ns;) {
        rf_clock_sleep(RF_MS);
        is_complete = rf_leases_confirmation(rf_lease_lock(shared), version).is_complete;
        rf_lease_unlock(shared);
    }
}

void rf_lease_source_save(struct rf_lease_source *source)
{
    if (atomic_load(&source->is_restored)) {
        /* rf_ring_snapshot_close saves the catalog only if rf_ring_snapshot_save was called before.
         * After a very short uptime, rf_lease_source_tick may not have called it yet. */
        rf_ring_snapshot_save(&source->snapshot);
    }
    rf_ring_snapshot_close(&source->snapshot);
}

int rf_lease_source_set_size(struct rf_lease_source *source, uint32_t size,
                             struct rf_leases_status *ret_status, struct rf_error *err)
{
    struct rf_leases *leases = rf_lease_lock(&source->shared);
    const int code = size != 0 ? rf_leases_set_size(leases, size, err) : 0;
    *ret_status = rf_leases_status(leases);
    rf_lease_unlock(&source->shared);
    rf_lease_wake(&source->shared, RF_THREAD_STREAMS);
    return code;
}

struct rf_leases_status rf_lease_source_set_panic_threshold(struct rf_lease_source *source,
                                                            int percent)
{
    struct rf_leases *leases = rf_lease_lock(&source->shared);
    if (percent >= 0) {
        rf_leases_set_panic_threshold(leases, (uint32_t)percent);
    }
    const struct rf_leases_status status = rf_leases_status(leases);
    rf_lease_unlock(&source->shared);
    rf_lease_wake(&source->shared, RF_THREAD_STREAMS);
    return status;
}

bool rf_lease_source_is_settled(struct rf_lease_source *source)
{
    return atomic_load(&source->is_settled);
}

/* ---- start and end ---- */

static int init(struct rf_lease_source *self, struct rf_error *err)
{
    const struct rf_lease_source_config *config = &self->config;
    for (size_t i = 0; i < RF_LEASE_THREADS_COUNT; i++) {
        const int code = rf_loop_open(&self->shared.loops[i], err);
        if (code < 0) {
            return code;
        }
    }
    const struct rf_leases_config leases = {.name = config->name,
                                            .run = rf_random_seed() | 1,
                                            .secret = config->secret,
                                            .host_probe_port = config->host_probe_port};
    int code =
        rf_ring_snapshot_open(&self->snapshot, &self->shared, config->data_dir_fd, &leases, err);
    if (code < 0) {
        return code;
    }
    self->streams = rf_peer_streams_new(&self->shared, config->name, leases.run);
    if (self->streams == nullptr) {
        return rf_error_set(err, -ENOMEM, "leases: out of memory");
    }
    const int fd = self->shared.loops[RF_THREAD_RECONCILER].wake_fd;
    self->interface = (struct rf_source){.fd = fd,
                                         .next = next,
                                         .snapshot = snapshot,
                                         .find = find,
                                         .freshness = freshness,
                                         .changed = changed,
                                         .published = published};
    self->embedded = rf_lease_embedded_backend();
    rf_lease_add_backend(&self->shared, &self->embedded);
    self->shared.probes = &self->checks.probes;
    self->shared.marks = &self->marks;
    self->freshness = rf_freshness_of(RF_CLUSTER_UNAVAILABLE);
    self->marks.shared = &self->shared;
    if (config->cluster_size != 0) {
        code = rf_leases_set_size(self->shared.leases, config->cluster_size, err);
        if (code < 0) {
            return code;
        }
    }
    return rf_lease_marks_open(&self->marks, config->data_dir_fd, err);
}

int rf_lease_source_new(const struct rf_lease_source_config *config,
                        struct rf_lease_source **ret_source, struct rf_error *err)
{
    if (config->allows_leases && rf_curl_load(err) < 0) {
        return rf_error_prefix(err, -ELIBACC, "-allow-leases");
    }
    struct rf_lease_source *self =
        RF_MUST(aligned_alloc(alignof(struct rf_lease_source), sizeof(*self)));
    memset(self, 0, sizeof(*self));
    pthread_mutex_init(&self->shared.mutex, nullptr); /* cannot fail with no attributes */
    self->config = *config;
    self->shared.catalogs = config->catalogs;
    self->shared.log = config->log;
    const int code = init(self, err);
    if (code < 0) {
        rf_lease_source_free(self);
        return code;
    }
    *ret_source = self;
    return 0;
}

struct rf_lease_shared *rf_lease_source_shared(struct rf_lease_source *source)
{
    return &source->shared;
}

struct rf_source *rf_lease_source_interface(struct rf_lease_source *source)
{
    return &source->interface;
}

struct rf_counters_view rf_lease_source_counters(const struct rf_lease_source *source)
{
    return (struct rf_counters_view){.info = rf_lease_counters_info,
                                     .counters = &source->shared.counters,
                                     .count = RF_LEASE_COUNTERS_COUNT};
}

void rf_lease_source_accept(void *source, int fd)
{
    rf_peer_streams_accept(((struct rf_lease_source *)source)->streams, fd);
}

int rf_lease_source_start(struct rf_lease_source *source, struct rf_gossip_source *gossip,
                          struct rf_error *err)
{
    source->gossip = gossip;
    rf_log_file_wake(source->marks.file);
    const uint16_t port = source->config.host_probe_port;
    int code = rf_checks_start(&source->checks, &source->shared, err);
    if (code == 0 && port != 0) {
        code = rf_host_prober_start(&source->shared, port, &source->prober, err);
    }
    if (code < 0) {
        return code;
    }
    return rf_peer_streams_start(source->streams, gossip->gossip, err);
}

void rf_lease_source_stop(struct rf_lease_source *source)
{
    if (source != nullptr) {
        rf_host_prober_free(source->prober);
        source->prober = nullptr;
        rf_loop_stop(&source->shared.loops[RF_THREAD_STREAMS]);
        rf_loop_stop(&source->shared.loops[RF_THREAD_CHECKS]);
    }
}

void rf_lease_source_free(struct rf_lease_source *source)
{
    if (source == nullptr) {
        return;
    }
    rf_log_file_close(source->marks.file);
    rf_checks_fini(&source->checks);
    rf_ring_snapshot_close(&source->snapshot);
    rf_peer_streams_free(source->streams);
    rf_leases_free(source->shared.leases);
    release_event(source);
    free((void *)source->members);
    rf_record_release(source->found);
    for (size_t i = 0; i < RF_LEASE_THREADS_COUNT; i++) {
        rf_loop_close(&source->shared.loops[i]);
    }
    pthread_mutex_destroy(&source->shared.mutex);
    free(source);
}
