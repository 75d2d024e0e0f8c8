/* SPDX-License-Identifier: MIT */
#include "tools/registry/reconcile/reconciler.h"

#include <errno.h>
#include <string.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"

RF_COUNTERS_INFO(rf_reconciler_counters_info, RF_RECONCILER_COUNTERS);

/* In v1 and crc32 a smaller weight was probably meant as a factor. */
enum { POINTS_LIKELY_MIN = 10 };

static bool may_log(struct rf_reconciler *reconciler)
{
    uint64_t minute = rf_clock_ns() / (60 * RF_S);
    if (minute != reconciler->minute) {
        reconciler->minute = minute;
        reconciler->lines_count = 0;
    }
    return reconciler->lines_count < RF_RECONCILER_LINES_MAX;
}

/* Returns true if this reason was not yet logged for this id, and the rate limit allows a line. */
static bool should_log(struct rf_reconciler *reconciler, const char *id, const char *reason)
{
    uint64_t hash = XXH3_64bits_withSeed(reason, strlen(reason), XXH3_64bits(id, strlen(id)));
    uint64_t *logged = &reconciler->logged[hash % RF_RECONCILER_LOGGED_COUNT];
    if (*logged == hash || !may_log(reconciler)) {
        return false;
    }
    *logged = hash;
    reconciler->lines_count++;
    return true;
}

static void remove_member(struct rf_reconciler *reconciler, uint8_t source, const char *id)
{
    if (rf_member_table_source(reconciler->table, id) == source) {
        (void)rf_member_table_remove(reconciler->table, id);
    }
}

static void refuse(struct rf_reconciler *reconciler, uint8_t source, const char *id,
                   const struct rf_error *err)
{
    rf_counter_add(&reconciler->counters.members_refused, 1);
    reconciler->sources[source].has_omissions |= err->code == RF_ELIMIT;
    remove_member(reconciler, source, id);
    if (should_log(reconciler, id, err->text)) {
        char quoted[RF_QUOTE_SIZE];
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_refused id=%s refused_count=%llu reason=\"%s\" text=\"the member is left "
               "out of the catalog until this is fixed\"",
               rf_text_quote(id, quoted),
               (unsigned long long)rf_counter_get(&reconciler->counters.members_refused),
               err->text);
    }
}

static void log_capped(struct rf_reconciler *reconciler, const char *id, const char *replicas)
{
    rf_counter_add(&reconciler->counters.members_capped, 1);
    if (should_log(reconciler, id, replicas)) {
        char id_quoted[RF_QUOTE_SIZE];
        char replicas_quoted[RF_QUOTE_SIZE];
        rf_log(
            &reconciler->log, RF_LOG_WARN,
            "member_capped id=%s replicas=%s used=%d text=\"the tag replicas exceeds the maximum\"",
            rf_text_quote(id, id_quoted), rf_text_quote(replicas, replicas_quoted),
            RF_REPLICAS_MAX);
    }
}

static void track_go_registry(struct rf_reconciler *reconciler, const char *id, bool is_go)
{
    const uint64_t hash = XXH3_64bits(id, strlen(id));
    uint64_t *slot = &reconciler->go_registries[hash % RF_RECONCILER_GO_COUNT];
    if (is_go || *slot == hash) {
        *slot = is_go ? hash : 0;
    }
}

/* Returns the id of a Go registry that is in the ring, or NULL. */
static const char *find_go_registry(const struct rf_reconciler *reconciler,
                                    const struct rf_catalog *catalog)
{
    const struct rf_group *group =
        rf_catalog_group(catalog, RF_REGISTRY_GROUP, strlen(RF_REGISTRY_GROUP));
    for (size_t i = 0; group != NULL && i < group->members_count; i++) {
        const struct rf_member *member = &group->members[i];
        const uint64_t hash = XXH3_64bits(member->id, strlen(member->id));
        if (rf_member_is_in_ring(member) &&
            reconciler->go_registries[hash % RF_RECONCILER_GO_COUNT] == hash) {
            return member->id;
        }
    }
    return NULL;
}

/* Warns about a registry whose default placement differs from ours. */
static void log_default_placement(struct rf_reconciler *reconciler,
                                  const struct rf_member *registry, const char *announced)
{
    const bool is_go = announced == NULL && registry->replicas == RF_REPLICAS_GO;
    const char *theirs = is_go ? rf_placement_name(RF_PLACEMENT_CRC32) : announced;
    const char *ours = RF_PLACEMENT_SPEC_TEXT(reconciler->default_spec);
    track_go_registry(reconciler, registry->id, is_go);
    if (theirs != NULL && strcmp(theirs, ours) != 0 &&
        should_log(reconciler, registry->id, theirs)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "placement_differs id=%s theirs=%s ours=%s text=\"clients get different owners for "
               "the same key: %s\"",
               RF_QUOTED(registry->id), RF_QUOTED(theirs), ours,
               is_go ? "in a cluster with a Go registry, start this registry with -placement crc32"
                     : "start all registries with the same -placement");
    }
}

/* Sets the health. Panic mode is updated later, once per commit. */
static void apply_check(struct rf_reconciler *reconciler, bool is_unhealthy,
                        struct rf_member *member)
{
    struct rf_member before;
    member->is_unhealthy = is_unhealthy;
    const bool was_unhealthy =
        rf_member_table_find(reconciler->table, member->id, &before) && before.is_unhealthy;
    if (!rf_member_state_is_active(member->state)) {
        return;
    }
    member->in_panic = member->is_unhealthy && was_unhealthy && before.in_panic;
    if (member->is_unhealthy != was_unhealthy && may_log(reconciler)) {
        reconciler->lines_count++;
        rf_log(&reconciler->log, RF_LOG_INFO, "member_%s id=%s group=%s",
               rf_member_health_name(member->is_unhealthy), RF_QUOTED(member->id),
               RF_QUOTED(member->group));
    }
}

/* Exempt from may_log, since the members' own lines may have just exhausted the limit. */
static void log_panic(void *context, const char *group, bool is_panic)
{
    const struct rf_reconciler *reconciler = context;
    if (is_panic) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "group_panic group=%s text=\"all members are unhealthy, so all stay in the ring: "
               "inspect the health check and the dependencies of the service\"",
               RF_QUOTED(group));
    } else {
        rf_log(&reconciler->log, RF_LOG_INFO, "group_panic_ended group=%s", RF_QUOTED(group));
    }
}

static void log_ignored(struct rf_reconciler *reconciler, const char *id,
                        const struct rf_error *err)
{
    if (should_log(reconciler, id, err->text)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "tag_ignored id=%s reason=\"%s\" text=\"the invalid tag is ignored\"", RF_QUOTED(id),
               err->text);
    }
}

/* Warns of a weight that gives no more points than the next smaller one. */
static void log_excess_weight(struct rf_reconciler *reconciler, const struct rf_member *member,
                              struct rf_placement_spec spec)
{
    if (member->weight < 2 || rf_placement_counts_by_group(spec.placement)) {
        return;
    }
    const struct rf_weighted_member pair[] = {{.weight = member->weight},
                                              {.weight = member->weight - 1}};
    uint32_t points[2];
    if (rf_placement_spec_count_points(spec, pair, 2, points, NULL) == 0 &&
        points[0] == points[1] && should_log(reconciler, member->id, "heavy")) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_capped id=%s weight=%u points=%u text=\"this is the maximum number of "
               "points in placement %s: use smaller weights\"",
               RF_QUOTED(member->id), member->weight, points[0], rf_placement_name(spec.placement));
    }
}

/* An invalid value is ignored, not refused: older services may use these tag names for other
 * purposes. */
static void read_placement_tags(struct rf_reconciler *reconciler,
                                const struct rf_source_member *reported, struct rf_member *member)
{
    struct rf_error err;
    struct rf_placement_spec spec = reconciler->default_spec;
    member->placement = reported->placement;
    if (member->placement != NULL && rf_placement_spec_parse(member->placement, &spec, &err) < 0) {
        member->placement = NULL;
        log_ignored(reconciler, member->id, &err);
    }
    member->hash_key = reported->hash_key;
    if (member->hash_key != NULL && rf_member_check(member, &err) < 0) {
        member->hash_key = NULL;
        log_ignored(reconciler, member->id, &err);
    }
    const char *weight = reported->weight;
    if (weight != NULL && member->replicas > 0 &&
        (!rf_member_parse_weight(weight, &member->weight) || member->weight == 0)) {
        (void)rf_error_set(&err, -EINVAL, "weight %s: allowed 1..%d; replicas=0 drains",
                           RF_QUOTED(weight), RF_REPLICAS_MAX);
        log_ignored(reconciler, member->id, &err);
    }
    log_excess_weight(reconciler, member, spec);
}

/* Returns false if a source with a lower index has this id. Records the loser's omission. */
static bool takes_precedence(struct rf_reconciler *reconciler, uint8_t source, const char *id)
{
    const int other = rf_member_table_source(reconciler->table, id);
    if (other < 0 || other == source) {
        return true;
    }
    reconciler->sources[source < other ? other : source].has_omissions = true;
    return source < other;
}

/* Returns false if an allocation failed. */
static bool put(struct rf_reconciler *reconciler, uint8_t source,
                const struct rf_source_member *reported)
{
    struct rf_error err = {0};
    struct rf_member member;
    bool capped = false;
    int ret = rf_member_from_tags(reported->id, reported->group, reported->addr, reported->replicas,
                                  reported->state, &member, &capped, &err);
    if (ret == -ENOENT) {
        remove_member(reconciler, source, reported->id); /* it may have had a group before */
        return true;
    }
    if (ret == 0 && !takes_precedence(reconciler, source, member.id)) {
        return true;
    }
    struct rf_member before;
    const bool has_failed = ret == 0 && member.state == RF_MEMBER_FAILED &&
                            rf_member_table_find(reconciler->table, member.id, &before) &&
                            before.state != RF_MEMBER_FAILED;
    if (ret == 0) {
        read_placement_tags(reconciler, reported, &member);
        apply_check(reconciler, reported->is_unhealthy, &member);
        ret = rf_member_table_put_from(reconciler->table, source, &member, &err);
    }
    if (ret == -ENOMEM) {
        return false;
    }
    if (ret < 0) {
        refuse(reconciler, source, reported->id, &err);
        return true;
    }
    if (capped) {
        log_capped(reconciler, reported->id, reported->replicas);
    }
    if (rf_member_is_in_ring(&member) && strcmp(member.group, RF_REGISTRY_GROUP) == 0) {
        log_default_placement(reconciler, &member, reported->default_placement);
    }
    if (has_failed) {
        rf_counter_add(&reconciler->counters.member_failures, 1);
    }
    return true;
}

void rf_reconciler_update_panic(struct rf_reconciler *reconciler)
{
    rf_member_table_update_panic(reconciler->table, log_panic, reconciler);
}

/* Returns false if an allocation failed. */
static bool put_all(struct rf_reconciler *reconciler, uint8_t source,
                    const struct rf_source_event *event)
{
    bool complete = true;
    for (size_t i = 0; i < event->count; i++) {
        complete = put(reconciler, source, &event->members[i]) && complete;
    }
    return complete;
}

static bool apply_snapshot(struct rf_reconciler *reconciler, uint8_t source,
                           const struct rf_source_event *event)
{
    struct rf_reconciler_source *state = &reconciler->sources[source];
    *state = (struct rf_reconciler_source){0};
    rf_member_table_mark(reconciler->table);
    bool complete = put_all(reconciler, source, event);
    /* After a failed allocation, unlisted members stay until the next snapshot. */
    if (complete) {
        (void)rf_member_table_sweep_from(reconciler->table, source);
    }
    if (state->has_omissions) { /* they may fit now that others are gone */
        state->has_omissions = false;
        complete = put_all(reconciler, source, event) && complete;
    }
    return complete;
}

bool rf_reconciler_apply(struct rf_reconciler *reconciler, uint8_t source,
                         const struct rf_source_event *event)
{
    RF_ASSERT(source < RF_RECONCILER_SOURCES_MAX);
    for (size_t i = 0; i < RF_RECONCILER_SOURCES_MAX; i++) {
        reconciler->sources[i].wants_snapshot |= reconciler->sources[i].has_omissions;
    }
    switch (event->kind) {
    case RF_SOURCE_UPSERT:
        return put_all(reconciler, source, event);
    case RF_SOURCE_SNAPSHOT:
        return apply_snapshot(reconciler, source, event);
    case RF_SOURCE_REMOVE:
        for (size_t i = 0; i < event->count; i++) {
            remove_member(reconciler, source, event->members[i].id);
        }
        break;
    }
    return true;
}

/* `before` is NULL for a new group. Exempt from may_log, since these lines are never repeated. */
static void log_placement_change(const struct rf_reconciler *reconciler,
                                 const struct rf_group *before, const struct rf_group *group)
{
    if (group->spec_conflicts_count > 0 && (before == NULL || before->spec_conflicts_count == 0)) {
        rf_log(
            &reconciler->log, RF_LOG_WARN,
            "placement_disputed group=%s used=%s spec_conflicts_count=%zu text=\"its members "
            "request different placements, and the majority wins: give all the same -placement\"",
            RF_QUOTED(group->name), group->spec_text, group->spec_conflicts_count);
    }
    if (before != NULL && before->ring != NULL &&
        rf_placement_spec_compare(before->spec, group->spec) != 0) {
        rf_log(&reconciler->log, RF_LOG_INFO,
               "placement_changed group=%s from=%s to=%s text=\"its keys get new owners\"",
               RF_QUOTED(group->name), before->spec_text, group->spec_text);
    }
}

/* Groups that use this registry's default are covered by log_default_placement. */
static void log_go_mismatch(struct rf_reconciler *reconciler, const struct rf_group *group,
                            const char *go_id)
{
    if (group->ring != NULL && group->spec.placement != RF_PLACEMENT_CRC32 &&
        rf_placement_spec_compare(group->spec, reconciler->default_spec) != 0 &&
        should_log(reconciler, group->name, group->spec_text)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "placement_differs id=%s group=%s theirs='crc32' ours=%s text=\"clients get "
               "different owners for the same key: a Go registry ignores the tag placement, so do "
               "not query it for this group\"",
               RF_QUOTED(go_id), RF_QUOTED(group->name), group->spec_text);
    }
}

/* Reports only the first such member, since the mistake usually affects the entire group. */
static void log_low_weight(struct rf_reconciler *reconciler, const struct rf_group *group)
{
    const bool is_by_id = rf_placement_is_by_id(group->spec.placement);
    for (size_t i = 0; group->in_ring_count > 1 && i < group->members_count; i++) {
        const struct rf_member *member = &group->members[i];
        const bool is_light = is_by_id ? member->weight < POINTS_LIKELY_MIN : group->shares[i] == 0;
        if (!is_light || !rf_member_is_in_ring(member)) {
            continue;
        }
        if (should_log(reconciler, member->id, is_by_id ? "few points" : "no keys")) {
            rf_log(&reconciler->log, RF_LOG_WARN,
                   "member_light id=%s group=%s placement=%s weight=%u text=\"%s\"",
                   RF_QUOTED(member->id), RF_QUOTED(group->name), group->spec_text, member->weight,
                   is_by_id ? "this weight is a number of points, too few for a fair share: the "
                              "default is 1000, and 2000 gets twice the keys"
                            : "it has no keys: give it a hash key or address that no other member "
                              "has, and a weight nearer to theirs");
        }
        return;
    }
}

void rf_reconciler_log_placements(struct rf_reconciler *reconciler, const struct rf_catalog *before,
                                  const struct rf_catalog *after)
{
    const char *go_id = find_go_registry(reconciler, after);
    const bool is_go_new = go_id != NULL && find_go_registry(reconciler, before) == NULL;
    for (size_t i = 0; i < after->groups_count; i++) {
        const struct rf_group *group = after->groups[i];
        const bool is_changed = group->version > before->version;
        if (is_changed) {
            log_placement_change(reconciler,
                                 rf_catalog_group(before, group->name, group->name_size), group);
            log_low_weight(reconciler, group);
        }
        if (go_id != NULL && (is_changed || is_go_new)) {
            log_go_mismatch(reconciler, group, go_id);
        }
    }
}
