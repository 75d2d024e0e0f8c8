/* SPDX-License-Identifier: MIT */
#include "core/catalog/journal.h"

#include <pthread.h>
#include <xxhash.h>

#include "core/base/random.h"

static uint64_t seed;

static void choose_seed(void)
{
    seed = rf_random_seed();
}

uint32_t rf_journal_hash(struct rf_slice name)
{
    static pthread_once_t once = PTHREAD_ONCE_INIT;
    (void)pthread_once(&once, choose_seed); /* cannot fail */
    return (uint32_t)XXH3_64bits_withSeed(name.data, name.size, seed);
}
