/* SPDX-License-Identifier: MIT
 *
 * handover.h - what a member's metadata tells an operator about its exclusive handover.
 */
#pragma once

#include "tools/regfast/program.h"

/* Returns the problem of a running member, which owns the text, or NULL. It has the form
 * "CAUSE: SENTENCE". Libraries may add causes, so show it as it is. */
const char *rf_cli_handover_problem(const struct regfast_member *member);

/* Whether a running member says that it accepts messages without a secret. */
bool rf_cli_handover_lacks_secret(const struct regfast_member *member);

/* Returns the first member that has a problem, or NULL. `list` may be NULL. */
const struct regfast_member *rf_cli_find_handover_problem(const struct regfast_member_list *list);

/* Prints one line about that member on standard error, if there is one. */
void rf_cli_warn_of_handover(const char *group, const struct regfast_member_list *list);
