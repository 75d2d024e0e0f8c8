/* SPDX-License-Identifier: MIT
 *
 * hazard.h - hazard pointers with asymmetric fences: one immutable value, one writer, many readers.
 * Entering and leaving a read section are plain stores to the reader's own cache line.
 *
 * A reader stores the value's address in its record, and then verifies that the value is still
 * current. The writer frees only values that no record holds ("Hazard Pointers: Safe Memory
 * Reclamation for Lock-Free Objects", IEEE TPDS 2004). The store and the verification need a full
 * fence between them, which would cost as much as a lookup and prevent lookups from overlapping.
 * The writer runs that fence for all readers instead, with membarrier(2).
 *
 * The current pointer carries two tag bits. RF_HAZARD_FENCED makes readers fence themselves, where
 * membarrier is unavailable. RF_HAZARD_SLOW mirrors `needs_slow_path`, so that the fast path can
 * bail out without loading the value.
 *
 * For sections that span many lookups use publish.h, which costs one locked instruction per
 * section.
 */
#pragma once

#include <stdatomic.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/types.h>

#include "core/base/assert.h"
#include "core/base/error.h"

constexpr int RF_HAZARD_FENCED = 1;
constexpr int RF_HAZARD_SLOW = 2;
constexpr int RF_HAZARD_TAGS = RF_HAZARD_FENCED | RF_HAZARD_SLOW;

/*
 * The first field of a published value. It holds everything that retiring needs, so nothing can
 * fail after the swap. The value's owner sets `free`.
 */
struct rf_hazard_value {
    void (*free)(struct rf_hazard_value *value); /* called by the writer */
    struct rf_hazard_value *next;                /* private: list of retired values */
    bool is_kept;                                /* private: see rf_hazard_publish */
    bool needs_slow_path; /* makes rf_hazard_try_enter fail; set before publishing */
};

/* One reader's hazard pointer. Records are reused, and freed only by rf_hazard_fini. */
struct rf_hazard_record {
    alignas(64) _Atomic(uintptr_t) held; /* 0: not in a section */
    struct rf_hazard_record *next;
    atomic_bool is_taken;
    pid_t process; /* the process that acquired it */
};

static_assert(alignof(struct rf_hazard_value) > RF_HAZARD_TAGS, "tags are where addresses are 0");
static_assert(sizeof(struct rf_hazard_record) == 64, "a cache line of its own");

/*
 * The caller provides the storage, and must not move it. Only one thread at a time may write.
 * Readers load only the first cache line, which changes only on publication.
 */
struct rf_hazard {
    alignas(64) _Atomic(uintptr_t) current; /* with tags */
    alignas(64) _Atomic(struct rf_hazard_record *) records;
    struct rf_hazard_value *retired; /* not freed yet */
    size_t retired_count;
    bool is_fenced; /* membarrier is unavailable: readers fence */
};

/* Publishes `first` (not NULL) and takes ownership of it. Registers for membarrier if possible. */
void rf_hazard_init(struct rf_hazard *hazard, struct rf_hazard_value *first);

/* Behaves as if membarrier were unavailable. For tests and benchmarks, before the first reader. */
void rf_hazard_force_fences(struct rf_hazard *hazard);

/*
 * Publishes `next` and takes ownership of it. Frees all earlier values that no reader holds, so at
 * most one per reader remains.
 *
 * If membarrier stops working (after a seccomp filter is installed, for example), readers fence
 * from then on. Values that unfenced readers may have seen are kept until rf_hazard_fini.
 */
void rf_hazard_publish(struct rf_hazard *hazard, struct rf_hazard_value *next);

/*
 * Frees retired values that no reader holds any more. Returns whether some remain. Does not block
 * or make system calls.
 */
bool rf_hazard_reclaim(struct rf_hazard *hazard);

/* The current value, for the writer. */
struct rf_hazard_value *rf_hazard_current(const struct rf_hazard *hazard);

/*
 * Frees everything. All readers must have finished. Held values are ignored, because in a forked
 * child they belong to the parent's threads.
 */
void rf_hazard_fini(struct rf_hazard *hazard);

/*
 * Returns a record for a new reader, or NULL if out of memory.
 * Threads: any.
 */
struct rf_hazard_record *rf_hazard_record_acquire(struct rf_hazard *hazard);

/* The record must be outside a section, unless it was inherited across a fork. */
void rf_hazard_record_release(struct rf_hazard_record *record);

/* The fenced variant of rf_hazard_enter. */
struct rf_hazard_value *rf_hazard_enter_fenced(struct rf_hazard *hazard,
                                               struct rf_hazard_record *record);

/*
 * Opens a read section and returns the current value, which is valid until rf_hazard_leave.
 * Sections do not nest, and open and close in the same function. Lock-free: it retries only after a
 * concurrent publication.
 * Threads: the record's owner.
 */
static inline struct rf_hazard_value *rf_hazard_enter(struct rf_hazard *hazard,
                                                      struct rf_hazard_record *record)
{
    uintptr_t seen = atomic_load_explicit(&hazard->current, memory_order_acquire);
    for (;;) {
        if (RF_UNLIKELY((seen & RF_HAZARD_FENCED) != 0)) {
            return rf_hazard_enter_fenced(hazard, record);
        }
        const uintptr_t value = seen & ~(uintptr_t)RF_HAZARD_TAGS;
        atomic_store_explicit(&record->held, value, memory_order_relaxed);
        /* A compiler barrier. The writer's membarrier supplies the CPU fence. */
        atomic_signal_fence(memory_order_seq_cst);
        const uintptr_t again = atomic_load_explicit(&hazard->current, memory_order_acquire);
        if (RF_LIKELY(again == seen)) {
            return (struct rf_hazard_value *)value;
        }
        seen = again;
    }
}

/*
 * The fast path of rf_hazard_enter, without loops or calls. Returns false if readers must fence,
 * the value needs the slow path, or it was replaced concurrently. Call rf_hazard_leave in either
 * case.
 */
static inline bool rf_hazard_try_enter(struct rf_hazard *hazard, struct rf_hazard_record *record,
                                       struct rf_hazard_value **ret_value)
{
    const uintptr_t seen = atomic_load_explicit(&hazard->current, memory_order_acquire);
    atomic_store_explicit(&record->held, seen, memory_order_relaxed);
    atomic_signal_fence(memory_order_seq_cst); /* as above */
    const uintptr_t again = atomic_load_explicit(&hazard->current, memory_order_acquire);
    *ret_value = (struct rf_hazard_value *)seen;
    return RF_LIKELY((seen & RF_HAZARD_TAGS) == 0) && RF_LIKELY(again == seen);
}

/* The value of the open section. */
static inline struct rf_hazard_value *rf_hazard_held(const struct rf_hazard_record *record)
{
    return (struct rf_hazard_value *)atomic_load_explicit(&record->held, memory_order_relaxed);
}

static inline void rf_hazard_leave(struct rf_hazard_record *record)
{
    atomic_store_explicit(&record->held, 0, memory_order_release);
}
