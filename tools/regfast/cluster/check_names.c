/* SPDX-License-Identifier: MIT
 *
 * check_names.c - names that look like others, as a properties file or a copied text leaves them.
 * A registry accepts them, because refusing them would remove running members.
 */
#include "core/base/text.h"
#include "tools/regfast/cluster/checks.h"
#include "tools/regfast/program.h"

/* Returns whether it has reported the name. */
static bool check_name(const char *group, const char *kind, const char *name,
                       enum cli_severity severity, const char *effect,
                       struct cli_findings *findings)
{
    if (!rf_text_is_padded(name)) {
        return false;
    }
    rf_cli_findings_add(
        findings,
        (struct cli_finding){
            .severity = severity,
            .check = CLI_CHECK_PADDED_NAME,
            .subject = group,
            .problem = CLI_TEXT("In group '%s', the %s %s begins or ends with a space or an "
                                "invisible character.",
                                group, kind, RF_QUOTED(name)),
            .advice = CLI_TEXT("%s Remove that character from the members' configuration.", effect),
            .command =
                CLI_TEXT("regfast members %s%s", group[0] == '-' ? "-- " : "", CLI_WORD(group))});
    return true;
}

void rf_cli_check_names(const char *group, const struct regfast_member_list *list,
                        struct cli_findings *findings)
{
    const char *id = "";
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (!member->in_ring) {
            continue;
        }
        if (check_name(group, "group's name", group, CLI_WARNING,
                       "Lookups of the name without it do not find these members.", findings) ||
            check_name(group, "zone", rf_cli_zone(member), CLI_WARNING,
                       "Lookups in the zone without it go to other members.", findings)) {
            return;
        }
        id = rf_text_is_padded(member->id) ? member->id : id;
    }
    (void)check_name(group, "id", id, CLI_NOTICE,
                     "Commands with the id without it do not find this member, and another id "
                     "gets other keys.",
                     findings);
}
