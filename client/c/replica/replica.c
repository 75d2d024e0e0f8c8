/* SPDX-License-Identifier: MIT */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/c/replica/member_list.h"
#include "client/c/replica/private.h"
#include "client/c/replica/replica.h"
#include "client/c/replica/tracker.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/scope.h"
#include "core/base/text.h"

constexpr int SCANS_WINDOW_MS = 2000; /* a table is built if it pays for itself within this time */
/* bytes beside its record: in the table, the catalog and the view */
constexpr int MEMBER_OVERHEAD = 256;

/* ---- fork ---- */

static pthread_mutex_t replicas_mutex = PTHREAD_MUTEX_INITIALIZER;
static struct rf_list replicas;
static bool has_fork_handlers;

static void lock_replicas(void)
{
    pthread_mutex_lock(&replicas_mutex);
}

static void unlock_replicas(void)
{
    pthread_mutex_unlock(&replicas_mutex);
}

/* Sends all lookups to the slow path, so that the fast path needs no test for a fork. */
static void after_fork_in_child(void)
{
    RF_LIST_EACH(replica, &replicas, struct rf_replica, link) {
        replica->is_inherited = true;
        (void)atomic_fetch_or(&replica->hazard.current, RF_HAZARD_SLOW);
    }
    unlock_replicas();
}

static void add_fork_handlers(void)
{
    has_fork_handlers = pthread_atfork(lock_replicas, unlock_replicas, after_fork_in_child) == 0;
}

bool rf_replica_is_inherited(const struct rf_replica *replica)
{
    return replica->is_inherited;
}

/* ---- start and end ---- */

int rf_replica_new(const char *group, struct rf_replica **ret_replica, struct rf_error *err)
{
    RF_ASSERT(group[0] != '\0' && strlen(group) <= RF_NAME_SIZE_MAX);
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, add_fork_handlers);
    struct rf_replica *replica = aligned_alloc(alignof(struct rf_replica), sizeof(*replica));
    struct rf_view *view = rf_view_new_unknown();
    if (replica == nullptr || view == nullptr || !has_fork_handlers) {
        free(replica);
        free(view);
        return rf_error_set(err, -ENOMEM, "no memory for a watch");
    }
    memset(replica, 0, sizeof(*replica));
    rf_hazard_init(&replica->hazard, &view->hazard);
    strcpy(replica->group, group);
    replica->is_disconnected = true;
    replica->size_max = RF_REPLICA_SIZE_MAX_DEFAULT;
    pthread_mutex_init(&replica->mutex, nullptr); /* cannot fail without attributes */
    lock_replicas();
    rf_list_append(&replicas, &replica->link);
    unlock_replicas();
    *ret_replica = replica;
    return 0;
}

void rf_replica_set_size_max(struct rf_replica *replica, uint64_t size_max)
{
    replica->size_max = size_max;
}

void rf_replica_free(struct rf_replica *replica)
{
    if (replica == nullptr) {
        return;
    }
    lock_replicas();
    rf_list_remove(&replicas, &replica->link);
    unlock_replicas();
    rf_hazard_fini(&replica->hazard);
    rf_member_table_free(replica->table);
    rf_catalog_free(replica->committed);
    pthread_mutex_destroy(&replica->mutex);
    free(replica);
}

/* ---- connections ---- */

static void reset_received(struct rf_replica *replica)
{
    RF_ASSERT(!replica->is_updating);
    rf_member_table_free(replica->table);
    replica->table = nullptr;
    replica->instance = 0;
    replica->version = 0;
}

/*
 * Abandons a partly received update. A partial delta needs no rollback, because the next delta
 * starts from the same version and repeats every changed member. A partial snapshot can only be
 * repaired by another snapshot.
 */
static void abandon_update(struct rf_replica *replica)
{
    if (replica->is_updating && replica->is_snapshot) {
        replica->instance = 0;
        replica->version = 0;
    }
    replica->is_updating = false;
    replica->is_accepted = false;
    replica->is_deferred = false;
    replica->members_wait_ns = 0;
    RF_LOCK(&replica->mutex);
    replica->is_unbroken = false;
}

void rf_replica_connected(struct rf_replica *replica, const char *server)
{
    abandon_update(replica);
    replica->is_disconnected = false;
    replica->has_skipped_page = false;
    snprintf(replica->server, sizeof(replica->server), "%s", server);
}

void rf_replica_disconnected(struct rf_replica *replica)
{
    abandon_update(replica);
    replica->is_disconnected = true;
}

void rf_replica_resume(const struct rf_replica *replica, uint64_t *ret_instance,
                       uint64_t *ret_version)
{
    *ret_instance = replica->instance;
    *ret_version = replica->version;
}

/* ---- received state ---- */

static const char *copy_name(char name[RF_NAME_SIZE_MAX + 1], struct rf_slice bytes)
{
    RF_ASSERT(bytes.size <= RF_NAME_SIZE_MAX);
    memcpy(name, bytes.data, bytes.size);
    name[bytes.size] = '\0';
    return name;
}

/* The registry has resolved the placement vote, so all members here use the group's placement. */
static int take_placement(struct rf_replica *replica, const struct rf_wire_watch_head *head,
                          struct rf_error *err)
{
    char text[RF_NAME_SIZE_MAX + 1];
    struct rf_placement_spec spec;
    if (rf_placement_listed_parse(copy_name(text, head->placement), &spec, nullptr) < 0) {
        return rf_error_set(err, RF_EMALFORMED,
                            "placement %s is unknown to this library: update libregfast",
                            RF_QUOTED(text));
    }
    if (rf_placement_spec_compare(spec, replica->spec) != 0) {
        replica->is_updating = false;
        reset_received(replica); /* only a snapshot is accepted now */
        replica->spec = spec;
    }
    return 0;
}

static int create_table(struct rf_replica *replica, struct rf_error *err)
{
    const int code = rf_member_table_new(replica->spec, &replica->table, err);
    if (code == 0) {
        rf_member_table_omit_encoded_owners(replica->table); /* Views have their own results. */
    }
    return code;
}

static int begin_update(struct rf_replica *replica, const struct rf_wire_watch_head *head,
                        struct rf_error *err)
{
    RF_ASSERT(!replica->is_disconnected);
    if (head->is_snapshot) {
        if (replica->table == nullptr) {
            int code = create_table(replica, err);
            if (code < 0) {
                return code;
            }
        }
        rf_member_table_mark(replica->table);
    } else if (replica->instance == 0 || head->instance != replica->instance) {
        return rf_error_set(err, RF_EMALFORMED, "delta from instance %llx, expected instance %llx",
                            (unsigned long long)head->instance,
                            (unsigned long long)replica->instance);
    } else if (head->version < replica->version && replica->version < RF_WIRE_VERSION_IS_TOKEN) {
        return rf_error_set(err, RF_EMALFORMED, "version %llu follows version %llu",
                            (unsigned long long)head->version,
                            (unsigned long long)replica->version);
    }
    RF_ASSERT(replica->table != nullptr); /* it exists while `instance` is set */
    replica->is_updating = true;
    replica->is_snapshot = head->is_snapshot;
    replica->updating_instance = head->instance;
    return 0;
}

/* The ring is not built yet, so its size follows from its points. */
static int check_size(const struct rf_replica *replica, struct rf_error *err)
{
    const struct rf_member_table_sums sums = rf_member_table_sums(replica->table, replica->group);
    const uint64_t members_size = sums.records_size + sums.members_count * MEMBER_OVERHEAD;
    const uint64_t ring_size = rf_group_ring_size_bound(sums.points_count, sums.in_ring_count);
    if (members_size <= replica->size_max && ring_size <= replica->size_max) {
        return 0;
    }
    const bool is_ring = ring_size > members_size;
    return rf_error_set(
        err, RF_ELIMIT,
        "it needs at least %llu bytes for its %s, allowed %llu; use %s, or raise max_copy_memory",
        (unsigned long long)(is_ring ? ring_size : members_size), is_ring ? "ring" : "members",
        (unsigned long long)replica->size_max, is_ring ? "smaller weights" : "less metadata");
}

static int apply_change(struct rf_replica *replica, const struct rf_wire_member *change,
                        struct rf_error *err)
{
    RF_ASSERT(replica->is_updating);
    struct rf_member member = change->member;
    member.group = replica->group;
    if (change->is_removed) {
        (void)rf_member_table_remove(replica->table, member.group,
                                     member.id); /* it may be unknown */
        return 0;
    }
    int code = rf_member_table_check_put(replica->table, &member, err);
    if (code == RF_ELIMIT && replica->is_snapshot && rf_member_table_sweep(replica->table) > 0) {
        /* Members from before the snapshot may be using up the limit. They are normally kept
         * until the end, so that unchanged members keep their slots. */
        code = rf_member_table_check_put(replica->table, &member, err);
    }
    if (code >= 0) {
        code = rf_member_table_put(replica->table, &member, err);
    }
    if (code < 0) {
        return code == -EINVAL ? RF_EMALFORMED : code;
    }
    code = check_size(replica, err);
    if (code < 0 && replica->is_snapshot && rf_member_table_sweep(replica->table) > 0) {
        code = check_size(replica, err);
    }
    return code;
}

/* ---- published state ---- */

static void note_confirmed(struct rf_replica *replica, uint64_t now_ns)
{
    replica->refusal[0] = '\0';
    replica->is_alone = replica->registry_state == RF_CLUSTER_ALONE;
    replica->members_waited_ns = 0;
    replica->confirmed_ns = now_ns;
    snprintf(replica->status.registry, sizeof(replica->status.registry), "%s", replica->server);
}

/*
 * Commits the received state into replica->committed, unless nothing changed. The catalog stays
 * there until it is published, because the table would not create it again.
 */
static int commit(struct rf_replica *replica, struct rf_error *err)
{
    RF_ASSERT(!replica->is_updating); /* readers never see a partial update */
    struct rf_catalog *catalog = nullptr;
    (void)rf_hazard_reclaim(&replica->hazard); /* an old ring would prevent a patch */
    int code = rf_member_table_commit(replica->table, &catalog, err);
    if (code == 0 && catalog != nullptr) {
        rf_catalog_free(replica->committed);
        replica->committed = catalog;
    }
    return code;
}

/*
 * Publishes a view of replica->committed, or of the present catalog. `update_ns` is the time of the
 * update, or NULL if the members are the same. Errors: -ENOMEM.
 */
static int swap_view(struct rf_replica *replica, uint64_t instance, uint64_t version,
                     const uint64_t *update_ns)
{
    const struct rf_view_source source = {.group = replica->group,
                                          .instance = instance,
                                          .version = version,
                                          .catalog = replica->committed,
                                          .before = rf_replica_view(replica),
                                          .ring_size_max = replica->size_max};
    struct rf_view *view = nullptr;
    const int code = rf_view_new(&source, &view);
    if (code < 0) {
        return code;
    }
    replica->committed = nullptr;
    RF_LOCK(&replica->mutex);
    rf_trackers_record(replica, view);
    view->hazard.needs_slow_path |= replica->is_inherited;
    rf_hazard_publish(&replica->hazard, &view->hazard);
    replica->status.version = view->version;
    replica->status.fencing_token = view->fencing_token;
    replica->status.digest = view->group == nullptr ? 0 : view->group->digest;
    replica->status.members_count = view->group == nullptr ? 0 : view->group->members_count;
    replica->status.in_ring_count = view->group == nullptr ? 0 : view->group->in_ring_count;
    if (update_ns != nullptr) {
        replica->status.updates++;
        note_confirmed(replica, *update_ns);
    }
    return 0;
}

/* Whether the readers' recent scans have cost as much as building a table. */
static bool table_pays(struct rf_replica *replica, const struct rf_ring *ring, uint64_t now_ns)
{
    if (ring == nullptr || rf_ring_has_table(ring) ||
        rf_group_ring_size_bound(rf_ring_points_count(ring), 0) > replica->size_max) {
        return false;
    }
    const bool pays = atomic_load(&replica->scans_count) >= rf_ring_break_even(ring);
    if (pays || now_ns >= replica->scans_since_ns + SCANS_WINDOW_MS * RF_MS) {
        atomic_store(&replica->scans_count, 0);
        replica->scans_since_ns = now_ns;
    }
    return pays;
}

void rf_replica_tidy(struct rf_replica *replica, uint64_t now_ns)
{
    atomic_store(&replica->coarse_now_ns, now_ns);
    if (rf_hazard_reclaim(&replica->hazard)) {
        return;
    }
    const struct rf_view *view = rf_replica_view(replica);
    if (replica->table == nullptr || replica->committed != nullptr || replica->is_updating ||
        rf_member_table_has_changes(replica->table)) {
        return;
    }
    if (table_pays(replica, view->ring, now_ns)) {
        rf_member_table_request_table(replica->table, replica->group);
    }
    if (rf_member_table_update_rings(replica->table, now_ns).is_changed &&
        commit(replica, nullptr) == 0) {
        (void)swap_view(replica, view->instance, rf_view_wire_version(view),
                        nullptr); /* or with the next update */
    }
}

bool rf_replica_is_building(const struct rf_replica *replica)
{
    return replica->table != nullptr && !replica->is_inherited &&
           rf_member_table_has_steps(replica->table, replica->group);
}

void rf_replica_build(struct rf_replica *replica, uint64_t now_ns)
{
    rf_member_table_step(replica->table, replica->group);
    if (!rf_replica_is_building(replica)) {
        atomic_store(&replica->scans_count, 0); /* only new scans justify another build */
        rf_replica_tidy(replica, now_ns);
    }
}

static int publish(struct rf_replica *replica, uint64_t now_ns, struct rf_error *err)
{
    const struct rf_view *before = rf_replica_view(replica);
    const int code = commit(replica, err);
    if (code < 0) {
        return code;
    }
    if ((replica->committed != nullptr || before->instance != replica->instance ||
         rf_view_wire_version(before) != replica->version) &&
        swap_view(replica, replica->instance, replica->version, &now_ns) < 0) {
        return rf_error_set(err, -ENOMEM, "no memory for a view of group '%s'", replica->group);
    }
    pthread_mutex_lock(&replica->mutex);
    note_confirmed(replica, now_ns);
    pthread_mutex_unlock(&replica->mutex);
    rf_replica_tidy(replica, now_ns);
    return 0;
}

static int refuse(struct rf_replica *replica, const char *reason, struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    pthread_mutex_lock(&replica->mutex);
    snprintf(replica->refusal, sizeof(replica->refusal), "%s: group %s %s", replica->server,
             rf_text_quote(replica->group, quoted), reason);
    replica->status.refused++;
    pthread_mutex_unlock(&replica->mutex);
    return rf_error_set(err, RF_EUNAVAILABLE, "%s", replica->refusal);
}

/*
 * Whether the published ring has gossiping members, and another registry lacks their entire group.
 * Such members stay listed after they have gone, so that registry has never met them. It cannot
 * know this itself if it has restarted without peers and without a data directory.
 */
static bool has_lost_group(const struct rf_replica *replica)
{
    const struct rf_view *view = rf_replica_view(replica);
    if (view->ring == nullptr || replica->instance == view->instance ||
        rf_member_table_sums(replica->table, replica->group).members_count > 0) {
        return false;
    }
    RF_GROUP_EACH(member, view->group) {
        if (member->source == RF_MEMBER_GOSSIP && rf_member_is_in_ring(member)) {
            return true;
        }
    }
    return false;
}

/* The longest TTL, as a registry limits it for its own waits, of the members in the published ring
 * that the received state lacks or lists as expired. 0: there is no such member. */
static uint32_t missing_ttl_s(const struct rf_replica *replica)
{
    const struct rf_view *view = rf_replica_view(replica);
    uint32_t ttl_s = 0;
    if (view->ring == nullptr) {
        return 0;
    }
    RF_GROUP_EACH(member, view->group) {
        const struct rf_member *received =
            rf_member_table_find(replica->table, replica->group, member->id);
        if (member->ttl_s > ttl_s && rf_member_is_in_ring(member) &&
            (received == nullptr || received->reason == RF_REASON_EXPIRED)) {
            ttl_s = member->ttl_s;
        }
    }
    return ttl_s == 0 ? 0 : rf_freshness_wait_s(ttl_s);
}

static int publish_unless_worse(struct rf_replica *replica, uint64_t now_ns, struct rf_error *err)
{
    if (has_lost_group(replica)) {
        return refuse(replica, "is unknown there; the registry may have just started", err);
    }
    const uint64_t wait_ns =
        replica->registry_state == RF_CLUSTER_CURRENT ? 0 : missing_ttl_s(replica) * RF_S;
    const bool is_alone = replica->registry_state == RF_CLUSTER_ALONE;
    if (wait_ns > (is_alone ? replica->members_waited_ns : 0)) {
        replica->members_wait_ns = wait_ns;
        return refuse(replica, "lacks members there; they may be using another registry", err);
    }
    return publish(replica, now_ns, err);
}

bool rf_replica_wait_for_members(struct rf_replica *replica, uint64_t interval_ns)
{
    if (replica->registry_state != RF_CLUSTER_ALONE ||
        replica->members_waited_ns >= replica->members_wait_ns) {
        return false;
    }
    replica->members_waited_ns += interval_ns;
    return replica->members_waited_ns >= replica->members_wait_ns;
}

void rf_replica_heartbeat(struct rf_replica *replica, uint64_t now_ns)
{
    if (replica->is_accepted && !replica->is_updating) {
        RF_LOCK(&replica->mutex);
        replica->confirmed_ns = now_ns;
    }
    rf_replica_tidy(replica, now_ns);
}

static int refuse_digest(struct rf_replica *replica, uint64_t received, uint64_t made,
                         struct rf_error *err)
{
    char quoted[RF_QUOTE_SIZE];
    reset_received(replica);
    pthread_mutex_lock(&replica->mutex);
    replica->status.resyncs++;
    pthread_mutex_unlock(&replica->mutex);
    return rf_error_set(err, RF_EDIGEST, "%s: group %s: digest %016llx, its members give %016llx",
                        replica->server, rf_text_quote(replica->group, quoted),
                        (unsigned long long)received, (unsigned long long)made);
}

static int end_update(struct rf_replica *replica, const struct rf_wire_watch_head *head,
                      uint64_t now_ns, struct rf_error *err)
{
    RF_ASSERT(replica->is_updating && !replica->is_disconnected);
    if (replica->is_snapshot) {
        (void)rf_member_table_sweep(replica->table); /* members that the snapshot omitted */
    }
    const struct rf_member_table_sums sums = rf_member_table_sums(replica->table, replica->group);
    replica->is_updating = false;
    if (sums.digest != head->digest) {
        return refuse_digest(replica, head->digest, sums.digest, err);
    }
    replica->instance = head->instance;
    replica->version = head->version;
    if (replica->is_deferred) {
        return 0;
    }
    replica->members_wait_ns = 0;
    const int code = publish_unless_worse(replica, now_ns, err);
    replica->is_accepted = code == 0;
    return code < 0 ? code : 1;
}

static int take_page(struct rf_replica *replica, const struct rf_wire_watch_reply *page,
                     uint64_t now_ns, struct rf_error *err)
{
    struct rf_wire_cursor changes = page->changes;
    struct rf_wire_member change;
    if (replica->is_disconnected) {
        return rf_error_set(err, RF_EMALFORMED, "a page arrived on an abandoned connection");
    }
    int code = take_placement(replica, &page->head, err);
    if (code < 0) {
        return code;
    }
    if (!replica->is_updating || page->head.is_snapshot) {
        code = begin_update(replica, &page->head, err);
    } else if (page->head.instance != replica->updating_instance) {
        code = rf_error_set(err, RF_EMALFORMED, "the registry restarted within an update");
    }
    while (code >= 0 && rf_wire_watch_next(&changes, &change)) {
        code = apply_change(replica, &change, err);
    }
    if (code < 0) {
        return code;
    }
    return page->more ? 0 : end_update(replica, &page->head, now_ns, err);
}

bool rf_replica_can_apply(const struct rf_replica *replica, const struct rf_wire_watch_reply *page)
{
    return !replica->has_skipped_page || page->head.is_snapshot;
}

int rf_replica_page(struct rf_replica *replica, const struct rf_wire_watch_reply *page,
                    uint64_t now_ns, struct rf_error *err)
{
    replica->has_skipped_page = false;
    struct rf_error unread;
    err = err != nullptr ? err : &unread;
    int code = take_page(replica, page, now_ns, err);
    if (code < 0 && code != RF_EUNAVAILABLE) {
        rf_replica_disconnected(replica);
    }
    if (code == RF_ELIMIT) {
        reset_received(replica);
        (void)rf_error_prefix(err, code, "%s: group %s is too large", replica->server,
                              RF_QUOTED(replica->group));
        RF_LOCK(&replica->mutex);
        strcpy(replica->refusal, err->text);
    }
    return code;
}

bool rf_replica_can_defer(const struct rf_replica *replica, const struct rf_wire_watch_reply *page)
{
    return replica->is_accepted && !replica->is_updating && !page->head.is_snapshot && !page->more;
}

int rf_replica_defer(struct rf_replica *replica, const struct rf_wire_watch_reply *page,
                     uint64_t now_ns, struct rf_error *err)
{
    RF_ASSERT(rf_replica_can_defer(replica, page));
    replica->is_deferred = true;
    return rf_replica_page(replica, page, now_ns, err);
}

int rf_replica_flush(struct rf_replica *replica, uint64_t now_ns, struct rf_error *err)
{
    if (!replica->is_deferred) {
        return 0;
    }
    replica->is_deferred = false;
    const int code = publish(replica, now_ns, err);
    if (code < 0) {
        rf_replica_disconnected(replica);
    }
    return code < 0 ? code : 1;
}

void rf_replica_set_error(struct rf_replica *replica, int code)
{
    RF_LOCK(&replica->mutex);
    replica->status.error = code;
}

static void mark_stale(struct rf_replica *replica)
{
    replica->is_accepted = false;
    RF_LOCK(&replica->mutex);
    snprintf(replica->refusal, sizeof(replica->refusal),
             "%s: this registry is not synchronized with the cluster, or it started less "
             "than 30 s ago and does not know the group",
             replica->server);
}

void rf_replica_set_state(struct rf_replica *replica, enum rf_cluster_state state)
{
    replica->registry_state = state;
    if (state == RF_CLUSTER_STALE) {
        mark_stale(replica);
    }
}

bool rf_replica_has_met_unsure(const struct rf_replica *replica)
{
    return atomic_load(&replica->has_met_unsure);
}

int rf_replica_stale_page(struct rf_replica *replica, const struct rf_wire_watch_reply *page,
                          uint64_t now_ns, struct rf_error *err)
{
    const struct rf_view *view = rf_replica_view(replica);
    const bool has_better = view->kind != RF_VIEW_UNKNOWN && view->instance != page->head.instance;
    const bool is_empty = page->changes.left == 0 && page->head.digest == 0;
    int code = 0;
    if (replica->is_updating || (!has_better && !is_empty && rf_replica_can_apply(replica, page))) {
        code = rf_replica_page(replica, page, now_ns, err);
    } else {
        replica->has_skipped_page = true;
        atomic_store(&replica->has_met_unsure, true);
    }
    if (code >= 0) {
        mark_stale(replica);
    }
    return code;
}

/* The parent's mutex may be locked for ever, but its published view is always complete. */
int rf_replica_copy_inherited(struct rf_replica *replica, const struct rf_replica *inherited,
                              struct rf_error *err)
{
    RF_ASSERT(inherited->is_inherited && replica->table == nullptr);
    const struct rf_view *view = rf_replica_view(inherited);
    if (view->kind == RF_VIEW_UNKNOWN) {
        return 0;
    }
    replica->spec = view->spec;
    int code = create_table(replica, err);
    RF_TREE_EACH(struct rf_member, member,
                 view->group == nullptr ? nullptr : view->group->members) {
        if (code >= 0) {
            code = rf_member_table_put(replica->table, member, err);
        }
    }
    if (code < 0) {
        return code;
    }
    replica->instance = view->instance;
    replica->version = rf_view_wire_version(view);
    memcpy(replica->server, inherited->status.registry, sizeof(replica->server));
    code = publish(replica, inherited->confirmed_ns, err);
    snprintf(replica->refusal, sizeof(replica->refusal),
             "no registry has confirmed the copy from the parent process");
    return code;
}

const char *rf_replica_refusal(const struct rf_replica *replica)
{
    return replica->refusal;
}

/* ---- for any thread ---- */

struct rf_hazard *rf_replica_views(struct rf_replica *replica)
{
    return &replica->hazard;
}

void rf_replica_status(struct rf_replica *replica, uint64_t now_ns, uint64_t stale_after_ns,
                       struct regfast_watch_status *ret_status)
{
    const size_t size = ret_status->size;
    RF_LOCK(&replica->mutex);
    const uint64_t age_ns = now_ns > replica->confirmed_ns ? now_ns - replica->confirmed_ns : 0;
    *ret_status = replica->status;
    ret_status->size = size;
    if (rf_replica_view(replica)->kind == RF_VIEW_UNKNOWN) {
        ret_status->state = REGFAST_WATCH_EMPTY;
    } else {
        bool is_stale =
            replica->refusal[0] != '\0' || replica->status.error != 0 || age_ns > stale_after_ns;
        const uint32_t live = replica->is_alone ? REGFAST_WATCH_ALONE : REGFAST_WATCH_LIVE;
        ret_status->state = is_stale ? REGFAST_WATCH_STALE : live;
        ret_status->age_ms = age_ns / RF_MS;
    }
}

static struct regfast_member_list *make_list(const struct rf_view *view)
{
    const struct rf_group *group = view->group;
    const struct rf_tree *members = group == nullptr ? nullptr : group->members;
    struct rf_member_list_builder builder = {};
    RF_TREE_EACH(struct rf_member, member, members) {
        rf_member_list_measure(&builder, member);
    }
    struct regfast_member_list *list = rf_member_list_allocate(
        &builder, rf_view_wire_version(view), group == nullptr ? 0 : group->digest,
        group != nullptr ? group->spec_text : RF_PLACEMENT_SPEC_TEXT(view->spec));
    RF_TREE_EACH(struct rf_member, member, list != nullptr ? members : nullptr) {
        rf_member_list_add(&builder, member);
    }
    return list;
}

int rf_replica_members(struct rf_replica *replica, struct regfast_member_list **ret_list,
                       struct rf_error *err)
{
    /* The lock keeps the writer from retiring the view. */
    pthread_mutex_lock(&replica->mutex);
    const struct rf_view *view = rf_replica_view(replica);
    const bool is_known = view->kind != RF_VIEW_UNKNOWN;
    struct regfast_member_list *list = is_known ? make_list(view) : nullptr;
    pthread_mutex_unlock(&replica->mutex);
    if (list == nullptr) {
        return is_known ? rf_error_set(err, -ENOMEM, "no memory for the members of a group")
                        : rf_error_set(err, REGFAST_ENOTREADY, "there is no copy of group '%s' yet",
                                       replica->group);
    }
    *ret_list = list;
    return 0;
}
