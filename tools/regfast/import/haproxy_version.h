/* SPDX-License-Identifier: MIT
 *
 * haproxy_version.h - which points a release of HAProxy derives from server ids.
 */
#ifndef RF_TOOLS_REGFAST_IMPORT_HAPROXY_VERSION_H
#define RF_TOOLS_REGFAST_IMPORT_HAPROXY_VERSION_H

#include "tools/regfast/import/pools.h"

/* Whether `text` is MAJOR.MINOR[.PATCH], optionally with a suffix that begins with '-'. */
bool rf_haproxy_is_version(const char *text);

/* The placement of pools->haproxy_version. If that is uncertain, the open pool gets a doubt. */
enum rf_placement rf_haproxy_placement_by_id(struct pools *pools);

#endif
