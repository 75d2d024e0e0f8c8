/* SPDX-License-Identifier: MIT */
#include "client/c/member/largest_key.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/random.h"
#include "core/base/scope.h"

constexpr int SAMPLES_PER_ROUND = 128;
constexpr int WINDOW_ROUNDS = 30;
constexpr int SAMPLES_MIN = 100; /* in a window */
constexpr int PERCENT_STEP = 10; /* the least share, and the least change, that is published */

void rf_largest_key_init(struct rf_largest_key *largest)
{
    *largest = (struct rf_largest_key){.stride = 1};
    pthread_mutex_init(&largest->mutex, nullptr); /* cannot fail without attributes */
}

void rf_largest_key_fini(struct rf_largest_key *largest)
{
    pthread_mutex_destroy(&largest->mutex);
}

/* The key's counter, or else the smallest. */
static struct rf_key_counter *counter_for(struct rf_largest_key *largest, uint64_t position)
{
    struct rf_key_counter *smallest = &largest->counters[0];
    for (size_t i = 0; i < RF_LARGEST_KEY_COUNTERS; i++) {
        struct rf_key_counter *counter = &largest->counters[i];
        if (counter->position == position) {
            return counter;
        }
        smallest = counter->cost < smallest->cost ? counter : smallest;
    }
    return smallest;
}

void rf_largest_key_add(struct rf_largest_key *largest, struct rf_slice key, uint64_t position,
                        uint32_t cost, uint64_t serial)
{
    const uint64_t stride = atomic_load(&largest->stride);
    struct rf_random random = {position + serial + (atomic_load(&largest->rounds_count) << 40)};
    if (rf_random_below(&random, stride) >= cost || pthread_mutex_trylock(&largest->mutex) != 0) {
        return;
    }
    struct rf_key_counter *counter = counter_for(largest, position);
    *counter = (struct rf_key_counter){.position = position,
                                       .cost = counter->cost + MAX(cost, stride),
                                       .size = MIN(key.size, sizeof(counter->key) - 1)};
    if (key.size > 0) {
        memcpy(counter->key, key.data, counter->size);
    }
    largest->samples_count++;
    pthread_mutex_unlock(&largest->mutex);
}

static void end_window(struct rf_largest_key *largest)
{
    const struct rf_key_counter *top = &largest->counters[0];
    double total = 0;
    for (size_t i = 0; i < RF_LARGEST_KEY_COUNTERS; i++) {
        total += (double)largest->counters[i].cost;
        top = largest->counters[i].cost > top->cost ? &largest->counters[i] : top;
    }
    const int percent =
        largest->samples_count < SAMPLES_MIN ? 0 : (int)(100 * (double)top->cost / total);
    if (abs(percent - (int)largest->percent) >= PERCENT_STEP || percent < PERCENT_STEP / 2) {
        largest->percent = percent < PERCENT_STEP ? 0 : (uint32_t)percent;
    }
    largest->result = *top;
    largest->samples_count = 0;
    memset(largest->counters, 0, sizeof(largest->counters));
}

uint32_t rf_largest_key_round(struct rf_largest_key *largest, double cost)
{
    atomic_store(&largest->stride, (uint64_t)(cost / SAMPLES_PER_ROUND) + 1);
    RF_LOCK(&largest->mutex);
    if (++largest->rounds_count % WINDOW_ROUNDS == 0) {
        end_window(largest);
    }
    return largest->percent;
}

int rf_largest_key_get(struct rf_largest_key *largest, char *ret_key, size_t *ret_size)
{
    RF_LOCK(&largest->mutex);
    const int percent = (int)largest->percent;
    if (percent > 0) {
        memcpy(ret_key, largest->result.key, largest->result.size + 1);
        *ret_size = largest->result.size;
    }
    return percent;
}
