/* SPDX-License-Identifier: MIT
 *
 * hot_keys.h - the most frequent keys of all groups, for operators. It plays no part in spreading.
 *
 * Threads add samples of their lookups to one table of a fixed size, whose counts decay. A lookup
 * never waits for the table's lock: its sample is dropped instead.
 *
 * Method: Misra-Gries, as in core/balance/spreader.h, in sets of eight counters.
 */
#pragma once

#include "core/base/random.h"
#include "core/catalog/catalog.h"

constexpr int RF_HOT_KEYS_MAX = 20;   /* in a list */
constexpr int RF_HOT_TEXT_SIZE = 128; /* the start of a key, and a NUL */

struct rf_hot_keys;

/* Cost: 1 MiB, and 2 MiB more for the texts. */
struct rf_hot_keys *rf_hot_keys_new(void);
void rf_hot_keys_free(struct rf_hot_keys *hot);

/* Keeps the text of the keys too. Call it before the first sample. */
void rf_hot_keys_keep_texts(struct rf_hot_keys *hot);

/* Sets the secret of the listed hashes. Call it before the first list. Threads: any. */
void rf_hot_keys_set_secret(struct rf_hot_keys *hot, struct rf_secret secret);

/*
 * Selects the samples of one thread. It starts each second with every lookup, and halves its rate
 * after each few hundred samples, so that it suits quiet and busy registries.
 */
struct rf_sampler {
    struct rf_hot_keys *hot; /* NULL: samples are dropped. Zero the other fields */
    uint64_t skip_count;     /* lookups before the next sample */
    uint64_t rest_count;     /* lookups between that sample and the end of its interval */
    uint64_t end_ns;         /* of this second */
    unsigned samples_count;  /* in this second */
    struct rf_random random;
};

/* Passes over `count` lookups if none is a sample. Otherwise call rf_sampler_offer for each. */
static inline bool rf_sampler_skip(struct rf_sampler *sampler, size_t count, uint64_t now_ns)
{
    if (RF_UNLIKELY(count > sampler->skip_count || now_ns >= sampler->end_ns)) {
        return false;
    }
    sampler->skip_count -= count;
    return true;
}

void rf_sampler_offer(struct rf_sampler *sampler, const struct rf_group *group, struct rf_slice key,
                      uint64_t now_ns);

struct rf_hot_list {
    double rate; /* the group's lookups per second, over about 20 seconds */
    size_t count;
    struct rf_hot_key {
        double share;      /* of the group's lookups: 0..1 */
        uint64_t position; /* on the ring; it would let a reader test guesses, so do not show it */
        const char *owner; /* its id, borrowed from the group */
        char hash[17];     /* HMAC-SHA256, truncated, in hexadecimal */
        char text[RF_HOT_TEXT_SIZE]; /* printable; valid if `has_texts` */
    } keys[RF_HOT_KEYS_MAX];         /* the hottest first */
    bool has_texts;
};

/* `hot` may be NULL, and `group` has a ring. Threads: any. Cost: holds the lock for some tens of
 * microseconds. */
void rf_hot_keys_list(struct rf_hot_keys *hot, const struct rf_group *group, uint64_t now_ns,
                      struct rf_hot_list *ret_list);
