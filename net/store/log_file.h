/* SPDX-License-Identifier: MIT
 *
 * log_file.h - an append-only file of protobuf messages in the data directory, with compaction.
 *
 *     "RFLG" | version u8 | { size u32 | CRC-32 of the message u32 | message }...
 *
 * Numbers are little-endian. A thread of its own writes the file, so a slow disk delays nothing
 * else. It appends what has changed, and replaces the file atomically with its first write, after
 * a failure, and when the file has tripled.
 *
 * The first form of registry.snapshot is only read:
 *
 *     "RFSN" | version u8 | CRC-32 of the message u32 | message
 */
#pragma once

#include <protobuf-c/protobuf-c.h>

#include "core/base/log.h"
#include "core/metrics/counters.h"

/* Receives the messages of one call of `encode` (struct rf_log_file_config). */
struct rf_log_output {
    struct rf_log_write *write; /* private */
    size_t size;        /* the bytes put so far, including the size and CRC of each message */
    bool has_too_large; /* a message was left out because of its size */

    /* The output replaces the file instead of being appended, so `encode` must put everything.
     * `encode` may also set this flag itself. */
    bool is_all;

    bool is_skipped; /* `encode` sets this if it is not ready; nothing is written then */
};

/* All pointers and the descriptor are borrowed until rf_log_file_close. */
struct rf_log_file_config {
    int dir_fd;                             /* the data directory */
    const char *name;                       /* the file's name in that directory; a static string */
    const ProtobufCMessageDescriptor *type; /* the type of all messages in the file */
    bool is_synced;                         /* each append is followed by fsync */
    struct rf_log log;
    struct rf_counter *failing; /* set to 1 while the file cannot be written */

    /* Gets each message of the existing file, in order. Returns false if out of memory. */
    bool (*load)(void *context, const void *message);

    /* Optional. The type of the messages in the file's first format, and the `load` for them. It
     * gets the message of an "RFSN" file, and each message that is not of `type`. */
    const ProtobufCMessageDescriptor *first_type;
    bool (*load_first)(void *context, const void *message);

    /* Optional. Called after the last `load` of an existing file. Returns false if a part of the
     * file was not used; the file is then kept (see rf_log_file_open). */
    bool (*on_loaded)(void *context);

    /* Passes the changes after *version to rf_log_file_put, and advances *version. The version 0
     * asks for everything. Runs on the file's thread, when it is woken and every 10 s. */
    void (*encode)(void *context, uint64_t *version, struct rf_log_output *out);
    /* Optional. Called when the changes up to `version` have been written. */
    void (*on_written)(void *context, uint64_t version);
    void *context;
};

struct rf_log_file;

/*
 * Loads the file up to its first damaged message, and starts the thread. A file that is damaged, of
 * a newer version or not used in full is kept (rf_saved_file_keep). A torn last message is no
 * damage. Errors: -ENOMEM, -EMFILE, -EAGAIN; those of reading or keeping the file, which stays as
 * it is.
 */
[[nodiscard]] int rf_log_file_open(const struct rf_log_file_config *config,
                                   struct rf_log_file **ret_file, struct rf_error *err);

/* For `encode`. A message of over 16 KiB, twice the largest valid member, is left out. The others
 * are written, but the write is reported as failed, with EMSGSIZE. */
void rf_log_file_put(struct rf_log_output *out, const ProtobufCMessage *message);

/* For `encode`, if it cannot put all messages. The write fails with `code`, a negative errno, and
 * is retried. It does not replace the file. */
void rf_log_file_fail(struct rf_log_output *out, int code);

/*
 * For `encode`. From now on rf_log_file_put writes the messages in parts of 64 KiB, instead of
 * collecting them in memory. It then waits for the disk, and rf_log_file_close may return
 * meanwhile. So `encode` must hold no lock, must no longer use `context` or anything else that it
 * does not own, and must not set `is_all` or `is_skipped`. Further calls do nothing.
 */
void rf_log_file_stream(struct rf_log_output *out);

/* Tells the thread that there are changes. Nothing is written before the first call, not even by
 * rf_log_file_close. Does not block. Accepts NULL. Threads: any. */
void rf_log_file_wake(struct rf_log_file *file);

/* Sets `failing`, and warns, if the present write has waited 10 s for the disk. Accepts NULL.
 * Threads: any. */
void rf_log_file_check(struct rf_log_file *file);

/* Writes the last changes. Waits for the disk for a second at most for each write, of which there
 * are two if one is in progress. Accepts NULL. */
void rf_log_file_close(struct rf_log_file *file);
