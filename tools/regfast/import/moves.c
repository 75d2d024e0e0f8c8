/* SPDX-License-Identifier: MIT
 *
 * moves.c - a group differs from nginx in two ways: ties between equal points are broken by id
 * instead of by line, and a member's points are limited. A ring cannot represent nginx's choice, so
 * the points are compared directly.
 */
#include "tools/regfast/import/moves.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/value/member.h"

enum { NGINX_POINTS = 160 }; /* per unit of weight */

struct point {
    const struct pool_server *server;
    uint32_t position;
    uint32_t order; /* points of earlier lines come first */
    bool is_in_group;
};

static int compare_points(const void *a, const void *b)
{
    const struct point *x = a;
    const struct point *y = b;
    if (x->position != y->position) {
        return x->position < y->position ? -1 : 1;
    }
    return (x->order > y->order) - (x->order < y->order);
}

static size_t count_points(const struct pool_server *server)
{
    return server->is_backup ? 0 : (size_t)server->weight * NGINX_POINTS;
}

static void make_points(const struct pool *pool, uint64_t *scratch, struct point *ret_points)
{
    uint32_t count = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        rf_placement_points(RF_PLACEMENT_NGINX, server->hash_key, 0, count_points(server), scratch);
        for (size_t i = 0; i < count_points(server); i++, count++) {
            ret_points[count] = (struct point){server, (uint32_t)(scratch[i] >> 32), count,
                                               !server->is_down && i < RF_REPLICAS_MAX};
        }
    }
    qsort(ret_points, count, sizeof(ret_points[0]), compare_points);
}

/* Walks the circle backwards twice. The first pass only finds the owners past the last point. */
static double compare_owners(const struct point *points, size_t count)
{
    const struct pool_server *theirs = NULL;
    const struct point *ours = NULL;
    uint64_t moved = 0;
    for (size_t i = 2 * count; i-- > 0;) {
        const struct point *point = &points[i % count];
        RF_ASSERT(point->server != NULL);
        const uint32_t arc = point->position - points[(i + count - 1) % count].position;
        if (arc > 0 && !point->server->is_down) {
            theirs = point->server;
        }
        if (point->is_in_group && (ours == NULL || ours->position != point->position ||
                                   strcmp(point->server->name, ours->server->name) < 0)) {
            ours = point;
        }
        moved += i < count && ours != NULL && ours->server != theirs ? arc : 0;
    }
    return (double)moved / 0x1p32;
}

/* The fraction of keys that move, or a negative number if the points do not fit in memory. */
static double nginx_share(const struct pool *pool, size_t budget, bool *ret_is_cut)
{
    size_t count = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        count += count_points(server);
        *ret_is_cut |= !server->is_down && count_points(server) > RF_REPLICAS_MAX;
    }
    if (count == 0 || count > budget / (sizeof(struct point) + sizeof(uint64_t))) {
        return -1;
    }
    struct point *points = calloc(count, sizeof(*points));
    uint64_t *scratch = calloc(count, sizeof(*scratch));
    double share = -1;
    if (points != NULL && scratch != NULL) {
        make_points(pool, scratch, points);
        share = compare_owners(points, count);
    }
    free(scratch);
    free(points);
    return share;
}

static struct pool_moves same_placement(struct pools *pools, const struct pool *pool,
                                        double by_chance)
{
    bool is_cut = false;
    double share =
        pool->spec.placement == RF_PLACEMENT_NGINX ? nginx_share(pool, pools->budget, &is_cut) : 0;
    if (share < 0) {
        return (struct pool_moves){-1, "Keys may move: the weights are too large to compare."};
    }
    if (share == 0) {
        return (struct pool_moves){
            0, rf_pools_text(pools, "No key moves. With another placement about %.0f %% would.",
                             100 * by_chance)};
    }
    const char *reason = is_cut ? "a member has at most 65535 points, enough for weight 409"
                                : "they lie at points that two servers share. nginx prefers the "
                                  "earlier line, a group the smaller id. Choose ids that sort as "
                                  "the lines do";
    return (struct pool_moves){share, rf_pools_text(pools, "%.*f %% of the keys move: %s.",
                                                    share < 0.01 ? 6 : 1, 100 * share, reason)};
}

struct pool_moves rf_pool_moves(struct pools *pools, const struct pool *pool)
{
    double sum = 0;
    double squares = 0;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        const double weight = rf_pool_server_weight(server);
        sum += weight;
        squares += weight * weight;
    }
    if (pool->has_problems) {
        return (struct pool_moves){-1, "Keys may move: some lines were not understood."};
    }
    if (sum == 0) {
        return (struct pool_moves){-1, "No server in it gets keys."};
    }
    if (pool->method == POOL_NO_KEYS) {
        return (struct pool_moves){-1,
                                   "Keys have no fixed server today, so any placement will do."};
    }
    const double by_chance =
        1 - squares / (sum * sum); /* probability that two independent placements disagree */
    if (by_chance == 0) {
        return (struct pool_moves){0, "No key moves: one server has them all."};
    }
    if (pool->method == POOL_SAME_PLACEMENT) {
        return same_placement(pools, pool, by_chance);
    }
    return (struct pool_moves){by_chance,
                               rf_pools_text(pools,
                                             "About %.0f %% of the keys move, from every server: "
                                             "no placement implements this method.",
                                             100 * by_chance)};
}
