/* SPDX-License-Identifier: MIT
 *
 * The file starts with the cluster's "settings": its size and its panic threshold. New settings
 * replace the file, which also syncs it, because the size determines the majority after a restart.
 */
#include "net/source/lease/snapshot.h"

#include <errno.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/heap.h"
#include "core/base/map.h"
#include "core/base/scope.h"
#include "core/lease/codec.h"
#include "core/lease/field.h"
#include "core/value/record.h"

#define FILE_NAME "registry.snapshot"

constexpr int QUEUE_SIZE_MAX = 16 << 20; /* bytes; about 80 000 members without metadata */

/* ---- reading ---- */

struct saved_member {
    struct rf_map_key key;
    /* A record of a struct rf_lease. It has the size of its copy in the lease table, so that each
     * copy can reuse the memory of the member that was restored before it. */
    const struct rf_member *record;
};

struct rf_saved_state {
    bool has_settings;
    struct rf_lease_settings settings;
    struct rf_map batch;   /* read since the last end of a batch; without a record: removed */
    struct rf_map members; /* as of that end */
    uint64_t saved_ms;     /* of that end; 0: the file does not have it */
    bool is_complete;      /* a batch has ended */
};

static void delete_member(struct rf_map *members, struct saved_member *member)
{
    rf_record_release(member->record);
    rf_map_delete(members, member);
}

static void free_members(struct rf_map *members)
{
    RF_MAP_EACH(member, members, struct saved_member) {
        rf_record_release(member->record);
    }
    rf_map_fini(members);
}

/* Retains `record`, which may be NULL. Returns false if out of memory. */
static bool set_member(struct rf_map *members, const char *group, const char *id,
                       const struct rf_member *record)
{
    struct saved_member *member = rf_map_get(members, sizeof(*member), id, group);
    if (member == nullptr) {
        return false;
    }
    rf_record_release(member->record);
    member->record = rf_record_retain(record);
    return true;
}

/* The reconciler validates the member later. Returns false if out of memory. */
static bool load_member(struct rf_saved_state *state, const RfPeer__Record *saved)
{
    const struct rf_member member = rf_lease_fields_decode(saved).member;
    if (member.addr == nullptr || member.ttl_s > RF_LEASE_TTL_S_MAX) {
        return set_member(&state->batch, member.group, member.id, nullptr);
    }
    const struct rf_lease lease = {.member = member};
    const struct rf_member *record = rf_record_new_of(rf_lease_fields, &lease, sizeof(lease));
    const bool is_set =
        record != nullptr && set_member(&state->batch, member.group, member.id, record);
    rf_record_release(record);
    return is_set;
}

static bool end_batch(struct rf_saved_state *state, uint64_t saved_ms)
{
    RF_MAP_EACH(member, &state->batch, struct saved_member) {
        const struct rf_map_key *key = &member->key;
        struct saved_member *old = rf_map_find(&state->members, key->name, key->group);
        if (old != nullptr) {
            delete_member(&state->members, old);
        }
        if (member->record != nullptr &&
            !set_member(&state->members, key->group, key->name, member->record)) {
            return false;
        }
        delete_member(&state->batch, member);
    }
    free_members(&state->batch);
    state->saved_ms = saved_ms;
    state->is_complete = true;
    return true;
}

/* Release 0.1.0 ends the file with an entry that has only the reserved field 5. */
static bool is_end_without_time(const RfPeer__Snapshot *entry)
{
    return entry->base.n_unknown_fields == 1 && entry->base.unknown_fields[0].tag == 5;
}

static bool load(void *context, const void *message)
{
    struct rf_saved_state *state = ((struct rf_ring_snapshot *)context)->loaded;
    const RfPeer__Snapshot *entry = message;
    if (!state->has_settings) {
        state->has_settings = true;
        state->settings.size = rf_lease_size_decode(entry->size);
        state->settings.panic_threshold = rf_lease_panic_threshold_decode(entry->panic_threshold);
        state->settings.size_estimate =
            (uint32_t)rf_earlier(entry->size_estimate, RF_LEASES_SIZE_MAX);
        return true;
    }
    if (entry->member != nullptr) {
        return load_member(state, entry->member);
    }
    if (entry->removed != nullptr) {
        return set_member(&state->batch, entry->removed->group, entry->removed->id, nullptr);
    }
    if (entry->saved_ms != 0 || is_end_without_time(entry)) {
        return end_batch(state, entry->saved_ms);
    }
    return true;
}

static bool load_first(void *context, const void *message)
{
    struct rf_saved_state *state = ((struct rf_ring_snapshot *)context)->loaded;
    const RfPeer__FirstSnapshot *file = message;
    RfPeer__Snapshot settings = RF_PEER__SNAPSHOT__INIT;
    settings.size = file->size;
    settings.size_estimate = file->size_estimate;
    settings.panic_threshold = file->panic_threshold;
    bool is_loaded = load(context, &settings);
    for (size_t i = 0; is_loaded && i < file->n_members; i++) {
        is_loaded = load_member(state, file->members[i]);
    }
    return is_loaded && end_batch(state, 0);
}

static bool on_loaded(void *context)
{
    const struct rf_ring_snapshot *snapshot = context;
    return snapshot->loaded->is_complete;
}

/* Empties `members`. Returns NULL if out of memory. */
static struct rf_leases *restore(const struct rf_leases_config *config, struct rf_map *members)
{
    struct rf_leases *leases = rf_leases_new(config, rf_lease_time_now());
    if (leases == nullptr) {
        return nullptr;
    }
    RF_MAP_EACH(member, members, struct saved_member) {
        if (rf_leases_restore(leases, (const struct rf_lease *)member->record) < 0) {
            rf_leases_free(leases);
            return nullptr;
        }
        delete_member(members, member);
    }
    return leases;
}

/* ---- the queue ---- */

struct rf_unsaved_member {
    const struct rf_member *record; /* retained */
    uint64_t version;               /* of the catalog */
    struct rf_placement_spec spec;  /* of its group */
    bool has_spec;                  /* that is not the default */
    bool is_removed;
};

static void clear(struct rf_unsaved_list *list)
{
    for (size_t i = 0; i < list->count; i++) {
        rf_record_release(list->items[i].record);
    }
    free(list->items);
    *list = (struct rf_unsaved_list){};
}

static bool is_saved(const struct rf_group *group)
{
    return group != nullptr && !rf_source_is_external(group->source) &&
           strcmp(group->name, RF_REGISTRY_GROUP) != 0;
}

/* The imported members of a shared group have a file of their own. */
static bool belongs_in_file(const struct rf_member *member)
{
    return member != nullptr && rf_member_state_is_running(member->state) &&
           !rf_source_is_external(member->source);
}

/* Lists a member of `group`, or its removal if that is NULL. These three functions return false if
 * out of memory. */
static bool list_member(struct rf_unsaved_list *list, const struct rf_catalog *catalog,
                        const struct rf_group *group, const struct rf_member *record)
{
    if (!RF_GROW(list->items, list->count, list->capacity)) {
        return false;
    }
    const struct rf_placement_spec spec = group != nullptr ? group->spec : catalog->default_spec;
    list->items[list->count++] = (struct rf_unsaved_member){
        .record = rf_record_retain(record),
        .version = catalog->version,
        .spec = spec,
        .has_spec = rf_placement_spec_compare(spec, catalog->default_spec) != 0,
        .is_removed = group == nullptr};
    list->size += sizeof(list->items[0]) + rf_record_size(record);
    return true;
}

static bool list_group(struct rf_unsaved_list *list, const struct rf_catalog *catalog,
                       const struct rf_group *group, bool is_removed)
{
    RF_TREE_EACH(struct rf_member, member, is_saved(group) ? group->members : nullptr) {
        if (belongs_in_file(member) &&
            !list_member(list, catalog, is_removed ? nullptr : group, member)) {
            return false;
        }
    }
    return true;
}

static bool list_changes(struct rf_unsaved_list *list, const struct rf_catalog *catalog,
                         const struct rf_group_diff *group)
{
    /* Each entry has the placement, so a new placement changes even the unchanged records. */
    if (!is_saved(group->before) || !is_saved(group->after) ||
        rf_placement_spec_compare(group->before->spec, group->after->spec) != 0) {
        return list_group(list, catalog, group->before, true) &&
               list_group(list, catalog, group->after, false);
    }
    bool is_listed = true;
    for (size_t i = 0; is_listed && i < group->members_count; i++) {
        const struct rf_member_diff *member = &group->members[i];
        if (belongs_in_file(member->after)) {
            is_listed = list_member(list, catalog, group->after, member->after);
        } else if (belongs_in_file(member->before)) {
            is_listed = list_member(list, catalog, nullptr, member->before);
        }
    }
    return is_listed;
}

void rf_ring_snapshot_add(struct rf_ring_snapshot *snapshot, const struct rf_catalog_diff *diff)
{
    RF_LOCK(&snapshot->lock);
    snapshot->needs_all |= diff->is_lost;
    for (size_t i = 0; !snapshot->needs_all && i < diff->groups_count; i++) {
        snapshot->needs_all = !list_changes(&snapshot->queue, diff->after, &diff->groups[i]) ||
                              snapshot->queue.size > QUEUE_SIZE_MAX;
    }
    if (snapshot->needs_all || snapshot->file == nullptr) {
        clear(&snapshot->queue);
    }
    if (snapshot->needs_all || snapshot->queue.count > 0) {
        rf_log_file_wake(snapshot->file);
    }
}

/* Lists all members of the published catalog, and sets *ret_version to its version. They are
 * encoded afterwards, because the catalog cannot be freed while it is read. Returns false if out of
 * memory. */
static bool list_all(struct rf_publisher *catalogs, struct rf_unsaved_list *list,
                     uint64_t *ret_version)
{
    struct rf_reader reader;
    if (rf_reader_init(&reader, catalogs) < 0) {
        return false;
    }
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(&reader));
    bool is_listed = true;
    RF_TREE_EACH(struct rf_group, group, catalog->groups) {
        is_listed = is_listed && list_group(list, catalog, group, false);
    }
    *ret_version = catalog->version;
    rf_reader_leave(&reader);
    rf_reader_fini(&reader);
    return is_listed;
}

/* ---- writing ---- */

static void encode_removal(const struct rf_member *member, struct rf_log_output *out)
{
    RfPeer__Record record = RF_PEER__RECORD__INIT;
    record.group = rf_to_field(member->group);
    record.id = rf_to_field(member->id);
    RfPeer__Snapshot entry = RF_PEER__SNAPSHOT__INIT;
    entry.removed = &record;
    rf_log_file_put(out, &entry.base);
}

static void encode_member(const struct rf_unsaved_member *item, struct rf_log_output *out)
{
    char spec_text[RF_PLACEMENT_SPEC_TEXT_SIZE];
    struct rf_lease lease = {.member = *item->record};
    lease.member.has_weight = true; /* the weight is resolved */
    lease.member.placement =
        item->has_spec ? rf_placement_spec_format(item->spec, spec_text) : nullptr;
    /* A running member is either alive or draining, and both are saved as alive. After a restart,
     * the reconciler recognizes a draining member by its weight of 0. */
    lease.member.state = RF_MEMBER_ALIVE;
    if (lease.member.reason == RF_REASON_DRAINED) { /* drains.log has the mark and its reason */
        lease.member.reason = RF_REASON_DRAINING;
        lease.member.output = nullptr;
    }
    RfPeer__Record record = rf_lease_fields_encode(&lease);
    RfPeer__Snapshot entry = RF_PEER__SNAPSHOT__INIT;
    entry.member = &record;
    rf_log_file_put(out, &entry.base);
}

/* Leaves out the changes up to the catalog `saved_version`. */
static void encode_batch(const struct rf_unsaved_list *list, uint64_t saved_version,
                         uint64_t now_ms, struct rf_log_output *out)
{
    for (size_t i = 0; i < list->count; i++) {
        const struct rf_unsaved_member *item = &list->items[i];
        if (item->version <= saved_version) {
            continue;
        }
        if (item->is_removed) {
            encode_removal(item->record, out);
        } else {
            encode_member(item, out);
        }
    }
    if (out->size > 0) {
        RfPeer__Snapshot end = RF_PEER__SNAPSHOT__INIT;
        end.saved_ms = now_ms;
        rf_log_file_put(out, &end.base);
    }
}

static void encode_settings(struct rf_lease_settings *settings, struct rf_log_output *out)
{
    RfPeer__Size size = rf_lease_size_encode(&settings->size);
    RfPeer__PanicThreshold threshold = rf_lease_panic_threshold_encode(settings->panic_threshold);
    RfPeer__Snapshot entry = RF_PEER__SNAPSHOT__INIT;
    entry.size = &size;
    entry.panic_threshold = &threshold;
    entry.size_estimate = settings->size_estimate;
    rf_log_file_put(out, &entry.base);
}

/* Reads the current settings, and returns whether they differ from the saved settings. */
static bool read_settings(struct rf_ring_snapshot *snapshot, struct rf_lease_settings *ret_settings)
{
    const struct rf_lease_settings *saved = &snapshot->settings;
    *ret_settings = rf_leases_status(rf_lease_lock(snapshot->shared)).settings;
    rf_lease_unlock(snapshot->shared);
    return saved->size.stamp != ret_settings->size.stamp ||
           saved->panic_threshold.stamp != ret_settings->panic_threshold.stamp ||
           saved->size_estimate != ret_settings->size_estimate;
}

/* Replaces the changes in `list` by all members. Returns false if out of memory. */
static bool begin_replacement(struct rf_ring_snapshot *snapshot, struct rf_unsaved_list *list,
                              uint64_t *ret_version)
{
    clear(list);
    if (list_all(snapshot->shared->catalogs, list, ret_version)) {
        return true;
    }
    clear(list);
    RF_LOCK(&snapshot->lock);
    snapshot->needs_all = true;
    return false;
}

/* The file's thread calls this. *version is that of the catalog with which the file begins. That
 * catalog's own changes may be queued only after it was listed. */
static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    struct rf_ring_snapshot *snapshot = context;
    if (!atomic_load(&snapshot->is_enabled)) {
        out->is_skipped = true;
        return;
    }
    const uint64_t now_ms = rf_clock_wall_ns() / RF_MS;
    struct rf_lease_settings settings;
    out->is_all |= read_settings(snapshot, &settings);
    pthread_mutex_lock(&snapshot->lock);
    struct rf_unsaved_list list = snapshot->queue;
    snapshot->queue = (struct rf_unsaved_list){};
    out->is_all |= snapshot->needs_all;
    snapshot->needs_all = false;
    pthread_mutex_unlock(&snapshot->lock);
    if (out->is_all && !begin_replacement(snapshot, &list, version)) {
        out->is_skipped = true;
        return;
    }
    snapshot->settings = settings; /* they differ only if the file is replaced */
    rf_log_file_stream(out);
    if (out->is_all) {
        encode_settings(&settings, out);
    }
    encode_batch(&list, out->is_all ? 0 : *version, now_ms, out);
    clear(&list);
}

void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot)
{
    atomic_store(&snapshot->is_enabled, true);
    rf_log_file_check(snapshot->file);
    rf_log_file_wake(snapshot->file);
}

/* ---- start and end ---- */

int rf_ring_snapshot_open(struct rf_ring_snapshot *snapshot, struct rf_lease_shared *shared,
                          int dir_fd, const struct rf_leases_config *config, struct rf_error *err)
{
    const struct rf_log_file_config file = {.dir_fd = dir_fd,
                                            .name = FILE_NAME,
                                            .type = &rf_peer__snapshot__descriptor,
                                            .log = shared->log,
                                            .failing = &shared->counters.ring_snapshot_failing,
                                            .load = load,
                                            .first_type = &rf_peer__first_snapshot__descriptor,
                                            .load_first = load_first,
                                            .on_loaded = on_loaded,
                                            .encode = encode,
                                            .context = snapshot};
    struct rf_saved_state state = {};
    snapshot->shared = shared;
    snapshot->needs_all = true;
    snapshot->loaded = &state;
    pthread_mutex_init(&snapshot->lock, nullptr); /* cannot fail without attributes */
    struct rf_leases_config restored = *config;
    struct stat status = {};
    const bool has_file = dir_fd >= 0 && fstatat(dir_fd, FILE_NAME, &status, 0) == 0;
    int code = dir_fd >= 0 ? rf_log_file_open(&file, &snapshot->file, err) : 0;
    if (code < 0) {
        goto done;
    }
    if (state.is_complete) {
        /* The file's own time is too late if a batch was lost, so it is only the substitute. */
        const uint64_t modified_ms =
            (uint64_t)status.st_mtim.tv_sec * 1000 + (uint64_t)status.st_mtim.tv_nsec / RF_MS;
        restored.saved_ms = state.saved_ms != 0 ? state.saved_ms : modified_ms;
        restored.settings = state.settings;
    } else if (has_file) {
        /* An incomplete member list would map keys to wrong owners. */
        rf_log(&shared->log, RF_LOG_WARN,
               "ring_snapshot_ignored file=" FILE_NAME
               " text=\"it has no complete list of members; "
               "starting without the last ring and the cluster size\"");
    }
    shared->leases = restore(&restored, &state.members);
    if (shared->leases == nullptr) {
        code = rf_error_set(err, -ENOMEM, "leases: out of memory");
    }

done:
    snapshot->loaded = nullptr;
    free_members(&state.batch);
    free_members(&state.members);
    rf_trim_memory();
    return code;
}

void rf_ring_snapshot_close(struct rf_ring_snapshot *snapshot)
{
    struct rf_log_file *file = snapshot->file;
    if (file == nullptr) {
        return;
    }
    pthread_mutex_lock(&snapshot->lock);
    snapshot->file = nullptr;
    snapshot->needs_all = true;
    clear(&snapshot->queue);
    pthread_mutex_unlock(&snapshot->lock);
    rf_log_file_close(file);
}
