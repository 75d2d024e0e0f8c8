/* SPDX-License-Identifier: MIT
 *
 * check_load.c - what doctor concludes from the members' load, and from the pins that even it out.
 */
#include <inttypes.h>
#include <string.h>

#include "core/value/pins.h"
#include "tools/regfast/cluster/checks.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/listing.h"

enum {
    LOAD_PERCENT_MAX = 140, /* of a member's fair load; rebalancing ends far below it */
    EXCESS_MIN = 600,       /* cost per minute; a smaller excess may be chance, and does no harm */
    PINS_REPORTED_MAX = 100,
};

void rf_cli_check_load(const char *group, const struct regfast_member_list *list,
                       struct cli_findings *findings)
{
    const double mean = rf_cli_load_mean(list);
    const struct regfast_member *busiest = NULL;
    double largest = LOAD_PERCENT_MAX / 100.0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        const double ratio = rf_cli_load_ratio(member, mean);
        if (ratio > largest && (double)member->load - mean * member->weight >= EXCESS_MIN) {
            busiest = member;
            largest = ratio;
        }
    }
    if (busiest == NULL) {
        return;
    }
    const uint32_t weight = (uint32_t)(busiest->weight / largest) + 1;
    rf_cli_findings_add(
        findings,
        (struct cli_finding){
            .severity = CLI_WARNING,
            .check = CLI_CHECK_LOAD,
            .subject = group,
            .problem = CLI_TEXT("Group '%s' has uneven load: '%s' has %.2f times the mean.", group,
                                busiest->id, largest),
            .advice = "Turn on rebalancing in the members' library, lower its weight with regfast "
                      "weight, or move a large key with regfast pin. If any member can serve a "
                      "key, look it up with spread.",
            .command =
                CLI_TEXT("regfast what-if -weight %s=%" PRIu32 " %s%s", CLI_WORD(busiest->id),
                         weight, group[0] == '-' ? "-- " : "", CLI_WORD(group))});
}

static void check_pin(const json_t *pin, struct cli_findings *findings)
{
    const char *group = rf_cli_field(pin, "group", "");
    const char *state = rf_cli_field(pin, "state", "");
    struct cli_finding finding = {.severity = CLI_WARNING,
                                  .check = CLI_CHECK_PINS,
                                  .subject = group,
                                  .member = rf_cli_field(pin, "id", "")};
    char problem[CLI_TEXT_SIZE];
    if (strcmp(state, "absent") == 0) {
        finding.problem = rf_cli_text(
            problem,
            "Group '%s' has a pin to '%s', which is gone, so the key has its ordinary owner.",
            group, finding.member);
        finding.advice = "Start that member, pin the key to another one, or unpin it.";
    } else if (strcmp(state, "over_limit") == 0) {
        finding.problem =
            rf_cli_text(problem, "Group '%s' has more than %d pins, so some have no effect.", group,
                        RF_PINS_MAX);
        finding.advice = "They were set on both sides of a partition. Unpin some keys.";
    } else {
        finding.problem = rf_cli_text(
            problem, "Group '%s' has pins without effect: its placement or its source has changed.",
            group);
        finding.advice = "Unpin the keys, and pin them again if the placement is v2.";
    }
    finding.command = CLI_TEXT("regfast pin %s%s", group[0] == '-' ? "-- " : "", CLI_WORD(group));
    rf_cli_findings_add(findings, finding);
}

void rf_cli_check_pins(const struct cli_cluster *cluster, const struct cli_registry *source,
                       struct cli_findings *findings)
{
    if (rf_cli_info_number(source, "marks") == 0) {
        return;
    }
    struct cli_api api;
    struct rf_error err = {0};
    json_t *list = NULL;
    if (rf_cli_cluster_api(cluster, source->addr, &api, &err) < 0 ||
        rf_cli_api_call(&api, "GET", "/v1/marks?kind=pin", NULL, &list, &err) < 0) {
        rf_cli_findings_add(
            findings,
            (struct cli_finding){.severity = CLI_NOTICE,
                                 .check = CLI_CHECK_COVERAGE,
                                 .subject = "pins",
                                 .problem = CLI_TEXT("Pins were not checked: %s.", err.text),
                                 .advice = "This lists them, with their states.",
                                 .command = "regfast pin"});
        return;
    }
    const json_t *pins = json_object_get(list, "marks");
    const json_t *last = NULL;
    for (size_t i = 0, count = 0; i < json_array_size(pins) && count < PINS_REPORTED_MAX; i++) {
        const json_t *pin = json_array_get(pins, i);
        const char *state = rf_cli_field(pin, "state", "");
        /* Other checks report a member that runs outside the ring. */
        if (strcmp(state, "active") != 0 && strcmp(state, "not_in_ring") != 0 &&
            !json_equal(json_object_get(pin, "group"), json_object_get(last, "group"))) {
            check_pin(pin, findings);
            last = pin;
            count++;
        }
    }
    json_decref(list);
}
