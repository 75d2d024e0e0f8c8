/* SPDX-License-Identifier: MIT */
#include "net/api/find.h"

#include <errno.h>

#include "net/base/scan.h"
#include "net/rpc/access.h"
#include "net/rpc/wait.h"
#include "net/service/work.h"

const struct rf_group *rf_api_find(struct rf_rpc *call, const struct rf_service_context *context,
                                   struct rf_slice name, enum rf_need need)
{
    const struct rf_result result = rf_service_use(context, name, need);
    call->reply.state = result.state;
    if (result.unbuilt != nullptr) {
        rf_rpc_await_ring(call, context);
    } else if (result.is_ring_empty) {
        rf_rpc_fail(call, result.code,
                    "no member of the group %s is in its ring: all have failed, left or drained",
                    RF_SCAN_QUOTED(name));
    } else if (result.code == RF_CODE_NOT_FOUND) {
        rf_rpc_fail(call, result.code, "no group %s; /v1/groups lists the groups",
                    RF_SCAN_QUOTED(name));
    } else if (result.code != RF_CODE_OK) {
        rf_rpc_fail(call, result.code, "%s", result.message);
    }
    if (result.group != nullptr) {
        call->work += need == RF_NEED_OWNER ? rf_work_of_keys(result.group, 1, 0) : 0;
        rf_api_set_version(call, result.group);
    }
    return result.group;
}

bool rf_api_find_next(struct rf_rpc *call, const struct rf_service_context *context,
                      const struct rf_group *group, const struct rf_group **ret_next)
{
    if (group == nullptr) {
        return false;
    }
    if (rf_service_next_group(context, group, call->request.started_ns, &call->ring.version_min,
                              ret_next) < 0) {
        rf_rpc_await_ring(call, context);
        return false;
    }
    /* A ring that lacks some of its members would name wrong owners. */
    if (*ret_next != nullptr && (*ret_next)->omitted_count > 0) {
        rf_rpc_fail(call, RF_CODE_UNAVAILABLE,
                    "the next ring of the group %s is too large for this registry; announce "
                    "smaller weights%s",
                    RF_QUOTED(group->name),
                    group->spec.placement == RF_PLACEMENT_V2 ? "" : ", or raise -max-ring-memory");
        return false;
    }
    if (*ret_next != nullptr) {
        rf_api_set_version(call, *ret_next);
    }
    return true;
}

const struct rf_group *rf_api_with_shares(struct rf_rpc *call,
                                          const struct rf_service_context *context,
                                          const struct rf_group *group, bool wants_shares)
{
    /* An empty ring has only shares of 0, and a 304 shows none, so neither needs a build. */
    call->needs_shares =
        group != nullptr && wants_shares && group->in_ring_count > 0 && !call->reply.is_cached;
    if (!call->needs_shares) {
        return group;
    }
    /* The version at the first run is enough. If each run asked for the newest one, a group that
     * keeps changing would never be answered. */
    if (call->ring.version_min == 0) {
        call->ring.version_min = group->version;
    }
    const struct rf_group *found =
        rf_api_find(call, context, rf_slice(group->name, group->name_size), RF_NEED_SHARES);
    /* While a ring is rebuilt, the search returns an earlier version, which may be too old. */
    if (found != nullptr && found->version < call->ring.version_min) {
        rf_service_request_ring(context, group);
        rf_rpc_await_ring(call, context);
        return nullptr;
    }
    return found;
}

const struct rf_member *rf_api_member_with_share(struct rf_rpc *call,
                                                 const struct rf_service_context *context,
                                                 const struct rf_member *member, bool wants_shares,
                                                 const struct rf_group **group)
{
    const struct rf_group *found =
        member == nullptr ? nullptr : rf_api_with_shares(call, context, *group, wants_shares);
    if (found == nullptr) {
        return nullptr;
    }
    /* Shares belong to the members of the version that has the ring. A member that has joined since
     * is returned unchanged. */
    const struct rf_member *earlier =
        found == *group ? nullptr : rf_group_member(found, rf_slice_text(member->id));
    if (earlier == nullptr) {
        return member;
    }
    *group = found;
    return earlier;
}

bool rf_api_get_flag(const struct rf_request *request, const char *name, const char *word,
                     bool *ret_is_set)
{
    const struct rf_slice value = rf_request_query(request, name);
    *ret_is_set = rf_scan_is(value, word);
    if (*ret_is_set || value.size == 0 || rf_scan_is(value, "false")) {
        return true;
    }
    rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "%s %s: expected %s or false", name,
                RF_SCAN_QUOTED(value), word);
    return false;
}

static int read_meta(const struct rf_request *request, char buffer[RF_META_TEXT_SIZE],
                     const char **ret_meta, struct rf_error *err)
{
    struct rf_meta_pair pairs[RF_META_PAIRS_MAX + 1]; /* rf_meta_build refuses the last */
    size_t count = 0;
    struct rf_slice text;
    for (size_t at = 0;
         count <= RF_META_PAIRS_MAX && rf_request_next_query(request, "meta", &at, &text);) {
        struct rf_slice value = text;
        const struct rf_slice key = rf_scan_until(&value, '=');
        if (key.size == text.size) {
            return rf_error_set(err, -EINVAL, "meta %s: expected KEY=VALUE", RF_SCAN_QUOTED(text));
        }
        pairs[count++] = (struct rf_meta_pair){key, value};
    }
    return rf_meta_build(pairs, count, buffer, ret_meta, err);
}

bool rf_api_get_filter(const struct rf_request *request, char buffer[RF_META_TEXT_SIZE],
                       struct rf_member_filter *ret_filter)
{
    *ret_filter = (struct rf_member_filter){};
    struct rf_error err;
    struct rf_slice names;
    int code = read_meta(request, buffer, &ret_filter->meta, &err);
    for (size_t at = 0; code == 0 && rf_request_next_query(request, "state", &at, &names);) {
        code = rf_member_filter_add_states(ret_filter, names, &err);
    }
    if (code < 0) {
        rf_rpc_fail_error(request->call, &err);
    }
    return code == 0 && rf_api_get_flag(request, "all", "true", &ret_filter->wants_all);
}

/* rf_rpc_long_poll has set the ETag from the newest version. With that ETag on an older answer, the
 * client would never fetch the newer one. */
void rf_api_set_version(struct rf_rpc *call, const struct rf_group *group)
{
    if (call->reply.version.number > group->version) {
        call->reply.version.number = group->version;
        call->reply.is_cached = false;
    }
}

const struct rf_member *rf_api_find_member(struct rf_rpc *call,
                                           const struct rf_service_context *context,
                                           struct rf_slice name, struct rf_slice id,
                                           const struct rf_group **ret_group)
{
    const struct rf_member *member = nullptr;
    const struct rf_result result = rf_service_find_member(context->catalog, name, id, &member);
    call->reply.state = result.state;
    if (result.code == RF_CODE_NOT_FOUND) {
        rf_rpc_fail(call, result.code,
                    "no member %s in the group %s; /v1/groups/GROUP lists the members",
                    RF_SCAN_QUOTED(id), RF_SCAN_QUOTED(name));
    } else if (result.code != RF_CODE_OK) {
        rf_rpc_fail(call, result.code, "%s", result.message);
    }
    *ret_group = result.group;
    return member;
}

static bool long_poll(const struct rf_request *request, struct rf_slice name, bool for_owners)
{
    return rf_rpc_long_poll(request->call, request->context, name,
                            rf_request_query(request, "since"), rf_request_query(request, "wait"),
                            for_owners);
}

const struct rf_group *rf_api_get_group(const struct rf_request *request, enum rf_need need)
{
    const struct rf_slice name = rf_request_param(request, "group");
    /* A long poll would take an empty name for all groups, whereas rf_api_find refuses it. */
    return name.size == 0 || long_poll(request, name, need != RF_NEED_MEMBERS)
               ? rf_api_find(request->call, request->context, name, need)
               : nullptr;
}

bool rf_api_admit_list(struct rf_rpc *call, const struct rf_service_context *context)
{
    const struct rf_result result = rf_service_list(context->catalog);
    call->reply.state = result.state;
    if (result.code != RF_CODE_OK) {
        rf_rpc_fail(call, result.code, "%s", result.message);
    }
    return result.code == RF_CODE_OK;
}

bool rf_api_get_list(const struct rf_request *request)
{
    return long_poll(request, rf_slice_text(""), false) &&
           rf_api_admit_list(request->call, request->context);
}

struct rf_body_view rf_api_list_view(const struct rf_request *request)
{
    struct rf_rpc *call = request->call;
    struct rf_body_view view = rf_rpc_view(call, request->context, nullptr);
    view.readable = rf_readable_groups(request->context, call->token);
    if (view.readable.data != nullptr) {
        call->reply.version = (struct rf_version){};
        call->reply.is_cached = false;
    }
    return view;
}

bool rf_api_admit_discovery(const struct rf_request *request, struct rf_slice name,
                            struct rf_result *ret_result)
{
    const struct rf_catalog *catalog = request->context->catalog;
    /* The group is in the query, so the router could not check the grant for it. */
    if (name.size > 0 && !rf_rpc_authorize(request->call, request->context, RF_ACCESS_READ, name)) {
        return false;
    }
    const struct rf_result result =
        name.size == 0 ? rf_service_list(catalog) : rf_service_find(catalog, name, RF_NEED_MEMBERS);
    /* A stale list may lack whole groups, and the consumer would drop their targets. */
    if (result.code == RF_CODE_UNAVAILABLE ||
        (name.size == 0 && rf_reply_mark_of(result.state) == RF_REPLY_MARK_STALE)) {
        rf_rpc_fail(request->call, RF_CODE_UNAVAILABLE, "%s", result.message);
        return false;
    }
    const char *reason = rf_service_warm_up_reason(catalog);
    if (reason != nullptr &&
        result.group == nullptr) { /* the list of all groups may lack some too */
        rf_rpc_fail(request->call, RF_CODE_UNAVAILABLE, "%s", reason);
        return false;
    }
    *ret_result = result;
    return true;
}

void rf_api_reply_discovery(const struct rf_request *request, const struct rf_body_format *format,
                            const char *empty)
{
    const struct rf_slice name = rf_request_query(request, "group");
    struct rf_result result;
    if (!rf_api_admit_discovery(request, name, &result)) {
        return;
    }
    request->call->reply.state = result.state;
    if (name.size > 0 && result.group == nullptr) {
        rf_write(rf_request_reply_json(request), empty);
        return;
    }
    const struct rf_body_view view =
        name.size == 0 ? rf_api_list_view(request)
                       : rf_rpc_view(request->call, request->context, result.group);
    rf_rpc_reply_body(request->call, request->context, "application/json", format, &view);
}

bool rf_api_admit_options(struct rf_rpc *call, const struct rf_match_options *options,
                          bool is_hypothetical)
{
    struct rf_error err;
    const int code = is_hypothetical && !rf_match_options_are_plain(options)
                         ? rf_error_set(&err, -EINVAL,
                                        "zone and spread cannot be combined with next_owner or "
                                        "without; send two requests")
                         : rf_match_options_check(options, &err);
    if (code < 0) {
        rf_rpc_fail_error(call, &err);
    }
    return code == 0;
}

bool rf_api_get_count(const struct rf_request *request, const char *name, uint32_t max,
                      uint32_t *count)
{
    const struct rf_slice text = rf_request_query(request, name);
    struct rf_slice rest = text;
    uint64_t number = *count;
    if (text.size > 0 &&
        (!rf_scan_number(&rest, 10, &number) || rest.size > 0 || number < 1 || number > max)) {
        rf_rpc_fail(request->call, RF_CODE_INVALID_ARGUMENT, "%s %s: allowed 1..%u", name,
                    RF_SCAN_QUOTED(text), max);
        return false;
    }
    *count = (uint32_t)number;
    return true;
}

bool rf_api_get_options(const struct rf_request *request, bool is_hypothetical,
                        struct rf_match_options *ret_options)
{
    *ret_options = (struct rf_match_options){.zone = rf_request_query(request, "zone")};
    return rf_api_get_flag(request, "spread", "true", &ret_options->spread) &&
           rf_api_get_count(request, "cost", RF_COST_MAX, &ret_options->cost) &&
           rf_api_admit_options(request->call, ret_options, is_hypothetical);
}

bool rf_api_choose(struct rf_rpc *call, const struct rf_service_context *context,
                   const struct rf_group *group, uint64_t hash,
                   const struct rf_match_options *options, struct rf_choice *ret_choice)
{
    const bool is_ok = rf_service_choose(context, group, hash, options, ret_choice, &call->work);
    if (!is_ok) {
        rf_rpc_fail_memory(call);
    }
    return is_ok;
}

size_t rf_api_owners(struct rf_rpc *call, const struct rf_service_context *context,
                     const struct rf_group *group, struct rf_slice key, size_t count,
                     bool is_across_zones, uint16_t *ret_slots)
{
    count = rf_service_owners(context, group, rf_service_hash(context, group, key), count,
                              is_across_zones, ret_slots, &call->work);
    if (count == 0) {
        rf_rpc_fail_memory(call);
    }
    return count;
}

const struct rf_group *rf_api_find_hot_keys(struct rf_rpc *call,
                                            const struct rf_service_context *context,
                                            struct rf_slice name, struct rf_hot_list *ret_list)
{
    const struct rf_group *group = rf_api_find(call, context, name, RF_NEED_OWNER);
    if (group != nullptr) {
        rf_hot_keys_list(context->sampler->hot, group, context->now_ns, ret_list);
        ret_list->has_texts &= context->principal.is_admin;
        call->work += RF_HOT_LIST_WORK_SIZE + rf_work_of_keys(group, ret_list->count, 0);
    }
    return group;
}

bool rf_api_admit_keys(struct rf_rpc *call, size_t count)
{
    if (count > RF_WIRE_KEYS_MAX) {
        rf_rpc_fail(call, RF_CODE_TOO_LARGE, "%zu keys, allowed 0..%d in one request", count,
                    RF_WIRE_KEYS_MAX);
    }
    return count <= RF_WIRE_KEYS_MAX;
}

const struct rf_batch *rf_api_match_keys(struct rf_rpc *call, const struct rf_without *without,
                                         const struct rf_group *next, const struct rf_slice *keys,
                                         size_t count)
{
    /* The batches are in the call's state, because they can take several turns. The hashes are
     * computed again in each turn and for each ring, since the placement may differ. */
    const struct rf_without rings[] = {*without, {.group = next}};
    struct rf_batch *batches = rf_rpc_state(call, 2 * sizeof(batches[0]), nullptr);
    for (size_t r = 0; batches != nullptr && r < 2 && rings[r].group != nullptr; r++) {
        uint64_t hashes[RF_WIRE_KEYS_MAX];
        for (size_t i = 0; i < count; i++) {
            hashes[i] = rf_placement_spec_hash(rings[r].group->spec, keys[i].data, keys[i].size);
        }
        if (!rf_batch_continue(&batches[r], &rings[r], hashes, count, &call->work)) {
            call->is_deferred = true;
            return nullptr;
        }
    }
    return batches;
}

void rf_api_count_keys(const struct rf_service_context *context, const struct rf_group *group,
                       const struct rf_slice *keys, size_t count)
{
    rf_service_count(context, group, count);
    for (size_t i = 0; i < count; i++) {
        rf_service_sample(context, group, keys[i]);
    }
}
