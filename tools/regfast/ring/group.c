/* SPDX-License-Identifier: MIT */
#include "tools/regfast/ring/group.h"

#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/member.h"
#include "core/value/pins.h"
#include "tools/regfast/print/failure.h"

int rf_cli_ring_load(const struct cli_options *options, const char *group, struct cli_ring *ring)
{
    char error[REGFAST_ERROR_SIZE];
    *ring = (struct cli_ring){.group = group};
    int code = regfast_members(options->client, group, &ring->list, error, sizeof(error));
    if (code < 0) {
        return rf_cli_fail_call(options, group, code, error);
    }
    ring->server = rf_strdup(regfast_last_registry(options->client));
    ring->in_ring = rf_alloc(ring->list->count * sizeof(const void *));
    ring->members = rf_alloc(ring->list->count * sizeof(ring->members[0]));
    for (size_t i = 0; i < ring->list->count; i++) {
        const struct regfast_member *member = ring->list->members[i];
        if (member->in_ring) {
            ring->members[ring->members_count] =
                (struct rf_weighted_member){member->id, member->hash_key, member->weight,
                                            member->disabled_points, member->pins};
            ring->in_ring[ring->members_count++] = member;
        }
    }
    struct rf_error err;
    code = rf_placement_listed_parse(ring->list->placement, &ring->spec, &err) < 0
               ? -EPROTO /* not a usage error */
               : rf_weighted_ring_init(ring->spec, ring->members, ring->members_count,
                                       &ring->placed, &err);
    return code < 0 ? rf_cli_fail(code, "%s: %s", ring->server, err.text) : CLI_OK;
}

void rf_cli_ring_free(struct cli_ring *ring)
{
    rf_weighted_ring_fini(&ring->placed);
    free(ring->members);
    free((void *)ring->in_ring);
    regfast_member_list_free(ring->list);
    free(ring->server);
    *ring = (struct cli_ring){};
}

static struct rf_ring_candidate candidate_of(const struct regfast_member *member)
{
    const bool is_active = rf_member_state_is_active((enum rf_member_state)member->state);
    const int32_t next_weight =
        rf_next_weight_with_mark(member->next_weight, member->marked_weight);
    const uint32_t weight = next_weight >= 0 ? (uint32_t)next_weight
                            : is_active      ? member->weight
                                             : 0;
    return (struct rf_ring_candidate){
        .member = {member->id, member->hash_key, weight, member->disabled_points, member->pins},
        .is_in_ring = member->in_ring,
        .is_unhealthy = member->health == REGFAST_UNHEALTHY,
        .has_failed_check = member->reason == REGFAST_REASON_CHECK_FAILED};
}

/* Returns list->count if no member has the id. */
static size_t index_of(const struct regfast_member_list *list, const char *id)
{
    size_t at = 0;
    while (at < list->count && strcmp(list->members[at]->id, id) != 0) {
        at++;
    }
    return at;
}

static int compare_positions(const void *a, const void *b)
{
    const uint64_t x = *(const uint64_t *)a;
    const uint64_t y = *(const uint64_t *)b;
    return (x > y) - (x < y);
}

static bool is_changed(const struct cli_ring_changes *changes, uint64_t position)
{
    for (size_t i = 0; i < changes->pins_count; i++) {
        if (changes->pins[i].position == position) {
            return true;
        }
    }
    return false;
}

/* Returns the member's pins after the changes, or NULL. They live until the process exits. */
static const char *change_pins(const struct rf_weighted_member *member,
                               const struct cli_ring_changes *changes)
{
    const size_t old_count = rf_pins_count(member->pins);
    uint64_t *positions = rf_alloc((old_count + changes->pins_count) * sizeof(*positions));
    size_t count = 0;
    for (size_t i = 0; i < old_count; i++) {
        positions[count] = rf_pins_at(member->pins, i);
        count += !is_changed(changes, positions[count]);
    }
    for (size_t i = 0; i < changes->pins_count; i++) {
        if (rf_text_is_equal(changes->pins[i].id, member->id)) {
            positions[count++] = changes->pins[i].position;
        }
    }
    qsort(positions, count, sizeof(*positions), compare_positions);
    char *pins = count > 0 ? rf_alloc(count * RF_PIN_DIGITS + 1) : nullptr;
    for (size_t i = 0; i < count; i++) {
        (void)rf_pins_set_last(pins, i, positions[i]);
    }
    free(positions);
    return pins;
}

int rf_cli_next_ring_build(const struct cli_ring *ring, const struct cli_ring_changes *changes,
                           struct cli_next_ring *next)
{
    const struct regfast_member_list *list = ring->list;
    const size_t most = list->count + changes->members_count;
    struct rf_ring_candidate *candidates = rf_alloc(most * sizeof(candidates[0]));
    next->members = rf_alloc(most * sizeof(next->members[0]));
    size_t count = 0;
    for (; count < list->count; count++) {
        candidates[count] = candidate_of(list->members[count]);
    }
    for (size_t i = 0; i < changes->members_count; i++) {
        const size_t at = index_of(list, changes->members[i].id);
        struct rf_ring_candidate *candidate = &candidates[at < list->count ? at : count++];
        candidate->member.id = changes->members[i].id;
        candidate->member.hash_key = changes->members[i].hash_key;
        candidate->member.weight = changes->members[i].weight;
        candidate->is_unhealthy &= candidate->is_in_ring;
    }
    next->members_count = rf_ring_candidates_select(candidates, count, next->members);
    free(candidates);
    for (size_t i = 0; changes->pins_count > 0 && i < next->members_count; i++) {
        next->members[i].pins = change_pins(&next->members[i], changes);
    }
    struct rf_error err;
    const int code =
        rf_weighted_ring_init(ring->spec, next->members, next->members_count, &next->placed, &err);
    return code < 0 ? rf_cli_fail(code, "group '%s' after the change: %s", ring->group, err.text)
                    : CLI_OK;
}

const struct regfast_member *rf_cli_ring_find(const struct cli_ring *ring, const char *id)
{
    const size_t at = index_of(ring->list, id);
    return at < ring->list->count ? ring->list->members[at] : nullptr;
}

double rf_cli_share(unsigned __int128 positions)
{
    return (double)positions / 0x1p64;
}

json_t *rf_cli_json_positions(unsigned __int128 positions)
{
    uint64_t low = (uint64_t)positions;
    return positions >> 64 != 0 ? json_sprintf("1%016" PRIx64, low) : json_sprintf("%" PRIx64, low);
}
