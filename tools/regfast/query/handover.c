/* SPDX-License-Identifier: MIT
 *
 * handover.c - what a member's metadata tells an operator about its exclusive handover.
 */
#include "tools/regfast/query/handover.h"

#include <string.h>

#include "core/base/text.h"
#include "core/value/meta.h"

/* Returns NULL for a member that has left or failed, whose metadata is outdated. */
static const char *current_value(const struct regfast_member *member, const char *key)
{
    if (member->state == REGFAST_MEMBER_LEFT || member->state == REGFAST_MEMBER_FAILED) {
        return NULL;
    }
    for (size_t i = 0; i < member->meta_count; i++) {
        if (strcmp(member->meta[i].key, key) == 0) {
            return member->meta[i].value;
        }
    }
    return NULL;
}

const char *rf_cli_handover_problem(const struct regfast_member *member)
{
    return current_value(member, CLI_PROBLEM_KEY);
}

bool rf_cli_handover_is_loss(const char *problem)
{
    return strncmp(problem, "lost:", strlen("lost:")) == 0;
}

bool rf_cli_handover_is_joining(const struct regfast_member *member)
{
    return rf_text_is_equal(current_value(member, RF_HANDOVER_KEY), RF_HANDOVER_JOINING);
}

bool rf_cli_handover_lacks_secret(const struct regfast_member *member)
{
    return rf_text_is_equal(current_value(member, "exclusive-secret"), "none");
}
