/* SPDX-License-Identifier: MIT
 *
 * handover.h - what a member's metadata tells an operator about its exclusive handover.
 */
#ifndef RF_TOOLS_REGFAST_QUERY_HANDOVER_H
#define RF_TOOLS_REGFAST_QUERY_HANDOVER_H

#include "tools/regfast/program.h"

/* Returns the problem of a running member, which owns the text, or NULL. It has the form
 * "CAUSE: SENTENCE". Libraries may add causes, so show it as it is. */
const char *rf_cli_handover_problem(const struct regfast_member *member);

/* Whether a running member says that it has no secret. One of 0.2.0 never says so. */
bool rf_cli_handover_lacks_secret(const struct regfast_member *member);

#endif
