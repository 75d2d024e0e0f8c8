/* SPDX-License-Identifier: MIT
 *
 * moves.c - a group differs from nginx in three ways: ties between equal points are broken by id
 * instead of by line, a member's points are limited, and any number of servers may be down. A ring
 * cannot represent nginx's choice, so the points are compared directly.
 */
#include "tools/regfast/import/moves.h"

#include <stdlib.h>

#include "core/base/assert.h"
#include "core/base/text.h"
#include "core/value/member.h"

enum {
    NGINX_POINTS = 160,   /* per unit of weight */
    NGINX_SKIPS_MAX = 20, /* points of servers that are down, before it uses round robin */
};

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

/* The sorted points of a pool. `items` is NULL if they do not fit in memory. */
struct points {
    struct point *items;
    size_t count;
};

/* nginx keeps the points of a server that is down, and has no limit on their number. */
static size_t count_points(const struct pool *pool, const struct pool_server *server,
                           uint32_t in_group)
{
    if (pool->spec.placement == RF_PLACEMENT_NGINX) {
        return server->is_backup ? 0 : (size_t)server->weight * NGINX_POINTS;
    }
    return rf_pool_server_weight(server) > 0 ? in_group : 0;
}

static void add_points(const struct pool *pool, const struct pool_server *server, size_t count,
                       uint64_t *scratch, struct points *points)
{
    rf_placement_points(pool->spec.placement, server->hash_key, 0, count, scratch);
    for (size_t i = 0; i < count; i++, points->count++) {
        points->items[points->count] =
            (struct point){server, (uint32_t)(scratch[i] >> 32), (uint32_t)points->count,
                           !server->is_down && i < RF_REPLICAS_MAX};
    }
}

/* Ownership: the caller frees `items`. */
static struct points make_points(struct pools *pools, const struct pool *pool)
{
    const uint32_t *counts = rf_pools_count_points(pools, pool);
    size_t total = 0;
    size_t i = 0;
    for (const struct pool_server *at = pool->servers; at != NULL && counts != NULL;
         at = at->next) {
        total += count_points(pool, at, counts[i++]);
    }
    struct points points = {0};
    if (total == 0 || total > pools->budget / (sizeof(struct point) + sizeof(uint64_t))) {
        return points;
    }
    uint64_t *scratch = calloc(total, sizeof(*scratch));
    points.items = scratch != NULL ? calloc(total, sizeof(*points.items)) : NULL;
    if (points.items != NULL) {
        i = 0;
        for (const struct pool_server *at = pool->servers; at != NULL; at = at->next) {
            add_points(pool, at, count_points(pool, at, counts[i++]), scratch, &points);
        }
        qsort(points.items, points.count, sizeof(points.items[0]), compare_points);
    }
    free(scratch);
    return points;
}

/* Walks the circle backwards twice. The first pass only finds the owners past the last point. */
static double compare_owners(const struct point *points, size_t count, bool *ret_gives_up)
{
    const struct pool_server *theirs = NULL;
    const struct point *ours = NULL;
    uint64_t moved = 0;
    size_t skips_count = 0;
    for (size_t i = 2 * count; i-- > 0;) {
        const struct point *point = &points[i % count];
        RF_ASSERT(point->server != NULL);
        const uint32_t arc = point->position - points[(i + count - 1) % count].position;
        if (arc > 0 && !point->server->is_down) {
            theirs = point->server;
            skips_count = 0;
        } else if (arc > 0 && ++skips_count > NGINX_SKIPS_MAX) {
            theirs = NULL;
            *ret_gives_up = true;
        }
        if (point->is_in_group && (ours == NULL || ours->position != point->position ||
                                   strcmp(point->server->name, ours->server->name) < 0)) {
            ours = point;
        }
        moved += i < count && ours != NULL && ours->server != theirs ? arc : 0;
    }
    return (double)moved / 0x1p32;
}

static struct pool_moves no_moves(struct pools *pools, double by_chance)
{
    return (struct pool_moves){
        0, rf_pools_text(pools, "No key moves. With another placement about %.0f %% would.",
                         100 * by_chance)};
}

static struct pool_moves compare_with_nginx(struct pools *pools, const struct pool *pool,
                                            struct points points, double by_chance)
{
    bool gives_up = false;
    const double share = compare_owners(points.items, points.count, &gives_up);
    if (share == 0) {
        return no_moves(pools, by_chance);
    }
    bool is_cut = false;
    for (const struct pool_server *at = pool->servers; at != NULL; at = at->next) {
        is_cut |= (size_t)rf_pool_server_weight(at) * NGINX_POINTS > RF_REPLICAS_MAX;
    }
    const char *reason =
        is_cut     ? "a member has at most 65535 points, enough for weight 409"
        : gives_up ? "nginx gives a key to any server after 20 points of servers that are down"
                   : "they lie at points that two servers share. nginx prefers the "
                     "earlier line, a group the smaller id. Choose ids that sort as "
                     "the lines do";
    return (struct pool_moves){share, rf_pools_text(pools, "%.*f %% of the keys move: %s.",
                                                    share < 0.01 ? 6 : 1, 100 * share, reason)};
}

/* The other programs break ties by the order of insertion, which a file does not tell. */
static struct pool_moves find_ties(struct pools *pools, struct points points, double by_chance)
{
    for (const struct point *at = points.items + 1; at < points.items + points.count; at++) {
        if (at[-1].position == at->position && at[-1].server != at->server) {
            return (struct pool_moves){
                -1, rf_pools_text(pools,
                                  "Keys may move: the servers %s and %s share a point or more, "
                                  "whose keys may go to either.",
                                  RF_QUOTED(at[-1].server->name), RF_QUOTED(at->server->name))};
        }
    }
    return no_moves(pools, by_chance);
}

static struct pool_moves same_placement(struct pools *pools, const struct pool *pool,
                                        double by_chance)
{
    const struct points points = make_points(pools, pool);
    if (points.items == NULL) {
        return (struct pool_moves){-1, "Keys may move: the weights are too large to compare."};
    }
    const struct pool_moves moves = pool->spec.placement == RF_PLACEMENT_NGINX
                                        ? compare_with_nginx(pools, pool, points, by_chance)
                                        : find_ties(pools, points, by_chance);
    free(points.items);
    return moves;
}

/* All doubts from the kind `first` on. The text is NULL if there are none. */
static struct pool_moves doubts_from(struct pools *pools, const struct pool *pool,
                                     enum pool_doubt first)
{
    const char *text = NULL;
    for (size_t i = first; i < POOL_DOUBTS_COUNT; i++) {
        if (pool->doubts[i] != NULL) {
            text = rf_pools_text(pools, "%s %s", text != NULL ? text : "Keys may move.",
                                 pool->doubts[i]);
        }
    }
    return (struct pool_moves){-1, text};
}

struct pool_moves rf_pool_moves(struct pools *pools, const struct pool *pool)
{
    double sum = 0;
    double squares = 0;
    bool has_backup = false;
    for (const struct pool_server *server = pool->servers; server != NULL; server = server->next) {
        const double weight = rf_pool_server_weight(server);
        sum += weight;
        squares += weight * weight;
        has_backup |= server->is_backup && !server->is_down;
    }
    if (pool->has_problems) {
        return (struct pool_moves){-1, "Keys may move: some lines were not understood."};
    }
    if (sum == 0) {
        return (struct pool_moves){
            -1, has_backup ? "Keys may move: only backup servers get any, and a group has none."
                           : "No server in it gets keys."};
    }
    if (pool->method == POOL_NO_KEYS) {
        return pool->doubts[POOL_DOUBT_SESSIONS] != NULL
                   ? doubts_from(pools, pool, POOL_DOUBT_SESSIONS)
                   : (struct pool_moves){
                         -1, "Keys have no fixed server today, so any placement will do."};
    }
    const double by_chance =
        1 - squares / (sum * sum); /* probability that two independent placements disagree */
    /* With one server, version, key and points do not matter. */
    const struct pool_moves doubts =
        doubts_from(pools, pool, by_chance == 0 ? POOL_DOUBT_SERVERS : POOL_DOUBT_VERSION);
    if (doubts.text != NULL && (by_chance == 0 || pool->method == POOL_SAME_PLACEMENT)) {
        return doubts;
    }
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
