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
#include "core/base/thread.h"
#include "core/value/bytes.h"
#include "core/value/crc32.h"
#include "tools/registry/source/lease/state/codec.h"

#define FILE_NAME "registry.snapshot"
#define MAGIC "RFSN"

enum {
    VERSION = 1, /* changes only if an older release must not read the file */
    MAGIC_SIZE = 4,
    HEADER_SIZE = 9,
    FILE_SIZE_MAX = INT32_MAX, /* protobuf's limit; the largest catalog needs 1.4 GB */
    BYTES_PER_S = 1 << 20,     /* a large file is written less often */
    WAIT_S = 1,
};

/* Belongs to its thread until that is joined. */
struct rf_snapshot_job {
    int dir_fd; /* owned */
    int error;  /* errno */
    size_t size;
    uint8_t bytes[];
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
    const struct rf_lease_request fields = {
        .group = group->name,
        .id = member->id,
        .instance = member->instance,
        .addr = member->addr,
        .placement = is_default ? NULL : group->spec_text,
        .hash_key = member->hash_key,
        .meta = member->meta,
        .output = member->output,
        .is_unhealthy = member->is_unhealthy,
        .has_weight = true,
        .weight = member->state == RF_MEMBER_DRAINING ? 0 : member->replicas,
        .ttl_s = member->ttl_s,
    };
    RfPeer__Record record = rf_lease_fields_encode(&fields);
    record.reason = member->reason;
    record.since_ms = member->since_ms;
    return record;
}

/* Packs one Snapshot for each member, since concatenated messages merge. With `out` NULL, only
 * measures. Returns the size. */
static size_t encode(const struct rf_catalog *catalog, struct rf_lease_settings settings,
                     uint8_t *out)
{
    RfPeer__Size cluster_size = rf_lease_size_encode(&settings.size);
    RfPeer__Snapshot head = RF_PEER__SNAPSHOT__INIT;
    head.size = &cluster_size;
    head.size_estimate = settings.size_estimate;
    size_t size = out != NULL ? rf_peer__snapshot__pack(&head, out)
                              : rf_peer__snapshot__get_packed_size(&head);
    for (size_t i = 0; i < catalog->groups_count; i++) {
        const struct rf_group *group = catalog->groups[i];
        const size_t count = strcmp(group->name, RF_REGISTRY_GROUP) == 0 ? 0 : group->members_count;
        for (size_t j = 0; j < count; j++) {
            if (!rf_member_state_is_running(group->members[j].state)) {
                continue;
            }
            RfPeer__Record record = encode_member(catalog, group, &group->members[j]);
            RfPeer__Snapshot part = RF_PEER__SNAPSHOT__INIT;
            part.n_members = 1;
            part.members = &(RfPeer__Record *){&record};
            size += out != NULL ? rf_peer__snapshot__pack(&part, out + size)
                                : rf_peer__snapshot__get_packed_size(&part);
        }
    }
    return size;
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

static void *write_file(void *context)
{
    struct rf_snapshot_job *job = context;
    const int fd =
        openat(job->dir_fd, FILE_NAME ".new", O_WRONLY | O_CREAT | O_TRUNC | O_CLOEXEC, 0600);
    if (fd < 0 || !write_all(fd, job->bytes, job->size) || fsync(fd) < 0 ||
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
    free(snapshot->job);
    snapshot->job = NULL;
}

/* Returns 0 or an errno. */
static int start_job(struct rf_ring_snapshot *snapshot, const struct rf_catalog *catalog)
{
    const size_t size = encode(catalog, snapshot->settings, NULL);
    struct rf_snapshot_job *job = snapshot->job = calloc(1, sizeof(*job) + HEADER_SIZE + size);
    if (job == NULL) {
        return ENOMEM;
    }
    job->size = HEADER_SIZE + encode(catalog, snapshot->settings, job->bytes + HEADER_SIZE);
    memcpy(job->bytes, MAGIC, MAGIC_SIZE);
    job->bytes[MAGIC_SIZE] = VERSION;
    rf_store_le32(job->bytes + MAGIC_SIZE + 1, rf_crc32(job->bytes + HEADER_SIZE, size));
    snapshot->next_ns = rf_clock_ns() + size * RF_S / BYTES_PER_S;
    job->dir_fd = fcntl(snapshot->dir_fd, F_DUPFD_CLOEXEC, 0); /* the thread may be abandoned */
    if (job->dir_fd < 0) {
        return errno;
    }
    if (rf_thread_start(&snapshot->thread, write_file, job) < 0) {
        (void)close(job->dir_fd);
        return EAGAIN;
    }
    return 0;
}

void rf_ring_snapshot_save(struct rf_ring_snapshot *snapshot, const struct rf_catalog *catalog,
                           const struct rf_lease_settings *settings)
{
    if (snapshot->job != NULL && pthread_tryjoin_np(snapshot->thread, NULL) == 0) {
        record_result(snapshot, snapshot->job->error);
    }
    const bool is_same = snapshot->is_saved && snapshot->version == catalog->version &&
                         snapshot->settings.size.stamp == settings->size.stamp &&
                         snapshot->settings.size_estimate == settings->size_estimate;
    if (snapshot->dir_fd < 0 || snapshot->job != NULL || is_same ||
        rf_clock_ns() < snapshot->next_ns) {
        return;
    }
    snapshot->version = catalog->version;
    snapshot->settings = *settings;
    const int error = start_job(snapshot, catalog);
    if (error != 0) {
        record_result(snapshot, error);
    }
}

void rf_ring_snapshot_wait(struct rf_ring_snapshot *snapshot)
{
    const struct timespec deadline = rf_clock_timespec(rf_clock_wall_ns() + WAIT_S * RF_S);
    if (snapshot->job != NULL && pthread_timedjoin_np(snapshot->thread, NULL, &deadline) == 0) {
        record_result(snapshot, snapshot->job->error);
    }
    snapshot->next_ns = 0;
}
