/* SPDX-License-Identifier: MIT
 *
 * publish.h - one immutable value with one writer and many readers, freed once no reader can see
 * it.
 *
 * Method: epoch-based reclamation with ck_epoch ("Practical Lock-Freedom", Fraser 2004, chapter 5).
 * All ThreadSanitizer annotations for ck are in this module.
 */
#pragma once

#include <ck_epoch.h>
#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"

/*
 * The first field of a published value. It holds everything that retiring needs, so nothing can
 * fail after the swap. The value's owner sets `free`.
 */
struct rf_published {
    ck_epoch_entry_t entry; /* private */
    uint64_t magic;         /* private: detects use after free in debug builds */
    void (*free)(struct rf_published *published); /* called on the writer's thread */
};

/*
 * The caller provides cache-line aligned storage, and must not move it. Only one thread may write.
 * Readers load only the first cache line, which changes rarely.
 */
struct rf_publisher {
    _Atomic(struct rf_published *) current;
    _Atomic(uint64_t) expires_ns; /* see rf_reader_await_renewal; initially never. Threads: any. */
    ck_epoch_t epoch;
    ck_epoch_record_t record; /* the writer's own; cache-line aligned */
    size_t retired_count;     /* replaced, but not freed yet */
    size_t retired_peak;      /* high-water mark of retired_count */
};

/*
 * One per reading thread, in a cache line that no other thread writes. ck cannot unlink a record,
 * so the publisher owns the records and reuses them.
 */
struct rf_reader {
    struct rf_publisher *publisher;
    ck_epoch_record_t *record;
    const struct rf_published *seen; /* the value of the open section, or NULL */
    uint64_t awaited_ns;             /* the last `expires_ns` that it has waited for */
};

/* Publishes `first` (not NULL) and takes ownership of it. */
void rf_publisher_init(struct rf_publisher *publisher, struct rf_published *first);

/*
 * Publishes `next`, takes ownership of it, and retires the previous value. rf_publisher_reclaim
 * frees that value once all readers have left the sections in which they could see it.
 */
void rf_publish(struct rf_publisher *publisher, struct rf_published *next);

/*
 * Frees retired values without blocking, and returns whether some remain. Call it after each
 * rf_publish, and again every few milliseconds while it returns true.
 */
bool rf_publisher_reclaim(struct rf_publisher *publisher);

/* The current value, for the writer's own thread. */
struct rf_published *rf_publisher_current(const struct rf_publisher *publisher);

/*
 * Frees everything. No reader may be in a section. Readers may still be registered, but must not be
 * used again, not even for rf_reader_fini.
 */
void rf_publisher_fini(struct rf_publisher *publisher);

/*
 * Registers a reader.
 * Threads: any.
 * Errors: -ENOMEM, only if no record can be reused.
 */
[[nodiscard]] int rf_reader_init(struct rf_reader *reader, struct rf_publisher *publisher);

/* Unregisters a reader that is outside a section. Does nothing for a zeroed reader. */
void rf_reader_fini(struct rf_reader *reader);

/*
 * Opens a read section and returns the current value, which is valid until rf_reader_leave.
 * Sections do not nest, open and close in the same function, and never block.
 * Threads: the reader's own.
 * Cost: one locked instruction; no lock, system call or allocation.
 */
const struct rf_published *rf_reader_enter(struct rf_reader *reader);
void rf_reader_leave(struct rf_reader *reader);

/* The slow path of the function below. */
void rf_reader_wait(struct rf_reader *reader, uint64_t expires_ns);

/*
 * Call it before a section. If `expires_ns` has passed (rf_clock_ns), this process was paused, and
 * its readers may have resumed before its writer. Then this waits until the writer has moved
 * `expires_ns`, but only once and for a second at most. In a registry, rf_lease_renew_catalog
 * moves it.
 */
static inline void rf_reader_await_renewal(struct rf_reader *reader, uint64_t now_ns)
{
    const uint64_t expires_ns = atomic_load(&reader->publisher->expires_ns);
    if (now_ns > expires_ns && expires_ns != reader->awaited_ns) {
        rf_reader_wait(reader, expires_ns);
    }
}
