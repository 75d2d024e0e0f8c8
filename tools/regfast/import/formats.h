/* SPDX-License-Identifier: MIT
 *
 * formats.h - the readers of other programs' files. Each adds to `pools` what a text says. The text
 * need not be trusted. pools->line.file names it.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_FORMATS_H
#define RF_TOOLS_REGFAST_IMPORT_FORMATS_H

#include "tools/regfast/import/pools.h"

void rf_pools_read_nginx(struct pools *pools, const char *text);
void rf_pools_read_haproxy(struct pools *pools, const char *text);
void rf_pools_read_twemproxy(struct pools *pools, const char *text);

struct pool_format {
    const char *name;
    const char *pool_word; /* what the program calls a pool */
    void (*read)(struct pools *pools, const char *text);
};

/* The format of this name; for NULL, the one that most lines of `text` look like. */
const struct pool_format *rf_pool_format(const char *name, const char *text);

#endif
