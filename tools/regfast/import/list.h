/* SPDX-License-Identifier: MIT
 *
 * list.h - the ring of a list of servers, as -servers writes it.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_LIST_H
#define RF_TOOLS_REGFAST_IMPORT_LIST_H

#include "core/ring/ring.h"

/*
 * Reads "SERVER[=WEIGHT][@HASH_KEY],...". A SERVER is the id of its member in the ring.
 *
 * Ownership: *ret_ring ends by rf_ring_free.
 * Errors:    -EINVAL names the first mistake; those of rf_ring_build.
 */
RF_NODISCARD int rf_server_list_build(struct rf_placement_spec spec, const char *list,
                                      struct rf_ring **ret_ring, struct rf_error *err);

#endif
