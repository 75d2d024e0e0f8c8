/* SPDX-License-Identifier: MIT */
#include "net/service/load/hot_keys.h"

#include <inttypes.h>
#include <openssl/hmac.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/alloc.h"
#include "core/base/clock.h"
#include "core/base/map.h"
#include "core/base/scope.h"
#include "core/base/text.h"

constexpr int COUNTERS_COUNT = 16384;
constexpr int WAYS = 8;
constexpr int MEAN_AGE_S = 20;        /* of the lookups in a count */
constexpr int SAMPLES_PER_RATE = 512; /* ten million lookups per second give 7000 samples */
constexpr int SAMPLES_MIN = 3;        /* fewer do not show that a key is frequent */

struct counter {
    uint64_t group; /* see hash_group */
    uint64_t position;
    double count; /* of lookups; 0: unused */
    uint64_t samples_count;
};

struct rf_hot_keys {
    pthread_mutex_t lock;
    uint64_t seed;
    uint64_t decayed_s;
    struct rf_secret secret;
    char (*texts)[RF_HOT_TEXT_SIZE]; /* for each of `keys`; may be NULL */
    struct counter keys[COUNTERS_COUNT];
    struct counter groups[COUNTERS_COUNT]; /* their positions are 0 */
};

struct rf_hot_keys *rf_hot_keys_new(void)
{
    struct rf_hot_keys *hot = rf_alloc(sizeof(*hot));
    pthread_mutex_init(&hot->lock, nullptr); /* cannot fail without attributes */
    hot->seed = rf_random_seed();
    return hot;
}

void rf_hot_keys_free(struct rf_hot_keys *hot)
{
    pthread_mutex_destroy(&hot->lock);
    free(hot->texts);
    free(hot);
}

void rf_hot_keys_keep_texts(struct rf_hot_keys *hot)
{
    hot->texts = rf_alloc(COUNTERS_COUNT * sizeof(hot->texts[0]));
}

void rf_hot_keys_set_secret(struct rf_hot_keys *hot, struct rf_secret secret)
{
    RF_LOCK(&hot->lock);
    hot->secret = secret;
}

/* ---- counting ---- */

/* Positions are valid only in one placement. */
static uint64_t hash_group(const struct rf_hot_keys *hot, const struct rf_group *group)
{
    return rf_map_hash(hot->seed, group->name, group->spec_text);
}

static void scale(struct counter counters[COUNTERS_COUNT], double factor)
{
    for (struct counter *each = counters; each < counters + COUNTERS_COUNT; each++) {
        if (each->count > 0) { /* unused pages stay untouched */
            each->count = each->count * factor > 0.5 ? each->count * factor : 0;
        }
    }
}

static void decay(struct rf_hot_keys *hot, uint64_t now_ns)
{
    double factor = 1;
    for (uint64_t s = hot->decayed_s; s < now_ns / RF_S && factor > 0x1p-64; s++) {
        factor *= 1 - 1.0 / MEAN_AGE_S;
    }
    if (factor < 1) {
        hot->decayed_s = now_ns / RF_S;
        scale(hot->keys, factor);
        scale(hot->groups, factor);
    }
}

/* Adds `count` lookups. Returns their counter, or NULL if they have not displaced another key. */
static struct counter *add(struct counter counters[COUNTERS_COUNT], uint64_t group,
                           uint64_t position, double count)
{
    struct rf_random mixer = {group ^ position};
    struct counter *set = &counters[rf_random_below(&mixer, COUNTERS_COUNT / WAYS) * WAYS];
    struct counter *least = set;
    for (struct counter *each = set; each < set + WAYS; each++) {
        if (each->count > 0 && each->group == group && each->position == position) {
            each->count += count;
            each->samples_count += count > 0;
            return each;
        }
        least = each->count < least->count ? each : least;
    }
    const double taken = MIN(least->count, count);
    for (struct counter *each = set; each < set + WAYS; each++) {
        each->count -= taken;
    }
    if (count <= taken) {
        return nullptr;
    }
    *least = (struct counter){group, position, count - taken, 1};
    return least;
}

static void copy_text(char text[RF_HOT_TEXT_SIZE], struct rf_slice key)
{
    memset(text, 0, RF_HOT_TEXT_SIZE);
    for (size_t i = 0; i < key.size && i < RF_HOT_TEXT_SIZE - 1; i++) {
        text[i] = (char)(key.data[i] != '\0' ? key.data[i] : '?');
    }
    rf_text_clean(text);
}

static void add_sample(struct rf_hot_keys *hot, const struct rf_group *group, struct rf_slice key,
                       double count, uint64_t now_ns)
{
    const uint64_t group_hash = hash_group(hot, group);
    const uint64_t position = rf_placement_spec_hash(group->spec, key.data, key.size);
    if (pthread_mutex_trylock(&hot->lock) != 0) {
        return;
    }
    decay(hot, now_ns);
    (void)add(hot->groups, group_hash, 0, count);
    const struct counter *counter = add(hot->keys, group_hash, position, count);
    if (hot->texts != nullptr && counter != nullptr && counter->samples_count == SAMPLES_MIN) {
        copy_text(hot->texts[counter - hot->keys], key);
    }
    pthread_mutex_unlock(&hot->lock);
}

/* The number of lookups for which the next sample stands. It is a random one of them. */
static uint64_t interval_of(const struct rf_sampler *sampler)
{
    return UINT64_C(1) << sampler->samples_count / SAMPLES_PER_RATE;
}

void rf_sampler_offer(struct rf_sampler *sampler, const struct rf_group *group, struct rf_slice key,
                      uint64_t now_ns)
{
    if (rf_sampler_skip(sampler, 1, now_ns) || sampler->hot == nullptr) {
        return;
    }
    if (now_ns >= sampler->end_ns) {
        *sampler = (struct rf_sampler){sampler->hot, .end_ns = now_ns + RF_S, .random = {now_ns}};
    }
    add_sample(sampler->hot, group, key, (double)interval_of(sampler), now_ns);
    sampler->samples_count++;
    const uint64_t offset = rf_random_below(&sampler->random, interval_of(sampler));
    sampler->skip_count = sampler->rest_count + offset;
    sampler->rest_count = interval_of(sampler) - 1 - offset;
}

/* ---- listing ---- */

/* Finds the group's largest counters, in descending order, and returns its number of lookups. */
static double find_top(struct rf_hot_keys *hot, uint64_t group,
                       const struct counter *top[RF_HOT_KEYS_MAX + 1], size_t *ret_count)
{
    size_t count = 0;
    double sum = 0;
    for (const struct counter *each = hot->keys; each < hot->keys + COUNTERS_COUNT; each++) {
        if (each->group == group && each->count > 0 && each->samples_count >= SAMPLES_MIN) {
            size_t at = count;
            for (; at > 0 && top[at - 1]->count < each->count; at--) {
                top[at] = top[at - 1];
            }
            top[at] = each;
            count += count < RF_HOT_KEYS_MAX;
            sum += each->count;
        }
    }
    *ret_count = count;
    const struct counter *total = add(hot->groups, group, 0, 0);
    return total != nullptr ? MAX(total->count, sum) : sum; /* both may be too low */
}

/* The same key has different hashes in different groups. */
static void set_hash(struct rf_hot_key *key, const struct rf_group *group, struct rf_secret secret)
{
    uint8_t message[8 + RF_NAME_SIZE_MAX];
    uint8_t code[EVP_MAX_MD_SIZE] = {}; /* stays so if OpenSSL is out of memory */
    rf_store_le64(message, key->position);
    memcpy(message + 8, group->name, group->name_size);
    (void)HMAC(EVP_sha256(), secret.bytes, sizeof(secret.bytes), message, 8 + group->name_size,
               code, nullptr);
    snprintf(key->hash, sizeof(key->hash), "%016" PRIx64, rf_load_le64(code));
}

void rf_hot_keys_list(struct rf_hot_keys *hot, const struct rf_group *group, uint64_t now_ns,
                      struct rf_hot_list *ret_list)
{
    *ret_list = (struct rf_hot_list){};
    if (hot == nullptr) {
        return;
    }
    const struct counter *top[RF_HOT_KEYS_MAX + 1];
    pthread_mutex_lock(&hot->lock);
    decay(hot, now_ns);
    const double total = find_top(hot, hash_group(hot, group), top, &ret_list->count);
    for (size_t i = 0; i < ret_list->count; i++) {
        ret_list->keys[i].share = top[i]->count / total;
        ret_list->keys[i].position = top[i]->position;
        if (hot->texts != nullptr) {
            memcpy(ret_list->keys[i].text, hot->texts[top[i] - hot->keys], RF_HOT_TEXT_SIZE);
        }
    }
    const struct rf_secret secret = hot->secret;
    pthread_mutex_unlock(&hot->lock);
    ret_list->rate = total / MEAN_AGE_S;
    ret_list->has_texts = hot->texts != nullptr;
    for (size_t i = 0; i < ret_list->count; i++) {
        struct rf_hot_key *key = &ret_list->keys[i];
        key->owner = rf_group_slot(group, rf_ring_owner(group->ring, key->position))->id;
        set_hash(key, group, secret);
    }
}
