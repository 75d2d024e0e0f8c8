/* SPDX-License-Identifier: MIT */
#include "core/sync/publish.h"

#include <errno.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/sanitizer.h"

/*
 * ThreadSanitizer sees the release and acquire of the pointer, but not ck's assembly, which marks
 * records active and scans them. These annotations add the missing edge: a reader's accesses before
 * it leaves happen before the frees after a scan. A reader inside a section has not released
 * anything, so a premature free is still reported. Record reuse is annotated in the same way. The
 * edge uses the address of the writer's record, because a store to an atomic would reset its
 * history.
 */
#if RF_HAS_TSAN
#include <sanitizer/tsan_interface.h>
#define TSAN_RELEASE(address) __tsan_release(address)
#define TSAN_ACQUIRE(address) __tsan_acquire(address)
#else
#define TSAN_RELEASE(address) ((void)(address))
#define TSAN_ACQUIRE(address) ((void)(address))
#endif

/* An object retired in epoch e is safe once all readers are in e + 1: one poll advances the
 * epoch, and the next one frees. */
constexpr int POLLS_MAX = 2;

static const uint64_t magic_live = 0x7265676661737431; /* "regfast1" */

CK_STACK_CONTAINER(struct ck_epoch_record, record_next, record_of)
CK_STACK_CONTAINER(struct ck_epoch_entry, stack_entry, entry_of)
CK_EPOCH_CONTAINER(struct rf_published, entry, published_of)

static_assert(offsetof(struct rf_published, entry) == 0, "a published value starts with its entry");
static_assert(offsetof(struct rf_publisher, epoch) + sizeof(ck_epoch_t) <= CK_MD_CACHELINE &&
                  offsetof(struct rf_publisher, record) == CK_MD_CACHELINE,
              "readers load one line of the publisher");

void rf_publisher_init(struct rf_publisher *publisher, struct rf_published *first)
{
    RF_ASSERT(first != nullptr && first->free != nullptr);
    memset(publisher, 0, sizeof(*publisher));
    ck_epoch_init(&publisher->epoch);
    ck_epoch_register(&publisher->epoch, &publisher->record, nullptr);
    first->magic = magic_live;
    atomic_init(&publisher->current, first);
    atomic_init(&publisher->expires_ns, UINT64_MAX);
}

/* Never called: rf_publisher_reclaim collects retired values with ck_epoch_poll_deferred. */
static void dispatch_unexpectedly(ck_epoch_entry_t *entry)
{
    RF_ASSERT(entry == nullptr);
}

void rf_publish(struct rf_publisher *publisher, struct rf_published *next)
{
    struct rf_published *before = rf_publisher_current(publisher);
    RF_ASSERT(next != nullptr && next->free != nullptr && next != before);
    next->magic = magic_live;
    atomic_store_explicit(&publisher->current, next, memory_order_release);
    ck_epoch_call(&publisher->record, &before->entry, dispatch_unexpectedly);
    publisher->retired_count++;
    if (publisher->retired_count > publisher->retired_peak) {
        publisher->retired_peak = publisher->retired_count;
    }
}

static void free_value(struct rf_published *published)
{
    RF_ASSERT(published->magic == magic_live);
    published->magic = 0;
    published->free(published);
}

/*
 * This relies on one thread doing both the retiring and the polling. Only its own poll advances the
 * epoch, and the poll from e to e + 1 puts a full fence after the swap of everything retired in e.
 * Entries returned in e + 1 were therefore invisible to readers that entered in e + 1, and the scan
 * found no reader still in e.
 */
bool rf_publisher_reclaim(struct rf_publisher *publisher)
{
    for (int i = 0; i < POLLS_MAX && publisher->retired_count > 0; i++) {
        ck_stack_t deferred = CK_STACK_INITIALIZER;
        if (!ck_epoch_poll_deferred(&publisher->record, &deferred)) {
            break;
        }
        TSAN_ACQUIRE(&publisher->record);
        ck_stack_entry_t *next = nullptr;
        for (ck_stack_entry_t *at = CK_STACK_FIRST(&deferred); at != nullptr; at = next) {
            next = CK_STACK_NEXT(at);
            RF_ASSERT(publisher->retired_count > 0);
            publisher->retired_count--;
            free_value(published_of(entry_of(at)));
        }
    }
    return publisher->retired_count > 0;
}

struct rf_published *rf_publisher_current(const struct rf_publisher *publisher)
{
    return atomic_load_explicit(&publisher->current, memory_order_relaxed);
}

void rf_publisher_fini(struct rf_publisher *publisher)
{
    const bool is_waiting = rf_publisher_reclaim(publisher);
    RF_ASSERT(!is_waiting); /* a reader is still in a section */
    TSAN_ACQUIRE(&publisher->record);
    free_value(rf_publisher_current(publisher));
    atomic_store_explicit(&publisher->current, nullptr, memory_order_relaxed);
    ck_stack_entry_t *next = nullptr;
    for (ck_stack_entry_t *at = CK_STACK_FIRST(&publisher->epoch.records); at != nullptr;
         at = next) {
        next = CK_STACK_NEXT(at);
        struct ck_epoch_record *record = record_of(at);
        if (record != &publisher->record) {
            TSAN_ACQUIRE(record);
            free(record);
        }
    }
}

int rf_reader_init(struct rf_reader *reader, struct rf_publisher *publisher)
{
    ck_epoch_record_t *record = ck_epoch_recycle(&publisher->epoch, nullptr);
    if (record != nullptr) {
        TSAN_ACQUIRE(record);
    } else {
        record = aligned_alloc(alignof(ck_epoch_record_t), sizeof(*record));
        if (record == nullptr) {
            return -ENOMEM;
        }
        ck_epoch_register(&publisher->epoch, record, nullptr);
        TSAN_RELEASE(record);
    }
    *reader = (struct rf_reader){.publisher = publisher, .record = record};
    return 0;
}

void rf_reader_fini(struct rf_reader *reader)
{
    if (reader->publisher != nullptr) {
        RF_ASSERT(reader->seen == nullptr);
        TSAN_RELEASE(reader->record);
        ck_epoch_unregister(reader->record);
        *reader = (struct rf_reader){};
    }
}

const struct rf_published *rf_reader_enter(struct rf_reader *reader)
{
    RF_ASSERT(reader->seen == nullptr);
    ck_epoch_begin(reader->record, nullptr);
    /* A section must not load a pointer older than its epoch. The fence is needed where loads
     * can be reordered; on x86 it compiles to nothing. */
    ck_pr_fence_load();
    reader->seen = atomic_load_explicit(&reader->publisher->current, memory_order_acquire);
    return reader->seen;
}

void rf_reader_leave(struct rf_reader *reader)
{
    RF_ASSERT(reader->seen != nullptr);
#ifdef RF_DEBUG
    RF_ASSERT(reader->seen->magic == magic_live); /* detects a premature free */
#endif
    reader->seen = nullptr;
    TSAN_RELEASE(&reader->publisher->record);
    (void)ck_epoch_end(reader->record, nullptr); /* sections do not nest */
}

void rf_reader_wait(struct rf_reader *reader, uint64_t expires_ns)
{
    const uint64_t end_ns = rf_clock_ns() + RF_S;
    while (atomic_load(&reader->publisher->expires_ns) == expires_ns && rf_clock_ns() < end_ns) {
        rf_clock_sleep(RF_MS);
    }
    reader->awaited_ns = expires_ns;
}
