/* SPDX-License-Identifier: MIT */
#include "net/service/lookup.h"

#include <sys/param.h>

#include "core/base/clock.h"
#include "core/security/tokens.h"

#define STARTING "this registry is starting"
#define STARTED_RECENTLY                                                                        \
    "this registry does not know the group, but it started less than 30 s ago and members may " \
    "not "                                                                                      \
    "have come back yet; check the group's name, or retry"
#define AWAITS_HOLD                                                                           \
    "this registry does not know the group, but it is waiting for members whose leases have " \
    "expired; retry on another registry"
#define AWAITS_GOSSIP                                                                          \
    "this registry is verifying its gossiping members after a start, a pause or a partition; " \
    "retry"
#define OVERDUE \
    "this registry cannot publish changes; retry on another registry, or run regfast doctor"

const char rf_ring_unbuilt[] = "the group's ring is not built yet; retry, and if this persists use "
                               "smaller weights or raise -max-ring-memory";

static const char *const messages[RF_FRESHNESS_STATES_COUNT] = {
    [RF_CLUSTER_STALE] =
        "this registry is not synchronized with the cluster; retry on another registry",
    [RF_CLUSTER_UNAVAILABLE] = "this registry has not joined the cluster yet; retry on another "
                               "registry, or check -registries",
};

#define MESSAGE(value, name, server, ...)                      \
    [value] = "this registry is not synchronized with " server \
              "; retry on another registry, or run regfast doctor",

static const char *const external_messages[RF_MEMBER_SOURCES_COUNT] = {
    RF_EXTERNAL_SOURCES(MESSAGE)};

/* Why a group, NULL if unknown, has this state. NULL: it is current or alone. */
static const char *message_of(const struct rf_catalog *catalog, enum rf_cluster_state state,
                              const struct rf_group *group)
{
    if (RF_LIKELY(state < RF_CLUSTER_STALE)) {
        return nullptr;
    }
    if (rf_catalog_is_stalled(catalog)) {
        return OVERDUE;
    }
    if (group != nullptr && group->is_overdue) {
        return "this registry has not published the latest change of the group; retry, or run "
               "regfast doctor";
    }
    if (group != nullptr && rf_catalog_has_stale_imports(catalog, group)) {
        return external_messages[RF_MEMBER_ETCD_IMPORT];
    }
    if (group != nullptr && group->has_gossip && catalog->freshness.awaits_gossip &&
        rf_freshness_state(catalog->freshness, group->wait_s) < RF_CLUSTER_STALE) {
        return AWAITS_GOSSIP;
    }
    if (group == nullptr || !rf_source_is_external(group->source)) {
        return messages[state];
    }
    if (rf_group_is_partial(group)) {
        return group->spec.placement == RF_PLACEMENT_V2
                   ? "the group's ring is too large; use smaller weights"
                   : "the group's ring is too large for this registry; use smaller weights, or "
                     "raise "
                     "-max-ring-memory";
    }
    return rf_freshness_is_away(&catalog->freshness, group->source, rf_slice_text(group->name))
               ? external_messages[group->source]
               : messages[state];
}

/* The message of an external source that is in `state` or a worse one, or NULL. */
static const char *external_message(const struct rf_catalog *catalog, enum rf_cluster_state state)
{
    for (int i = 0; i < RF_MEMBER_SOURCES_COUNT; i++) {
        if (catalog->freshness.external_states[i] >= state) {
            return external_messages[i];
        }
    }
    return nullptr;
}

static struct rf_result answer(const struct rf_catalog *catalog, enum rf_cluster_state state,
                               const struct rf_group *group)
{
    return (struct rf_result){
        .state = state, .group = group, .message = message_of(catalog, state, group)};
}

static struct rf_result unavailable(enum rf_cluster_state state, const char *message)
{
    return (struct rf_result){.code = RF_CODE_UNAVAILABLE, .state = state, .message = message};
}

/* The version of the group whose ring meets the need, or NULL. */
static const struct rf_group *find_ring(const struct rf_group *group, enum rf_need need)
{
    if (RF_UNLIKELY(need == RF_NEED_SHARES)) {
        group = rf_group_for_shares(group);
        return rf_ring_has_shares(group->ring) ? group : nullptr;
    }
    group = rf_group_for_lookups(group);
    return group->ring != nullptr ? group : nullptr;
}

static struct rf_result answer_with_ring(const struct rf_catalog *catalog,
                                         enum rf_cluster_state state, const struct rf_group *group,
                                         enum rf_need need)
{
    const struct rf_group *found = find_ring(group, need);
    if (RF_LIKELY(found != nullptr)) {
        return answer(catalog, state, found);
    }
    struct rf_result result = unavailable(state, rf_ring_unbuilt);
    result.unbuilt = group;
    return result;
}

static bool can_answer(const struct rf_group *group, enum rf_cluster_state state, enum rf_need need)
{
    return group != nullptr && (need == RF_NEED_MEMBERS || group->in_ring_count > 0) &&
           state != RF_CLUSTER_UNAVAILABLE;
}

struct rf_result rf_service_resolve(const struct rf_catalog *catalog, struct rf_slice name,
                                    const struct rf_group *group, enum rf_need need)
{
    const enum rf_cluster_state state = rf_catalog_state(catalog, group);
    if (can_answer(group, state, need)) {
        return need >= RF_NEED_OWNER ? answer_with_ring(catalog, state, group, need)
                                     : answer(catalog, state, group);
    }
    if (state >= RF_CLUSTER_STALE) { /* other registries may know the group */
        return unavailable(state, message_of(catalog, state, group));
    }
    if (group == nullptr && catalog->freshness.has_unpublished) {
        return unavailable(state, OVERDUE);
    }
    if (group == nullptr && rf_freshness_may_lack(&catalog->freshness, name)) {
        const char *away = external_message(catalog, RF_CLUSTER_STALE);
        const char *own = catalog->freshness.awaits_hold     ? AWAITS_HOLD
                          : catalog->freshness.is_warming_up ? STARTED_RECENTLY
                                                             : AWAITS_GOSSIP;
        return unavailable(state, away != nullptr ? away : own);
    }
    if (catalog->groups_count == 0) { /* the first real catalog lists the registry itself */
        return unavailable(state, STARTING);
    }
    return (struct rf_result){
        .code = RF_CODE_NOT_FOUND,
        .state = state,
        .is_ring_empty = group != nullptr,
        .message = group == nullptr ? "no such group" : "no member of the group is in its ring"};
}

struct rf_result rf_service_find(const struct rf_catalog *catalog, struct rf_slice name,
                                 enum rf_need need)
{
    if (name.size == 0) {
        return (struct rf_result){.code = RF_CODE_INVALID_ARGUMENT,
                                  .message = "the group name is empty"};
    }
    return rf_service_resolve(catalog, name, rf_catalog_group(catalog, name.data, name.size), need);
}

void rf_service_await_catalog(const struct rf_service_context *context)
{
    context->ring_waits->is_requested = true;
    atomic_store(&context->ring_waits->is_active, true);
}

void rf_service_request_ring(const struct rf_service_context *context, const struct rf_group *group)
{
    rf_service_await_catalog(context);
    rf_group_request(group);
}

struct rf_result rf_service_use(const struct rf_service_context *context, struct rf_slice name,
                                enum rf_need need)
{
    const struct rf_catalog *catalog = context->catalog;
    if (name.size == 0 || need < RF_NEED_OWNER) {
        return rf_service_find(catalog, name, need);
    }
    /* This is decided before the result exists, because copying it stalls the CPU. */
    const struct rf_group *group = rf_catalog_group(catalog, name.data, name.size);
    if (can_answer(group, rf_catalog_state(catalog, group), need)) {
        const struct rf_group *found = find_ring(group, need);
        if (RF_UNLIKELY(found == nullptr)) {
            rf_service_request_ring(context, group);
        } else if (found->spec.placement != RF_PLACEMENT_V2) {
            rf_group_touch(catalog, found, context->now_ns);
        }
    }
    return rf_service_resolve(catalog, name, group, need);
}

struct rf_result rf_service_find_member(const struct rf_catalog *catalog, struct rf_slice group,
                                        struct rf_slice id, const struct rf_member **ret_member)
{
    const struct rf_result found = rf_service_find(catalog, group, RF_NEED_MEMBERS);
    if (found.code != RF_CODE_OK) {
        return found;
    }
    const struct rf_member *member = rf_group_member(found.group, id);
    if (member != nullptr) {
        *ret_member = member;
        return found;
    }
    if (found.state == RF_CLUSTER_STALE) {
        return unavailable(found.state, found.message);
    }
    return (struct rf_result){
        .code = RF_CODE_NOT_FOUND, .state = found.state, .message = "no such member"};
}

const char *rf_service_warm_up_reason(const struct rf_catalog *catalog)
{
    return catalog->freshness.is_warming_up
               ? "this registry started less than 30 s ago, and members may not have come back "
                 "yet; retry"
               : external_message(catalog, RF_CLUSTER_UNAVAILABLE);
}

struct rf_result rf_service_list(const struct rf_catalog *catalog)
{
    const enum rf_cluster_state state = rf_freshness_state(catalog->freshness, catalog->wait_s);
    const char *away = external_message(catalog, RF_CLUSTER_STALE);
    if (state < RF_CLUSTER_STALE &&
        (catalog->freshness.has_unpublished || rf_catalog_is_stalled(catalog))) {
        return (struct rf_result){.state = RF_CLUSTER_STALE, .message = OVERDUE};
    }
    if (state < RF_CLUSTER_STALE && away != nullptr) {
        return (struct rf_result){.state = RF_CLUSTER_STALE, .message = away};
    }
    return state == RF_CLUSTER_UNAVAILABLE ? unavailable(state, messages[state])
                                           : answer(catalog, state, nullptr);
}

enum rf_cluster_state rf_service_worst_state(const struct rf_catalog *catalog)
{
    const enum rf_cluster_state state = rf_service_list(catalog).state;
    return catalog->overdue_count > 0 && state < RF_CLUSTER_STALE ? RF_CLUSTER_STALE : state;
}

/* The least text of a pattern that is greater than `name`; absent if there is none. */
static struct rf_slice next_pattern(struct rf_slice patterns, struct rf_slice name)
{
    struct rf_slice least = {};
    while (patterns.size > 0) {
        const struct rf_slice text = rf_patterns_take(&patterns).text;
        if (rf_slice_compare(text, name) > 0 &&
            (least.data == nullptr || rf_slice_compare(text, least) < 0)) {
            least = text;
        }
    }
    return least;
}

const struct rf_group *rf_group_list_next(struct rf_group_list *list)
{
    const struct rf_group *group = rf_tree_next(&list->cursor);
    while (group != nullptr && list->patterns.data != nullptr) {
        const struct rf_slice name = rf_slice(group->name, group->name_size);
        if (rf_patterns_match(list->patterns, name)) {
            break;
        }
        const struct rf_slice next = next_pattern(list->patterns, name);
        if (next.data == nullptr) {
            return nullptr;
        }
        list->cursor = rf_tree_select(list->catalog->groups, next, 0);
        group = rf_catalog_group(list->catalog, next.data, next.size);
        group = group != nullptr ? group : rf_tree_next(&list->cursor);
    }
    return group;
}

/* An expiry after the start does not count: the registries share a certificate, and would all
 * become unready in the same second. The clock may have been set since the start, so both its
 * reading then and its reading now must agree. */
static bool has_started_expired(const struct rf_info_source *info)
{
    const int64_t uptime_ns = (int64_t)(rf_clock_ns() - info->started_ns);
    const int64_t started_ns =
        MIN((int64_t)info->started_wall_ns, (int64_t)rf_clock_wall_ns() - uptime_ns);
    return atomic_load(&info->required_end_s) <= started_ns / (int64_t)RF_S;
}

const char *rf_service_unready_reason(const struct rf_service_context *context)
{
    const struct rf_catalog *catalog = context->catalog;
    if (context->is_stopping ||
        atomic_load_explicit(&context->info->is_leaving, memory_order_relaxed)) {
        return "this registry is leaving";
    }
    if (atomic_load(&context->info->requires_tls) && has_started_expired(context->info)) {
        return "the certificate of this registry had expired before it started; renew it, or "
               "correct the clock";
    }
    if (catalog->groups_count == 0) {
        return STARTING;
    }
    if (atomic_load(&context->info->hung_thread) != nullptr) {
        return "a thread of this registry hangs; restart it";
    }
    const char *own = message_of(catalog, rf_catalog_state(catalog, nullptr), nullptr);
    return own != nullptr ? own : external_message(catalog, RF_CLUSTER_UNAVAILABLE);
}

bool rf_service_is_starting(const struct rf_service_context *context, uint64_t wait_ns)
{
    return rf_catalog_state(context->catalog, nullptr) == RF_CLUSTER_UNAVAILABLE &&
           !context->is_stopping && context->now_ns < context->info->started_ns + wait_ns;
}

bool rf_service_choose(const struct rf_service_context *context, const struct rf_group *group,
                       uint64_t hash, const struct rf_match_options *options,
                       struct rf_choice *ret_choice, size_t *work)
{
    if (!rf_balancers_choose(context->balancers, group, hash, options, context->now_ns, ret_choice,
                             work)) {
        return false;
    }
    rf_counter_add(&context->counters->keys_spread, !ret_choice->is_owner);
    rf_counter_add(&context->counters->zone_fallbacks,
                   options->zone.size > 0 && !rf_slice_equal_text(options->zone, ret_choice->zone));
    return true;
}

size_t rf_service_owners(const struct rf_service_context *context, const struct rf_group *group,
                         uint64_t hash, size_t count, bool is_across_zones, uint16_t *ret_slots,
                         size_t *work)
{
    if (!is_across_zones) {
        return rf_ring_owners_counted(group->ring, hash, count, ret_slots, work);
    }
    struct rf_balancer *balancer = rf_balancers_use(context->balancers, group, context->now_ns);
    if (balancer == nullptr) {
        return 0;
    }
    count = rf_balancer_across_zones(balancer, hash, count, ret_slots);
    *work += balancer->work;
    return count;
}
