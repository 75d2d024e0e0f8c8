/* SPDX-License-Identifier: MIT
 *
 * query.c - handles incoming queries.
 */
#include "gossip/serf/private.h"

static void respond(struct rf_serf *serf, const struct rf_serf_query *query, uint32_t flags,
                    struct rf_slice payload)
{
    if (rf_serf_respond(serf, query, flags, payload) < 0) {
        serf->stats.serf_dropped_limit++;
    }
}

/* Returns the encoded tag map of `meta`, for a conflict response. A bare role is packed into
 * `packer`. */
static struct rf_slice tags_of(struct rf_slice meta, struct rf_packer *packer)
{
    if (meta.size > 0 && meta.data[0] == 0xff && rf_tags_check(meta) == 0) {
        struct rf_unpacker unpacker = rf_unpacker(rf_slice_after(meta, 1));
        if (rf_unpack_skip(&unpacker) == 0) { /* exclude trailing bytes */
            return rf_slice(unpacker.data, unpacker.offset);
        }
    }
    rf_pack_map(packer, 1);
    rf_pack_raw(packer, rf_slice_text("role"));
    rf_pack_raw(packer, meta);
    return rf_packer_slice(packer);
}

static void answer_conflict(struct rf_serf *serf, const struct rf_serf_query *query)
{
    if (rf_swim_is_self(serf->swim, query->payload)) {
        return; /* a party to the conflict has no vote */
    }
    uint8_t role[RF_META_SIZE_MAX + 16];
    struct rf_packer role_packer = rf_packer(role, sizeof(role));
    struct rf_serf_message message = {.type = RF_SERF_CONFLICT_RESPONSE};
    const struct rf_member_entry *member = rf_serf_member(serf, query->payload);
    if (member == nullptr) {
        message.member.is_nil = true;
    } else {
        struct rf_slice meta = rf_slice(member->meta, member->meta_size);
        message.member = (struct rf_serf_member){.name = member->link.name,
                                                 .address = member->address,
                                                 .tags = tags_of(meta, &role_packer),
                                                 .status = member->status,
                                                 .protocol_min = member->vsn[RF_VSN_PMIN],
                                                 .protocol_max = member->vsn[RF_VSN_PMAX],
                                                 .protocol_cur = member->vsn[RF_VSN_PCUR],
                                                 .delegate_min = member->vsn[RF_VSN_DMIN],
                                                 .delegate_max = member->vsn[RF_VSN_DMAX],
                                                 .delegate_cur = member->vsn[RF_VSN_DCUR]};
    }
    uint8_t bytes[RF_QUERY_RESPONSE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    if (rf_serf_message_encode(&message, &packer) < 0) {
        serf->stats.serf_dropped_limit++;
        return;
    }
    respond(serf, query, 0, rf_packer_slice(&packer));
}

/* Each filter must have a type byte, and a key change must have a payload. */
static bool is_malformed(const struct rf_serf_query *query)
{
    struct rf_cursor cursor = rf_cursor_array(query->filters);
    struct rf_slice filter;
    while (rf_cursor_next_raw(&cursor, &filter)) {
        if (filter.size == 0) {
            return true;
        }
    }
    enum rf_key_op op;
    return query->payload.size == 0 && rf_serf_key_op(query->name, &op) && op != RF_KEY_LIST;
}

/* Only Serf's internal queries get a response; regfast defines no application queries. */
static void deliver(struct rf_serf *serf, const struct rf_serf_query *query)
{
    enum rf_key_op op;
    if (rf_slice_equal_text(query->name, "_serf_conflict")) {
        answer_conflict(serf, query);
    } else if (rf_serf_key_op(query->name, &op)) {
        rf_serf_on_key_query(serf, query, op);
    }
}

/* `bytes` is the encoded message, which is rebroadcast unchanged. */
bool rf_serf_on_query(struct rf_serf *serf, const struct rf_serf_query *query,
                      struct rf_slice bytes)
{
    if (is_malformed(query)) {
        serf->stats.serf_dropped_malformed++;
        return false;
    }
    if (!rf_serf_query_new(serf, query->ltime, query->id)) {
        return false;
    }
    const bool is_passed_on = rf_serf_key_refusal(serf, query) == nullptr;
    const struct rf_node *self = rf_swim_self(serf->swim);
    if (rf_serf_filters_match(query->filters, self->link.name,
                              rf_slice(self->meta, self->meta_size))) {
        serf->stats.queries_matched++;
        if ((query->flags & RF_SERF_QUERY_ACK) != 0) {
            respond(serf, query, RF_SERF_RESPONSE_ACK, rf_slice(nullptr, 0));
        }
        deliver(serf, query);
    }
    return (query->flags & RF_SERF_QUERY_NO_BROADCAST) == 0 && is_passed_on &&
           rf_swim_queue_user(serf->swim, RF_QUEUE_QUERIES, bytes, RF_BROADCAST_QUIET);
}
