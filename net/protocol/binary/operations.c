/* SPDX-License-Identifier: MIT */
#include "net/protocol/binary/operations.h"

#include <sys/param.h>

#include "net/protocol/binary/lease.h"
#include "net/protocol/binary/watch.h"
#include "net/service/work.h"

constexpr int WATCH_WORK_SIZE = 128; /* of starting one */

/* ---- paginated lists ---- */

static size_t page_space(const struct run *run)
{
    size_t space = out_space(run);
    return MIN(space, RF_WIRE_PAGE_SIZE_MAX);
}

/* Ends a page. A page that was truncated only because the buffer was nearly full is discarded, so
 * that its content never depends on earlier requests. */
static enum answer end_page(struct run *run, struct rf_wire_list *list, bool is_truncated)
{
    if (is_truncated && page_space(run) < RF_WIRE_PAGE_SIZE_MAX) {
        run->work += page_space(run) / 2;
        return no_space(run, RF_WIRE_PAGE_SIZE_MAX);
    }
    const size_t size = rf_wire_list_end(list, is_truncated);
    run->work += size / 2;
    return wrote(run, size, RF_WIRE_PAGE_SIZE_MAX);
}

enum answer rf_binary_answer_members(struct run *run, const struct request *request)
{
    struct rf_wire_members_request members;
    struct rf_error err = {};
    int code = rf_wire_members_request_decode(request->payload, request->header.payload_size,
                                              &members, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    const struct rf_result found =
        rf_service_find(run->context->catalog, members.group, RF_NEED_MEMBERS);
    const struct rf_group *group = found.group;
    run->mark = rf_reply_mark_of(found.state);
    if (group == nullptr) {
        return reply_result(run, &request->header, &found);
    }
    struct rf_wire_list list;
    if (rf_wire_members_reply_begin(&list, out_at(run), page_space(run), request->header.request_id,
                                    rf_group_wire_version(group), group->digest,
                                    rf_slice_text(group->spec_text)) < 0) {
        return no_space(run, RF_WIRE_PAGE_SIZE_MAX);
    }
    struct rf_tree_cursor cursor = rf_group_members(group, members.after, 0);
    for (const struct rf_member *member;
         code == 0 && (member = rf_group_next(&cursor)) != nullptr;) {
        code = rf_wire_members_reply_add(&list, member);
    }
    return end_page(run, &list, code < 0);
}

enum answer rf_binary_answer_groups(struct run *run, const struct request *request)
{
    const struct rf_catalog *catalog = run->context->catalog;
    struct rf_slice after;
    struct rf_error err = {};
    int code =
        rf_wire_groups_request_decode(request->payload, request->header.payload_size, &after, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    const struct rf_result result = rf_service_list(catalog);
    if (result.code != RF_CODE_OK) {
        return reply_result(run, &request->header, &result);
    }
    run->mark = rf_reply_mark_of(result.state);
    struct rf_wire_list list;
    if (rf_wire_groups_reply_begin(&list, out_at(run), page_space(run), request->header.request_id,
                                   catalog->version, catalog->digest) < 0) {
        return no_space(run, RF_WIRE_PAGE_SIZE_MAX);
    }
    struct rf_group_list groups =
        rf_group_list(catalog, rf_readable_groups(run->context, run->peer->token), after);
    for (const struct rf_group *group;
         code == 0 && (group = rf_group_list_next(&groups)) != nullptr;) {
        const struct rf_wire_group entry = {.name = rf_slice_text(group->name),
                                            .members_count = (uint32_t)group->members_count,
                                            .in_ring_count = (uint32_t)group->in_ring_count,
                                            .is_panic = group->is_panic,
                                            .state = (uint8_t)rf_catalog_state(catalog, group),
                                            .version = rf_group_wire_version(group),
                                            .digest = group->digest,
                                            .placement = rf_slice_text(group->spec_text)};
        code = rf_wire_groups_reply_add(&list, &entry);
    }
    return end_page(run, &list, code < 0);
}

/* ---- the others ---- */

enum answer rf_binary_answer_info(struct run *run, const struct request *request)
{
    struct rf_error err = {};
    int code = rf_wire_info_request_decode(request->header.payload_size, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    run->work += rf_work_of_statistics(run->context);
    size_t size =
        rf_info_reply_encode(out_at(run), out_space(run), request->header.request_id,
                             run->context->info, run->context->catalog, run->context->now_ns);
    return wrote(run, size, RF_INFO_REPLY_SIZE_MAX);
}

enum answer rf_binary_answer_ping(struct run *run, const struct request *request)
{
    struct rf_error err = {};
    size_t payload_size = request->header.payload_size;
    int code = rf_wire_ping_request_decode(payload_size, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    /* Clients use PING to find a registry that is current. */
    run->mark = rf_reply_mark_of(rf_catalog_state(run->context->catalog, nullptr));
    size_t size =
        rf_wire_frame_encode(out_at(run), out_space(run), RF_WIRE_PING, RF_WIRE_OK,
                             request->header.request_id, rf_slice(request->payload, payload_size));
    return wrote(run, size, RF_WIRE_HEADER_SIZE + payload_size);
}

enum answer rf_binary_answer_watch(struct run *run, const struct request *request)
{
    struct rf_wire_watch_request watch = {.group = RF_SLICE(RF_REGISTRY_GROUP)};
    struct rf_error err = {};
    int code = request->header.op == RF_WIRE_REGISTRIES
                   ? 0
                   : rf_wire_watch_request_decode(request->payload, request->header.payload_size,
                                                  &watch, &err);
    if (code < 0) {
        return reply_refused(run, &request->header, code, &err);
    }
    if (out_space(run) < ERROR_SIZE_MAX) { /* check first: starting a watch cannot be repeated */
        return no_space(run, ERROR_SIZE_MAX);
    }
    run->work += WATCH_WORK_SIZE;
    code = rf_binary_watch_start(run->peer, run->context, &watch, &request->header, &err);
    return code == 0 ? ANSWERED
                     : reply_error(run, &request->header, rf_code_of_error(code), err.text);
}

enum answer rf_binary_answer_lease(struct run *run, const struct request *request)
{
    const struct rf_wire_header *header = &request->header;
    struct rf_wire_lease_request lease;
    struct rf_error err = {};
    int code = rf_wire_lease_request_decode(header->op, request->payload, header->payload_size,
                                            &lease, &err);
    if (code < 0) {
        return reply_refused(run, header, code, &err);
    }
    if (out_space(run) < RF_WIRE_LEASE_REPLY_SIZE_MAX) {
        return no_space(run, RF_WIRE_LEASE_REPLY_SIZE_MAX);
    }
    run->written += rf_binary_lease_start(run->peer, run->context, &lease.request,
                                          header->request_id, out_at(run));
    return STARTED;
}

enum answer rf_binary_answer_auth(struct run *run, const struct request *request)
{
    const struct rf_wire_header *header = &request->header;
    run->peer->token =
        rf_authenticate(run->context, rf_slice(request->payload, header->payload_size));
    enum answer answer;
    if (admit(run, request, RF_ACCESS_LIST, &answer)) { /* which any valid token has */
        const size_t size = rf_wire_frame_encode(out_at(run), out_space(run), RF_WIRE_AUTH,
                                                 RF_WIRE_OK, header->request_id, rf_slice("", 0));
        answer = wrote(run, size, RF_WIRE_HEADER_SIZE);
    }
    return answer;
}

enum answer rf_binary_answer_gossip(struct run *run, const struct request *request)
{
    const struct rf_wire_header *header = &request->header;
    const char *address = atomic_load_explicit(&run->context->info->gossip, memory_order_acquire);
    if (address == nullptr) {
        return reply_error(run, header, RF_CODE_UNAVAILABLE,
                           "the registry has no gossip address yet");
    }
    const size_t size =
        rf_wire_frame_encode(out_at(run), out_space(run), RF_WIRE_GOSSIP, RF_WIRE_OK,
                             header->request_id, rf_slice_text(address));
    return wrote(run, size, RF_WIRE_HEADER_SIZE + strlen(address));
}

enum answer rf_binary_answer_unknown(struct run *run, const struct request *request)
{
    struct rf_error err = {};
    (void)rf_error_set(&err, RF_EUNSUPPORTED, "operation %u is unknown; supported are 1..%d",
                       request->header.op, RF_WIRE_OWNERS_ACROSS_ZONES);
    return reply_error(run, &request->header, RF_CODE_UNIMPLEMENTED, err.text);
}
