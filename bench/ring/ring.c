/* SPDX-License-Identifier: MIT
 *
 * ring.c - regfast bench ring: the cost of a lookup in the ring and by conventional methods, and
 * the cost of building a ring.
 *
 * Every lookup hashes a new 16-byte key, and is independent of the previous one. Methods run in
 * interleaved rounds, so that noise affects them alike, and the median is reported.
 */
#include "bench/ring/ring.h"

#include <errno.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "bench/ring/baseline.h"
#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/ring/inline.h"
#include "core/value/pins.h"

constexpr int ROUNDS_MAX = 31;
constexpr int BATCH = 64;              /* keys per batch call */
constexpr int AGREE_KEYS = 200 * 1000; /* on which all methods must agree first */
constexpr int ID_SIZE = 24;
constexpr int DISABLED_SHARE = 20; /* as a divisor */
constexpr int PINS = 100;
constexpr int TAIL_SHARE = 10000; /* as a divisor: the lookups above the 99.99th percentile */
constexpr int TAIL_NS_MAX = 4095; /* longer ones were interrupted, and do not count */

struct plan {
    size_t rounds;
    size_t lookups; /* of each method in each round */
    size_t updates; /* rounds of adding a member and of memcpy */
};

/* Rounds are odd, for the median. A round of 2^20 lookups is 5 to 500 ms. */
static const struct plan full_plan = {15, (size_t)1 << 20, 7};
static const struct plan quick_plan = {3, (size_t)1 << 16, 3};

static const struct {
    uint32_t members, replicas;
} sets[] = {{100, 100}, {1000, 1000}, {1000, 10000}};

/* ---- what is measured ---- */

struct subject {
    struct rf_ring *ring;
    struct rf_ring *with_exceptions;
    struct baseline baseline;
    uint64_t next_key; /* keys never repeat, so the cache does not favor any */
};

/* Hashes a 16-byte key. The constant size lets the compiler specialize the hash. */
static inline uint64_t hash_of(uint64_t number)
{
    const uint64_t key[2] = {number, 0x6b65792d6b65792d};
    return rf_placement_hash_inline(RF_PLACEMENT_V2, key, sizeof(key));
}

/*
 * Each looks up the keys from `first`, and returns a sum so that the compiler cannot eliminate the
 * lookups.
 */
static uint64_t run_hash(const struct subject *subject, uint64_t first, size_t count)
{
    (void)subject; /* needs no ring */
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += hash_of(first + i);
    }
    return sum;
}

static uint64_t run_binary(const struct subject *subject, uint64_t first, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += baseline_binary(&subject->baseline, hash_of(first + i));
    }
    return sum;
}

static uint64_t run_index(const struct subject *subject, uint64_t first, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += baseline_index(&subject->baseline, hash_of(first + i));
    }
    return sum;
}

static uint64_t run_line(const struct subject *subject, uint64_t first, size_t count)
{
    uint64_t sum = 0;
    for (size_t i = 0; i < count; i++) {
        sum += rf_ring_owner_inline(subject->ring, hash_of(first + i));
    }
    return sum;
}

static uint64_t run_exceptions(const struct subject *subject, uint64_t first, size_t count)
{
    return run_line(&(struct subject){.ring = subject->with_exceptions}, first, count);
}

static uint64_t run_line_batch(const struct subject *subject, uint64_t first, size_t count)
{
    uint64_t sum = 0;
    for (size_t done = 0; done < count; done += BATCH) {
        uint64_t hashes[BATCH];
        uint16_t slots[BATCH];
        for (size_t i = 0; i < BATCH; i++) {
            hashes[i] = hash_of(first + done + i);
        }
        rf_ring_owner_batch(subject->ring, hashes, BATCH, slots);
        for (size_t i = 0; i < BATCH; i++) {
            sum += slots[i];
        }
    }
    return sum;
}

enum method {
    METHOD_HASH,
    METHOD_BINARY,
    METHOD_INDEX,
    METHOD_LINE,
    METHOD_EXCEPTIONS,
    METHODS_COUNT
};

typedef uint64_t run_function(const struct subject *subject, uint64_t first, size_t count);

static const struct {
    const char *name;
    run_function *run_single, *run_batch;
} methods[METHODS_COUNT] = {
    [METHOD_HASH] = {"hash", run_hash, nullptr},
    [METHOD_BINARY] = {"binary", run_binary, nullptr},
    [METHOD_INDEX] = {"index", run_index, nullptr},
    [METHOD_LINE] = {"line", run_line, run_line_batch},
    [METHOD_EXCEPTIONS] = {"except", run_exceptions, nullptr},
};

/* Marks a column that does not apply. NAN itself is a float. */
static const double none = (double)NAN;

struct result {
    double ns_single, ns_batch, ns_tail, bytes_per_point, build_ms, add_ms, memcpy_ms,
        max_over_mean;
};

/* ---- measuring ---- */

static double now_ns(void)
{
    return (double)rf_clock_ns();
}

/* Keeps the compiler from eliminating the sums. */
static volatile uint64_t sink;

/* An untimed warm-up of half as many lookups reloads the cache after the other methods. */
static double time_run(run_function *run, struct subject *subject, size_t count)
{
    sink = run(subject, subject->next_key, count / 2);
    subject->next_key += count / 2;
    double start_ns = now_ns();
    sink = run(subject, subject->next_key, count);
    double end_ns = now_ns();
    subject->next_key += count;
    return (end_ns - start_ns) / (double)count;
}

/* The 99.99th percentile of lookups that are timed one by one, with one reading of the clock. */
static double time_tail(struct subject *subject, size_t count)
{
    uint32_t counts[TAIL_NS_MAX + 1] = {};
    for (size_t i = 0; i < count; i++) {
        const uint64_t start_ns = rf_clock_ns();
        sink = run_line(subject, subject->next_key++, 1);
        const uint64_t ns = rf_clock_ns() - start_ns;
        counts[MIN(ns, TAIL_NS_MAX)]++;
    }
    size_t ns = TAIL_NS_MAX;
    for (size_t slower = 0; slower <= count / TAIL_SHARE && ns > 0; slower += counts[ns]) {
        ns--;
    }
    return (double)ns;
}

static int check_agreement(struct subject *subject, struct rf_error *err)
{
    for (size_t done = 0; done < AGREE_KEYS; done += BATCH) {
        uint64_t hashes[BATCH];
        uint16_t slots[BATCH];
        for (size_t i = 0; i < BATCH; i++) {
            hashes[i] = hash_of(subject->next_key++);
        }
        rf_ring_owner_batch(subject->ring, hashes, BATCH, slots);
        for (size_t i = 0; i < BATCH; i++) {
            uint16_t binary = baseline_binary(&subject->baseline, hashes[i]);
            uint16_t index = baseline_index(&subject->baseline, hashes[i]);
            uint16_t line = rf_ring_owner(subject->ring, hashes[i]);
            if (line != binary || line != index || line != slots[i]) {
                return rf_error_set(err, -EIO,
                                    "hash %016llx: binary says %u, index %u, line %u, batch %u",
                                    (unsigned long long)hashes[i], binary, index, line, slots[i]);
            }
        }
    }
    return 0;
}

static void measure_lookups(struct subject *subject, const char *set, const struct plan *plan,
                            struct result results[METHODS_COUNT])
{
    double single[METHODS_COUNT][ROUNDS_MAX];
    double batch[METHODS_COUNT][ROUNDS_MAX];
    double tail[ROUNDS_MAX];
    for (size_t round = 0; round < plan->rounds; round++) {
        rf_bench_micro_progress(set, "round", round + 1, plan->rounds);
        for (size_t m = 0; m < METHODS_COUNT; m++) {
            single[m][round] = time_run(methods[m].run_single, subject, plan->lookups);
            if (methods[m].run_batch != nullptr) {
                batch[m][round] = time_run(methods[m].run_batch, subject, plan->lookups);
            }
        }
        tail[round] = time_tail(subject, plan->lookups);
    }
    results[METHOD_LINE].ns_tail = rf_bench_micro_median(tail, plan->rounds);
    for (size_t m = 0; m < METHODS_COUNT; m++) {
        results[m].ns_single = rf_bench_micro_median(single[m], plan->rounds);
        results[m].ns_batch =
            methods[m].run_batch != nullptr ? rf_bench_micro_median(batch[m], plan->rounds) : none;
    }
}

/* Patches the ring as a registry does: with an overlay, and again when the old version is freed. */
static int patch_twice(struct rf_ring **ring, const struct rf_ring_member *added, uint16_t *slot,
                       struct rf_error *err)
{
    for (size_t step = 0; step < 2; step++) {
        struct rf_ring *next = nullptr;
        const int code = rf_ring_patch(*ring, slot, step == 0 && added == nullptr, added,
                                       step == 0 && added != nullptr, slot, &next, err);
        if (code < 0) {
            return code;
        }
        rf_ring_free(*ring);
        *ring = next;
    }
    return 0;
}

struct group {
    const struct rf_ring_member *members;
    size_t count;
};

/* Adds a member and removes it again. If the ring runs out of spare memory, it is rebuilt, and the
 * time includes that. */
static int time_add(struct rf_ring **ring, struct group group, double *ret_ms, struct rf_error *err)
{
    const struct rf_ring_member added = {.id = "the-one-that-joins",
                                         .replicas = group.members[0].replicas};
    uint16_t slot = 0;
    const double start_ns = now_ns();
    int code = patch_twice(ring, &added, &slot, err);
    *ret_ms = (now_ns() - start_ns) / 1e6;
    if (code == 0) {
        code = patch_twice(ring, nullptr, &slot, err);
    }
    if (code == -EAGAIN) {
        rf_ring_free(*ring);
        *ring = nullptr;
        code = rf_ring_build(RF_PLACEMENT_V2, group.members, group.count, ring, err);
        *ret_ms = (now_ns() - start_ns) / 1e6;
    }
    return code;
}

/* Times a memcpy of the ring's size, without page faults. */
static double time_memcpy(char *copy, const char *source, size_t size)
{
    double start_ns = now_ns();
    memcpy(copy, source, size);
    double ms = (now_ns() - start_ns) / 1e6;
    sink = (uint64_t)(unsigned char)copy[size / 2];
    return ms;
}

static int measure_add(struct rf_ring **ring, struct group group, const char *set,
                       const struct plan *plan, struct result *result, struct rf_error *err)
{
    double add_ms[ROUNDS_MAX];
    double memcpy_ms[ROUNDS_MAX];
    const size_t size = rf_ring_size(*ring);
    int code = time_add(ring, group, &add_ms[0], err); /* warms up */
    char *source = code == 0 ? baseline_alloc(size) : nullptr;
    char *copy = code == 0 ? baseline_alloc(size) : nullptr;
    if (code == 0 && (source == nullptr || copy == nullptr)) {
        code = rf_error_set(err, -ENOMEM, "%zu bytes: out of memory", size);
    }
    if (code == 0) {
        memset(source, 1, size);
        memset(copy, 1, size);
    }
    for (size_t round = 0; code == 0 && round < plan->updates; round++) {
        rf_bench_micro_progress(set, "add a member, round", round + 1, plan->updates);
        code = time_add(ring, group, &add_ms[round], err);
        if (code == 0) {
            memcpy_ms[round] = time_memcpy(copy, source, size);
        }
    }
    free(source);
    free(copy);
    if (code == 0) {
        result->add_ms = rf_bench_micro_median(add_ms, plan->updates);
        result->memcpy_ms = rf_bench_micro_median(memcpy_ms, plan->updates);
    }
    return code;
}

static int make_subject(struct subject *subject, const struct rf_ring_member *members, size_t count,
                        struct result results[METHODS_COUNT], struct rf_error *err)
{
    double start_ns = now_ns();
    int code = rf_ring_build(RF_PLACEMENT_V2, members, count, &subject->ring, err);
    double built_ns = now_ns();
    if (code == 0) {
        code = baseline_init(&subject->baseline, members, count, err);
    }
    if (code < 0) {
        return code;
    }
    double points_count = (double)rf_ring_points_count(subject->ring);
    results[METHOD_LINE].build_ms = (built_ns - start_ns) / 1e6;
    results[METHOD_LINE].bytes_per_point = (double)rf_ring_size(subject->ring) / points_count;
    results[METHOD_BINARY].bytes_per_point =
        (double)baseline_binary_size(&subject->baseline) / points_count;
    results[METHOD_INDEX].bytes_per_point =
        (double)baseline_index_size(&subject->baseline) / points_count;
    double ratio;
    code = baseline_max_over_mean(&subject->baseline, count, &ratio, err);
    if (code == 0) { /* shares depend only on the placement */
        results[METHOD_BINARY].max_over_mean = ratio;
        results[METHOD_INDEX].max_over_mean = ratio;
        results[METHOD_LINE].max_over_mean = ratio;
    }
    return code;
}

/* There are at least PINS members. They end as they were. */
static int build_with_exceptions(struct subject *subject, struct rf_ring_member *members,
                                 size_t count, struct rf_error *err)
{
    char disabled[RF_DISABLED_SIZE_MAX + 1] = "";
    char pins[PINS][RF_PIN_DIGITS + 1];
    const uint32_t reach = MIN(members[0].replicas, (uint32_t)RF_DISABLED_POINTS_MAX);
    const uint32_t disabled_count = members[0].replicas / DISABLED_SHARE;
    for (uint32_t i = 0; i < disabled_count; i++) {
        rf_disabled_toggle(disabled, 1 + i * reach / disabled_count);
    }
    for (size_t i = 0; i < count; i++) {
        members[i].disabled_points = disabled;
        members[i].pins = i < PINS ? rf_pins_set_last(pins[i], 0, hash_of(i)) : nullptr;
    }
    const int code = rf_ring_build(RF_PLACEMENT_V2, members, count, &subject->with_exceptions, err);
    for (size_t i = 0; i < count; i++) {
        members[i].disabled_points = members[i].pins = nullptr;
    }
    return code;
}

static int measure_set(uint32_t members_count, uint32_t replicas, const struct plan *plan,
                       struct result results[METHODS_COUNT], struct rf_error *err)
{
    char set[32];
    snprintf(set, sizeof(set), "%u x %u", members_count, replicas);
    for (size_t m = 0; m < METHODS_COUNT; m++) {
        results[m] = (struct result){none, none, none, none, none, none, none, none};
    }
    struct subject subject = {};
    char (*ids)[ID_SIZE] = calloc(members_count, sizeof(ids[0]));
    struct rf_ring_member *members = calloc(members_count, sizeof(members[0]));
    int code = 0;
    if (ids == nullptr || members == nullptr) {
        code = rf_error_set(err, -ENOMEM, "%u members: out of memory", members_count);
    }
    for (uint32_t i = 0; code == 0 && i < members_count; i++) {
        snprintf(ids[i], ID_SIZE, "10.0.%u.%u:7370", i / 256, i % 256);
        members[i] = (struct rf_ring_member){.id = ids[i], .replicas = replicas};
    }
    rf_bench_micro_progress(set, "build", 1, 1);
    if (code == 0) {
        code = make_subject(&subject, members, members_count, results, err);
    }
    if (code == 0) {
        code = build_with_exceptions(&subject, members, members_count, err);
    }
    if (code == 0) {
        code = check_agreement(&subject, err);
    }
    if (code == 0) {
        measure_lookups(&subject, set, plan, results);
        code = measure_add(&subject.ring, (struct group){members, members_count}, set, plan,
                           &results[METHOD_LINE], err);
    }
    rf_bench_micro_progress_end();
    baseline_fini(&subject.baseline);
    rf_ring_free(subject.ring);
    rf_ring_free(subject.with_exceptions);
    free(members);
    free(ids);
    return code < 0 ? rf_error_prefix(err, code, "%s", set) : 0;
}

/* ---- output ---- */

static void append_results(json_t *array, uint32_t members, uint32_t replicas,
                           const struct result results[METHODS_COUNT])
{
    for (size_t m = 0; m < METHODS_COUNT; m++) {
        const struct result *result = &results[m];
        json_t *object =
            json_pack("{s:i, s:i, s:s, s:o, s:o, s:o, s:o, s:o, s:o, s:o, s:o}", "members",
                      (int)members, "replicas", (int)replicas, "method", methods[m].name,
                      "ns_single", rf_bench_micro_number(result->ns_single), "ns_batch",
                      rf_bench_micro_number(result->ns_batch), "ns_tail",
                      rf_bench_micro_number(result->ns_tail), "bytes_per_point",
                      rf_bench_micro_number(result->bytes_per_point), "build_ms",
                      rf_bench_micro_number(result->build_ms), "add_ms",
                      rf_bench_micro_number(result->add_ms), "memcpy_ms",
                      rf_bench_micro_number(result->memcpy_ms), "max_over_mean",
                      rf_bench_micro_number(result->max_over_mean));
        (void)json_array_append_new(array, RF_MUST(object));
    }
}

static int measure(bool is_quick, size_t set, json_t *array, struct rf_error *err)
{
    const struct plan *plan = is_quick ? &quick_plan : &full_plan;
    struct result results[METHODS_COUNT];
    int code = measure_set(sets[set].members, sets[set].replicas, plan, results, err);
    if (code == 0) {
        append_results(array, sets[set].members, sets[set].replicas, results);
    }
    return code;
}

static const char rows[] =
    "  hash    XXH3 of the key alone; all other rows include it\n"
    "  binary  binary search in the sorted points\n"
    "  index   an index into the sorted points, then a scan\n"
    "  line    the ring of regfast: one cache line; ns/batch is for 64 keys at a time;\n"
    "          99.99 % is of lookups timed one by one, and includes the clock\n"
    "  except  the same with 5 % of the points disabled, and 100 pins\n";

const struct rf_bench_micro rf_bench_ring = {
    .rows = rows,
    .sets_count = RF_COUNTOF(sets),
    .quick_sets_count = 2,
    .measure = measure,
};
