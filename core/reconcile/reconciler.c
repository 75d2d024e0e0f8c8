/* SPDX-License-Identifier: MIT
 *
 * reconciler.c - validates the members that sources report, and stores them in the member table.
 *
 * Each group has one owner, and the members of other sources are "displaced", that is, left
 * out (claims.h). A source takes a group over while it reports members that outrank the owner's. If
 * its displaced members come to do so, the reconciler asks it for a "snapshot" (source.h).
 */
#include "core/reconcile/reconciler.h"

#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <xxhash.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/text.h"
#include "core/value/record.h"

RF_COUNTERS_INFO(rf_reconciler_counters_info, RF_RECONCILER_COUNTERS);

bool rf_reconciler_should_log(struct rf_reconciler *reconciler, const char *id, const char *reason)
{
    uint64_t hash = XXH3_64bits_withSeed(reason, strlen(reason), XXH3_64bits(id, strlen(id)));
    uint64_t *logged = &reconciler->logged[hash % RF_RECONCILER_LOGGED_COUNT];
    if (*logged == hash ||
        !rf_log_admit(&reconciler->log_limit, rf_clock_ns(), RF_RECONCILER_LINES_MAX, 60)) {
        return false;
    }
    *logged = hash;
    return true;
}

static void log_refused(struct rf_reconciler *reconciler, const char *id,
                        const struct rf_error *err)
{
    rf_counter_add(&reconciler->counters.members_refused, 1);
    if (rf_reconciler_should_log(reconciler, id, err->text)) {
        char quoted[RF_QUOTE_SIZE];
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_refused id=%s refused_count=%llu reason=\"%s\" text=\"the member is left "
               "out of the catalog until this is fixed\"",
               rf_text_quote(id, quoted),
               (unsigned long long)rf_counter_get(&reconciler->counters.members_refused),
               err->text);
    }
}

static void log_capped(struct rf_reconciler *reconciler, const char *id, uint32_t weight)
{
    rf_counter_add(&reconciler->counters.members_capped, 1);
    if (rf_reconciler_should_log(reconciler, id, "capped")) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_capped id=%s weight=%u used=%d text=\"the weight exceeds the maximum\"",
               RF_QUOTED(id), weight, RF_REPLICAS_MAX);
    }
}

/* Warns about a registry whose default placement differs from ours. */
static void log_default_placement(struct rf_reconciler *reconciler,
                                  const struct rf_member *registry, const char *announced)
{
    const bool is_go = registry->is_go_registry;
    const char *theirs = is_go ? rf_placement_name(RF_PLACEMENT_CRC32) : announced;
    const char *ours = RF_PLACEMENT_SPEC_TEXT(reconciler->default_spec);
    if (theirs != nullptr && strcmp(theirs, ours) != 0 &&
        rf_reconciler_should_log(reconciler, registry->id, theirs)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "placement_differs id=%s theirs=%s ours=%s text=\"clients get different owners for "
               "the same key: %s\"",
               RF_QUOTED(registry->id), RF_QUOTED(theirs), ours,
               is_go ? "in a cluster with a Go registry, start this registry with -placement crc32"
                     : "start all registries with the same -placement");
    }
}

/* Logs that a group enters or leaves panic mode, in which unhealthy members stay in the ring. The
 * line bypasses the rate limit, because warnings about the group's failing members may have just
 * exhausted that limit. */
static void log_panic(void *context, const char *group, bool is_panic)
{
    const struct rf_reconciler *reconciler = context;
    if (is_panic) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "group_panic group=%s text=\"too few members are healthy, so unhealthy ones stay in "
               "the ring: "
               "inspect the health check and the dependencies of the service\"",
               RF_QUOTED(group));
    } else {
        rf_log(&reconciler->log, RF_LOG_INFO, "group_panic_ended group=%s", RF_QUOTED(group));
    }
}

static void log_ignored(struct rf_reconciler *reconciler, const char *id,
                        const struct rf_error *err)
{
    if (rf_reconciler_should_log(reconciler, id, err->text)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "tag_ignored id=%s reason=\"%s\" text=\"the invalid tag is ignored\"", RF_QUOTED(id),
               err->text);
    }
}

/* Warns if the member has reached the maximum number of ring points of its placement. That is the
 * case if `weight - 1` gives as many points as `weight`. */
static void log_excess_weight(struct rf_reconciler *reconciler, const struct rf_member *member,
                              struct rf_placement_spec spec)
{
    if (!member->has_weight || member->weight < 2 || rf_placement_counts_by_group(spec.placement)) {
        return;
    }
    const struct rf_weighted_member pair[] = {{.weight = member->weight},
                                              {.weight = member->weight - 1}};
    uint32_t points[2];
    if (rf_placement_spec_count_points(spec, pair, 2, points, nullptr) == 0 &&
        points[0] == points[1] && rf_reconciler_should_log(reconciler, member->id, "heavy")) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_capped id=%s weight=%u points=%u text=\"this is the maximum number of "
               "points in placement %s: use smaller weights\"",
               RF_QUOTED(member->id), member->weight, points[0], rf_placement_name(spec.placement));
    }
}

void rf_reconciler_log_ignored_replicas(struct rf_reconciler *reconciler,
                                        const struct rf_member *member)
{
    const uint32_t replicas = member->replicas_tag;
    if (member->has_weight || replicas == 0 || replicas == RF_REPLICAS_DEFAULT ||
        replicas == RF_REPLICAS_GO) {
        return;
    }
    if (rf_member_table_sums(reconciler->table, member->group).placement == RF_PLACEMENT_V2 &&
        rf_reconciler_should_log(reconciler, member->id, "replicas")) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "replicas_ignored id=%s group=%s replicas=%u text=\"in placement v2, this tag "
               "counts only beside the tag weight: set both to the same value\"",
               RF_QUOTED(member->id), RF_QUOTED(member->group), replicas);
    }
}

/* A reported member, after convert() has validated it and prepared it for the member table. */
struct candidate {
    const struct rf_member *reported;
    struct rf_member member; /* without its `output`, which store() adds */
    uint32_t capped_weight;  /* the reported weight if it exceeds the maximum; otherwise 0 */
    const char *default_placement;
    struct rf_placement_spec spec; /* the placement that the member requests */
    struct rf_error ignored[3];    /* why tags were ignored */
    size_t ignored_count;
};

/* Reads the gossip tags that affect placement. If a tag has an invalid value, the tag is ignored
 * but the member is accepted, because older services may use the same tag names for other
 * purposes. */
static void read_placement_tags(const struct rf_member *reported, const struct rf_tag_notes *notes,
                                struct candidate *candidate)
{
    struct rf_member *member = &candidate->member;
    struct rf_error *err = candidate->ignored;
    if (reported->placement != nullptr &&
        rf_placement_spec_parse(reported->placement, &candidate->spec, err) < 0) {
        err++;
    } else {
        member->placement = reported->placement;
    }
    member->hash_key = reported->hash_key;
    if (member->hash_key != nullptr && rf_member_check(member, err) < 0) {
        member->hash_key = nullptr;
        err++;
    }
    if (notes->invalid_weight != nullptr) {
        (void)rf_error_set(err++, -EINVAL, "weight %s: allowed 1..%d; replicas=0 drains",
                           RF_QUOTED(notes->invalid_weight), RF_REPLICAS_MAX);
    }
    candidate->ignored_count = (size_t)(err - candidate->ignored);
}

static void cap_weight(struct candidate *candidate, uint32_t *weight)
{
    if (*weight > RF_REPLICAS_MAX) {
        candidate->capped_weight = *weight;
        *weight = RF_REPLICAS_MAX;
    }
}

/* Returns the reported output of a failed check or an ended lease, sanitized in `buffer`, or NULL.
 */
static const char *clean_output(const struct rf_member *reported,
                                char buffer[RF_OUTPUT_SIZE_MAX + 1])
{
    const bool has_failed =
        reported->reason == RF_REASON_EXPIRED || reported->reason == RF_REASON_CRASHED;
    if ((!reported->is_unhealthy && !has_failed) || reported->output == nullptr ||
        reported->output[0] == '\0') {
        return nullptr;
    }
    const size_t size = strnlen(reported->output, RF_OUTPUT_SIZE_MAX);
    memcpy(buffer, reported->output, size);
    buffer[size] = '\0';
    rf_text_clean(buffer);
    return buffer;
}

static enum rf_member_reason reason_of(const struct rf_member *member, bool is_replacement,
                                       bool was_unhealthy)
{
    if (member->state == RF_MEMBER_FAILED) {
        return RF_REASON_CRASHED;
    }
    if (member->state == RF_MEMBER_LEFT || member->state == RF_MEMBER_LEAVING) {
        return RF_REASON_STOPPED;
    }
    if (member->is_unhealthy) {
        return RF_REASON_CHECK_FAILED;
    }
    if (member->state == RF_MEMBER_DRAINING) {
        return RF_REASON_DRAINING;
    }
    if (is_replacement) {
        return RF_REASON_REPLACED;
    }
    return was_unhealthy ? RF_REASON_RECOVERED : RF_REASON_REGISTERED;
}

/* Sets `reason` and `since_ms` of a member whose source does not report them. `before` is the
 * member's previous version, or NULL. */
static void derive_reason(const struct rf_member *before, struct rf_member *member)
{
    const bool is_replacement = before != nullptr && (member->reason == RF_REASON_REPLACED ||
                                                      before->source != member->source ||
                                                      strcmp(before->addr, member->addr) != 0);
    const bool is_stated = member->state == RF_MEMBER_DRAINING && rf_reason_is_exit(member->reason);
    if (before != nullptr && !is_replacement && before->state == member->state &&
        before->is_unhealthy == member->is_unhealthy &&
        (!is_stated || before->reason == member->reason)) {
        member->reason = before->reason;
        member->since_ms = before->since_ms;
        return;
    }
    if (!is_stated) {
        member->reason = reason_of(member, is_replacement,
                                   before != nullptr && before->is_unhealthy &&
                                       rf_member_state_is_running(before->state));
    }
    member->since_ms = rf_clock_wall_ns() / RF_MS;
}

/* Validates `reported`, and converts it for the member table. `notes` describes the member's gossip
 * tags, and may be NULL. Returns -ENOENT if the member has no group, and -EINVAL if the member is
 * invalid. */
static int convert(struct rf_reconciler *reconciler, const struct rf_member *reported,
                   const struct rf_tag_notes *notes, struct candidate *ret_candidate,
                   struct rf_error *err)
{
    static const struct rf_tag_notes no_notes;
    notes = notes != nullptr ? notes : &no_notes;
    if (reported->group == nullptr) {
        return -ENOENT;
    }
    struct rf_member *member = &ret_candidate->member;
    *member = *reported;
    ret_candidate->reported = reported;
    /* Clear these fields, so that an invalid value in one of them does not make rf_member_check
     * refuse the whole member. read_placement_tags and store fill them in afterwards. */
    member->placement = member->hash_key = member->output = nullptr;
    ret_candidate->default_placement = notes->default_placement;
    ret_candidate->capped_weight = 0;
    cap_weight(ret_candidate, &member->weight);
    cap_weight(ret_candidate, &member->replicas_tag);
    if (member->weight == 0 && rf_member_state_is_active(member->state)) {
        member->state = RF_MEMBER_DRAINING;
    }
    if (rf_member_check(member, err) < 0) {
        return -EINVAL;
    }
    if (notes->invalid_replicas != nullptr) {
        return rf_error_set(err, -EINVAL, "member %s: replicas %s: expected a number from 0 to %d",
                            RF_QUOTED(member->id), RF_QUOTED(notes->invalid_replicas),
                            RF_REPLICAS_MAX);
    }
    ret_candidate->spec = reconciler->default_spec;
    read_placement_tags(reported, notes, ret_candidate);
    const struct rf_member *before =
        rf_member_table_find(reconciler->table, member->group, member->id);
    member->failure = member->is_unhealthy ? member->failure : RF_FAILURE_ERROR;
    /* rf_reconciler_prepare_commit recomputes this before the member table is committed. */
    member->in_panic = member->is_unhealthy && rf_member_state_is_active(member->state) &&
                       before != nullptr && before->in_panic;
    if (member->since_ms == 0) {
        derive_reason(before, member);
    }
    return 0;
}

int rf_reconciler_admit(struct rf_reconciler *reconciler, const struct rf_member *reported,
                        struct rf_error *err)
{
    struct candidate candidate;
    int code = convert(reconciler, reported, nullptr, &candidate, err);
    if (code < 0) {
        return code == -ENOENT ? 0 : code;
    }
    code = rf_claims_admit(&reconciler->claims, reported->group, reported->source, err);
    if (code < 0) {
        return code;
    }
    code = rf_member_table_check_put(reconciler->table, &candidate.member, err);
    return code < 0 ? code : rf_member_table_check_vote(reconciler->table, &candidate.member, err);
}

/* Puts a member into the table, and logs any warnings. Errors: see rf_member_table_put. */
static int store(struct rf_reconciler *reconciler, uint8_t source,
                 const struct candidate *candidate, struct rf_error *err)
{
    const struct rf_member *member = &candidate->member;
    for (size_t i = 0; i < candidate->ignored_count; i++) {
        log_ignored(reconciler, member->id, &candidate->ignored[i]);
    }
    log_excess_weight(reconciler, member, candidate->spec);
    char output[RF_OUTPUT_SIZE_MAX + 1];
    struct rf_member wanted = *member;
    wanted.output = clean_output(candidate->reported, output);
    const struct rf_member *record = rf_record_derive(candidate->reported, &wanted);
    if (record == nullptr) {
        return rf_error_set(err, -ENOMEM, "out of memory for a member");
    }
    const int code = rf_member_table_put_record(reconciler->table, source, record, err);
    rf_record_release(record);
    if (code < 0) {
        return code;
    }
    rf_reconciler_log_ignored_replicas(reconciler, member);
    if (candidate->capped_weight != 0) {
        log_capped(reconciler, member->id, candidate->capped_weight);
    }
    if (rf_member_is_in_ring(member) && strcmp(member->group, RF_REGISTRY_GROUP) == 0) {
        log_default_placement(reconciler, member, candidate->default_placement);
    }
    return 0;
}

/* ---- precedence between sources ---- */

constexpr int RANK_NONE = 2 * RF_MEMBER_SOURCES_COUNT;

/* If several sources report the same group and id, the member with the lowest rank is stored. */
static int rank_of(int source, enum rf_member_state state)
{
    return source + (rf_member_state_is_running(state) ? 0 : RF_MEMBER_SOURCES_COUNT);
}

static bool can_find(const struct rf_reconciler_source *state)
{
    return state->source != nullptr && state->source->find != nullptr;
}

static bool is_import(const struct rf_reconciler_source *state)
{
    return state->source != nullptr && state->source->external == RF_MEMBER_ETCD_IMPORT;
}

/* Looks in the sources other than `source` for a member with this group and id whose rank is lower
 * (better) than `rank`. Stores the best one in the table, in place of the member from `source`.
 * Returns whether a member was stored. Does nothing if an external source owns the group. */
static bool hand_over(struct rf_reconciler *reconciler, uint8_t source, int rank, const char *group,
                      const char *id)
{
    if (rf_claims_owner(&reconciler->claims, group) != RF_CLAIM_NONE) {
        return false;
    }
    bool is_replaced = false;
    for (uint8_t other = 0; other < (uint8_t)RF_MEMBER_SOURCES_COUNT; other++) {
        struct rf_reconciler_source *state = &reconciler->sources[other];
        if (other == source || !can_find(state)) {
            continue;
        }
        const struct rf_member *reported = state->source->find(state->source, group, id);
        struct candidate candidate;
        if (reported == nullptr || rank_of(other, reported->state) >= rank ||
            convert(reconciler, reported, nullptr, &candidate, nullptr) < 0) {
            continue;
        }
        if (store(reconciler, other, &candidate, nullptr) < 0) {
            state->has_omissions = true;
        } else {
            rank = rank_of(other, reported->state);
            is_replaced = true;
        }
    }
    return is_replaced;
}

static void remove_member(struct rf_reconciler *reconciler, uint8_t source,
                          const struct rf_member *reported)
{
    const char *group = reported->group;
    if (group == nullptr) {
        return;
    }
    rf_claims_forget(&reconciler->claims, source, group, reported->id);
    if (rf_member_table_source(reconciler->table, group, reported->id) == source &&
        !hand_over(reconciler, source, RANK_NONE, group, reported->id)) {
        (void)rf_member_table_remove(reconciler->table, group, reported->id);
    }
}

/* Returns whether the candidate may be stored. If another source has a member with the same group
 * and id in the table, the member with the lower rank wins. The loser may be needed later, when the
 * winner is gone. If the loser's source has no `find` callback, only a snapshot can bring the loser
 * back, so this function sets that source's `has_omissions`. imports.c retains its own members. */
static bool takes_precedence(struct rf_reconciler *reconciler, uint8_t source,
                             const struct rf_member *member)
{
    const int other = rf_member_table_source(reconciler->table, member->group, member->id);
    if (other < 0 || other == source) {
        return true;
    }
    const struct rf_member *listed =
        rf_member_table_find(reconciler->table, member->group, member->id);
    const bool wins = rank_of(source, member->state) < rank_of(other, listed->state);
    struct rf_reconciler_source *loser = &reconciler->sources[wins ? other : source];
    loser->has_omissions |= !can_find(loser) && !is_import(loser);
    return wins;
}

static enum rf_member_source claim_of(const struct rf_reconciler *reconciler, uint8_t source)
{
    const struct rf_source *interface = reconciler->sources[source].source;
    return interface != nullptr ? rf_claim_of(interface->external) : RF_CLAIM_NONE;
}

static void request_snapshot(void *context, enum rf_member_source external)
{
    struct rf_reconciler *reconciler = context;
    for (uint8_t i = 0; i < (uint8_t)RF_MEMBER_SOURCES_COUNT; i++) {
        reconciler->sources[i].needs_snapshot |= claim_of(reconciler, i) == external;
    }
}

/* Records that `member` is left out because its group belongs to another source. If the member has
 * left or failed, its record is removed instead. Returns false if out of memory. */
static bool displace(struct rf_reconciler *reconciler, uint8_t source,
                     const struct rf_member *member)
{
    if (!rf_member_state_is_running(member->state)) {
        rf_claims_forget(&reconciler->claims, source, member->group, member->id);
        return true;
    }
    const enum rf_member_source owner = rf_claims_owner(&reconciler->claims, member->group);
    rf_counter_add(&reconciler->counters.members_displaced, 1);
    if (rf_reconciler_should_log(reconciler, member->id, member->group)) {
        rf_log(&reconciler->log, RF_LOG_WARN,
               "member_displaced id=%s group=%s source=%s group_source=%s text=\"these sources "
               "cannot share the group, so the member is left out: register it there, or in "
               "another group\"",
               RF_QUOTED(member->id), RF_QUOTED(member->group),
               rf_member_source_name(member->source),
               owner != RF_CLAIM_NONE ? rf_member_source_name(owner) : "gossip,lease");
    }
    return rf_claims_displace(&reconciler->claims, source, member,
                              rf_member_table_is_drained(reconciler->table, member), false);
}

/* ---- events ---- */

/* Returns false if an allocation failed. */
static bool put(struct rf_reconciler *reconciler, uint8_t source, const struct rf_member *reported,
                const struct rf_tag_notes *notes)
{
    struct rf_error err = {};
    struct candidate candidate;
    int code = convert(reconciler, reported, notes, &candidate, &err);
    if (code == 0 &&
        rf_claims_owner(&reconciler->claims, reported->group) != claim_of(reconciler, source)) {
        return displace(reconciler, source, &candidate.member);
    }
    if (code == -ENOENT ||
        (code == 0 && !takes_precedence(reconciler, source, &candidate.member))) {
        return true;
    }
    if (code == 0) {
        code = store(reconciler, source, &candidate, &err);
    }
    if (code == -ENOMEM) {
        return false;
    }
    if (code < 0) {
        log_refused(reconciler, reported->id, &err);
        remove_member(reconciler, source, reported);
    } else if (!rf_member_state_is_running(reported->state)) {
        (void)hand_over(reconciler, source, rank_of(source, reported->state), reported->group,
                        reported->id);
    }
    return true;
}

/* Returns false if an allocation failed. */
static bool put_all(struct rf_reconciler *reconciler, uint8_t source,
                    const struct rf_source_event *event)
{
    bool complete = true;
    for (size_t i = 0; i < event->count; i++) {
        const struct rf_tag_notes *notes = event->notes != nullptr ? &event->notes[i] : nullptr;
        complete = put(reconciler, source, event->members[i], notes) && complete;
    }
    return complete;
}

struct sweep {
    struct rf_reconciler *reconciler;
    uint8_t source;
};

static void on_sweep(void *context, const char *group, const char *id)
{
    const struct sweep *sweep = context;
    (void)hand_over(sweep->reconciler, sweep->source, RANK_NONE, group, id);
}

static void on_takeover(void *context, const char *group, const char *id)
{
    struct rf_reconciler *reconciler = context;
    const uint8_t source = (uint8_t)rf_member_table_source(reconciler->table, group, id);
    if (!displace(reconciler, source, rf_member_table_find(reconciler->table, group, id))) {
        reconciler->sources[source].needs_snapshot = true;
    }
}

/* Empties a group for its new owner. The present members are displaced, unless their source has
 * withdrawn them. Of the new owner's displaced members only the names were kept, so their sources
 * are asked for a snapshot. Returns false if out of memory. */
static bool change_owner(struct rf_reconciler *reconciler, const char *group,
                         enum rf_member_source owner, bool is_withdrawn)
{
    const enum rf_member_source before = rf_claims_owner(&reconciler->claims, group);
    if (!rf_claims_set_owner(&reconciler->claims, group, owner)) {
        return false;
    }
    if (before != RF_CLAIM_NONE && !is_withdrawn &&
        rf_member_table_sums(reconciler->table, group).members_count == 0) {
        request_snapshot(reconciler, before); /* to record its reservation as displaced */
    }
    for (uint8_t i = 0; i < (uint8_t)RF_MEMBER_SOURCES_COUNT; i++) {
        if (claim_of(reconciler, i) == owner) {
            reconciler->sources[i].needs_snapshot |=
                rf_claims_forget(&reconciler->claims, i, group, nullptr);
        }
    }
    rf_member_table_mark(reconciler->table);
    rf_member_table_sweep_group(reconciler->table, group, is_withdrawn ? nullptr : on_takeover,
                                reconciler);
    rf_member_table_set_origin(reconciler->table, group, (struct rf_group_origin){});
    rf_imports_touch(&reconciler->imports, group);
    return true;
}

static enum rf_standing standing_of(struct rf_reconciler *reconciler,
                                    const struct rf_member *reported,
                                    const struct rf_tag_notes *notes)
{
    struct candidate candidate;
    if (convert(reconciler, reported, notes, &candidate, nullptr) < 0) {
        return RF_STANDING_ABSENT;
    }
    return rf_standing_of(&candidate.member,
                          rf_member_table_is_drained(reconciler->table, &candidate.member));
}

static bool take_group(struct rf_reconciler *reconciler, const struct rf_member *reported,
                       const struct rf_tag_notes *notes)
{
    const char *group = reported->group;
    return rf_claims_owner(&reconciler->claims, group) == RF_CLAIM_NONE ||
           !rf_claims_outranks(&reconciler->claims, reconciler->table, group, RF_CLAIM_NONE,
                               standing_of(reconciler, reported, notes)) ||
           change_owner(reconciler, group, RF_CLAIM_NONE, false);
}

/* Takes the groups in which the event's members outrank an external source. This must precede the
 * event, because both change_owner and a snapshot mark the table. Returns false if out of memory.
 */
static bool take_groups(struct rf_reconciler *reconciler, const struct rf_source_event *event)
{
    bool complete = true;
    for (size_t i = 0; i < event->count; i++) {
        const struct rf_member *member = event->members[i];
        const struct rf_tag_notes *notes = event->notes != nullptr ? &event->notes[i] : nullptr;
        if (member->group != nullptr) {
            rf_imports_touch(&reconciler->imports, member->group);
            complete &= event->kind == RF_SOURCE_REMOVE || take_group(reconciler, member, notes);
        }
    }
    return complete;
}

/* Lets an external source take or give up the group that it reports. Returns false if out of
 * memory. */
static bool claim_group(struct rf_reconciler *reconciler, uint8_t source,
                        const struct rf_group_event *group)
{
    const enum rf_member_source external = claim_of(reconciler, source);
    const bool is_reserved = group->is_claimed && rf_tree_count(group->members) == 0;
    enum rf_standing standing = is_reserved ? RF_STANDING_HEALTHY : RF_STANDING_ABSENT;
    struct rf_tree_cursor cursor = rf_tree_select(group->members, rf_slice("", 0), 0);
    for (const struct rf_member *member;
         standing != RF_STANDING_HEALTHY && (member = rf_tree_next(&cursor)) != nullptr;) {
        const enum rf_standing own = standing_of(reconciler, member, nullptr);
        standing = MAX(standing, own);
    }
    rf_claims_forget(&reconciler->claims, source, group->name, nullptr);
    if (rf_claims_owner(&reconciler->claims, group->name) == external) {
        return standing != RF_STANDING_ABSENT ||
               change_owner(reconciler, group->name, RF_CLAIM_NONE, true);
    }
    if (rf_claims_outranks(&reconciler->claims, reconciler->table, group->name, external,
                           standing)) {
        return change_owner(reconciler, group->name, external, false);
    }
    const struct rf_member reservation = {.group = group->name, .id = "", .source = external};
    return !is_reserved ||
           rf_claims_displace(&reconciler->claims, source, &reservation, false, false);
}

/* Applies the changes to a group that the source owns. Returns false if out of memory. */
static bool put_changes(struct rf_reconciler *reconciler, uint8_t source,
                        const struct rf_group_event *group)
{
    bool complete = true;
    for (size_t i = 0; i < group->changed_count; i++) {
        const struct rf_member *record =
            rf_tree_find(group->members, rf_slice_text(group->changed[i]), nullptr);
        if (record != nullptr) {
            complete &= put(reconciler, source, record, nullptr);
        } else {
            (void)rf_member_table_remove(reconciler->table, group->name, group->changed[i]);
        }
    }
    return complete;
}

/* Stores or displaces all members of a group. Returns false if out of memory. */
static bool put_whole_group(struct rf_reconciler *reconciler, uint8_t source,
                            const struct rf_group_event *group)
{
    /* The owner is decided first, because it determines whether the members are stored or
     * displaced. */
    if (!claim_group(reconciler, source, group)) {
        return false;
    }
    bool complete = true;
    rf_member_table_mark(reconciler->table);
    RF_TREE_EACH(struct rf_member, record, group->members) {
        complete &= put(reconciler, source, record, nullptr);
    }
    if (complete &&
        rf_claims_owner(&reconciler->claims, group->name) == claim_of(reconciler, source)) {
        rf_member_table_sweep_group(reconciler->table, group->name, nullptr, nullptr);
    }
    return complete;
}

/* If an allocation fails, returns false and withholds the fencing token, because the group may lack
 * a part of the change. */
static bool put_group(struct rf_reconciler *reconciler, uint8_t source,
                      const struct rf_group_event *group)
{
    const struct rf_reconciler_source *state = &reconciler->sources[source];
    const enum rf_member_source external = claim_of(reconciler, source);
    const bool is_difference = !group->is_whole && !state->has_lost_event &&
                               rf_claims_owner(&reconciler->claims, group->name) == external;
    bool complete = true;
    /* The marks come first, because the table applies them to each member as it is put. */
    if (rf_source_kinds[external].has_fencing_tokens &&
        (!is_difference || group->has_changed_marks)) {
        complete = rf_member_table_put_fenced_marks(reconciler->table, group->name, group->marks);
    }
    if (is_difference) {
        complete &= put_changes(reconciler, source, group);
    }
    /* A source whose last member has gone may give up the group. */
    if (!is_difference || rf_member_table_sums(reconciler->table, group->name).members_count == 0) {
        complete &= put_whole_group(reconciler, source, group);
    }
    /* The origin comes last, because a change of owner resets it, and a new group exists only once
     * it has a member. */
    if (rf_claims_owner(&reconciler->claims, group->name) == external) {
        rf_member_table_set_origin(
            reconciler->table, group->name,
            (struct rf_group_origin){.source = external,
                                     .fencing_token = complete ? group->fencing_token : 0});
    }
    return complete;
}

/* ---- imported members: see struct rf_imports_target ---- */

static bool put_import(void *context, const struct rf_member *record)
{
    struct rf_reconciler *reconciler = context;
    const uint8_t source = reconciler->imports.source;
    rf_claims_forget(&reconciler->claims, source, record->group, record->id);
    return take_group(reconciler, record, nullptr) && put(reconciler, source, record, nullptr);
}

static void remove_import(void *context, const struct rf_member *record)
{
    struct rf_reconciler *reconciler = context;
    remove_member(reconciler, reconciler->imports.source, record);
}

static bool leave_out_import(void *context, const struct rf_member *record, bool is_duplicate)
{
    struct rf_reconciler *reconciler = context;
    const uint8_t source = reconciler->imports.source;
    const bool is_known = rf_claims_forget(&reconciler->claims, source, record->group, record->id);
    remove_member(reconciler, source, record);
    struct candidate candidate;
    const struct rf_member *member = &candidate.member;
    if (convert(reconciler, record, nullptr, &candidate, nullptr) < 0) {
        return true;
    }
    if (!is_duplicate && !is_known) {
        return displace(reconciler, source, member);
    }
    return rf_claims_displace(&reconciler->claims, source, member,
                              rf_member_table_is_drained(reconciler->table, member), is_duplicate);
}

static enum rf_standing standing_of_import(void *context, const struct rf_member *record)
{
    return standing_of(context, record, nullptr);
}

static struct rf_imports_target target_of(struct rf_reconciler *reconciler)
{
    return (struct rf_imports_target){.table = reconciler->table,
                                      .claims = &reconciler->claims,
                                      .context = reconciler,
                                      .put = put_import,
                                      .remove = remove_import,
                                      .leave_out = leave_out_import,
                                      .standing = standing_of_import};
}

static bool apply_group(struct rf_reconciler *reconciler, uint8_t source,
                        const struct rf_group_event *group)
{
    struct rf_reconciler_source *state = &reconciler->sources[source];
    bool complete;
    if (is_import(state)) {
        const struct rf_imports_target target = target_of(reconciler);
        reconciler->imports.source = source;
        complete = rf_imports_apply(&reconciler->imports, &target, group, state->has_lost_event);
    } else {
        complete = put_group(reconciler, source, group);
    }
    state->has_lost_event |= !complete;
    return complete;
}

static bool review_imports(struct rf_reconciler *reconciler)
{
    const struct rf_imports_target target = target_of(reconciler);
    return rf_imports_review(&reconciler->imports, &target);
}

/* ---- a round ---- */

void rf_reconciler_review_owners(struct rf_reconciler *reconciler)
{
    (void)review_imports(reconciler); /* rf_reconciler_prepare_commit repeats what fails */
    rf_claims_visit_winners(&reconciler->claims, reconciler->table, request_snapshot, reconciler);
}

bool rf_reconciler_prepare_commit(struct rf_reconciler *reconciler)
{
    return review_imports(reconciler) &&
           rf_member_table_update_panic(reconciler->table, log_panic, reconciler);
}

static bool apply_snapshot(struct rf_reconciler *reconciler, uint8_t source,
                           const struct rf_source_event *event)
{
    struct rf_reconciler_source *state = &reconciler->sources[source];
    *state = (struct rf_reconciler_source){.source = state->source};
    if (claim_of(reconciler, source) != RF_CLAIM_NONE || is_import(state)) {
        return true;
    }
    rf_imports_touch(&reconciler->imports, nullptr);
    rf_claims_forget(&reconciler->claims, source, nullptr, nullptr);
    rf_member_table_mark(reconciler->table);
    bool complete = put_all(reconciler, source, event);
    /* The sweep removes the members that are not in the snapshot. After a failed allocation it is
     * skipped, so those members stay until the next snapshot. */
    if (complete) {
        (void)rf_member_table_sweep_from(reconciler->table, source, on_sweep,
                                         &(struct sweep){reconciler, source});
    }
    /* Some members of the snapshot lost to another source's member with the same id. The sweep has
     * changed the member table since then, so try those members again. */
    if (state->has_omissions) {
        state->has_omissions = false;
        complete = put_all(reconciler, source, event) && complete;
    }
    return complete;
}

bool rf_reconciler_apply(struct rf_reconciler *reconciler, uint8_t source,
                         const struct rf_source_event *event)
{
    RF_ASSERT(source < RF_MEMBER_SOURCES_COUNT);
    /* This precedes the event, because only a later event can make room for an omitted member. */
    for (size_t i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        reconciler->sources[i].wants_snapshot |= reconciler->sources[i].has_omissions;
    }
    if (!take_groups(reconciler, event)) {
        return false;
    }
    switch (event->kind) {
    case RF_SOURCE_UPSERT:
        return put_all(reconciler, source, event);
    case RF_SOURCE_SNAPSHOT:
        return apply_snapshot(reconciler, source, event);
    case RF_SOURCE_PANIC_THRESHOLD:
        (void)rf_member_table_set_panic_threshold(reconciler->table, event->panic_threshold);
        break;
    case RF_SOURCE_MARK:
        rf_imports_touch(&reconciler->imports, event->mark.group);
        rf_claims_note_mark(&reconciler->claims, &event->mark);
        return rf_member_table_put_mark(reconciler->table, &event->mark);
    case RF_SOURCE_GROUP:
        return apply_group(reconciler, source, event->group);
    case RF_SOURCE_REMOVE:
        for (size_t i = 0; i < event->count; i++) {
            remove_member(reconciler, source, event->members[i]);
        }
        break;
    }
    return true;
}

void rf_reconciler_fini(struct rf_reconciler *reconciler)
{
    rf_imports_fini(&reconciler->imports);
    rf_claims_fini(&reconciler->claims);
}
