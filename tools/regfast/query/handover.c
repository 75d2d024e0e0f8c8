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

const struct regfast_member *rf_cli_find_handover_problem(const struct regfast_member_list *list)
{
    for (size_t i = 0; list != nullptr && i < list->count; i++) {
        if (rf_cli_handover_problem(list->members[i]) != nullptr) {
            return list->members[i];
        }
    }
    return nullptr;
}

void rf_cli_warn_of_handover(const char *group, const struct regfast_member_list *list)
{
    const struct regfast_member *member = rf_cli_find_handover_problem(list);
    if (member != nullptr) {
        (void)rf_cli_fail(
            0, "warning: group %s has a handover problem: %s reports \"%s\"; see regfast doctor",
            RF_QUOTED(group), RF_QUOTED(member->id), rf_cli_handover_problem(member));
    }
}
