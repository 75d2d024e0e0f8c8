/* SPDX-License-Identifier: MIT
 *
 * moves.h - estimates which keys would move if a pool became a group.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_MOVES_H
#define RF_TOOLS_REGFAST_IMPORT_MOVES_H

#include "tools/regfast/import/pools.h"

struct pool_moves {
    double share;     /* fraction of all keys, 0..1; negative if undefined */
    const char *text; /* explanation; owned by `pools` */
};

/* Assumes that the group uses the pool's placement, with ids that sort as the server names do. */
struct pool_moves rf_pool_moves(struct pools *pools, const struct pool *pool);

#endif
