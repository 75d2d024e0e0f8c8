/* SPDX-License-Identifier: MIT
 *
 * keys.c - handles keyring queries. The driver owns the keyring, so this file only passes requests
 * to it and sends its results back.
 */
#include "core/base/assert.h"
#include "core/base/countof.h"
#include "core/encoding/base64.h"
#include "gossip/envelope/keyring.h"
#include "gossip/serf/private.h"

constexpr int KEY_TEXT_SIZE = RF_BASE64_SIZE(RF_KEY_SIZE_MAX);

bool rf_serf_key_op(struct rf_slice name, enum rf_key_op *ret_op)
{
    static const char *const names[] = {
        [RF_KEY_LIST] = "_serf_list-keys",
        [RF_KEY_INSTALL] = "_serf_install-key",
        [RF_KEY_USE] = "_serf_use-key",
        [RF_KEY_REMOVE] = "_serf_remove-key",
    };
    for (size_t i = 0; i < RF_COUNTOF(names); i++) {
        if (rf_slice_equal_text(name, names[i])) {
            *ret_op = (enum rf_key_op)i;
            return true;
        }
    }
    return false;
}

static bool wants_fingerprints(const struct rf_serf_query *query, enum rf_key_op op)
{
    struct rf_serf_message message;
    return op == RF_KEY_LIST && query->payload.size > 0 &&
           rf_serf_message_decode(query->payload, &message) == 0 &&
           message.type == RF_SERF_KEY_REQUEST &&
           rf_slice_equal_text(message.key_request.key, RF_SERF_FINGERPRINTS_KEY);
}

void rf_serf_refuse_key_queries(struct rf_serf *serf, const char *reason)
{
    serf->key_refusal = reason;
}

/* A node that passed a query from plaintext on would encrypt it, and so vouch for it. */
const char *rf_serf_key_refusal(const struct rf_serf *serf, const struct rf_serf_query *query)
{
    enum rf_key_op op;
    if (!serf->config.is_encrypted || !rf_serf_key_op(query->name, &op) ||
        wants_fingerprints(query, op)) {
        return nullptr;
    }
    if (serf->key_refusal != nullptr || op == RF_KEY_LIST) {
        return serf->key_refusal;
    }
    /* After a restart this node no longer knows which queries and nonces it has seen. */
    const bool is_recent = serf->has_exchanged && query->ltime >= serf->key_time_min;
    return is_recent || rf_serf_is_own_query(serf, query->ltime, query->id)
               ? nullptr
               : "the request is older than this node's view of the cluster: repeat it";
}

/* ---- responding ---- */

/* Errors: -ENOBUFS the response is too large. */
static int respond(struct rf_serf *serf, const struct rf_serf_query *query,
                   const struct rf_serf_key_response *response)
{
    uint8_t bytes[RF_QUERY_RESPONSE_SIZE_MAX];
    struct rf_packer packer = rf_packer(bytes, sizeof(bytes));
    struct rf_serf_message message = {.type = RF_SERF_KEY_RESPONSE, .key_response = *response};
    int code = rf_serf_message_encode(&message, &packer);
    if (code < 0) {
        return code;
    }
    return rf_serf_respond(serf, query, 0, rf_packer_slice(&packer));
}

static void respond_text(struct rf_serf *serf, const struct rf_serf_query *query, bool is_done,
                         const char *text)
{
    const struct rf_serf_key_response response = {
        .result = is_done, .message = rf_slice_text(text == nullptr ? "" : text)};
    if (respond(serf, query, &response) < 0) {
        serf->stats.serf_dropped_limit++;
    }
}

/* Serf truncates a list that does not fit a response; ours always fits. A response has at most 264
 * bytes besides the keys, and each key has 3 bytes of overhead. */
static_assert(264 + RF_KEYS_MAX * (KEY_TEXT_SIZE + 3) <= RF_QUERY_RESPONSE_SIZE_MAX,
              "a list of all keys fits into an answer");

static void respond_list(struct rf_serf *serf, const struct rf_serf_query *query,
                         const struct rf_serf_key_result *result, bool as_fingerprints)
{
    char texts[RF_KEYS_MAX][KEY_TEXT_SIZE + 1];
    struct rf_slice keys[RF_KEYS_MAX];
    uint8_t packed[RF_KEYS_MAX * (KEY_TEXT_SIZE + 3) + 3];
    RF_ASSERT(result->keys_count >= 1 && result->keys_count <= RF_KEYS_MAX);
    for (size_t i = 0; i < result->keys_count; i++) {
        if (as_fingerprints) {
            rf_key_fingerprint(result->keys[i], texts[i]);
        } else {
            rf_base64_encode(result->keys[i].data, result->keys[i].size, texts[i]);
        }
        keys[i] = rf_slice_text(texts[i]);
    }
    struct rf_packer packer = rf_packer(packed, sizeof(packed));
    int code = rf_pack_raws(&packer, keys, result->keys_count);
    RF_ASSERT(code > 0);
    const struct rf_serf_key_response response = {
        .result = true,
        .message = rf_slice_text(as_fingerprints ? result->message : ""),
        .keys = rf_packer_slice(&packer),
        .primary_key = keys[0]};
    code = respond(serf, query, &response);
    RF_ASSERT(code == 0);
}

/* ---- requests to the driver ---- */

static struct rf_key_request *find(struct rf_serf *serf, uint64_t id)
{
    for (size_t i = 0; i < RF_SERF_KEY_REQUESTS_MAX; i++) {
        if (serf->key_requests[i].id == id) {
            return &serf->key_requests[i];
        }
    }
    return nullptr;
}

/* Saves the fields needed to respond. Returns the request id, or 0 if too many are pending. */
static uint64_t request_keep(struct rf_serf *serf, const struct rf_serf_query *query,
                             enum rf_key_op op)
{
    struct rf_key_request *request = find(serf, 0);
    if (request == nullptr || query->source_node.size > sizeof(request->source_node)) {
        return 0;
    }
    *request = (struct rf_key_request){.id = ++serf->key_request_id,
                                       .ltime = query->ltime,
                                       .query_id = query->id,
                                       .address = query->address,
                                       .wants_fingerprints = op == RF_KEY_FINGERPRINTS,
                                       .relay_factor = query->relay_factor,
                                       .source_size = (uint8_t)query->source_node.size};
    if (query->source_node.size > 0) {
        memcpy(request->source_node, query->source_node.data, query->source_node.size);
    }
    return request->id;
}

void rf_serf_on_key_query(struct rf_serf *serf, const struct rf_serf_query *query,
                          enum rf_key_op op)
{
    if (!serf->config.is_encrypted) {
        respond_text(serf, query, false,
                     op == RF_KEY_LIST ? "Keyring is empty (encryption not enabled)"
                                       : "No keyring to modify (encryption not enabled)");
        return;
    }
    struct rf_serf_message message = {};
    if (op != RF_KEY_LIST && (rf_serf_message_decode(query->payload, &message) < 0 ||
                              message.type != RF_SERF_KEY_REQUEST)) {
        serf->stats.serf_dropped_malformed++;
        respond_text(serf, query, false, "The query contains no key request");
        return;
    }
    const char *refusal = rf_serf_key_refusal(serf, query);
    if (refusal != nullptr) {
        respond_text(serf, query, false, refusal);
        return;
    }
    op = wants_fingerprints(query, op) ? RF_KEY_FINGERPRINTS : op;
    uint64_t id = request_keep(serf, query, op);
    if (id == 0) {
        serf->stats.serf_dropped_limit++;
        respond_text(serf, query, false, "Too many key requests at once, try again");
        return;
    }
    const struct rf_output output = {.type = RF_OUTPUT_KEY_REQUEST,
                                     .request_id = id,
                                     .key_op = op,
                                     .name = (const char *)query->source_node.data,
                                     .name_size = query->source_node.size,
                                     .bytes = message.key_request.key.data,
                                     .bytes_size = message.key_request.key.size};
    if (!rf_output_put(&serf->out, &output)) {
        struct rf_key_request *request = find(serf, id);
        RF_ASSERT(request != nullptr); /* just saved */
        *request = (struct rf_key_request){};
        respond_text(serf, query, false, "Out of memory");
    }
}

void rf_serf_answer_key_request(struct rf_serf *serf, uint64_t request_id,
                                const struct rf_serf_key_result *result)
{
    struct rf_key_request *slot = find(serf, request_id);
    RF_ASSERT(request_id != 0 && slot != nullptr);
    const struct rf_key_request request = *slot;
    *slot = (struct rf_key_request){};
    const struct rf_serf_query query = {.ltime = request.ltime,
                                        .id = request.query_id,
                                        .address = request.address,
                                        .relay_factor = request.relay_factor,
                                        .source_node =
                                            rf_slice(request.source_node, request.source_size)};
    if (result->keys_count > 0) {
        respond_list(serf, &query, result, request.wants_fingerprints);
    } else {
        respond_text(serf, &query, result->is_done, result->message);
    }
}
