/* SPDX-License-Identifier: MIT
 *
 * check_groups.c - what doctor concludes from the members of each group.
 */
#include <errno.h>
#include <inttypes.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/ring/arcs.h"
#include "core/value/hosts.h"
#include "tools/regfast/cluster/checks.h"
#include "tools/regfast/query/handover.h"
#include "tools/regfast/query/listing.h"
#include "tools/regfast/ring/group.h"

/* These bound the time and the memory of a round. */
/* for each of: with differences, with members out of the ring, the others */
constexpr int GROUPS_MAX = 1000;
constexpr int FINDINGS_PER_TOPIC_MAX = 16;
constexpr int RING_POINTS_MAX = 4 * 1024 * 1024; /* of a group whose ring is built here */

constexpr int DRAIN_S_MAX = 24 * 3600;
constexpr int SHARE_FACTOR_MAX = 2; /* between a member's share and what its weight asks for */
constexpr int ZONE_LOAD_PERCENT_MAX = 150; /* of the mean, if all zones get the same traffic */
constexpr int WEIGHT_FACTOR_MAX = 10;      /* between the largest weight and the median */
/* in v2 and crc32, a smaller weight was probably meant as a factor */
constexpr int POINTS_LIKELY_MIN = 10;

struct scan {
    const struct cli_cluster *cluster;
    const struct cli_registry *source; /* of the members */
    const struct cli_findings *earlier;
    struct cli_findings *findings;
    struct cli_targets targets;
    size_t compared_count;
    size_t skipped_count;
    /* A request has failed. Further ones could each take the entire timeout. */
    const struct cli_registry *silent;
    char error[REGFAST_ERROR_SIZE];
    size_t changing_count; /* of the member lists that changed faster than they could be read */
};

/* Returns NULL if the registry does not have the group, if `scan->silent` is set, or if the list
 * keeps changing, which increases `scan->changing_count`. */
static struct regfast_member_list *fetch(struct scan *scan, const struct cli_registry *registry,
                                         const char *group)
{
    struct regfast_member_list *list = nullptr;
    if (scan->silent == nullptr) {
        const int code =
            regfast_members(registry->client, group, &list, scan->error, sizeof(scan->error));
        scan->changing_count += code == REGFAST_ERETRY;
        scan->silent =
            code < 0 && code != REGFAST_ENOTFOUND && code != REGFAST_ERETRY ? registry : nullptr;
    }
    return list;
}

/* Without "--", such a name would be read as an option. */
static const char *dashes_for(const char *group, const char *id)
{
    return group[0] == '-' || id[0] == '-' ? "-- " : "";
}

/* Adds a finding about a group. Without a `command`, it is the one that lists the members. */
static void report(const struct scan *scan, const char *group, struct cli_finding finding)
{
    char problem[CLI_TEXT_SIZE];
    char command[CLI_TEXT_SIZE];
    finding.subject = group;
    finding.problem = rf_cli_text(problem, "Group '%s' %s.", group, finding.problem);
    finding.command =
        finding.command != nullptr
            ? finding.command
            : rf_cli_text(command, "regfast members %s%s", dashes_for(group, ""), CLI_WORD(group));
    rf_cli_findings_add(scan->findings, finding);
}

static bool is_current(const struct cli_registry *registry)
{
    return registry->groups != nullptr &&
           regfast_last_cluster_state(registry->client) == REGFAST_CLUSTER_CURRENT;
}

/* ---- agreement ---- */

static int compare_id(const void *id, const void *member)
{
    return strcmp(id, (*(const struct regfast_member *const *)member)->id);
}

/* Whether `list`, which may be NULL, has this member in its ring too, and alike. */
static bool has_in_ring(const struct regfast_member_list *list, const struct regfast_member *member)
{
    const struct regfast_member *const *found =
        list == nullptr || list->count == 0
            ? nullptr
            : bsearch(member->id, list->members, list->count, sizeof(void *), compare_id);
    const struct regfast_member *other = found != nullptr ? *found : nullptr;
    return other != nullptr && other->in_ring && other->weight == member->weight &&
           strcmp(other->addr, member->addr) == 0 &&
           strcmp(rf_cli_zone(other), rf_cli_zone(member)) == 0 &&
           rf_text_is_equal(other->hash_key, member->hash_key) &&
           rf_text_is_equal(other->pins, member->pins) &&
           rf_text_is_equal(other->disabled_points, member->disabled_points);
}

static void report_difference(const struct scan *scan, const struct cli_registry *registry,
                              const char *group, const char *member, const char *what)
{
    report(scan, group,
           (struct cli_finding){
               .severity = CLI_CRITICAL,
               .check = CLI_CHECK_AGREEMENT,
               .member = member,
               .problem = CLI_TEXT("has different owners on '%s' and '%s', which disagree on %s",
                                   registry->id, scan->cluster->reference->id, what),
               .advice = "Repair the other findings first, and give all registries the same "
                         "-max-ring-memory. Then restart the one that differs from the majority.",
               .command = "systemctl restart regfast",
               .host = registry->addr});
}

/* Digests differ whenever a change is under way, so only a difference in one member can last. */
static void compare_group(void *context, const struct cli_registry *registry, const char *group,
                          uint64_t, uint64_t)
{
    struct scan *scan = context;
    if (!is_current(registry) || !is_current(scan->cluster->reference) ||
        (scan->earlier != nullptr &&
         !rf_cli_findings_have(scan->earlier, CLI_CHECK_AGREEMENT, group)) ||
        scan->compared_count++ >= GROUPS_MAX) {
        return;
    }
    const size_t changing_count = scan->changing_count;
    struct regfast_member_list *lists[] = {fetch(scan, registry, group),
                                           fetch(scan, scan->cluster->reference, group)};
    if (lists[0] != nullptr && lists[1] != nullptr &&
        strcmp(lists[0]->placement, lists[1]->placement) != 0) {
        report_difference(scan, registry, group, nullptr, "its placement");
    }
    const bool are_read = scan->silent == nullptr && scan->changing_count == changing_count;
    size_t count = 0;
    for (size_t side = 0; side < 2 && are_read; side++) {
        for (size_t i = 0; lists[side] != nullptr && i < lists[side]->count; i++) {
            const struct regfast_member *member = lists[side]->members[i];
            if (member->in_ring && !has_in_ring(lists[1 - side], member) &&
                count++ < FINDINGS_PER_TOPIC_MAX) {
                report_difference(scan, registry, group, member->id,
                                  CLI_TEXT("the member '%s'", member->id));
            }
        }
    }
    regfast_member_list_free(lists[0]);
    regfast_member_list_free(lists[1]);
}

/* ---- members ---- */

static bool is_failed(const struct regfast_member *member)
{
    return member->state == REGFAST_MEMBER_FAILED;
}

/* A member that waits for its first check has another reason. */
static bool is_unhealthy(const struct regfast_member *member)
{
    return member->reason == REGFAST_REASON_CHECK_FAILED &&
           (member->state == REGFAST_MEMBER_ALIVE || member->state == REGFAST_MEMBER_LEAVING);
}

static bool is_long_drained(const struct regfast_member *member)
{
    return member->state == REGFAST_MEMBER_DRAINING &&
           member->since_ms / 1000 + DRAIN_S_MAX < rf_clock_wall_ns() / RF_S;
}

/* As in rf_group_is_down. */
static bool has_not_stopped(const struct regfast_member *member)
{
    return member->state != REGFAST_MEMBER_LEFT &&
           (member->state != REGFAST_MEMBER_DRAINING || member->reason != REGFAST_REASON_STOPPED);
}

/* Reports the members that `matches` selects. `finding.problem` says what they are. */
static void report_members(const struct scan *scan, const char *group,
                           const struct regfast_member_list *list,
                           bool (*matches)(const struct regfast_member *member),
                           struct cli_finding finding)
{
    size_t count = 0;
    size_t total = 0;
    for (size_t i = 0; i < list->count; i++) {
        count += matches(list->members[i]);
        total += has_not_stopped(list->members[i]);
    }
    const char *what = finding.problem;
    /* An outage of the group lasts even if its members keep changing, as in a crash loop. */
    const bool is_outage = finding.severity == CLI_CRITICAL;
    const size_t reported_max = is_outage ? 1 : FINDINGS_PER_TOPIC_MAX;
    for (size_t i = 0, reported = 0; i < list->count && reported < reported_max; i++) {
        const struct regfast_member *member = list->members[i];
        char problem[CLI_TEXT_SIZE];
        char command[CLI_TEXT_SIZE];
        if (matches(member)) {
            finding.member = is_outage ? nullptr : member->id;
            finding.command =
                member->reason != REGFAST_REASON_DRAINED ||
                        finding.check == CLI_CHECK_HANDOVER_SECRET
                    ? nullptr
                    : rf_cli_text(command, "regfast undrain %s%s %s", dashes_for(group, member->id),
                                  CLI_WORD(group), CLI_WORD(member->id));
            finding.problem =
                rf_cli_text(problem, "%s: %zu of %zu, such as '%s' at %s (%s%s%s)", what, count,
                            total, member->id, member->addr, rf_cli_reason(member),
                            member->output != nullptr ? ": " : "",
                            member->output != nullptr ? member->output : "");
            report(scan, group, finding);
            reported++;
        }
    }
}

static void check_members(const struct scan *scan, const char *group,
                          const struct regfast_member_list *list)
{
    bool has_ring = false;
    bool have_all_stopped = true;
    for (size_t i = 0; i < list->count; i++) {
        has_ring |= list->members[i]->in_ring != 0;
        have_all_stopped &= !has_not_stopped(list->members[i]);
    }
    if (have_all_stopped) {
        report(
            scan, group,
            (struct cli_finding){.severity = CLI_NOTICE,
                                 .check = CLI_CHECK_EMPTY,
                                 .problem = "is empty: all its members have left, or are leaving",
                                 .advice = "If clients still need it, start a member."});
        return;
    }
    if (!has_ring) {
        report_members(
            scan, group, list, has_not_stopped,
            (struct cli_finding){.severity = CLI_CRITICAL,
                                 .check = CLI_CHECK_GROUP_DOWN,
                                 .problem = "is down, and its lookups fail. Members without keys",
                                 .advice = "Start, repair or undrain a member."});
        return;
    }
    report_members(
        scan, group, list, is_unhealthy,
        (struct cli_finding){
            .severity = list->panic ? CLI_CRITICAL : CLI_WARNING,
            .check = list->panic ? CLI_CHECK_PANIC : CLI_CHECK_UNHEALTHY,
            .problem = list->panic ? "is in panic mode, so unhealthy members own keys"
                                   : "has unhealthy members",
            .advice =
                list->panic
                    ? "Look for a common cause: a dependency of the service, the check itself, or "
                      "overload if checks time out."
                    : "Repair or restart them. They get their keys back when the check passes."});
    report_members(scan, group, list, is_failed,
                   (struct cli_finding){.severity = CLI_WARNING,
                                        .check = CLI_CHECK_FAILED,
                                        .problem = "has failed members",
                                        .advice = "Start them again. Remove one that gossips and "
                                                  "will not return with regfast force-leave."});
    report_members(
        scan, group, list, is_long_drained,
        (struct cli_finding){.severity = CLI_WARNING,
                             .check = CLI_CHECK_DRAINED,
                             .problem = "has members that have been draining for over a day",
                             .advice = "Undrain them, or stop them."});
}

/* ---- the exclusive handover ---- */

/* The member's id and its problem are to follow the finding's `problem`. */
static struct cli_finding finding_for(enum rf_handover_problem kind)
{
    if (kind == RF_HANDOVER_KEYS_LOST) {
        return (struct cli_finding){
            .severity = CLI_CRITICAL,
            .check = CLI_CHECK_KEYS_LOST,
            .problem = "has lost the state of keys",
            .advice = "See the member's log, and restore the data if you keep it elsewhere. This "
                      "finding ends when the member stops, or holds its own keys again."};
    }
    if (kind == RF_HANDOVER_CANNOT_RECEIVE) {
        return (struct cli_finding){
            .severity = CLI_WARNING,
            .check = CLI_CHECK_CANNOT_RECEIVE,
            .problem = "has a member that cannot receive keys",
            .advice = "Repair the cause, or stop this member and roll its deployment back. Keep "
                      "the other members running, because they hold the keys."};
    }
    return (struct cli_finding){
        .severity = CLI_CRITICAL,
        .check = CLI_CHECK_STUCK_MOVE,
        .problem = "has a stuck move",
        .advice = "Do not stop the member that holds the keys. Repair the cause, or let the keys "
                  "stay: undrain their holder, pin them to it, or drain the receiver."};
}

static void check_handover(const struct scan *scan, const char *group,
                           const struct regfast_member_list *list)
{
    for (size_t i = 0, reported = 0; i < list->count && reported < FINDINGS_PER_TOPIC_MAX; i++) {
        const struct regfast_member *member = list->members[i];
        const enum rf_handover_problem kind = rf_cli_handover_problem_kind(member);
        if (kind == RF_HANDOVER_NO_PROBLEM) {
            continue;
        }
        const char *problem = rf_cli_handover_problem(member);
        struct cli_finding finding = finding_for(kind);
        finding.member = member->id;
        finding.problem = CLI_TEXT("%s: '%s' reports \"%s\"", finding.problem, member->id, problem);
        report(scan, group, finding);
        reported++;
    }
    report_members(
        scan, group, list, rf_cli_handover_lacks_secret,
        (struct cli_finding){
            .severity = CLI_WARNING,
            .check = CLI_CHECK_HANDOVER_SECRET,
            .problem = "has exclusive members without a handover secret",
            .advice =
                "Anyone who reaches their ports can replace their state. "
                "Do not just set a secret, or no state can move. Give all members the same secret "
                "in three rolling restarts, with a release after 0.7.0: first with the secret "
                "'none' and the new one as the second secret, "
                "then with the two swapped, and then with only the new one."});
}

/* ---- addresses ---- */

static bool is_loopback(const struct rf_host_port *address)
{
    return rf_host_is_local_ip(address->host) || strcmp(address->host, "localhost") == 0;
}

static bool is_loopback_member(const struct regfast_member *member)
{
    struct rf_host_port address;
    return member->in_ring && rf_host_port_parse(member->addr, 0, &address, nullptr) == 0 &&
           is_loopback(&address);
}

/* `first` starts zeroed, and keeps the first host that is not a loopback address. */
static bool is_second_host(struct rf_host_port *first, const char *addr)
{
    struct rf_host_port address;
    if (rf_host_port_parse(addr, 0, &address, nullptr) < 0 || is_loopback(&address)) {
        return false;
    }
    if (first->host[0] == '\0') {
        *first = address;
    }
    return strcmp(first->host, address.host) != 0;
}

static void check_loopback(const struct scan *scan, const char *group,
                           const struct regfast_member_list *list)
{
    struct rf_host_port first = {};
    bool has_several_hosts = false;
    for (size_t i = 0; i < scan->cluster->count; i++) {
        has_several_hosts |= is_second_host(&first, scan->cluster->registries[i].addr);
    }
    /* Registries at loopback addresses have clients only on their own host. */
    for (size_t i = 0; first.host[0] != '\0' && !has_several_hosts && i < list->count; i++) {
        has_several_hosts = is_second_host(&first, list->members[i]->addr);
    }
    if (has_several_hosts) {
        report_members(
            scan, group, list, is_loopback_member,
            (struct cli_finding){
                .severity = CLI_WARNING,
                .check = CLI_CHECK_LOOPBACK,
                .problem = "has members at loopback or link-local addresses, which other hosts "
                           "cannot reach",
                .advice = "Let them listen on the host's address, and register that address."});
    }
}

static bool has_invalid_host_timeout(const struct regfast_member *member)
{
    const char *value = rf_cli_current_meta(member, RF_HOST_TIMEOUT_KEY);
    return member->in_ring && value != nullptr &&
           rf_host_timeout_s(CLI_TEXT(RF_HOST_TIMEOUT_KEY "=%.32s\n", value)) == 0;
}

static void check_host_timeouts(const struct scan *scan, const char *group,
                                const struct regfast_member_list *list)
{
    if (rf_cli_host_probe_port(scan->cluster) == 0) {
        return;
    }
    report_members(scan, group, list, has_invalid_host_timeout,
                   (struct cli_finding){
                       .severity = CLI_WARNING,
                       .check = CLI_CHECK_HOST_TIMEOUT,
                       .problem = "has members whose metadata " RF_HOST_TIMEOUT_KEY " is invalid",
                       .advice = "They stay for their whole TTL if their host dies. Give a number "
                                 "of seconds without a unit, such as " RF_HOST_TIMEOUT_KEY "=15."});
}

/* ---- shares ---- */

static int compare_weights(const void *a, const void *b)
{
    return (int)((const struct rf_weighted_member *)a)->weight -
           (int)((const struct rf_weighted_member *)b)->weight;
}

static void report_share(const struct scan *scan, const char *group, const char *problem,
                         const char *advice)
{
    report(scan, group,
           (struct cli_finding){.severity = CLI_WARNING,
                                .check = CLI_CHECK_SHARES,
                                .problem = CLI_TEXT("has uneven shares: %s", problem),
                                .advice = advice});
}

/* `members` are sorted by weight. Returns whether it has reported them. */
static bool check_weights(const struct scan *scan, const char *group, struct rf_placement_spec spec,
                          const struct rf_weighted_member *members, size_t count)
{
    const struct rf_weighted_member *heaviest = &members[count - 1];
    const uint32_t median = members[(count - 1) / 2].weight;
    if (rf_placement_is_by_id(spec.placement) && members[0].weight < POINTS_LIKELY_MIN) {
        report_share(
            scan, group, CLI_TEXT("'%s' has the weight %u", members[0].id, members[0].weight),
            "A weight is a number of points, and the default in v2 is 1000. Register it with a "
            "larger -weight.");
        return true;
    }
    if (count > 2 && heaviest->weight >= WEIGHT_FACTOR_MAX * median) {
        report_share(
            scan, group,
            CLI_TEXT("'%s' has the weight %u, and the median is %u", heaviest->id, heaviest->weight,
                     median),
            "Unless it has that much more capacity, register it with the -weight of the others.");
        return true;
    }
    return false;
}

static void check_ring(const struct scan *scan, const char *group, struct rf_placement_spec spec,
                       const struct rf_weighted_member *members, size_t count)
{
    uint64_t weights = 0;
    for (size_t i = 0; i < count; i++) {
        weights += members[i].weight;
    }
    /* Other placements have up to 160 points for each unit of weight. */
    const uint64_t points = weights * (rf_placement_is_by_id(spec.placement) ? 1 : 160);
    struct rf_weighted_ring ring;
    if (points > RING_POINTS_MAX ||
        rf_weighted_ring_init(spec, members, count, &ring, nullptr) < 0) {
        return;
    }
    const bool has_shares = rf_ring_add_shares(ring.ring, nullptr) == 0;
    for (size_t i = 0; has_shares && i < count; i++) {
        const double share = rf_cli_share(rf_weighted_ring_share(&ring, i));
        const double expected = (double)members[i].weight / (double)weights;
        if (share == 0 || share > SHARE_FACTOR_MAX * expected) {
            report_share(scan, group,
                         CLI_TEXT("'%s' owns %.2f %% of the keys, but its weight asks for %.2f %%",
                                  members[i].id, 100 * share, 100 * expected),
                         "Give each member an address or -hash-key of its own. If they have, "
                         "multiply all weights by 10.");
            break;
        }
    }
    rf_weighted_ring_fini(&ring);
}

static void check_shares(const struct scan *scan, const char *group,
                         const struct regfast_member_list *list)
{
    struct rf_weighted_member *members = rf_alloc(2 * list->count * sizeof(*members));
    size_t count = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        const bool is_dedicated = member->weight == 1 && member->pins != nullptr;
        if (member->in_ring && !is_dedicated) {
            members[count++] = (struct rf_weighted_member){member->id, member->hash_key,
                                                           member->weight, nullptr, nullptr};
        }
    }
    struct rf_placement_spec spec;
    if (count > 1 && rf_placement_listed_parse(list->placement, &spec, nullptr) == 0) {
        struct rf_weighted_member *sorted =
            memcpy(members + count, members, count * sizeof(*members));
        qsort(sorted, count, sizeof(*sorted), compare_weights);
        if (!check_weights(scan, group, spec, sorted, count)) {
            check_ring(scan, group, spec, members, count);
        }
    }
    free(members);
}

static void check_token(const struct scan *scan, const char *group,
                        const struct regfast_member_list *list)
{
    bool is_in_etcd = false;
    for (size_t i = 0; i < list->count; i++) {
        is_in_etcd |= list->members[i]->in_ring && list->members[i]->source == REGFAST_SOURCE_ETCD;
    }
    if (is_in_etcd && list->fencing_token == 0) {
        report(scan, group,
               (struct cli_finding){.severity = CLI_WARNING,
                                    .check = CLI_CHECK_FENCING_TOKEN,
                                    .problem = "has no fencing token",
                                    .advice = "The registries cannot write its seal. Check that "
                                              "they may write to etcd, and that it is not full.",
                                    .command = "etcdctl alarm list"});
    }
}

/* ---- all groups ---- */

static bool was_reported(const struct cli_findings *earlier, const char *group)
{
    static const enum cli_check checks[] = {
        CLI_CHECK_GROUP_DOWN,  CLI_CHECK_PANIC,           CLI_CHECK_FAILED,
        CLI_CHECK_UNHEALTHY,   CLI_CHECK_DRAINED,         CLI_CHECK_SHARES,
        CLI_CHECK_EMPTY,       CLI_CHECK_FENCING_TOKEN,   CLI_CHECK_LOOPBACK,
        CLI_CHECK_LOAD,        CLI_CHECK_KEYS_LOST,       CLI_CHECK_CANNOT_RECEIVE,
        CLI_CHECK_STUCK_MOVE,  CLI_CHECK_HANDOVER_SECRET, CLI_CHECK_HOST_TIMEOUT,
        CLI_CHECK_UNREACHABLE, CLI_CHECK_PADDED_NAME};
    bool is_found = false;
    for (size_t i = 0; i < RF_COUNTOF(checks) && !is_found; i++) {
        is_found = rf_cli_findings_have(earlier, checks[i], group);
    }
    return is_found;
}

/* In a crash loop, a list of several pages can change faster than it is read. The group's entry in
 * the list of groups still shows an outage. */
static void check_changing_group(const struct scan *scan, const struct regfast_group *group)
{
    if (group->in_ring_count == 0 || group->panic) {
        report(scan, group->name,
               (struct cli_finding){.severity = CLI_CRITICAL,
                                    .check = group->panic ? CLI_CHECK_PANIC : CLI_CHECK_GROUP_DOWN,
                                    .problem = CLI_TEXT("is %s, and its members keep changing",
                                                        group->panic ? "in panic mode" : "down"),
                                    .advice = "The history tells which members change, and why.",
                                    .command = CLI_TEXT("regfast history %s%s",
                                                        dashes_for(group->name, ""),
                                                        CLI_WORD(group->name))});
    }
}

/* Only a notice, because Kubernetes also gives zones to groups whose clients do not use them. */
static void check_zones(const struct scan *scan, const char *group,
                        const struct regfast_member_list *list)
{
    json_auto_t *weights = json_object(); /* by zone */
    double total = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct regfast_member *member = list->members[i];
        if (member->in_ring) {
            const char *zone = rf_cli_zone(member);
            (void)json_object_set_new(weights, zone,
                                      json_integer(rf_cli_number(weights, zone) + member->weight));
            total += member->weight;
        }
    }
    const char *zone;
    json_t *weight;
    json_object_foreach(weights, zone, weight)
    {
        const double load = total / (double)json_object_size(weights) / json_number_value(weight);
        if (100 * load > ZONE_LOAD_PERCENT_MAX) {
            report(scan, group,
                   (struct cli_finding){
                       .severity = CLI_NOTICE,
                       .check = CLI_CHECK_ZONES,
                       .member = zone,
                       .problem = CLI_TEXT(
                           "has a zone that is too small: if all zones get the same traffic, the "
                           "members %s get %.1f times the mean load",
                           zone[0] != '\0' ? CLI_TEXT("in '%s'", zone) : "without a zone", load),
                       .advice = "This matters if lookups use zone or across=zones. Give every "
                                 "member a zone, and every zone about the same total weight."});
        }
    }
}

static void check_each_group(struct scan *scan)
{
    size_t counts[2] = {}; /* of the groups without and with members out of the ring */
    for (size_t i = 0; i < scan->source->groups->count; i++) {
        const struct regfast_group *group = scan->source->groups->groups[i];
        if (strcmp(group->name, CLI_REGISTRY_GROUP) == 0) {
            continue;
        }
        if (counts[group->panic || group->in_ring_count < group->members_count]++ >= GROUPS_MAX) {
            scan->skipped_count++;
            continue;
        }
        const size_t changing_count = scan->changing_count;
        struct regfast_member_list *list =
            scan->earlier == nullptr || was_reported(scan->earlier, group->name)
                ? fetch(scan, scan->source, group->name)
                : nullptr;
        if (list != nullptr) {
            check_members(scan, group->name, list);
            check_handover(scan, group->name, list);
            check_loopback(scan, group->name, list);
            check_host_timeouts(scan, group->name, list);
            rf_cli_check_names(group->name, list, scan->findings);
            check_shares(scan, group->name, list);
            rf_cli_check_load(group->name, list, scan->findings);
            check_zones(scan, group->name, list);
            check_token(scan, group->name, list);
            if (scan->cluster->options->connect) {
                rf_cli_targets_add(&scan->targets, group->name, list, scan->earlier);
            }
        } else if (scan->changing_count > changing_count) {
            check_changing_group(scan, group);
        }
        regfast_member_list_free(list);
    }
}

/* A registry that has restarted since does not know of a lost group, so all are asked. */
static void check_lost_groups(const struct scan *scan)
{
    for (size_t i = 0; i < scan->cluster->count; i++) {
        const struct cli_registry *registry = &scan->cluster->registries[i];
        const char *group = rf_cli_info_text(registry, "first_lost_group");
        const uint64_t count = rf_cli_info_number(registry, "lost_groups");
        if (group != nullptr && is_current(registry)) {
            report(
                scan, group,
                (struct cli_finding){
                    .severity = CLI_CRITICAL,
                    .check = CLI_CHECK_GROUP_DOWN,
                    .problem = CLI_TEXT(
                        "is down: it has lost all its members, and no planned stop is known%s",
                        count > 1 ? CLI_TEXT(". So have %" PRIu64 " other groups", count - 1) : ""),
                    .advice = "The history tells which members they were. Start them again, or "
                              "find out why they cannot register, such as a revoked token. If the "
                              "group is retired, this ends within an hour.",
                    .command =
                        CLI_TEXT("regfast history %s%s", dashes_for(group, ""), CLI_WORD(group))});
        }
    }
}

static void check_coverage(const struct scan *scan)
{
    /* With another version, the count may just be that of another moment. */
    if (rf_cli_info_number(scan->source, "version") == scan->source->groups->version &&
        rf_cli_info_number(scan->source, "groups") > scan->source->groups->count) {
        rf_cli_findings_add(
            scan->findings,
            (struct cli_finding){.severity = CLI_WARNING,
                                 .check = CLI_CHECK_GRANTS,
                                 .subject = "read",
                                 .problem = CLI_TEXT("The token lacks the grant read for %" PRIu64
                                                     " of the groups, so they were not checked.",
                                                     rf_cli_info_number(scan->source, "groups") -
                                                         scan->source->groups->count),
                                 .advice = "Use a token that may read all groups.",
                                 .command =
                                     "regfast secure token cluster operator 'read:*' monitor"});
    }
    const char *failure = scan->silent != nullptr ? scan->error
                          : scan->changing_count > 0
                              ? "a member list kept changing while it was read"
                              : nullptr;
    if (failure != nullptr || scan->skipped_count > 0) {
        rf_cli_findings_add(
            scan->findings,
            (struct cli_finding){.severity = failure != nullptr ? CLI_WARNING : CLI_NOTICE,
                                 .check = CLI_CHECK_COVERAGE,
                                 .subject = "",
                                 .problem =
                                     failure != nullptr
                                         ? CLI_TEXT("Not all groups were checked: %s.", failure)
                                         : CLI_TEXT("The members of %zu groups were not checked, "
                                                    "because there are so many.",
                                                    scan->skipped_count),
                                 .advice = "This lists the state of all groups.",
                                 .command = "regfast groups -all"});
    }
}

bool rf_cli_check_groups(const struct cli_cluster *cluster, const struct cli_findings *earlier,
                         struct cli_findings *findings)
{
    struct scan scan = {
        .cluster = cluster, .source = cluster->reference, .earlier = earlier, .findings = findings};
    if (scan.source == nullptr) {
        return false;
    }
    for (size_t i = 0; i < cluster->count && !is_current(scan.source); i++) {
        scan.source = is_current(&cluster->registries[i]) ? &cluster->registries[i] : scan.source;
    }
    if (!rf_cli_findings_have(findings, CLI_CHECK_PLACEMENT, nullptr)) { /* it explains them all */
        rf_cli_cluster_each_difference(cluster, compare_group, &scan);
    }
    check_each_group(&scan);
    if (scan.silent == nullptr) {
        rf_cli_check_pins(cluster, scan.source, findings);
    }
    check_lost_groups(&scan);
    check_coverage(&scan);
    const bool has_tried_all =
        rf_cli_check_addresses(&scan.targets, cluster->options->timeout_ms, findings);
    return has_tried_all && scan.silent == nullptr && scan.changing_count == 0;
}
