/* SPDX-License-Identifier: MIT
 *
 * fuzz_import.c - any text may be a configuration of each program, a rule, or a list of servers.
 *
 * Input: the text. If its first line is a rule, the rest is also read as a list and as a key.
 */
#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "tools/regfast/import/formats.h"
#include "tools/regfast/import/list.h"
#include "tools/regfast/import/moves.h"

enum { BUDGET = 32 << 10 /* so little that it is often used up */, LIST_SIZE_MAX = 40 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_spec(struct rf_placement_spec spec)
{
    struct rf_placement_spec again = {0};
    int code = rf_placement_spec_parse(RF_PLACEMENT_SPEC_TEXT(spec), &again, NULL);
    RF_ASSERT(code == 0 && memcmp(&spec, &again, sizeof(spec)) == 0);
}

static void check_pool(struct pools *pools, const struct pool *pool)
{
    size_t count = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        RF_ASSERT(server->hash_key[0] != '\0' && rf_text_is_clean(server->hash_key));
        count++;
    }
    RF_ASSERT(count == pool->servers_count);
    check_spec(pool->spec);
    const double share = rf_pool_moves(pools, pool).share;
    RF_ASSERT(pool->has_problems ? share < 0 : share <= 1);
}

static void read_file(const char *format, const char *text)
{
    struct pools pools = {.budget = BUDGET,
                          .haproxy_version = strlen(text) % 2 == 0 ? "3.0.11" : text,
                          .line = {.file = ""}};
    rf_pool_format(format, text)->read(&pools, text);
    RF_ASSERT(pools.is_full || pools.open == NULL);
    rf_pools_find_shared_names(&pools);
    for (const struct pool *pool = pools.first; pool != NULL && !pools.is_full; pool = pool->next) {
        check_pool(&pools, pool);
    }
    rf_pools_fini(&pools);
}

static void read_list(char *text)
{
    struct rf_placement_spec spec;
    if (rf_placement_spec_parse(strsep(&text, "\n"), &spec, NULL) < 0 || text == NULL) {
        return;
    }
    check_spec(spec);
    const uint64_t hash = rf_placement_spec_hash(spec, text, strlen(text));
    struct rf_ring *ring;
    if (strlen(text) <= LIST_SIZE_MAX && rf_server_list_build(spec, text, &ring, NULL) == 0) {
        RF_ASSERT(strstr(text, rf_ring_member(ring, rf_ring_owner(ring, hash))->id) != NULL);
        rf_ring_free(ring);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    char *text = strndup(size > 0 ? (const char *)data : "", size);
    RF_ASSERT(text != NULL);
    read_file("nginx", text);
    read_file("haproxy", text);
    read_file("twemproxy", text);
    read_list(text);
    free(text);
    return 0;
}
