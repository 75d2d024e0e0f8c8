/* SPDX-License-Identifier: MIT */
#include "gossip/disk/snapshot_file.h"

#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/container.h"
#include "core/os/file.h"
#include "core/os/saved_file.h"
#include "gossip/disk/thread.h"

#define FILE_NAME "members.snapshot"

constexpr int PAUSE_MIN_MS = 1000;
constexpr int PAUSE_MAX_MS = 30000;

struct rf_snapshot_file {
    int dir_fd;               /* a duplicate, since the thread may be abandoned */
    const struct rf_log *log; /* borrowed from the owner, as are the counters */
    struct rf_gossip_counters *counters;
    struct rf_disk_thread thread;
    struct rf_snapshot_batch *last; /* written at shutdown; set before the thread is stopped */
    /* shared between threads */
    atomic_bool wants_full;
    _Atomic(struct rf_snapshot_batch *) slot;
    /* owned by the writer thread */
    int fd; /* -1: there is no file to append to */
    uint64_t size;
    uint64_t full_size; /* size of the last full snapshot */
    bool is_failing;    /* only a full snapshot is accepted */
    uint32_t pause_ms;  /* backoff after the next failure */
    uint64_t retry_ns;  /* when to request a full snapshot, or UINT64_MAX */
};

struct rf_snapshot_batch *rf_snapshot_batch_new(uint8_t *bytes, size_t size, bool is_full)
{
    struct rf_snapshot_batch *batch = bytes == nullptr ? nullptr : malloc(sizeof(*batch));
    if (batch == nullptr) {
        free(bytes);
        return nullptr;
    }
    *batch = (struct rf_snapshot_batch){.is_full = is_full, .size = size, .bytes = bytes};
    return batch;
}

void rf_snapshot_batch_free(struct rf_snapshot_batch *batch)
{
    if (batch != nullptr) {
        free(batch->bytes);
        free(batch);
    }
}

/* ---- writing ---- */

static int append(struct rf_snapshot_file *file, const struct rf_snapshot_batch *batch)
{
    RF_ASSERT(file->fd >= 0 && !file->is_failing);
    int code = rf_file_write(file->fd, rf_slice(batch->bytes, batch->size));
    if (code < 0) {
        int undone = ftruncate(file->fd, (off_t)file->size);
        (void)undone; /* readers skip a truncated record */
        return code;
    }
    file->size += batch->size;
    return 0;
}

/* Replaces the file atomically. */
static int replace(struct rf_snapshot_file *file, const struct rf_snapshot_batch *batch)
{
    RF_ASSERT(batch->is_full);
    const int fd = rf_file_replace(file->dir_fd, FILE_NAME, rf_slice(batch->bytes, batch->size));
    if (fd < 0) {
        return fd;
    }
    if (file->fd >= 0) {
        close(file->fd);
    }
    file->fd = fd;
    file->size = batch->size;
    file->full_size = batch->size;
    return 0;
}

static void failed(struct rf_snapshot_file *file, int code)
{
    rf_counter_add(&file->counters->snapshot_errors, 1);
    rf_log(file->log, file->is_failing ? RF_LOG_DEBUG : RF_LOG_WARN,
           "snapshot_failed file=%s error=\"%s\" next=\"retrying with a full snapshot\"", FILE_NAME,
           rf_strerror(code));
    file->is_failing = true;
    rf_counter_set(&file->counters->snapshot_failing, 1);
    file->retry_ns = rf_clock_ns() + file->pause_ms * RF_MS;
    file->pause_ms = MIN(2 * file->pause_ms, PAUSE_MAX_MS);
}

static void succeeded(struct rf_snapshot_file *file)
{
    if (file->is_failing) {
        rf_log(file->log, RF_LOG_INFO, "snapshot_resumed file=%s size=%llu", FILE_NAME,
               (unsigned long long)file->size);
    }
    file->is_failing = false;
    file->retry_ns = UINT64_MAX;
    rf_counter_set(&file->counters->snapshot_failing, 0);
    file->pause_ms = PAUSE_MIN_MS;
    rf_counter_set(&file->counters->snapshot_size, file->size);
    uint64_t limit = 2 * file->full_size;
    if (file->size > MAX(limit, RF_SNAPSHOT_COMPACT_SIZE)) {
        atomic_store_explicit(&file->wants_full, true, memory_order_relaxed);
    }
}

static void batch_write(struct rf_snapshot_file *file, const struct rf_snapshot_batch *batch)
{
    if (!batch->is_full && (file->is_failing || file->fd < 0)) {
        return; /* the requested full snapshot supersedes it */
    }
    int code = batch->is_full ? replace(file, batch) : append(file, batch);
    if (!rf_disk_thread_lock_owner(&file->thread)) {
        return; /* abandoned */
    }
    if (code < 0) {
        failed(file, code);
    } else {
        rf_counter_add(batch->is_full ? &file->counters->snapshot_compactions
                                      : &file->counters->snapshot_writes,
                       1);
        succeeded(file);
    }
    rf_disk_thread_unlock_owner(&file->thread);
}

static void free_state(struct rf_disk_thread *thread)
{
    struct rf_snapshot_file *file = RF_CONTAINER(thread, struct rf_snapshot_file, thread);
    rf_snapshot_batch_free(atomic_load_explicit(&file->slot, memory_order_acquire));
    rf_snapshot_batch_free(file->last);
    if (file->fd >= 0) {
        close(file->fd);
    }
    close(file->dir_fd);
    free(file);
}

static uint64_t work(struct rf_disk_thread *thread, bool is_last)
{
    struct rf_snapshot_file *file = RF_CONTAINER(thread, struct rf_snapshot_file, thread);
    struct rf_snapshot_batch *batch =
        atomic_exchange_explicit(&file->slot, nullptr, memory_order_acq_rel);
    if (batch != nullptr) {
        batch_write(file, batch);
        rf_snapshot_batch_free(batch);
    }
    if (is_last && file->last != nullptr && !rf_disk_thread_is_abandoned(thread)) {
        batch_write(file, file->last);
    }
    if (rf_clock_ns() >= file->retry_ns) {
        file->retry_ns = UINT64_MAX;
        atomic_store_explicit(&file->wants_full, true, memory_order_relaxed);
    }
    return file->retry_ns;
}

/* ---- called by the gossip thread ---- */

bool rf_snapshot_file_is_ready(const struct rf_snapshot_file *file)
{
    return atomic_load_explicit(&file->slot, memory_order_acquire) == nullptr;
}

bool rf_snapshot_file_wants_full(const struct rf_snapshot_file *file)
{
    return atomic_load_explicit(&file->wants_full, memory_order_relaxed);
}

void rf_snapshot_file_submit(struct rf_snapshot_file *file, struct rf_snapshot_batch *batch)
{
    if (batch->is_full) { /* clear it first, so that a later request is not lost */
        atomic_store_explicit(&file->wants_full, false, memory_order_relaxed);
    }
    struct rf_snapshot_batch *before =
        atomic_exchange_explicit(&file->slot, batch, memory_order_acq_rel);
    RF_ASSERT(before == nullptr);
    rf_disk_thread_wake(&file->thread);
}

/* ---- reading ---- */

/* Reads up to RF_SNAPSHOT_SIZE_MAX bytes. Returns 0, or -errno along with the bytes read so far. */
static int read_all(int fd, uint8_t **ret_bytes, size_t *ret_size)
{
    struct stat status;
    *ret_bytes = nullptr;
    *ret_size = 0;
    if (fstat(fd, &status) < 0) {
        return -errno;
    }
    if (!S_ISREG(status.st_mode)) {
        return -EINVAL;
    }
    size_t wanted = status.st_size < RF_SNAPSHOT_SIZE_MAX ? (size_t)status.st_size
                                                          : (size_t)RF_SNAPSHOT_SIZE_MAX;
    *ret_bytes = malloc(wanted + 1);
    if (*ret_bytes == nullptr) {
        return -ENOMEM;
    }
    while (*ret_size < wanted) {
        ssize_t size = pread(fd, *ret_bytes + *ret_size, wanted - *ret_size, (off_t)*ret_size);
        if (size < 0 && errno == EINTR) {
            continue;
        }
        if (size < 0) {
            return -errno;
        }
        if (size == 0) {
            break;
        }
        *ret_size += (size_t)size;
    }
    return 0;
}

static void log_loaded(const struct rf_snapshot_file *file, const struct rf_snapshot *snapshot,
                       size_t size)
{
    if (snapshot->is_damaged) {
        rf_log(file->log, RF_LOG_WARN, "snapshot_damaged file=%s skipped_bytes=%zu", FILE_NAME,
               snapshot->skipped_size);
    }
    rf_log(file->log, RF_LOG_INFO,
           "snapshot_read file=%s size=%zu records=%zu members=%zu incarnation=%u time=%llu",
           FILE_NAME, size, snapshot->records_count, snapshot->previous.count,
           snapshot->incarnation, (unsigned long long)snapshot->clocks.member_time);
}

static int load(const struct rf_snapshot_file *file, struct rf_snapshot *snapshot,
                struct rf_error *err)
{
    int fd = openat(file->dir_fd, FILE_NAME, O_RDONLY | O_CLOEXEC | O_NOFOLLOW | O_NONBLOCK);
    if (fd < 0 && errno == ENOENT) {
        return 0;
    }
    uint8_t *bytes = nullptr;
    size_t size = 0;
    int code = fd < 0 ? -errno : read_all(fd, &bytes, &size);
    if (bytes != nullptr) {
        int ret = rf_snapshot_read(snapshot, rf_slice(bytes, size));
        code = ret < 0 ? ret : code;
    }
    free(bytes);
    if (fd >= 0) {
        close(fd);
    }
    if (code < 0) {
        return rf_saved_file_fail_read(FILE_NAME, code, err);
    }
    log_loaded(file, snapshot, size);
    if (snapshot->is_damaged || snapshot->is_newer) {
        return rf_saved_file_keep(file->dir_fd, FILE_NAME, file->log, err);
    }
    return 0;
}

/* ---- open and close ---- */

int rf_snapshot_file_open(const struct rf_data_dir *dir, const struct rf_log *log,
                          struct rf_gossip_counters *counters, uint64_t seed,
                          struct rf_snapshot *ret_snapshot, struct rf_snapshot_file **ret_file,
                          struct rf_error *err)
{
    struct rf_snapshot_file *file = calloc(1, sizeof(*file));
    if (file == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for the snapshot");
    }
    file->dir_fd = fcntl(dir->fd, F_DUPFD_CLOEXEC, 0);
    if (file->dir_fd < 0) {
        int code = -errno;
        free(file);
        return rf_error_set(err, code, "no file descriptor for the snapshot: %s",
                            rf_strerror(code));
    }
    file->log = log;
    file->counters = counters;
    file->fd = -1;
    file->pause_ms = PAUSE_MIN_MS;
    file->retry_ns = UINT64_MAX;
    atomic_init(&file->wants_full, true); /* compact and repair the file at each start */
    file->thread = (struct rf_disk_thread){.work = work, .free_state = free_state};
    rf_snapshot_init(ret_snapshot, seed);
    int code = load(file, ret_snapshot, err);
    if (code < 0) {
        rf_snapshot_fini(ret_snapshot);
        free_state(&file->thread);
        return code;
    }
    code = rf_disk_thread_start(&file->thread, "rf-snapshot");
    if (code < 0) {
        rf_snapshot_fini(ret_snapshot);
        return rf_error_set(err, code, "no thread for the snapshot: %s", rf_strerror(code));
    }
    *ret_file = file;
    return 0;
}

void rf_snapshot_file_close(struct rf_snapshot_file *file, struct rf_snapshot_batch *last)
{
    if (file == nullptr) {
        rf_snapshot_batch_free(last);
        return;
    }
    file->last = last;
    const struct rf_log *log = file->log;
    if (!rf_disk_thread_end(&file->thread)) {
        rf_log(log, RF_LOG_WARN,
               "snapshot_abandoned file=%s error=\"the disk has not responded for %d s: unwritten "
               "records are lost\"",
               FILE_NAME, RF_DISK_TIMEOUT_MS / 1000);
    }
}
