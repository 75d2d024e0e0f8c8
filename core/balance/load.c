/* SPDX-License-Identifier: MIT */
#include "core/balance/load.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/text.h"

constexpr int REPORTS_PER_TRIMMED = 10;

bool rf_load_takes_part(const struct rf_member *member)
{
    const bool is_dedicated = member->weight == 1 && member->pins != nullptr;
    return member->load != 0 && member->state == RF_MEMBER_ALIVE && !member->is_unhealthy &&
           !is_dedicated && rf_meta_slow_start_percent(member->meta) == 100;
}

static int compare_reports(const void *left, const void *right)
{
    const struct rf_load_report *a = left;
    const struct rf_load_report *b = right;
    const double x = a->load / a->weight;
    const double y = b->load / b->weight;
    if (x < y || x > y) {
        return x < y ? -1 : 1;
    }
    return (a->weight > b->weight) - (a->weight < b->weight);
}

double rf_load_mean(struct rf_load_report *reports, size_t count)
{
    if (count == 0) {
        return 0;
    }
    qsort(reports, count, sizeof(reports[0]), compare_reports);
    const size_t trimmed = count < 3 ? 0 : (count + REPORTS_PER_TRIMMED - 1) / REPORTS_PER_TRIMMED;
    double load = 0;
    double weight = 0;
    for (size_t i = trimmed; i < count - trimmed; i++) {
        load += reports[i].load;
        weight += reports[i].weight;
    }
    return load / weight;
}

double rf_group_load_mean(const struct rf_group *group)
{
    if (group->loads_count == 0) {
        return 0;
    }
    struct rf_load_report *reports = calloc(group->members_count + 1, sizeof(reports[0]));
    if (reports == nullptr) {
        return 0;
    }
    size_t count = 0;
    RF_GROUP_EACH(member, group) {
        if (rf_load_takes_part(member)) {
            reports[count++] = (struct rf_load_report){(double)member->load, member->weight};
        }
    }
    const double mean = rf_load_mean(reports, count);
    free(reports);
    return mean;
}

bool rf_load_is_move(const struct rf_member *before, const struct rf_member *after)
{
    return before != nullptr && after != nullptr && rf_member_state_is_running(before->state) &&
           rf_member_state_is_running(after->state) &&
           !rf_text_is_equal(before->disabled_points, after->disabled_points);
}

/* Appends what the member has published about its move, if that is well-formed. */
static void append_details(const struct rf_member *member, bool has_given,
                           char text[RF_LOAD_MOVE_TEXT_SIZE])
{
    const struct rf_slice value = rf_meta_value(member->meta, RF_REBALANCING_MOVE_KEY);
    char move[RF_REBALANCING_MOVE_SIZE] = "";
    if (value.size == 0 || value.size >= sizeof(move) || member->is_rebalancing_off) {
        return;
    }
    memcpy(move, value.data, value.size);
    char *end;
    const unsigned long long load = strtoull(move, &end, 10);
    if (*end != ' ' || strpbrk(end, "\"\\") != nullptr) { /* a log puts the text in double quotes */
        return;
    }
    const size_t size = strlen(text);
    snprintf(text + size, RF_LOAD_MOVE_TEXT_SIZE - size,
             has_given ? "; it gave away a load of %llu, the largest part to %s"
                       : "; it took back a load of %llu, the largest part from %s",
             load, RF_QUOTED(end + 1));
}

const char *rf_load_describe_move(const struct rf_group *group, const struct rf_member *before,
                                  const struct rf_member *after, double *mean,
                                  char ret_text[RF_LOAD_MOVE_TEXT_SIZE])
{
    if (*mean < 0) {
        *mean = rf_group_load_mean(group);
    }
    const uint32_t old_count = rf_disabled_count(before->disabled_points, RF_DISABLED_POINTS_MAX);
    const uint32_t new_count = rf_disabled_count(after->disabled_points, RF_DISABLED_POINTS_MAX);
    snprintf(ret_text, RF_LOAD_MOVE_TEXT_SIZE,
             "%u points were disabled and now %u are, at a load of %" PRIu64 " and a mean of %.0f",
             old_count, new_count, after->load, *mean * after->weight);
    append_details(after, new_count > old_count, ret_text);
    return ret_text;
}
