/* SPDX-License-Identifier: MIT */
#include "core/sync/hazard.h"

#include <linux/membarrier.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/assert.h"
#include "core/base/sanitizer.h"

/*
 * Why a value that no record holds can be freed: the writer swaps the pointer, and then runs a
 * fence on every CPU of the process. If a reader stored the old value before that fence, the scan
 * sees it. If the reader stored it later, its second load sees the new value and it retries.
 * Readers that execute their own fence get the same guarantee.
 *
 * The "readers must fence" flag is a tag in the pointer. It therefore changes atomically with a
 * publication, without a second word that would need ordering.
 */

static struct rf_hazard_value *value_of(uintptr_t word)
{
    return (struct rf_hazard_value *)(word & ~(uintptr_t)RF_HAZARD_TAGS);
}

static bool fence_all(void)
{
    return syscall(SYS_membarrier, MEMBARRIER_CMD_PRIVATE_EXPEDITED, 0, 0) == 0;
}

/* Registration is per process and idempotent. A forked child may have to repeat it. */
static bool register_fences(void)
{
    return syscall(SYS_membarrier, MEMBARRIER_CMD_REGISTER_PRIVATE_EXPEDITED, 0, 0) == 0 &&
           fence_all();
}

static uintptr_t word_of(const struct rf_hazard *hazard, const struct rf_hazard_value *value)
{
    return (uintptr_t)value | (hazard->is_fenced ? RF_HAZARD_FENCED : 0) |
           (value->needs_slow_path ? RF_HAZARD_SLOW : 0);
}

static void store_current(struct rf_hazard *hazard, struct rf_hazard_value *value)
{
    atomic_store_explicit(&hazard->current, word_of(hazard, value), memory_order_seq_cst);
}

void rf_hazard_init(struct rf_hazard *hazard, struct rf_hazard_value *first)
{
    RF_ASSERT(first != nullptr && first->free != nullptr);
    /* ThreadSanitizer understands fenced atomics, but not membarrier. */
    hazard->is_fenced = RF_HAS_TSAN || !register_fences();
    hazard->retired = nullptr;
    hazard->retired_count = 0;
    first->next = nullptr;
    first->is_kept = false;
    atomic_init(&hazard->records, nullptr);
    atomic_init(&hazard->current, word_of(hazard, first));
}

void rf_hazard_force_fences(struct rf_hazard *hazard)
{
    RF_ASSERT(atomic_load_explicit(&hazard->records, memory_order_relaxed) == nullptr);
    hazard->is_fenced = true;
    store_current(hazard, rf_hazard_current(hazard));
}

struct rf_hazard_value *rf_hazard_current(const struct rf_hazard *hazard)
{
    return value_of(atomic_load_explicit(&hazard->current, memory_order_relaxed));
}

/* membarrier has stopped working. Unfenced readers may hold any existing value, so leak them. */
static void begin_fencing(struct rf_hazard *hazard)
{
    RF_ASSERT(!hazard->is_fenced);
    struct rf_hazard_value *current = rf_hazard_current(hazard);
    hazard->is_fenced = true;
    store_current(hazard, current);
    current->is_kept = true;
    for (struct rf_hazard_value *value = hazard->retired; value != nullptr; value = value->next) {
        value->is_kept = true;
    }
}

void rf_hazard_publish(struct rf_hazard *hazard, struct rf_hazard_value *next)
{
    struct rf_hazard_value *before = rf_hazard_current(hazard);
    RF_ASSERT(next != nullptr && next->free != nullptr && next != before);
    next->next = nullptr;
    next->is_kept = false;
    store_current(hazard, next);
    before->next = hazard->retired;
    hazard->retired = before;
    hazard->retired_count++;
    if (!hazard->is_fenced && !fence_all() && !register_fences()) {
        begin_fencing(hazard);
    }
    (void)rf_hazard_reclaim(hazard); /* the rest is reclaimed later */
}

static bool is_held(const struct rf_hazard *hazard, const struct rf_hazard_value *value)
{
    for (const struct rf_hazard_record *record =
             atomic_load_explicit(&hazard->records, memory_order_seq_cst);
         record != nullptr; record = record->next) {
        if (atomic_load_explicit(&record->held, memory_order_seq_cst) == (uintptr_t)value) {
            return true;
        }
    }
    return false;
}

bool rf_hazard_reclaim(struct rf_hazard *hazard)
{
    bool is_waiting = false;
    for (struct rf_hazard_value **at = &hazard->retired; *at != nullptr;) {
        struct rf_hazard_value *value = *at;
        if (value->is_kept || is_held(hazard, value)) {
            is_waiting |= !value->is_kept;
            at = &value->next;
        } else {
            *at = value->next;
            hazard->retired_count--;
            value->free(value);
        }
    }
    RF_ASSERT((hazard->retired == nullptr) == (hazard->retired_count == 0));
    return is_waiting;
}

static void free_all(struct rf_hazard_value *value)
{
    struct rf_hazard_value *next = nullptr;
    for (; value != nullptr; value = next) {
        next = value->next;
        value->free(value);
    }
}

void rf_hazard_fini(struct rf_hazard *hazard)
{
    struct rf_hazard_record *next = nullptr;
    for (struct rf_hazard_record *record =
             atomic_load_explicit(&hazard->records, memory_order_acquire);
         record != nullptr; record = next) {
        next = record->next;
        /* Orders the reads of the last section before the frees. */
        (void)atomic_load_explicit(&record->held, memory_order_acquire);
        free(record);
    }
    free_all(hazard->retired);
    free_all(rf_hazard_current(hazard));
    atomic_store_explicit(&hazard->current, 0, memory_order_relaxed);
}

/* ---- readers ---- */

struct rf_hazard_record *rf_hazard_record_acquire(struct rf_hazard *hazard)
{
    struct rf_hazard_record *record = atomic_load_explicit(&hazard->records, memory_order_acquire);
    for (; record != nullptr; record = record->next) {
        if (!atomic_load_explicit(&record->is_taken, memory_order_relaxed) &&
            !atomic_exchange_explicit(&record->is_taken, true, memory_order_acquire)) {
            record->process = getpid();
            return record;
        }
    }
    record = aligned_alloc(alignof(struct rf_hazard_record), sizeof(*record));
    if (record == nullptr) {
        return nullptr;
    }
    atomic_init(&record->held, 0);
    atomic_init(&record->is_taken, true);
    record->process = getpid();
    record->next = atomic_load_explicit(&hazard->records, memory_order_relaxed);
    while (!atomic_compare_exchange_weak_explicit(&hazard->records, &record->next, record,
                                                  memory_order_seq_cst, memory_order_relaxed)) {
    }
    return record;
}

void rf_hazard_record_release(struct rf_hazard_record *record)
{
    RF_ASSERT(atomic_load_explicit(&record->is_taken, memory_order_relaxed));
    if (record->process !=
        getpid()) { /* a thread of the parent may have held a value at the fork */
        atomic_store_explicit(&record->held, 0, memory_order_release);
    }
    RF_ASSERT(atomic_load_explicit(&record->held, memory_order_relaxed) == 0);
    atomic_store_explicit(&record->is_taken, false, memory_order_release);
}

struct rf_hazard_value *rf_hazard_enter_fenced(struct rf_hazard *hazard,
                                               struct rf_hazard_record *record)
{
    uintptr_t seen = atomic_load_explicit(&hazard->current, memory_order_seq_cst);
    for (;;) {
        atomic_store_explicit(&record->held, (uintptr_t)value_of(seen), memory_order_seq_cst);
        const uintptr_t again = atomic_load_explicit(&hazard->current, memory_order_seq_cst);
        if (value_of(again) == value_of(seen)) {
            return value_of(seen);
        }
        seen = again;
    }
}
