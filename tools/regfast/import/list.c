/* SPDX-License-Identifier: MIT */
#include "tools/regfast/import/list.h"

#include <errno.h>

#include "core/base/text.h"
#include "core/value/entries.h"
#include "core/value/member.h"
#include "tools/regfast/import/pools.h"

static void read_server(struct pools *pools, enum rf_placement placement, const char *text)
{
    const bool is_by_id = rf_placement_is_by_id(placement);
    const char *hash_key = rf_pools_cut_last(pools, &text, '@');
    const char *weight = rf_pools_cut_last(pools, &text, '=');
    struct pool_server server = {.name = text,
                                 .addr = text,
                                 .hash_key = hash_key != NULL ? hash_key : text,
                                 .weight = is_by_id ? RF_REPLICAS_DEFAULT : 1};
    if (weight != NULL) { /* above the limit the ring would differ from the program's */
        uint32_t max = rf_placement_is_haproxy(placement) ? 256 : RF_REPLICAS_MAX;
        if (placement == RF_PLACEMENT_NGINX || placement == RF_PLACEMENT_UHASHRING) {
            max = RF_REPLICAS_MAX / 160;
        } else if (placement == RF_PLACEMENT_KETAMA_PLAIN) {
            max = RF_REPLICAS_MAX / 100;
        }
        (void)rf_pools_number(pools, "weight", weight, 0, max, &server.weight);
    }
    if (hash_key != NULL && strchr(hash_key, '=') != NULL && weight == NULL) {
        rf_pools_report(pools, "server %s: write =WEIGHT before @HASH_KEY", RF_QUOTED(text));
    }
    if ((placement == RF_PLACEMENT_HAPROXY || placement == RF_PLACEMENT_HAPROXY_3_0) &&
        hash_key == NULL && text[strspn(text, "0123456789")] != '\0') {
        server.hash_key = NULL;
    }
    rf_pools_add(pools, server);
}

static int read_list(struct pools *pools, enum rf_placement placement, const char *list,
                     struct rf_error *err)
{
    struct rf_entries entries = rf_entries(list);
    const char *entry;
    size_t size;
    int code;
    while ((code = rf_entries_next(&entries, &entry, &size, err)) > 0) {
        read_server(pools, placement, rf_pools_text(pools, "%.*s", (int)size, entry));
    }
    rf_pools_end(pools);
    return pools->problems != NULL ? rf_error_set(err, -EINVAL, "%s", pools->problems->text) : code;
}

static int build(struct pools *pools, const struct pool *pool, struct rf_ring **ret_ring,
                 struct rf_error *err)
{
    struct rf_ring_member *members = rf_pools_alloc(pools, pool->servers_count * sizeof(*members));
    const uint32_t *counts = rf_pools_count_points(pools, pool);
    if (pools->is_full || counts == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    size_t members_count = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        const uint32_t count = *counts++;
        if (count > 0) {
            members[members_count++] =
                (struct rf_ring_member){server->name, count, server->hash_key};
        }
    }
    if (members_count == 0) {
        return rf_error_set(err, -EINVAL, "all weights are 0; at least one must be positive");
    }
    return rf_ring_build(pool->spec.placement, members, members_count, ret_ring, err);
}

int rf_server_list_build(struct rf_placement_spec spec, const char *list, struct rf_ring **ret_ring,
                         struct rf_error *err)
{
    struct pools pools = {.budget = POOLS_BUDGET};
    struct pool *pool = rf_pools_begin(&pools, "", spec.placement);
    if (pool == NULL) {
        return rf_error_set(err, -ENOMEM, "out of memory");
    }
    pool->spec = spec;
    int code = read_list(&pools, spec.placement, list, err);
    if (code == 0) {
        code = build(&pools, pool, ret_ring, err);
    }
    rf_pools_fini(&pools);
    return code;
}
