/* SPDX-License-Identifier: MIT */
#include "core/value/member_filter.h"

#include <errno.h>

#include "core/base/text.h"
#include "core/value/meta.h"

/* The bits of `states` that follow those of enum rf_member_state. */
enum { HEALTHY = RF_MEMBER_STATES_COUNT, UNHEALTHY, DRAINED, NAMES_COUNT };

static const char *name_of(unsigned bit)
{
    if (bit < RF_MEMBER_STATES_COUNT) {
        return rf_member_state_name(bit);
    }
    return bit == DRAINED ? rf_member_reason_name(RF_REASON_DRAINED)
                          : rf_member_health_name(bit == UNHEALTHY);
}

static int add_state(struct rf_member_filter *filter, struct rf_slice name, struct rf_error *err)
{
    for (unsigned bit = 0; bit < NAMES_COUNT; bit++) {
        if (rf_slice_equal_text(name, name_of(bit))) {
            filter->states |= 1U << bit;
            return 0;
        }
    }
    char text[RF_QUOTE_SIZE] = "";
    memcpy(text, name.data, name.size < sizeof(text) ? name.size : sizeof(text) - 1);
    return rf_error_set(err, -EINVAL,
                        "state %s: expected alive, leaving, draining, drained, healthy, unhealthy, "
                        "failed or left",
                        RF_QUOTED(text));
}

int rf_member_filter_add_states(struct rf_member_filter *filter, struct rf_slice names,
                                struct rf_error *err)
{
    names = names.size == 0 ? rf_slice_text("") : names; /* its data may be NULL */
    int code = 0;
    for (size_t start = 0, end = 0; code == 0 && end <= names.size; end++) {
        if (end == names.size || names.data[end] == ',') {
            code = add_state(filter, rf_slice(names.data + start, end - start), err);
            start = end + 1;
        }
    }
    return code;
}

static uint32_t states_of(const struct rf_member *member)
{
    uint32_t states = 1U << member->state;
    if (rf_member_state_is_running(member->state)) {
        states |= 1U << (member->is_unhealthy ? UNHEALTHY : HEALTHY);
        states |= member->reason == RF_REASON_DRAINED ? 1U << DRAINED : 0;
    }
    return states;
}

/* Both are sorted by key. */
static bool has_pairs(const char *meta, const char *wanted)
{
    struct rf_meta_pair pair;
    struct rf_meta_pair own;
    while (rf_meta_next(&wanted, &pair)) {
        do {
            if (!rf_meta_next(&meta, &own)) {
                return false;
            }
        } while (!rf_slice_equal(own.key, pair.key));
        if (!rf_slice_equal(own.value, pair.value)) {
            return false;
        }
    }
    return true;
}

bool rf_member_filter_matches(const struct rf_member_filter *filter, const struct rf_member *member)
{
    return (filter->states == 0 || (filter->states & states_of(member)) != 0) &&
           has_pairs(member->meta, filter->meta);
}
