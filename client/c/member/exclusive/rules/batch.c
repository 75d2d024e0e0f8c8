/* SPDX-License-Identifier: MIT
 *
 * batch.c - sizes batches. Keys are spread evenly over the positions, so each batch predicts the
 * size of the next.
 */
#include "client/c/member/exclusive/rules/private.h"

enum {
    DEFAULT_ENTRY_COST = 128,
    LABEL_COST = 32, /* bytes that a batch may have for each label, since those slow each step */

    /* The budget is divided by the number of members, within these bounds. */
    DIVISOR_MIN = 8,
    DIVISOR_MAX = 32,

    FIRST_BATCH_PARTS = 4096, /* of the receiver's keys, if the host does not know its size */
};

static const double growth_min = 0.5;
static const double growth_max = 8;

/* Returns how many times a size fits into one batch. */
static double fits_in_batch(const struct rf_machine *machine, struct rf_entries_size size)
{
    const size_t divisor = MIN(MAX(machine->view.members_count, DIVISOR_MIN), DIVISOR_MAX);
    const size_t target =
        MAX(machine->options.batch_budget / divisor, LABEL_COST * rf_labels_count(machine->labels));
    const uint64_t entry_cost =
        machine->options.entry_cost > 0 ? machine->options.entry_cost : DEFAULT_ENTRY_COST;
    const double cost = (double)size.bytes + (double)entry_cost * (double)size.count;
    return (double)target / MAX(cost, 1);
}

static double first_batch_share(const struct rf_machine *machine, const struct rf_set *keys)
{
    struct rf_entries_size stored = {0};
    if (machine->host->stored(machine->context, &stored)) {
        return rf_set_share(machine->kept) * fits_in_batch(machine, stored);
    }
    return rf_set_share(keys) / FIRST_BATCH_PARTS;
}

const struct rf_set *rf_machine_take_batch(const struct rf_machine *machine,
                                           struct rf_outbound *out, const struct rf_set *keys)
{
    const double share = out->batch_share > 0 ? out->batch_share : first_batch_share(machine, keys);
    if (share >= rf_set_share(keys)) {
        return keys;
    }
    /* Unless it gets packed, so that a lasting failure causes few batches. */
    out->batch_share = 2 * share;
    return rf_set_union(rf_set_prefix(keys, share), rf_set_intersect(keys, out->awaited));
}

double rf_machine_next_batch_share(const struct rf_machine *machine, const struct rf_set *keys,
                                   struct rf_entries_size packed)
{
    const double growth = fits_in_batch(machine, packed);
    return rf_set_share(keys) * MIN(MAX(growth, growth_min), growth_max);
}
