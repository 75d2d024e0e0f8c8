/* SPDX-License-Identifier: MIT */
#include "tools/registry/source/lease/snapshot.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/list.h"
#include "core/base/thread.h"
#include "core/value/bytes.h"
#include "core/value/crc32.h"
#include "core/value/meta.h"
#include "tools/registry/source/lease/state/codec.h"

#define FILE_NAME "registry.snapshot"
#define MAGIC "RFSN"

enum {
    VERSION = 1, /* changes only if an older release must not read the file */
    MAGIC_SIZE = 4,
    HEADER_SIZE = 9,
    FILE_SIZE_MAX = INT32_MAX, /* protobuf's limit */
    CHUNK_SIZE = 64 * 1024,    /* encoded in one read section */
    CHUNKS_PER_CALL = 4,       /* about 4000 members, or 3 ms */
    URGENT_CHUNKS_PER_CALL = 256,
    RECORD_SIZE_MAX = 8 * RF_NAME_SIZE_MAX + RF_META_TEXT_SIZE, /* with room for tags and numbers */
    WAIT_S = 1,
    STUCK_S = 10, /* a longer write counts as failing */
};

struct chunk {
    struct rf_list_link link;
    size_t size;
    uint8_t bytes[CHUNK_SIZE];
};

/* Once it is encoded, it belongs to its thread until that is joined. */
struct rf_snapshot_job {
    struct rf_list chunks;
    size_t size; /* of the chunks */
    /* The last member that was visited. Empty at first. */
    char group[RF_NAME_SIZE_MAX + 1];
    char id[RF_NAME_SIZE_MAX + 1];
    bool is_urgent; /* the settings have changed, and majorities depend on them */
    bool is_encoded;
    int dir_fd; /* owned */
    int error;  /* errno */
};

/* ---- reading ---- */

static int read_all(int fd, uint8_t **ret_bytes, size_t *ret_size)
{
    struct stat status;
    if (fstat(fd, &status) < 0) {
        return -errno;
    }
    if (status.st_size > FILE_SIZE_MAX) {
        return -EFBIG;
    }
    uint8_t *bytes = malloc((size_t)status.st_size + 1);
    if (bytes == NULL) {
        return -ENOMEM;
    }
    size_t size = 0;
    for (ssize_t count; (count = read(fd, bytes + size, (size_t)status.st_size - size)) > 0;) {
        size += (size_t)count; /* after an error the checksum fails */
    }
    *ret_bytes = bytes;
    *ret_size = size;
    return 0;
}

static RfPeer__Snapshot *read_file(int dir_fd, struct rf_error *err)
{
    const int fd = openat(dir_fd, FILE_NAME, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    uint8_t *bytes = NULL;
    size_t size = 0;
    const int code = fd < 0 ? -errno : read_all(fd, &bytes, &size);
    if (fd >= 0) {
        (void)close(fd);
    }
    if (bytes == NULL) {
        (void)rf_error_set(err, code, "%s", strerror(-code));
        return NULL;
    }
    RfPeer__Snapshot *file = NULL;
    const bool is_ours = size >= HEADER_SIZE && memcmp(bytes, MAGIC, MAGIC_SIZE) == 0;
    if (is_ours && bytes[MAGIC_SIZE] != VERSION) {
        (void)rf_error_set(err, RF_EVERSION, "it has version %u, and this release reads %d",
                           bytes[MAGIC_SIZE], VERSION);
    } else if (!is_ours ||
               rf_load_le32(bytes + MAGIC_SIZE + 1) !=
                   rf_crc32(bytes + HEADER_SIZE, size - HEADER_SIZE) ||
               (file = rf_peer__snapshot__unpack(NULL, size - HEADER_SIZE, bytes + HEADER_SIZE)) ==
                   NULL) {
        (void)rf_error_set(err, RF_EMALFORMED, "it is damaged");
    }
    free(bytes);
    return file;
}

/* The reconciler validates the members, as it does for every source. */
static int restore_members(struct rf_leases *leases, const RfPeer__Snapshot *file)
{
    int code = 0;
    for (size_t i = 0; i < file->n_members && code == 0; i++) {
        const RfPeer__Record *record = file->members[i];
        const struct rf_lease_request member = rf_lease_fields_decode(record);
        if (member.addr != NULL && member.ttl_s <= RF_LEASE_TTL_S_MAX) {
            code = rf_leases_restore(leases, &member,
                                     rf_lease_reason_decode(record, RF_REASON_REGISTERED),
                                     record->since_ms);
        }
    }
    return code;
}

struct rf_leases *rf_ring_snapshot_load(struct rf_ring_snapshot *snapshot,
                                        struct rf_leases_config config, struct rf_lease_time time)
{
    struct rf_error err = {0};
    RfPeer__Snapshot *file = snapshot->dir_fd >= 0 ? read_file(snapshot->dir_fd, &err) : NULL;
    config.is_first_start = err.code == -ENOENT;
    if (file == NULL) {
        if (err.code != 0 && !config.is_first_start) {
            rf_log(&snapshot->log, RF_LOG_WARN,
                   "ring_snapshot_ignored file=" FILE_NAME " error=\"%s\" text=\"starting without "
                   "the last ring and the cluster size\"",
                   err.text);
        }
        return rf_leases_new(&config, time);
    }
    config.settings.size = rf_lease_size_decode(file->size);
    config.settings.panic_threshold = rf_lease_panic_threshold_decode(file->panic_threshold);
    config.settings.size_estimate = (uint32_t)rf_earlier(file->size_estimate, RF_LEASES_SIZE_MAX);
    struct rf_leases *leases = rf_leases_new(&config, time);
    if (leases != NULL && restore_members(leases, file) < 0) {
        rf_leases_free(leases);
        leases = NULL;
    }
    rf_peer__snapshot__free_unpacked(file, NULL);
    return leases;
}

/* ---- writing ---- */

static RfPeer__Record encode_member(const struct rf_catalog *catalog, const struct rf_group *group,
                                    const struct rf_member *member)
{
    const bool is_default = rf_placement_spec_compare(group->spec, catalog->default_spec) == 0;
    const bool is_drained = member->reason == RF_REASON_DRAINED; /* the mark has its own file */
    const struct rf_lease_request fields = {
        .group = group->name,
        .id = member->id,
        .instance = member->instance,
        .addr = member->addr,
        .placement = is_default ? NULL : group->spec_text,
        .hash_key = member->hash_key,
        .meta = member->meta,
        .output = is_drained ? NULL : member->output,
        .is_unhealthy = member->is_unhealthy,
        .failure = member->failure,
        .has_weight = true,
        .weight = member->state == RF_MEMBER_DRAINING ? 0 : member->replicas,
        .ttl_s = member->ttl_s,
    };
    RfPeer__Record record = rf_lease_fields_encode(&fields);
    record.reason = is_drained ? RF_REASON_DRAINING : member->reason;
    record.since_ms = member->since_ms;
    return record;
}

/* The index of the first group whose name is not below `name`. */
static size_t find_group(const struct rf_catalog *catalog, const char *name)
{
    size_t low = 0;
    for (size_t high = catalog->groups_count; low < high;) {
        const size_t middle = low + (high - low) / 2;
        if (strcmp(rf_catalog_group_at(catalog, middle)->name, name) < 0) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Packs one Snapshot for each member, since concatenated messages merge. Returns false if the chunk
 * is full before the end of the group. */
static bool encode_group(struct rf_snapshot_job *job, struct chunk *chunk,
                         const struct rf_catalog *catalog, const struct rf_group *group)
{
    const char *after = strcmp(group->name, job->group) == 0 ? job->id : "";
    struct rf_tree_cursor cursor = rf_group_members(group, rf_slice_text(after), 0);
    for (const struct rf_member *member; (member = rf_group_next(&cursor)) != NULL;) {
        if (!rf_member_state_is_running(member->state)) {
            continue;
        }
        RfPeer__Record record = encode_member(catalog, group, member);
        RfPeer__Snapshot part = RF_PEER__SNAPSHOT__INIT;
        part.n_members = 1;
        part.members = &(RfPeer__Record *){&record};
        chunk->size += rf_peer__snapshot__pack(&part, chunk->bytes + chunk->size);
        if (chunk->size > CHUNK_SIZE - RECORD_SIZE_MAX) {
            (void)snprintf(job->group, sizeof(job->group), "%s", group->name);
            (void)snprintf(job->id, sizeof(job->id), "%s", member->id);
            return false;
        }
    }
    return true;
}

/* Appends the next members, from the catalog that is current now. Returns 0 or an errno. */
static int encode_chunk(struct rf_ring_snapshot *snapshot, struct rf_reader *reader)
{
    struct rf_snapshot_job *job = snapshot->job;
    struct chunk *chunk = malloc(sizeof(*chunk));
    if (chunk == NULL) {
        return ENOMEM;
    }
    chunk->size = 0;
    const struct rf_catalog *catalog = rf_catalog_of(rf_reader_enter(reader));
    bool has_room = true;
    for (size_t i = find_group(catalog, job->group); has_room && i < catalog->groups_count; i++) {
        const struct rf_group *group = rf_catalog_group_at(catalog, i);
        has_room = strcmp(group->name, RF_REGISTRY_GROUP) == 0 ||
                   rf_source_is_external(group->source) || encode_group(job, chunk, catalog, group);
    }
    rf_reader_leave(reader);
    if (has_room) {
        RfPeer__Size cluster_size = rf_lease_size_encode(&snapshot->settings.size);
        RfPeer__Snapshot tail = RF_PEER__SNAPSHOT__INIT;
        RfPeer__PanicThreshold threshold =
            rf_lease_panic_threshold_encode(snapshot->settings.panic_threshold);
        tail.panic_threshold = &threshold;
        tail.size = &cluster_size;
        tail.size_estimate = snapshot->settings.size_estimate;
        chunk->size += rf_peer__snapshot__pack(&tail, chunk->bytes + chunk->size);
    }
    rf_list_append(&job->chunks, &chunk->link);
    job->size += chunk->size;
    job->is_encoded = has_room;
    return job->size > FILE_SIZE_MAX - HEADER_SIZE ? EFBIG : 0;
}

static bool write_all(int fd, const uint8_t *bytes, size_t size)
{
    while (size > 0) {
        const ssize_t count = write(fd, bytes, size);
        if (count < 0) {
            return false;
        }
        bytes += count;
        size -= (size_t)count;
    }
    return true;
}

static bool write_chunks(int fd, const struct rf_snapshot_job *job)
{
    uint32_t crc = 0;
    RF_LIST_EACH(chunk, &job->chunks, const struct chunk, link) {
        crc = rf_crc32_append(crc, chunk->bytes, chunk->size);
    }
    uint8_t header[HEADER_SIZE] = MAGIC;
    header[MAGIC_SIZE] = VERSION;
    rf_store_le32(header + MAGIC_SIZE + 1, crc);
    bool is_written = write_all(fd, header, sizeof(header));
    RF_LIST_EACH(chunk, &job->chunks, const struct chunk, link) {
        is_written = is_written && write_all(fd, chunk->bytes, chunk->size);
    }
    return is_written;
}

static void *write_file(void *context)
{
    struct rf_snapshot_job *job = context;
    const int fd =
        openat(job->dir_fd, FILE_NAME ".new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || !write_chunks(fd, job) || fsync(fd) < 0 ||
        renameat(job->dir_fd, FILE_NAME ".new", job->dir_fd, FILE_NAME) < 0 ||
        fsync(job->dir_fd) < 0) {
        job->error = errno;
        (void)unlinkat(job->dir_fd, FILE_NAME ".new", 0); /* it may not exist */
    }
    if (fd >= 0) {
        (void)close(fd); /* fsync has reported any error */
    }
    (void)close(job->dir_fd);
    return NULL;
}

static void free_job(struct rf_ring_snapshot *snapshot)
{
    struct rf_snapshot_job *job = snapshot->job;
    for (struct chunk *chunk;
         job != NULL && (chunk = RF_LIST_FIRST(&job->chunks, struct chunk, link)) != NULL;) {
        rf_list_remove(&job->chunks, &chunk->link);
        free(chunk);
    }
    free(job);
    snapshot->job = NULL;
    snapshot->is_writing = false;
}

static void record_result(struct rf_ring_snapshot *snapshot, int error)
{
    if (error != 0 && !snapshot->is_failing) {
        rf_log(&snapshot->log, RF_LOG_WARN,
               "ring_snapshot_failed file=" FILE_NAME " error=\"%s\" text=\"retrying; a restart "
               "would begin with an older ring\"",
               strerror(error));
    }
    snapshot->is_failing = error != 0;
    snapshot->is_saved = error == 0;
    free_job(snapshot);
}

/* Returns 0 or an errno. */
static int start_writing(struct rf_ring_snapshot *snapshot)
{
    struct rf_snapshot_job *job = snapshot->job;
    job->dir_fd = fcntl(snapshot->dir_fd, F_DUPFD_CLOEXEC, 0); /* the thread may be abandoned */
    if (job->dir_fd < 0) {
        return errno;
    }
    if (rf_thread_start(&snapshot->thread, write_file, job) < 0) {
        (void)close(job->dir_fd);
        return EAGAIN;
    }
    snapshot->is_writing = true;
    snapshot->write_ns = rf_clock_ns();
    return 0;
}

/* Starts a job if the file is outdated, and encodes its next chunks, or all of them. */
static void advance(struct rf_ring_snapshot *snapshot, struct rf_reader *reader,
                    const struct rf_lease_settings *settings, bool is_last)
{
    if (snapshot->dir_fd < 0 || snapshot->is_writing) {
        return;
    }
    const bool has_new_settings =
        snapshot->settings.size.stamp != settings->size.stamp ||
        snapshot->settings.panic_threshold.stamp != settings->panic_threshold.stamp ||
        snapshot->settings.size_estimate != settings->size_estimate;
    if (snapshot->job == NULL) {
        const uint64_t version = rf_catalog_of(rf_reader_enter(reader))->version;
        rf_reader_leave(reader);
        if (snapshot->is_saved && snapshot->version == version && !has_new_settings) {
            return;
        }
        snapshot->is_saved = false;
        snapshot->version = version;
        snapshot->job = calloc(1, sizeof(*snapshot->job));
    }
    struct rf_snapshot_job *job = snapshot->job;
    if (job == NULL) {
        record_result(snapshot, ENOMEM);
        return;
    }
    snapshot->settings = *settings; /* they come last, so the file has the newest */
    job->is_urgent |= has_new_settings;
    const size_t chunks_max = job->is_urgent ? URGENT_CHUNKS_PER_CALL : CHUNKS_PER_CALL;
    int error = 0;
    for (size_t i = 0; error == 0 && (is_last || i < chunks_max) && !job->is_encoded; i++) {
        error = encode_chunk(snapshot, reader);
    }
    if (error == 0 && job->is_encoded) {
        error = start_writing(snapshot);
    }
    if (error != 0) {
        record_result(snapshot, error);
    }
}

void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot, struct rf_reader *reader,
                           const struct rf_lease_settings *settings)
{
    if (snapshot->is_writing && pthread_tryjoin_np(snapshot->thread, NULL) == 0) {
        record_result(snapshot, snapshot->job->error);
    }
    advance(snapshot, reader, settings, false);
}

bool rf_ring_snapshot_is_failing(const struct rf_ring_snapshot *snapshot)
{
    return snapshot->is_failing ||
           (snapshot->is_writing && rf_clock_ns() - snapshot->write_ns > STUCK_S * RF_S);
}

static void await_write(struct rf_ring_snapshot *snapshot)
{
    const struct timespec deadline = rf_clock_timespec(rf_clock_wall_ns() + WAIT_S * RF_S);
    if (snapshot->is_writing && pthread_timedjoin_np(snapshot->thread, NULL, &deadline) == 0) {
        record_result(snapshot, snapshot->job->error);
    }
}

void rf_ring_snapshot_finish(struct rf_ring_snapshot *snapshot, struct rf_reader *reader,
                             const struct rf_lease_settings *settings)
{
    await_write(snapshot);
    if (!snapshot->is_writing) { /* otherwise the disk is unresponsive */
        free_job(snapshot);      /* its first chunks may be outdated */
        advance(snapshot, reader, settings, true);
        await_write(snapshot);
    }
}

void rf_ring_snapshot_fini(struct rf_ring_snapshot *snapshot)
{
    if (!snapshot->is_writing) {
        free_job(snapshot);
    }
}
