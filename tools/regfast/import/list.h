/* SPDX-License-Identifier: MIT
 *
 * list.h - builds a ring from the value of -servers.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_LIST_H
#define RF_TOOLS_REGFAST_IMPORT_LIST_H

#include "core/ring/ring.h"

/*
 * Parses "SERVER[=WEIGHT][@HASH_KEY],...". Each SERVER becomes a member id.
 * Ownership: free *ret_ring with rf_ring_free.
 * Errors: -EINVAL, naming the first mistake; those of rf_ring_build.
 */
RF_NODISCARD int rf_server_list_build(struct rf_placement_spec spec, const char *list,
                                      struct rf_ring **ret_ring, struct rf_error *err);

#endif
