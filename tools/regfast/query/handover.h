/* SPDX-License-Identifier: MIT
 *
 * handover.h - what a member's metadata tells an operator about its exclusive handover.
 */
#ifndef RF_TOOLS_REGFAST_QUERY_HANDOVER_H
#define RF_TOOLS_REGFAST_QUERY_HANDOVER_H

#include "tools/regfast/program.h"

/* Its value is "CAUSE: SENTENCE". Libraries may add causes, so show it as it is. */
#define CLI_PROBLEM_KEY "exclusive-problem"

/* Returns the problem of a running member, which owns the text, or NULL. */
const char *rf_cli_handover_problem(const struct regfast_member *member);

/* Whether a problem says that the member has dropped keys that nobody received. */
bool rf_cli_handover_is_loss(const char *problem);

/* Whether a member has not taken its weight yet, so that no key waits for it. */
bool rf_cli_handover_is_joining(const struct regfast_member *member);

/* Whether a running member says that it has no secret. One of 0.2.0 never says so. */
bool rf_cli_handover_lacks_secret(const struct regfast_member *member);

#endif
