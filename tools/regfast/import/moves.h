/* SPDX-License-Identifier: MIT
 *
 * moves.h - which keys would get another server if a pool became a group.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_MOVES_H
#define RF_TOOLS_REGFAST_IMPORT_MOVES_H

#include "tools/regfast/import/pools.h"

struct pool_moves {
    double share;     /* of all keys, 0..1; negative: there is no such number */
    const char *text; /* which keys, and why; it lives as long as `pools` */
};

/* The group has the pool's rule, and its members have the servers' names as their ids. */
struct pool_moves rf_pool_moves(struct pools *pools, const struct pool *pool);

#endif
