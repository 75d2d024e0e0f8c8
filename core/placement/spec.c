/* SPDX-License-Identifier: MIT
 *
 * spec.c - placement specs: parsing, key hashing and point counts.
 */
#include <endian.h>
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/encoding/address.h"
#include "core/encoding/crc32.h"
#include "core/placement/hashes.h"
#include "core/placement/placement.h"
#include "core/placement/v2.h"
#include "core/value/member.h"

constexpr int HAPROXY_WEIGHT_MAX = 256;
constexpr int RING_HASH_SIZE_MIN = 1024; /* gRPC's defaults */
constexpr int RING_HASH_SIZE_MAX = 4096;

/* HAProxy's `balance source`, for the text of an IP address. Other keys get its default hash. */
static uint32_t hash_source(const void *key, size_t size)
{
    uint32_t words[4] = {};
    return rf_ip_parse(key, size, words) > 0 ? be32toh(words[0] ^ words[1] ^ words[2] ^ words[3])
                                             : rf_hash_sdbm(key, size);
}

/* nginx's $binary_remote_addr, for the text of an IP address. Other keys are hashed as they are. */
static uint32_t hash_binary_addr(const void *key, size_t size)
{
    uint32_t words[4];
    const size_t ip_size = rf_ip_parse(key, size, words);
    return ip_size > 0 ? rf_crc32(words, ip_size) : rf_crc32(key, size);
}

/* A name must come before any other name that is a prefix of it. */
static const struct function {
    const char *name;
    uint32_t (*hash)(const void *key, size_t size); /* NULL: the placement's default */
    enum rf_placement placement;
    bool has_avalanche;
} functions[] = {
    {},
    {"md5", nullptr, RF_PLACEMENT_KETAMA, false},
    {"fnv1a_64", rf_hash_fnv1a_64, RF_PLACEMENT_KETAMA, false},
    {"fnv1_64", rf_hash_fnv1_64, RF_PLACEMENT_KETAMA, false},
    {"fnv1a_32", rf_hash_fnv1a_32, RF_PLACEMENT_KETAMA, false},
    {"fnv1_32", rf_hash_fnv1_32, RF_PLACEMENT_KETAMA, false},
    {"murmur", rf_hash_murmur, RF_PLACEMENT_KETAMA, false},
    {"crc32a", rf_crc32, RF_PLACEMENT_KETAMA, false},
    {"crc32", rf_hash_crc32, RF_PLACEMENT_KETAMA, false},
    {"crc16", rf_hash_crc16, RF_PLACEMENT_KETAMA, false},
    {"hsieh", rf_hash_hsieh, RF_PLACEMENT_KETAMA, false},
    {"jenkins", rf_hash_jenkins, RF_PLACEMENT_KETAMA, false},
    {"one_at_a_time", rf_hash_one_at_a_time, RF_PLACEMENT_KETAMA, false},
    {"sdbm:avalanche", nullptr, RF_PLACEMENT_HAPROXY, true},
    {"sdbm", rf_hash_sdbm, RF_PLACEMENT_HAPROXY, false},
    {"djb2:avalanche", rf_hash_djb2, RF_PLACEMENT_HAPROXY, true},
    {"djb2", rf_hash_djb2, RF_PLACEMENT_HAPROXY, false},
    {"wt6:avalanche", rf_hash_wt6, RF_PLACEMENT_HAPROXY, true},
    {"wt6", rf_hash_wt6, RF_PLACEMENT_HAPROXY, false},
    {"crc32:avalanche", rf_crc32, RF_PLACEMENT_HAPROXY, true},
    {"crc32", rf_crc32, RF_PLACEMENT_HAPROXY, false},
    {"source:avalanche", hash_source, RF_PLACEMENT_HAPROXY, true},
    {"source", hash_source, RF_PLACEMENT_HAPROXY, false},
    {"binary_addr", hash_binary_addr, RF_PLACEMENT_NGINX, false},
};

/* ---- text ---- */

/* Consumes ":WORD" if *rest starts with it. */
static bool take(const char **rest, const char *word)
{
    if (**rest != ':' || strncmp(*rest + 1, word, strlen(word)) != 0) {
        return false;
    }
    *rest += 1 + strlen(word);
    return true;
}

static bool has_function(enum rf_placement placement, size_t index)
{
    return functions[index].placement ==
           (rf_placement_is_haproxy(placement) ? RF_PLACEMENT_HAPROXY : placement);
}

static uint8_t take_function(const char **rest, enum rf_placement placement)
{
    for (size_t i = 1; i < RF_COUNTOF(functions); i++) {
        if (has_function(placement, i) && take(rest, functions[i].name)) {
            return functions[i].hash == nullptr ? 0 : (uint8_t)i;
        }
    }
    return 0;
}

static bool is_visible(char character)
{
    return character > ' ' && character <= '~';
}

static bool parse_settings(const char *rest, struct rf_placement_spec *spec)
{
    spec->function = take_function(&rest, spec->placement);
    if (spec->placement == RF_PLACEMENT_KETAMA) {
        spec->is_npm = take(&rest, "npm");
        if (take(&rest, "tag=")) {
            if (!is_visible(rest[0]) || !is_visible(rest[1])) {
                return false;
            }
            spec->hash_tag[0] = *rest++;
            spec->hash_tag[1] = *rest++;
        }
    }
    return *rest == '\0';
}

static const char *allowed_settings(enum rf_placement placement)
{
    if (placement == RF_PLACEMENT_KETAMA) {
        return "write ketama[:HASH][:npm][:tag=XY]; HASH is md5, fnv1a_64, fnv1_64, fnv1a_32, "
               "fnv1_32, murmur, crc32a, crc32, crc16, hsieh, jenkins or one_at_a_time";
    }
    if (rf_placement_is_haproxy(placement)) {
        return "the settings are [:HASH[:avalanche]]; HASH is sdbm, djb2, wt6, crc32 or source";
    }
    return placement == RF_PLACEMENT_NGINX ? "write nginx or nginx:binary_addr"
                                           : "only ketama, nginx and haproxy have settings";
}

int rf_placement_spec_parse(const char *text, struct rf_placement_spec *ret_spec,
                            struct rf_error *err)
{
    char name[RF_QUOTE_SIZE];
    snprintf(name, sizeof(name), "%s", text);
    name[strcspn(name, ":")] = '\0';
    struct rf_placement_spec spec = {};
    int code = rf_placement_parse(name, &spec.placement, err);
    if (code < 0) {
        return code;
    }
    if (!parse_settings(text + strlen(name), &spec)) {
        return rf_error_set(err, -EINVAL, "placement %s: %s", RF_QUOTED(text),
                            allowed_settings(spec.placement));
    }
    *ret_spec = spec;
    return 0;
}

const char *rf_placement_spec_format(struct rf_placement_spec spec,
                                     char ret_text[RF_PLACEMENT_SPEC_TEXT_SIZE])
{
    const bool is_named = spec.function != 0;
    const char tag[] = {spec.hash_tag[0], spec.hash_tag[1], '\0'};
    snprintf(ret_text, RF_PLACEMENT_SPEC_TEXT_SIZE, "%s%s%s%s%s%s",
             rf_placement_name(spec.placement), is_named ? ":" : "",
             is_named ? functions[spec.function].name : "", spec.is_npm ? ":npm" : "",
             tag[0] != '\0' ? ":tag=" : "", tag);
    return ret_text;
}

int rf_placement_listed_parse(const char *text, struct rf_placement_spec *ret_spec,
                              struct rf_error *err)
{
    return rf_placement_spec_parse(strcmp(text, RF_V2_EXCEPTIONS_NAME) == 0 ? "v2" : text, ret_spec,
                                   err);
}

const char *rf_placement_listed_format(struct rf_placement_spec spec, bool has_exceptions,
                                       char ret_text[RF_PLACEMENT_SPEC_TEXT_SIZE])
{
    if (has_exceptions) {
        return strcpy(ret_text, RF_V2_EXCEPTIONS_NAME);
    }
    return rf_placement_spec_format(spec, ret_text);
}

bool rf_placement_spec_next(struct rf_placement_spec *spec)
{
    const enum rf_placement placement = spec->placement;
    for (size_t i = spec->function + 1U; !spec->is_npm && i < RF_COUNTOF(functions); i++) {
        if (has_function(placement, i) && functions[i].hash != nullptr) {
            *spec = (struct rf_placement_spec){.placement = placement, .function = (uint8_t)i};
            return true;
        }
    }
    if (placement == RF_PLACEMENT_KETAMA && !spec->is_npm) {
        *spec = (struct rf_placement_spec){.placement = placement, .is_npm = true};
        return true;
    }
    if (placement + 1 == RF_PLACEMENTS_COUNT) {
        return false;
    }
    *spec = RF_PLACEMENT_SPEC(placement + 1);
    return true;
}

struct rf_placement_spec rf_placement_spec_with_tag(struct rf_placement_spec spec, const char *tag)
{
    RF_ASSERT(tag[0] == '\0' || spec.placement == RF_PLACEMENT_KETAMA);
    spec.hash_tag[0] = tag[0];
    spec.hash_tag[1] = tag[tag[0] != '\0'];
    return spec;
}

int rf_placement_spec_compare(struct rf_placement_spec a, struct rf_placement_spec b)
{
    static_assert(sizeof(a) == 8, "a spec has no padding, and fits in a register");
    return memcmp(&a, &b, sizeof(a)) == 0
               ? 0
               : strcmp(RF_PLACEMENT_SPEC_TEXT(a), RF_PLACEMENT_SPEC_TEXT(b));
}

/* ---- keys ---- */

/* Narrows a key to the contents of its first hash tag, unless that is empty. */
static void narrow_to_tag(const char tag[2], const char **key, size_t *size)
{
    const char *start = memchr(*key, tag[0], *size);
    if (start == nullptr) {
        return;
    }
    start++;
    const char *end = memchr(start, tag[1], (size_t)(*key + *size - start));
    if (end != nullptr && end > start) {
        *key = start;
        *size = (size_t)(end - start);
    }
}

/* Not inlined, so that v2 does not pay for its stack frame. */
__attribute__((noinline)) static uint64_t hash_by_settings(struct rf_placement_spec spec,
                                                           const char *key, size_t key_size)
{
    if (spec.hash_tag[0] != '\0' && key_size > 0) {
        narrow_to_tag(spec.hash_tag, &key, &key_size);
    }
    if (spec.function == 0 || (spec.placement == RF_PLACEMENT_KETAMA && key_size == 0)) {
        return rf_placement_hash(spec.placement, key, key_size);
    }
    const struct function *function = &functions[spec.function];
    uint32_t hash = function->hash(key, key_size);
    return (uint64_t)(function->has_avalanche ? rf_hash_avalanche(hash) : hash) << 32;
}

__attribute__((noinline)) static uint64_t hash_long_v2(const void *key, size_t key_size)
{
    return XXH3_64bits(key, key_size);
}

/* Only short keys are hashed inline, so that their path saves no registers. */
__attribute__((flatten)) uint64_t rf_placement_spec_hash(struct rf_placement_spec spec,
                                                         const void *key, size_t key_size)
{
    if (RF_LIKELY(spec.placement == RF_PLACEMENT_V2)) {
        return key_size <= 16 ? XXH3_64bits(key, key_size) : hash_long_v2(key, key_size);
    }
    if (spec.placement == RF_PLACEMENT_CRC32) { /* it has no settings */
        return rf_placement_hash(spec.placement, key, key_size);
    }
    return hash_by_settings(spec, key, key_size);
}

/* ---- numbers of points ---- */

/* Statistics of the non-zero weights. */
struct weights {
    size_t count;
    uint64_t sum;
    uint32_t min;
};

static struct weights weigh(const struct rf_weighted_member *members, size_t members_count)
{
    struct weights weights = {.min = UINT32_MAX};
    for (size_t i = 0; i < members_count; i++) {
        if (members[i].weight > 0) {
            weights.count++;
            weights.sum += members[i].weight;
            weights.min = MIN(members[i].weight, weights.min);
        }
    }
    return weights;
}

/* The rounding of each step is part of the definition: 25 equal servers get 156 points, not 160. */
static uint64_t count_ketama(bool is_npm, uint32_t weight, const struct weights *all)
{
    if (is_npm) {
        return 4 * (uint64_t)((double)weight / (double)all->sum * 40 * (double)all->count);
    }
    return 4 * (uint64_t)((float)weight / (float)all->sum * 40 * (float)all->count);
}

static uint64_t count_member(struct rf_placement_spec spec, uint32_t weight,
                             const struct weights *all)
{
    switch (spec.placement) {
    case RF_PLACEMENT_V2:
    case RF_PLACEMENT_CRC32:
        return weight;
    case RF_PLACEMENT_NGINX:
    case RF_PLACEMENT_UHASHRING:
        return 160 * (uint64_t)weight;
    case RF_PLACEMENT_KETAMA:
        return count_ketama(spec.is_npm, weight, all);
    case RF_PLACEMENT_KETAMA_PLAIN:
        return 100 * (uint64_t)weight;
    case RF_PLACEMENT_HAPROXY:
    case RF_PLACEMENT_HAPROXY_3_0:
    case RF_PLACEMENT_HAPROXY_ADDR:
    case RF_PLACEMENT_HAPROXY_ADDR_PORT:
        return 16 * (uint64_t)MIN(weight, HAPROXY_WEIGHT_MAX);
    case RF_PLACEMENT_RING_HASH:
        break;
    }
    RF_ASSERT(!"a placement that counts member by member");
    return 0;
}

static int compare_points(const void *a, const void *b)
{
    const struct rf_weighted_member *x = *(const struct rf_weighted_member *const *)a;
    const struct rf_weighted_member *y = *(const struct rf_weighted_member *const *)b;
    int order = strcmp(x->hash_key != nullptr ? x->hash_key : x->id,
                       y->hash_key != nullptr ? y->hash_key : y->id);
    return order != 0 ? order : strcmp(x->id, y->id);
}

static uint32_t round_up(double value)
{
    uint32_t integer = (uint32_t)value;
    return integer + (integer < value);
}

/*
 * Fractional points carry over to the next member, so order matters. Members are sorted by hash
 * key, as gRPC for Go sorts by address.
 */
static int count_ring_hash(const struct rf_weighted_member *members, size_t members_count,
                           const struct weights *all, uint32_t *ret_counts, struct rf_error *err)
{
    const struct rf_weighted_member **sorted = calloc(members_count, sizeof(const void *));
    if (sorted == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for the points of %zu members",
                            members_count);
    }
    for (size_t i = 0; i < members_count; i++) {
        sorted[i] = &members[i];
    }
    qsort(sorted, members_count, sizeof(const void *), compare_points);

    double share_min = all->min / (double)all->sum;
    double size = round_up(share_min * RING_HASH_SIZE_MIN) / share_min;
    size = MIN(size, RING_HASH_SIZE_MAX);
    double due = 0;
    for (size_t i = 0; i < members_count; i++) {
        /* volatile: a fused multiply-add would round differently on some CPUs. */
        volatile double part = size * (sorted[i]->weight / (double)all->sum);
        ret_counts[sorted[i] - members] = round_up(due + part) - round_up(due);
        due += part;
    }
    free((void *)sorted);
    return 0;
}

int rf_placement_spec_count_points(struct rf_placement_spec spec,
                                   const struct rf_weighted_member *members, size_t members_count,
                                   uint32_t *ret_counts, struct rf_error *err)
{
    const struct weights all = weigh(members, members_count);
    if (spec.placement == RF_PLACEMENT_RING_HASH && all.count > 0) {
        return count_ring_hash(members, members_count, &all, ret_counts, err);
    }
    for (size_t i = 0; i < members_count; i++) {
        uint64_t count = members[i].weight == 0 ? 0 : count_member(spec, members[i].weight, &all);
        ret_counts[i] = count < RF_REPLICAS_MAX ? (uint32_t)count : RF_REPLICAS_MAX;
        if (spec.placement == RF_PLACEMENT_V2) {
            ret_counts[i] = rf_v2_points_count(ret_counts[i]);
        }
    }
    return 0;
}
