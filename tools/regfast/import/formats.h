/* SPDX-License-Identifier: MIT
 *
 * formats.h - parsers for the configuration files of other programs.
 *
 * Each parser adds the pools it finds to `pools`. The text may be untrusted. The caller sets
 * pools->line.file to the file's name.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_FORMATS_H
#define RF_TOOLS_REGFAST_IMPORT_FORMATS_H

#include "tools/regfast/import/pools.h"

void rf_pools_read_nginx(struct pools *pools, const char *text);
void rf_pools_read_haproxy(struct pools *pools, const char *text);
void rf_pools_read_twemproxy(struct pools *pools, const char *text);

struct pool_format {
    const char *name;
    const char *pool_word; /* the program's term for a pool */
    void (*read)(struct pools *pools, const char *text);
};

/* The format called `name` or, if that is NULL, the one that most lines of `text` resemble. */
const struct pool_format *rf_pool_format(const char *name, const char *text);

#endif
