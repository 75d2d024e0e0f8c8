/* SPDX-License-Identifier: MIT
 *
 * The file starts with the cluster's "settings": its size and its panic threshold. One entry for
 * each running member follows, and then an end marker. The members are encoded in "steps", with a
 * pause after each step.
 */
#include "net/source/lease/snapshot.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/search.h"
#include "core/catalog/catalog.h"
#include "core/lease/codec.h"

#define FILE_NAME "registry.snapshot"

enum {
    /* How many bytes are encoded in one step: about 1000 members, which take about 1 ms. Steps are
     * short because a catalog cannot be freed while a step is reading it. */
    STEP_SIZE = 64 * 1024,
    /* The pause between steps limits the CPU time spent on a large catalog that keeps changing. */
    STEP_PAUSE_MS = 250,
};

/* The last member that was encoded. Both names are empty at first. */
struct position {
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
};

/* ---- reading ---- */

/* Restores one entry of the file. The reconciler validates the members later. */
static bool load(void *context, const void *message)
{
    struct rf_ring_snapshot *snapshot = context;
    const RfPeer__Snapshot *entry = message;
    if (snapshot->restored == NULL) {
        struct rf_leases_config config = snapshot->config;
        config.settings.size = rf_lease_size_decode(entry->size);
        config.settings.panic_threshold = rf_lease_panic_threshold_decode(entry->panic_threshold);
        config.settings.size_estimate =
            (uint32_t)rf_earlier(entry->size_estimate, RF_LEASES_SIZE_MAX);
        snapshot->restored = rf_leases_new(&config, rf_lease_time_now());
        return snapshot->restored != NULL;
    }
    snapshot->is_complete = entry->is_end;
    const RfPeer__Record *record = entry->member;
    if (record == NULL) {
        return true;
    }
    const struct rf_lease member = rf_lease_fields_decode(record);
    return member.member.addr == NULL || member.member.ttl_s > RF_LEASE_TTL_S_MAX ||
           rf_leases_restore(snapshot->restored, &member) == 0;
}

/* ---- writing ---- */

static RfPeer__Record encode_member(const struct rf_catalog *catalog, const struct rf_group *group,
                                    const struct rf_member *member)
{
    const bool is_default = rf_placement_spec_compare(group->spec, catalog->default_spec) == 0;
    /* If an operator has drained the member, the drain mark and its reason are not saved here,
     * because the file drains.log has them. */
    const bool is_drained = member->reason == RF_REASON_DRAINED;
    struct rf_lease lease = {.member = *member};
    lease.member.has_weight = true; /* the weight is resolved */
    lease.member.placement = is_default ? NULL : group->spec_text;
    lease.member.output = is_drained ? NULL : member->output;
    /* A running member is either alive or draining, and both are saved as alive. After a restart,
     * the reconciler recognizes a draining member by its weight of 0. */
    lease.member.state = RF_MEMBER_ALIVE;
    RfPeer__Record record = rf_lease_fields_encode(&lease);
    record.reason = is_drained ? RF_REASON_DRAINING : member->reason;
    return record;
}

/* Encodes the group's running members that come after `position`. Returns true if it finishes the
 * group. Once `out` holds at least `size_max` bytes, it updates `position` and returns false. */
static bool encode_group(const struct rf_catalog *catalog, const struct rf_group *group,
                         struct position *position, size_t size_max, struct rf_log_output *out)
{
    const char *after = strcmp(group->name, position->group) == 0 ? position->id : "";
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(after), 0);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != NULL;) {
        if (!rf_member_state_is_running(member->state)) {
            continue;
        }
        RfPeer__Record record = encode_member(catalog, group, member);
        RfPeer__Snapshot entry = RF_PEER__SNAPSHOT__INIT;
        entry.member = &record;
        rf_log_file_put(out, &entry.base);
        if (out->size >= size_max) {
            (void)snprintf(position->group, sizeof(position->group), "%s", group->name);
            (void)snprintf(position->id, sizeof(position->id), "%s", member->id);
            return false;
        }
    }
    return true;
}

/* Encodes the next members from the current catalog. Returns true after the last member. */
static bool encode_step(struct rf_reader *reader, struct position *position,
                        struct rf_log_output *out)
{
    const size_t size_max = out->size + STEP_SIZE;
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
    bool has_room = true;
    size_t first = 0;
    RF_LOWER_BOUND(first, catalog->groups_count, i,
                   strcmp(rf_catalog_group_at(catalog, i)->name, position->group) < 0);
    for (size_t i = first; has_room && i < catalog->groups_count; i++) {
        const struct rf_group *group = rf_catalog_group_at(catalog, i);
        has_room = strcmp(group->name, RF_REGISTRY_GROUP) == 0 ||
                   rf_source_is_external(group->source) ||
                   encode_group(catalog, group, position, size_max, out);
    }
    rf_reader_leave(reader);
    return has_room;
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

/*
 * Encodes the whole file into `out`, and returns true. Returns false if the file is already up to
 * date.
 *
 * It also returns false if, during a pause between steps, a shutdown begins or the settings change.
 * The next call then starts over, and does not pause.
 */
static bool encode_file(struct rf_ring_snapshot *snapshot, struct rf_reader *reader, bool is_saved,
                        struct rf_log_output *out)
{
    const bool is_closing = atomic_load(&snapshot->is_closing);
    const uint64_t version = rf_catalog_of(rf_reader_enter(reader))->version;
    rf_reader_leave(reader);
    struct rf_lease_settings settings;
    const bool has_new_settings = read_settings(snapshot, &settings);
    if (is_saved && snapshot->version == version && !has_new_settings) {
        return false;
    }
    encode_settings(&settings, out);
    for (struct position position = {0}; !encode_step(reader, &position, out);) {
        /* Pause to save CPU time, except at shutdown or when the settings have changed. New
         * settings are urgent, because the cluster size determines the majority after a restart. */
        if (!is_closing && !has_new_settings) {
            rf_clock_sleep(STEP_PAUSE_MS * RF_MS);
            if (atomic_load(&snapshot->is_closing) || read_settings(snapshot, &settings)) {
                return false;
            }
        }
    }
    RfPeer__Snapshot end = RF_PEER__SNAPSHOT__INIT;
    end.is_end = true;
    rf_log_file_put(out, &end.base);
    snapshot->version = version;
    snapshot->settings = settings;
    return true;
}

/* The thread that writes the file (net/store/log_file.h) calls this to get the content. If
 * rf_reader_init fails for lack of memory, nothing is encoded, and the next call tries again. */
static void encode(void *context, uint64_t *version, struct rf_log_output *out)
{
    struct rf_ring_snapshot *snapshot = context;
    struct rf_reader reader;
    if (atomic_load(&snapshot->is_enabled) &&
        rf_reader_init(&reader, snapshot->shared->catalogs) == 0) {
        *version += encode_file(snapshot, &reader, *version != 0, out);
        rf_reader_fini(&reader);
    }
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
                                            .is_rewritten = true,
                                            .log = shared->log,
                                            .failing = &shared->counters.ring_snapshot_failing,
                                            .load = load,
                                            .encode = encode,
                                            .context = snapshot};
    snapshot->shared = shared;
    snapshot->config = *config;
    struct stat status = {0};
    snapshot->config.is_first_start =
        dir_fd >= 0 && fstatat(dir_fd, FILE_NAME, &status, 0) < 0 && errno == ENOENT;
    snapshot->config.saved_ms =
        (uint64_t)status.st_mtim.tv_sec * 1000 + (uint64_t)status.st_mtim.tv_nsec / RF_MS;
    const int code = dir_fd >= 0 ? rf_log_file_open(&file, &snapshot->file, err) : 0;
    shared->leases = snapshot->restored;
    if (code < 0 || snapshot->is_complete) {
        return code;
    }
    /* An incomplete member list would map keys to wrong owners, so the whole file is ignored. */
    if (dir_fd >= 0 && !snapshot->config.is_first_start) {
        rf_log(&shared->log, RF_LOG_WARN,
               "ring_snapshot_ignored file=" FILE_NAME
               " text=\"it could not be read to its end; starting without "
               "the last ring and the cluster size\"");
    }
    rf_leases_free(snapshot->restored);
    snapshot->config.saved_ms = 0;
    shared->leases = rf_leases_new(&snapshot->config, rf_lease_time_now());
    return shared->leases != NULL ? 0 : rf_error_set(err, -ENOMEM, "leases: out of memory");
}

void rf_ring_snapshot_close(struct rf_ring_snapshot *snapshot)
{
    atomic_store(&snapshot->is_closing, true);
    rf_log_file_close(snapshot->file);
    snapshot->file = NULL;
}
