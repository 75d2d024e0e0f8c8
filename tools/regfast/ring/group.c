/* SPDX-License-Identifier: MIT */
#include "tools/regfast/ring/group.h"

#include <assert.h>
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/value/member.h"
#include "tools/regfast/print/failure.h"

static int query(struct regfast_client *client, struct cli_ring *ring, char *error,
                 size_t error_size)
{
    struct rf_error err;
    int code = regfast_members(client, ring->group, &ring->list, error, error_size);
    if (code < 0) {
        return code;
    }
    ring->server = strdup(regfast_server(client));
    if (ring->server == NULL) {
        (void)snprintf(error, error_size, "out of memory");
        return -ENOMEM;
    }
    if (rf_placement_spec_parse(ring->list->placement, &ring->spec, &err) < 0) {
        (void)snprintf(error, error_size, "%s: %s", ring->server, err.text);
        return -EPROTO; /* not a usage error */
    }
    return 0;
}

static int build(struct cli_ring *ring, char *error, size_t error_size)
{
    ring->in_ring = calloc(ring->list->count + 1, sizeof(const void *));
    ring->members = calloc(ring->list->count + 1, sizeof(ring->members[0]));
    if (ring->in_ring == NULL || ring->members == NULL) {
        (void)snprintf(error, error_size, "out of memory for %zu members", ring->list->count);
        return -ENOMEM;
    }
    for (size_t i = 0; i < ring->list->count; i++) {
        const struct regfast_member *member = &ring->list->members[i];
        if (member->in_ring) {
            ring->members[ring->members_count] =
                (struct rf_weighted_member){member->id, member->hash_key, member->weight};
            ring->in_ring[ring->members_count++] = member;
        }
    }
    struct rf_error err;
    int code =
        rf_weighted_ring_init(ring->spec, ring->members, ring->members_count, &ring->placed, &err);
    if (code < 0) {
        (void)snprintf(error, error_size, "%s: %s", ring->server, err.text);
    }
    return code;
}

int rf_cli_ring_load(const struct cli_options *options, const char *group,
                     struct cli_ring *ret_ring)
{
    char error[REGFAST_ERROR_SIZE];
    struct cli_ring ring = {.group = group};
    int code = query(options->client, &ring, error, sizeof(error));
    code = code < 0 ? code : build(&ring, error, sizeof(error));
    if (code < 0) {
        rf_cli_ring_free(&ring);
        return rf_cli_fail_call(options, group, code, error);
    }
    *ret_ring = ring;
    return CLI_OK;
}

void rf_cli_ring_free(struct cli_ring *ring)
{
    rf_weighted_ring_fini(&ring->placed);
    free(ring->members);
    free((void *)ring->in_ring);
    regfast_member_list_free(ring->list);
    free(ring->server);
    *ring = (struct cli_ring){0};
}

static struct rf_ring_candidate candidate_of(const struct regfast_member *member)
{
    const bool is_active = rf_member_state_is_active((enum rf_member_state)member->state);
    const uint32_t weight = member->next_weight >= 0 ? (uint32_t)member->next_weight
                            : is_active              ? member->weight
                                                     : 0;
    return (struct rf_ring_candidate){.member = {member->id, member->hash_key, weight},
                                      .is_in_ring = member->in_ring,
                                      .is_unhealthy = member->health == REGFAST_UNHEALTHY,
                                      .has_failed_check =
                                          member->reason == REGFAST_REASON_CHECK_FAILED};
}

int rf_cli_next_ring_build(const struct cli_ring *ring, const struct rf_weighted_member *changes,
                           size_t changes_count, struct cli_next_ring *ret_next)
{
    const struct regfast_member_list *list = ring->list;
    const size_t most = list->count + changes_count + 1;
    struct rf_ring_candidate *candidates = calloc(most, sizeof(candidates[0]));
    struct cli_next_ring next = {.members = calloc(most, sizeof(next.members[0]))};
    if (candidates == NULL || next.members == NULL) {
        free(candidates);
        free(next.members);
        return rf_cli_fail(-ENOMEM, "out of memory for %zu members", most);
    }
    size_t count = 0;
    for (; count < list->count; count++) {
        candidates[count] = candidate_of(&list->members[count]);
    }
    for (size_t i = 0; i < changes_count; i++) {
        const struct regfast_member *member = rf_cli_ring_find(ring, changes[i].id);
        struct rf_ring_candidate *candidate =
            &candidates[member != NULL ? (size_t)(member - list->members) : count++];
        candidate->member = changes[i];
        candidate->is_unhealthy &= candidate->is_in_ring;
    }
    next.members_count = rf_ring_candidates_select(candidates, count, next.members);
    free(candidates);
    struct rf_error err;
    const int code =
        rf_weighted_ring_init(ring->spec, next.members, next.members_count, &next.placed, &err);
    if (code < 0) {
        free(next.members);
        return rf_cli_fail(code, "group '%s' after the change: %s", ring->group, err.text);
    }
    *ret_next = next;
    return CLI_OK;
}

void rf_cli_next_ring_free(struct cli_next_ring *next)
{
    rf_weighted_ring_fini(&next->placed);
    free(next->members);
    *next = (struct cli_next_ring){0};
}

const struct regfast_member *rf_cli_ring_find(const struct cli_ring *ring, const char *id)
{
    for (size_t i = 0; i < ring->list->count; i++) {
        if (strcmp(ring->list->members[i].id, id) == 0) {
            return &ring->list->members[i];
        }
    }
    return NULL;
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
