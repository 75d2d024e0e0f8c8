/* SPDX-License-Identifier: MIT
 *
 * match.c - the blocking lookups, and ping.
 */
#include <string.h>

#include "client/c/calls/match.h"
#include "core/base/assert.h"
#include "core/base/cancellation.h"
#include "core/base/clock.h"

static void copy_name(char name[REGFAST_NAME_SIZE], struct rf_slice bytes)
{
    RF_ASSERT(bytes.size < REGFAST_NAME_SIZE);
    memcpy(name, bytes.data, bytes.size);
    name[bytes.size] = '\0';
}

static void copy_owner(struct regfast_owner *owner, uint64_t version,
                       const struct rf_wire_owner *from)
{
    owner->version = rf_wire_version_number(version);
    owner->fencing_token = rf_wire_fencing_token(version);
    copy_name(owner->id, from->id);
    copy_name(owner->addr, from->addr);
}

/* ---- one key ---- */

int rf_match_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err)
{
    struct rf_wire_match_reply reply;
    int code = rf_wire_match_reply_decode(payload, size, &reply, err);
    if (code == 0) {
        copy_owner(((struct rf_match_call *)call)->owner, reply.version, &reply.owner);
    }
    return code;
}

int regfast_match(struct regfast_client *client, const char *group, const void *key,
                  size_t key_size, struct regfast_owner *ret_owner, char *errbuf,
                  size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_request request = {.op = RF_WIRE_MATCH,
                                 .client = client,
                                 .ret = ret_owner,
                                 .group = group,
                                 .key = {key, key_size}};
    struct rf_match_call match = {.call.take = rf_match_take, .owner = ret_owner};
    return rf_request_do(&request, &match.call, errbuf, errbuf_size);
}

int rf_choice_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err)
{
    struct regfast_choice *choice = ((struct rf_choice_call *)call)->choice;
    struct rf_wire_choice reply;
    const int code = rf_wire_choice_decode(payload, size, &reply, err);
    if (code == 0) {
        copy_owner(&choice->member, reply.version, &reply.member);
        copy_name(choice->zone, reply.zone);
        choice->is_owner = reply.is_owner;
    }
    return code;
}

int regfast_match_with(struct regfast_client *client, const char *group, const void *key,
                       size_t key_size, const struct regfast_match_options *options,
                       struct regfast_choice *ret_choice, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_request request = {.op = RF_WIRE_MATCH_WITH,
                                 .client = client,
                                 .ret = ret_choice,
                                 .group = group,
                                 .key = {key, key_size},
                                 .options = options};
    struct rf_choice_call match = {.call.take = rf_choice_take, .choice = ret_choice};
    return rf_request_do(&request, &match.call, errbuf, errbuf_size);
}

/* ---- lists of owners ---- */

int rf_owners_take(struct rf_call *call, const uint8_t *payload, size_t size, struct rf_error *err)
{
    const struct rf_owners_call *owners = (struct rf_owners_call *)call;
    struct rf_wire_owners_reply reply;
    struct rf_wire_owner owner;
    int code = rf_wire_owners_reply_decode(payload, size, &reply, err);
    if (code < 0) {
        return code;
    }
    if (reply.count < owners->count_min || reply.count > owners->count_max) {
        return rf_error_set(err, RF_EMALFORMED, "%u owners in the reply: %zu..%zu were requested",
                            reply.count, owners->count_min, owners->count_max);
    }
    for (size_t i = 0; rf_wire_owners_next(&reply.owners, &owner); i++) {
        copy_owner(&owners->owners[i], reply.version, &owner);
    }
    return reply.count;
}

int regfast_match_many(struct regfast_client *client, const char *group,
                       const struct regfast_key *keys, size_t keys_count,
                       struct regfast_owner *ret_owners, char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct rf_error err = {};
    struct rf_request request = {.op = RF_WIRE_MATCH_MANY,
                                 .client = client,
                                 .ret = ret_owners,
                                 .group = group,
                                 .keys = keys,
                                 .count = keys_count};
    int code = rf_request_begin(&request, &err);
    if (code < 0) {
        return rf_client_report(code, &err, errbuf, errbuf_size);
    }
    for (size_t done = 0; code >= 0 && done < keys_count; done += request.count) {
        request.keys = keys + done;
        request.count = keys_count - done;
        request.count = rf_request_fit(&request);
        struct rf_owners_call owners = {.call.take = rf_owners_take,
                                        .owners = ret_owners + done,
                                        .count_min = request.count,
                                        .count_max = request.count};
        code = rf_request_send(&request, &owners.call, &err);
    }
    rf_client_unref(client);
    return rf_client_report(code < 0 ? code : 0, &err, errbuf, errbuf_size);
}

static int find_owners(enum rf_wire_op op, struct regfast_client *client, const char *group,
                       const void *key, size_t key_size, size_t count,
                       struct regfast_owner *ret_owners, char *errbuf, size_t errbuf_size)
{
    struct rf_request request = {.op = op,
                                 .client = client,
                                 .ret = ret_owners,
                                 .group = group,
                                 .key = {key, key_size},
                                 .count = count};
    struct rf_owners_call owners = {
        .call.take = rf_owners_take, .owners = ret_owners, .count_min = 1, .count_max = count};
    return rf_request_do(&request, &owners.call, errbuf, errbuf_size);
}

int regfast_owners(struct regfast_client *client, const char *group, const void *key,
                   size_t key_size, size_t count, struct regfast_owner *ret_owners, char *errbuf,
                   size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    return find_owners(RF_WIRE_OWNERS, client, group, key, key_size, count, ret_owners, errbuf,
                       errbuf_size);
}

int regfast_owners_across_zones(struct regfast_client *client, const char *group, const void *key,
                                size_t key_size, size_t count, struct regfast_owner *ret_owners,
                                char *errbuf, size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    return find_owners(RF_WIRE_OWNERS_ACROSS_ZONES, client, group, key, key_size, count, ret_owners,
                       errbuf, errbuf_size);
}

/* ---- ping ---- */

struct ping_call {
    struct rf_call call;
    uint8_t sent[8];
    uint64_t time_ns;
};

static int take_ping(struct rf_call *call, const uint8_t *payload, size_t size,
                     struct rf_error *err)
{
    struct ping_call *ping = (struct ping_call *)call;
    if (size != sizeof(ping->sent) || memcmp(payload, ping->sent, size) != 0) {
        return rf_error_set(err, RF_EMALFORMED, "the ping reply differs from the request");
    }
    ping->time_ns = rf_clock_ns() - call->sent_ns;
    return 0;
}

int regfast_ping(struct regfast_client *client, uint64_t *ret_time_ns, char *errbuf,
                 size_t errbuf_size)
{
    RF_DEFER_CANCELLATION();
    struct ping_call ping = {.call.take = take_ping};
    struct rf_request request = {
        .op = RF_WIRE_PING, .client = client, .ret = &ping, .key = {ping.sent, sizeof(ping.sent)}};
    rf_store_le64(ping.sent, rf_clock_ns()); /* a unique payload */
    int code = rf_request_do(&request, &ping.call, errbuf, errbuf_size);
    if (code == 0 && ret_time_ns != nullptr) {
        *ret_time_ns = ping.time_ns;
    }
    return code;
}
