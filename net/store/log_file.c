/* SPDX-License-Identifier: MIT */
#include "net/store/log_file.h"

#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/alloc.h"
#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/heap.h"
#include "core/base/scope.h"
#include "core/base/thread.h"
#include "core/encoding/bytes.h"
#include "core/encoding/crc32.h"
#include "core/os/file.h"
#include "core/os/saved_file.h"

static const char header[] = {'R', 'F', 'L', 'G', 1};
static const char single_header[] = {'R', 'F', 'S', 'N', 1};

constexpr int PREFIX_SIZE = 8;
constexpr int MESSAGE_SIZE_MAX = 16 * 1024;
constexpr int PART_SIZE = 64 * 1024; /* see rf_log_file_stream */
/* A file is replaced when it has grown by this factor, which adds half to the bytes written. */
constexpr int GROWTH_FACTOR = 3;
constexpr int GROWTH_SIZE_MIN = 256 * 1024; /* so that a small file is not replaced all the time */
constexpr int IDLE_MS = 10 * 1000;
constexpr int PAUSE_MS = 50; /* between writes, so that a burst of changes takes few */
/* After a failure each attempt encodes everything, so the wait grows with the file. */
constexpr int RETRY_MS_MIN = 1000;
constexpr int RETRY_BYTES_PER_MS = 1024;
constexpr int CLOSE_WAIT_MS = 1000;
constexpr int CLOSE_POLL_MS = 100;
constexpr int STUCK_S = 10;

struct rf_log_file {
    struct rf_log_file_config config; /* `dir_fd` is owned, because the thread may be abandoned */
    pthread_t thread;
    int wake_fd;
    atomic_bool is_woken; /* saves a system call for each change of a burst */
    atomic_bool is_closing;

    /* When the thread began to wait for the disk, moved back by its waits for the earlier parts of
     * the same write. It is 0 while the thread does not wait. */
    _Atomic(uint64_t) write_ns;

    pthread_mutex_t lock; /* held while the thread uses what it has borrowed */
    bool is_abandoned; /* rf_log_file_close has stopped waiting, so nothing borrowed may be used */

    /* ---- only for the thread ---- */
    uint64_t version; /* `encode` has put the changes up to this version */
    size_t size;      /* bytes of the records in the file */
    size_t size_max;  /* at this size the file is replaced; 0: at the next write */
    bool is_failing;  /* only the first of consecutive failures is logged */
};

/* One append or replacement. */
struct rf_log_write {
    struct rf_log_file *file;
    uint8_t *bytes; /* the records that were put, but are not written yet */
    size_t size;
    size_t capacity;
    bool is_streaming;            /* rf_log_file_stream has released the file's lock */
    int fd;                       /* -1 until the first part is written */
    char temporary[NAME_MAX + 1]; /* the name of the new file during a replacement */
    uint64_t waited_ns;           /* how long this write has waited for the disk so far */
    int code; /* the first failure; nothing is written after it, so a file has no gap */
};

/* ---- reading ---- */

/* Whether `bytes` begin with a record whose message has this size and the right CRC. */
static bool has_record(struct rf_slice bytes, size_t size)
{
    return size > 0 && PREFIX_SIZE + size <= bytes.size &&
           rf_load_le32(bytes.data + 4) == rf_crc32(bytes.data + PREFIX_SIZE, size);
}

/*
 * Whether an invalid record, which has just been read, is what a crash leaves of an append: its
 * beginning, and then nothing or only zeros. A record whose size is damaged can also seem to end
 * beyond the file, but then it is complete, or is followed by valid records.
 */
static bool is_torn(struct rf_slice record, FILE *in)
{
    for (int byte; (byte = getc(in)) != EOF;) {
        if (byte != 0) {
            return false;
        }
    }
    size_t written_size = record.size;
    while (written_size > 0 && record.data[written_size - 1] == 0) {
        written_size--;
    }
    if (written_size <= PREFIX_SIZE) {
        return true;
    }
    if (written_size == PREFIX_SIZE + rf_load_le32(record.data) ||
        has_record(record, record.size - PREFIX_SIZE)) {
        return false;
    }
    for (; record.size > PREFIX_SIZE; record = rf_slice_after(record, 1)) {
        if (has_record(record, rf_load_le32(record.data))) {
            return false;
        }
    }
    return true;
}

/* Returns 1, RF_EMALFORMED or -ENOMEM. `type` may be NULL. */
static int unpack(const ProtobufCMessageDescriptor *type, struct rf_slice bytes,
                  bool (*load)(void *context, const void *message), void *context)
{
    errno = 0; /* protobuf-c returns NULL also if an allocation fails */
    ProtobufCMessage *message =
        type != nullptr ? protobuf_c_message_unpack(type, nullptr, bytes.size, bytes.data)
                        : nullptr;
    if (message == nullptr) {
        return errno == ENOMEM ? -ENOMEM : RF_EMALFORMED;
    }
    const bool is_loaded = load(context, message);
    protobuf_c_message_free_unpacked(message, nullptr);
    return is_loaded ? 1 : -ENOMEM;
}

/* Loads what follows `single_header`. Returns 0, RF_EMALFORMED or -errno. */
static int load_single_message(const struct rf_log_file_config *config, FILE *in)
{
    struct stat status;
    if (fstat(fileno(in), &status) < 0) {
        return -errno;
    }
    uint8_t crc[4];
    if (status.st_size > INT32_MAX || fread(crc, sizeof(crc), 1, in) != 1) { /* protobuf's limit */
        return RF_EMALFORMED;
    }
    RF_AUTO_FREE uint8_t *bytes = malloc((size_t)status.st_size);
    if (bytes == nullptr) {
        return -ENOMEM;
    }
    const struct rf_slice message = rf_slice(bytes, fread(bytes, 1, (size_t)status.st_size, in));
    const int code = rf_load_le32(crc) == rf_crc32(message.data, message.size)
                         ? unpack(config->first_type, message, config->load_first, config->context)
                         : RF_EMALFORMED;
    return code < 0 ? code : 0;
}

/* Returns 1 after a message, 0 at the end, RF_EMALFORMED or -ENOMEM. The caller checks ferror. */
static int load_message(const struct rf_log_file_config *config, FILE *in)
{
    uint8_t bytes[PREFIX_SIZE + MESSAGE_SIZE_MAX];
    if (fread(bytes, 1, PREFIX_SIZE, in) < PREFIX_SIZE) {
        return 0;
    }
    const size_t size = rf_load_le32(bytes);
    if (size > MESSAGE_SIZE_MAX) {
        return RF_EMALFORMED;
    }
    const struct rf_slice record =
        rf_slice(bytes, PREFIX_SIZE + fread(bytes + PREFIX_SIZE, 1, size, in));
    if (!has_record(record, size)) {
        return is_torn(record, in) ? 0 : RF_EMALFORMED;
    }
    const struct rf_slice message = rf_slice_after(record, PREFIX_SIZE);
    const int code = unpack(config->type, message, config->load, config->context);
    return code == RF_EMALFORMED
               ? unpack(config->first_type, message, config->load_first, config->context)
               : code;
}

/* Returns 0, RF_EMALFORMED or -errno. */
static int read_file(const struct rf_log_file_config *config)
{
    const int fd = openat(config->dir_fd, config->name, O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
        return -errno;
    }
    FILE *in = fdopen(fd, "r");
    if (in == nullptr) {
        (void)close(fd);
        return -ENOMEM;
    }
    char start[sizeof(header)];
    const bool has_start = fread(start, sizeof(start), 1, in) == 1;
    int code = has_start && memcmp(start, header, sizeof(start)) == 0 ? 1 : RF_EMALFORMED;
    if (has_start && memcmp(start, single_header, sizeof(start)) == 0) {
        code = load_single_message(config, in);
    }
    while (code == 1) {
        code = load_message(config, in);
    }
    if (ferror(in)) {
        code = errno != 0 ? -errno : -EIO;
    }
    (void)fclose(in);
    return code;
}

static int load(const struct rf_log_file_config *config, struct rf_error *err)
{
    const int code = read_file(config);
    if (code == -ENOENT) {
        return 0;
    }
    if (code == RF_EMALFORMED) {
        rf_log(&config->log, RF_LOG_WARN,
               "load_failed file=%s error=\"it is damaged, or of a newer release\" text=\"starting "
               "with what could be read\"",
               config->name);
    } else if (code < 0) {
        return rf_saved_file_fail_read(config->name, code, err);
    }
    const bool is_used = config->on_loaded == nullptr || config->on_loaded(config->context);
    return code == 0 && is_used
               ? 0
               : rf_saved_file_keep(config->dir_fd, config->name, &config->log, err);
}

/* ---- writing ---- */

/* These four functions return 0 or -errno. */
static int open_output(struct rf_log_write *write, bool is_all)
{
    const struct rf_log_file_config *config = &write->file->config;
    if (!is_all) {
        write->fd =
            openat(config->dir_fd, config->name, O_WRONLY | O_APPEND | O_CLOEXEC | O_NONBLOCK);
        return write->fd < 0 ? -errno : 0;
    }
    const int fd = rf_file_open_temporary(config->dir_fd, config->name, write->temporary);
    if (fd < 0) {
        return fd;
    }
    write->fd = fd;
    return rf_file_write(fd, rf_slice(header, sizeof(header)));
}

static int write_part(struct rf_log_write *write, bool is_all)
{
    const struct rf_slice part = rf_slice(write->bytes, write->size);
    write->size = 0;
    const int code = write->fd < 0 ? open_output(write, is_all) : 0;
    return code < 0 ? code : rf_file_write(write->fd, part);
}

static int finish_append(struct rf_log_write *write)
{
    const int code = write->code < 0 ? write->code : write_part(write, false);
    return code == 0 && write->file->config.is_synced && fsync(write->fd) < 0 ? -errno : code;
}

static int finish_replacement(struct rf_log_write *write)
{
    const struct rf_log_file_config *config = &write->file->config;
    const int code = write->code < 0 ? write->code : write_part(write, true);
    if (code == 0) {
        return rf_file_commit(config->dir_fd, write->fd, write->temporary, config->name,
                              (struct rf_slice){});
    }
    if (write->fd >= 0) {
        (void)unlinkat(config->dir_fd, write->temporary, 0); /* best effort */
    }
    return code;
}

static void begin_waiting(struct rf_log_write *write)
{
    atomic_store(&write->file->write_ns, rf_clock_ns() - write->waited_ns);
}

static void end_waiting(struct rf_log_write *write)
{
    const uint64_t since_ns = atomic_exchange(&write->file->write_ns, 0);
    write->waited_ns = rf_clock_ns() - since_ns;
}

/* Makes room for one more record. Returns false if out of memory. */
static bool reserve(struct rf_log_write *write, size_t record_size)
{
    while (write->capacity - write->size < record_size) {
        const size_t full_size = write->capacity;
        if (!RF_GROW(write->bytes, full_size, write->capacity)) {
            return false;
        }
    }
    return true;
}

void rf_log_file_put(struct rf_log_output *out, const ProtobufCMessage *message)
{
    struct rf_log_write *write = out->write;
    const size_t size = protobuf_c_message_get_packed_size(message);
    out->has_too_large |= size > MESSAGE_SIZE_MAX;
    if (size == 0 || size > MESSAGE_SIZE_MAX) {
        return;
    }
    const size_t record_size = PREFIX_SIZE + size;
    out->size += record_size;
    if (write->code == 0 && write->is_streaming && write->size + record_size > PART_SIZE) {
        begin_waiting(write);
        write->code = write_part(write, out->is_all);
        end_waiting(write);
    }
    if (write->code == 0 && !reserve(write, record_size)) {
        write->code = -ENOMEM;
    }
    if (write->code < 0) {
        return;
    }
    uint8_t *record = write->bytes + write->size;
    (void)protobuf_c_message_pack(message, record + PREFIX_SIZE);
    rf_store_le32(record, (uint32_t)size);
    rf_store_le32(record + 4, rf_crc32(record + PREFIX_SIZE, size));
    write->size += record_size;
}

void rf_log_file_fail(struct rf_log_output *out, int code)
{
    if (out->write->code == 0) {
        out->write->code = code;
    }
}

void rf_log_file_stream(struct rf_log_output *out)
{
    if (!out->write->is_streaming) {
        out->write->is_streaming = true;
        pthread_mutex_unlock(&out->write->file->lock);
    }
}

/* Writes the last part, and closes the file. Returns 0 or an errno. */
static int finish(const struct rf_log_output *out)
{
    struct rf_log_write *write = out->write;
    int code = write->code;
    begin_waiting(write);
    if (out->is_all) {
        code = finish_replacement(write);
    } else if (out->size > 0) {
        code = finish_append(write);
    }
    if (write->fd >= 0 && close(write->fd) < 0 && code == 0) {
        code = -errno;
    }
    end_waiting(write);
    return code == 0 && out->has_too_large ? EMSGSIZE : -code;
}

static void report(struct rf_log_file *file, int error)
{
    const struct rf_log_file_config *config = &file->config;
    if (error != 0 && !file->is_failing) {
        rf_log(&config->log, RF_LOG_WARN,
               "save_failed file=%s error=\"%s\" text=\"retrying; a restart would lose the latest "
               "changes\"",
               config->name, strerror(error));
    }
    file->is_failing = error != 0;
    rf_counter_set(config->failing, file->is_failing);
    if (error == 0 && config->on_written != nullptr) {
        config->on_written(config->context, file->version);
    }
}

/* Called with the lock, which it releases while it waits for the disk. */
static void save(struct rf_log_file *file)
{
    struct rf_log_write write = {.file = file, .fd = -1};
    struct rf_log_output out = {.write = &write, .is_all = file->size >= file->size_max};
    if (out.is_all) {
        file->version = 0;
    }
    file->config.encode(file->config.context, &file->version, &out);
    if (out.is_skipped) {
        RF_ASSERT(!write.is_streaming);
        free(write.bytes);
        return;
    }
    rf_log_file_stream(&out);
    const int error = finish(&out);
    free(write.bytes);
    if (out.is_all) {
        file->size = 0;
        file->size_max = GROWTH_FACTOR * out.size + GROWTH_SIZE_MIN;
        rf_trim_memory();
    }
    file->size += out.size;
    file->size_max = error == 0 ? file->size_max : 0;
    pthread_mutex_lock(&file->lock);
    if (!file->is_abandoned) {
        report(file, error);
    }
}

static void *run(void *context)
{
    struct rf_log_file *file = context;
    (void)pthread_setname_np(pthread_self(), "rf-store"); /* cosmetic */
    /* A start that fails is repeated every second, and must not replace the file each time. */
    while (!atomic_load(&file->is_woken) && !atomic_load(&file->is_closing)) {
        (void)poll(&(struct pollfd){.fd = file->wake_fd, .events = POLLIN}, 1, -1);
    }
    if (!atomic_load(&file->is_woken)) {
        return nullptr;
    }
    for (;;) {
        eventfd_t count;
        (void)eventfd_read(file->wake_fd, &count); /* it need not be readable */
        atomic_store(&file->is_woken, false);
        const bool is_last = atomic_load(&file->is_closing);
        pthread_mutex_lock(&file->lock);
        if (!file->is_abandoned) {
            save(file);
        }
        pthread_mutex_unlock(&file->lock);
        if (is_last) {
            return nullptr;
        }
        uint64_t wait_ms = IDLE_MS;
        if (file->is_failing) {
            atomic_store(&file->is_woken, true); /* changes do not shorten this wait */
            wait_ms = rf_earlier(IDLE_MS, RETRY_MS_MIN + file->size / RETRY_BYTES_PER_MS);
        }
        rf_clock_sleep(PAUSE_MS * RF_MS);
        (void)poll(&(struct pollfd){.fd = file->wake_fd, .events = POLLIN}, 1, (int)wait_ms);
    }
}

void rf_log_file_wake(struct rf_log_file *file)
{
    if (file != nullptr && !atomic_exchange(&file->is_woken, true)) {
        (void)eventfd_write(file->wake_fd, 1); /* fails only if it is readable already */
    }
}

static bool has_waited_for_disk(struct rf_log_file *file, uint64_t since_ns, uint64_t duration_ns)
{
    const uint64_t write_ns = atomic_load(&file->write_ns);
    return write_ns != 0 && rf_clock_ns() > MAX(write_ns, since_ns) + duration_ns;
}

void rf_log_file_check(struct rf_log_file *file)
{
    if (file == nullptr || !has_waited_for_disk(file, 0, STUCK_S * RF_S) ||
        rf_counter_get(file->config.failing) != 0) {
        return;
    }
    rf_counter_set(file->config.failing, 1);
    rf_log(&file->config.log, RF_LOG_WARN,
           "save_stuck file=%s text=\"the disk has not responded for %d s; a restart would lose "
           "the latest changes\"",
           file->config.name, STUCK_S);
}

/* ---- start and end ---- */

static void free_file(struct rf_log_file *file)
{
    (void)close(file->config.dir_fd); /* either may be -1 */
    (void)close(file->wake_fd);
    pthread_mutex_destroy(&file->lock);
    free(file);
}

int rf_log_file_open(const struct rf_log_file_config *config, struct rf_log_file **ret_file,
                     struct rf_error *err)
{
    int code = load(config, err);
    if (code < 0) {
        return code;
    }
    struct rf_log_file *file = calloc(1, sizeof(*file));
    if (file == nullptr) {
        return rf_error_set(err, -ENOMEM, "%s: out of memory", config->name);
    }
    file->config = *config;
    pthread_mutex_init(&file->lock, nullptr); /* cannot fail without attributes */
    file->config.dir_fd = fcntl(config->dir_fd, F_DUPFD_CLOEXEC, 0);
    file->wake_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    code = file->config.dir_fd < 0 || file->wake_fd < 0 ? -EMFILE
                                                        : rf_thread_start(&file->thread, run, file);
    if (code < 0) {
        free_file(file);
        return rf_error_set(err, code, "%s: %s", config->name, strerror(-code));
    }
    *ret_file = file;
    return 0;
}

void rf_log_file_close(struct rf_log_file *file)
{
    if (file == nullptr) {
        return;
    }
    atomic_store(&file->is_closing, true);
    (void)eventfd_write(file->wake_fd, 1); /* fails only if it is readable already */
    const uint64_t start_ns = rf_clock_ns();
    while (!has_waited_for_disk(file, start_ns, CLOSE_WAIT_MS * RF_MS)) {
        const struct timespec deadline =
            rf_clock_timespec(rf_clock_wall_ns() + CLOSE_POLL_MS * RF_MS);
        if (pthread_timedjoin_np(file->thread, nullptr, &deadline) == 0) {
            free_file(file);
            return;
        }
    }
    pthread_mutex_lock(&file->lock);
    file->is_abandoned = true;
    pthread_mutex_unlock(&file->lock);
    rf_log(&file->config.log, RF_LOG_WARN,
           "save_abandoned file=%s text=\"the disk does not respond, so the latest changes may not "
           "be saved\"",
           file->config.name);
    (void)pthread_detach(file->thread); /* the process is about to exit */
}
