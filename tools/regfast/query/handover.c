/* SPDX-License-Identifier: MIT
 *
 * handover.c - what a member's metadata tells an operator about its exclusive handover.
 */
#include "tools/regfast/query/handover.h"

#include "core/base/text.h"
#include "core/value/meta.h"
#include "tools/regfast/query/listing.h"

const char *rf_cli_handover_problem(const struct regfast_member *member)
{
    return rf_cli_current_meta(member, RF_HANDOVER_PROBLEM_KEY);
}

bool rf_cli_handover_lacks_secret(const struct regfast_member *member)
{
    return rf_text_is_equal(rf_cli_current_meta(member, "exclusive-secret"), "none");
}
