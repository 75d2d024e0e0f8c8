/* SPDX-License-Identifier: MIT
 *
 * own_query.c - sends a query that this node originates.
 */
#include <errno.h>

#include "gossip/serf/private.h"

/* Encodes the query and returns its size. */
static int encode(const struct rf_serf *serf, const struct rf_serf_query_params *params,
                  const struct rf_own_query *own_query, struct rf_serf_message *ret_message,
                  struct rf_packer *packer)
{
    *ret_message =
        (struct rf_serf_message){.type = RF_SERF_QUERY,
                                 .query = {.ltime = own_query->ltime,
                                           .id = own_query->query_id,
                                           .address = rf_swim_self(serf->swim)->address,
                                           .source_node = rf_swim_self(serf->swim)->link.name,
                                           .flags = RF_SERF_QUERY_ACK,
                                           .relay_factor = params->relay_factor,
                                           .timeout_ns = own_query->deadline_ns - serf->now_ns,
                                           .name = rf_slice_text(params->name),
                                           .payload = params->payload}};
    return rf_serf_message_encode(ret_message, packer);
}

static int check(struct rf_serf *serf, const struct rf_serf_query_params *params,
                 struct rf_error *err)
{
    if (serf->leave_step != RF_LEAVE_NOT) {
        return rf_error_set(err, -ESHUTDOWN, "query: this node is leaving");
    }
    if (params->relay_factor > RF_SERF_RELAY_FACTOR_MAX) {
        return rf_error_set(err, -EINVAL, "query: relay factor %u, allowed 0..%d",
                            params->relay_factor, RF_SERF_RELAY_FACTOR_MAX);
    }
    if (!rf_serf_can_query(serf)) {
        return rf_error_set(err, RF_ELIMIT,
                            "query: %d queries are already in flight, try again later",
                            RF_SERF_OWN_QUERIES_MAX);
    }
    return 0;
}

int rf_serf_send_query(struct rf_serf *serf, uint64_t now_ns,
                       const struct rf_serf_query_params *params, uint64_t *ret_query_id,
                       struct rf_error *err)
{
    int code = check(serf, params, err);
    if (code < 0) {
        return code;
    }
    rf_serf_begin(serf, now_ns);
    uint64_t timeout_ns =
        params->timeout_ns != 0 ? params->timeout_ns : rf_serf_query_timeout_ns(serf);
    struct rf_own_query own_query = {
        .id = serf->own_query_id + 1,
        .ltime = serf->query_time,
        .query_id = (uint32_t)rf_random_below(rf_swim_random(serf->swim), 1u << 31),
        .deadline_ns = now_ns + timeout_ns,
        .expected_count = rf_serf_responders_count(serf)};
    uint8_t bytes[RF_QUERY_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_serf_message message;
    if (encode(serf, params, &own_query, &message, &packer) < 0) {
        rf_serf_end(serf);
        return rf_error_set(err, RF_ELIMIT, "query '%s': more than the allowed %d bytes",
                            params->name, RF_QUERY_SIZE_MAX);
    }
    if (!rf_serf_expect_responses(serf, &own_query)) { /* before our own response arrives */
        rf_serf_end(serf);
        return rf_error_set(err, -ENOMEM, "query '%s': out of memory", params->name);
    }
    (void)rf_serf_on_query(serf, &message.query, rf_packer_slice(&packer));
    /* if queueing fails, the query times out */
    rf_serf_end(serf);
    *ret_query_id = own_query.id;
    return 0;
}
