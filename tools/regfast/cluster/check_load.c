/* SPDX-License-Identifier: MIT
 *
 * check_load.c - what doctor concludes from the members' load, and from the pins that even it out.
 */
#include <inttypes.h>
#include <string.h>
#include <sys/param.h>

#include "core/value/pins.h"
#include "tools/regfast/cluster/checks.h"
#include "tools/regfast/query/api.h"
#include "tools/regfast/query/listing.h"
#include "tools/regfast/query/load.h"

constexpr int LOAD_PERCENT_MAX = 140; /* of a member's fair load; rebalancing ends far below it */
constexpr int LOAD_PERCENT_MIN = 25;
constexpr int DIFFERENCE_MIN = 30;      /* cost per minute; a smaller one may be chance */
constexpr int WARNING_EXCESS_MIN = 600; /* a smaller excess is only a notice */
constexpr int PINS_REPORTED_MAX = 100;

/* The mean weight of the members whose weights no operator has set, or else the largest weight. */
static uint32_t usual_weight(const struct regfast_member_list *list)
{
    uint64_t sum = 0;
    uint64_t count = 0;
    uint32_t largest = 1;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (rf_cli_takes_part(member)) {
            sum += member->marked_weight == 0 ? member->weight : 0;
            count += member->marked_weight == 0;
            largest = MAX(largest, member->weight);
        }
    }
    return count > 0 ? (uint32_t)(sum / count) : largest;
}

struct outlier {
    const struct regfast_member *member; /* NULL: none */
    double ratio;                        /* of its load to its fair load */
};

/* The weight leaves the member its fair load, including its largest key. At 1 it is dedicated. */
static void report_busy(const char *group, struct outlier busy, struct cli_findings *findings)
{
    const struct regfast_member *member = busy.member;
    const unsigned percent = rf_cli_largest_key_percent(member);
    const double room = 100 / busy.ratio - percent;
    const uint32_t weight = room > 0 ? (uint32_t)(member->weight * room / (100 - percent)) + 1 : 1;
    const double excess = (double)member->load * (1 - 1 / busy.ratio);
    char advice[CLI_TEXT_SIZE];
    if (percent > 0) {
        (void)rf_cli_text(advice,
                          "One key causes %u %% of its load, and its log names that key. Keep the "
                          "key at this member with regfast pin, "
                          "and set the weight to %" PRIu32
                          " with regfast weight, so that other keys leave.",
                          percent, weight);
    } else {
        (void)rf_cli_text(advice,
                          "Set its weight to %" PRIu32
                          " with regfast weight, turn on rebalancing in the members' library, or "
                          "move a large key with regfast pin. "
                          "If any member can serve a key, look it up with spread.",
                          weight);
    }
    rf_cli_findings_add(
        findings,
        (struct cli_finding){
            .severity = excess >= WARNING_EXCESS_MIN ? CLI_WARNING : CLI_NOTICE,
            .check = CLI_CHECK_LOAD,
            .subject = group,
            .member = member->id,
            .problem = CLI_TEXT("Group '%s' has uneven load: '%s' has %.2f times the mean.", group,
                                member->id, busy.ratio),
            .advice = advice,
            .command = CLI_TEXT("regfast what-if -weight %s=%" PRIu32 " %s%s", CLI_WORD(member->id),
                                weight, group[0] == '-' ? "-- " : "", CLI_WORD(group))});
}

static void report_idle(const char *group, struct outlier idle, struct cli_findings *findings)
{
    rf_cli_findings_add(
        findings, (struct cli_finding){
                      .severity = CLI_NOTICE,
                      .check = CLI_CHECK_LOAD,
                      .subject = CLI_TEXT("%s/%s", group, idle.member->id),
                      .member = idle.member->id,
                      .problem = CLI_TEXT("In group '%s', '%s' has only %.2f times the mean load.",
                                          group, idle.member->id, idle.ratio),
                      .advice = "A member that answers with errors looks idle. Check its replies, "
                                "and drain it if they fail.",
                      .command = CLI_TEXT("regfast rebalancing %s%s", group[0] == '-' ? "-- " : "",
                                          CLI_WORD(group))});
}

void rf_cli_check_load(const char *group, const struct regfast_member_list *list,
                       struct cli_findings *findings)
{
    const uint32_t usual = usual_weight(list);
    const double mean = rf_cli_load_mean(list, usual);
    struct outlier busy = {.ratio = LOAD_PERCENT_MAX / 100.0};
    struct outlier idle = {.ratio = LOAD_PERCENT_MIN / 100.0};
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (!rf_cli_takes_part(member)) {
            continue;
        }
        const double load = (double)member->load;
        const double bearable = mean * rf_cli_capacity(member, usual);
        const double expected = mean * member->weight;
        if (load > busy.ratio * bearable && load - bearable >= DIFFERENCE_MIN) {
            busy = (struct outlier){member, load / bearable};
        } else if (load < idle.ratio * expected && expected - load >= DIFFERENCE_MIN) {
            idle = (struct outlier){member, load / expected};
        }
    }
    if (busy.member != nullptr) {
        report_busy(group, busy, findings);
    }
    if (idle.member != nullptr) {
        report_idle(group, idle, findings);
    }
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
            "Group '%s' has a pin to '%s', which is gone, so the key has its original owner.",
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
    struct rf_error err = {};
    json_auto_t *list = nullptr;
    if (rf_cli_cluster_api(cluster, source->addr, &api, &err) < 0 ||
        rf_cli_api_call(&api, "GET", "/v1/marks?kind=pin", nullptr, &list, &err) < 0) {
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
    const json_t *last = nullptr;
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
}
