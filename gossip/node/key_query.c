/* SPDX-License-Identifier: MIT
 *
 * key_query.c - cluster-wide keyring operations.
 *
 * The gossip thread only records the expected nodes and their responses. The calling thread builds
 * the report.
 */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/assert.h"
#include "core/base/clock.h"
#include "core/base/grow.h"
#include "core/base/text.h"
#include "gossip/codec/serf_message.h"
#include "gossip/node/node.h"

constexpr int MESSAGE_SIZE_MAX = 255; /* a node's message is truncated to this */
constexpr int SLACK_MS = 5000;        /* allowance for a delayed gossip thread */
/* Serf's default for 65536 nodes is 16 s on a LAN, 40 s on a WAN */
constexpr int QUERY_TIMEOUT_MS = 120 * 1000;

static_assert((int)RF_GOSSIP_KEYS_RELAYS_MAX == (int)RF_SERF_RELAY_FACTOR_MAX, "one limit");
static_assert((int)RF_GOSSIP_KEY_TEXT_SIZE == (RF_KEY_SIZE_MAX + 2) / 3 * 4 + 1, "base64");

/* In ascending order of information about a node. */
enum record_kind { RECORD_EXPECTED, RECORD_ACK, RECORD_ANSWER };

struct rf_key_record {
    enum record_kind kind;
    size_t name_size;
    size_t payload_size;
    char *bytes; /* name, NUL, payload; owned */
};

/* A query and its responses: the argument of the call that waits for them. */
struct rf_key_query {
    uint64_t id;
    const char *query_name;
    uint8_t payload[64]; /* the encoded key request */
    size_t payload_size;
    uint64_t timeout_ns;
    uint8_t relay_factor;
    size_t failed_members_count;
    char failed_member[RF_NAME_SIZE_MAX + 1];
    struct rf_key_record *records; /* owned */
    size_t records_count;
    size_t records_capacity;
};

static void drop_query(void *argument)
{
    struct rf_key_query *query = argument;
    for (size_t i = 0; i < query->records_count; i++) {
        const struct rf_key_record *record = &query->records[i];
        explicit_bzero(record->bytes, record->name_size + 1 + record->payload_size);
        free(record->bytes);
    }
    free(query->records);
    explicit_bzero(query->payload, sizeof(query->payload));
}

/* ---- on the gossip thread ---- */

static int note(struct rf_key_query *query, enum record_kind kind, struct rf_slice name,
                struct rf_slice payload)
{
    if (!RF_GROW(query->records, query->records_count, query->records_capacity)) {
        return -ENOMEM;
    }
    struct rf_key_record record = {.kind = kind,
                                   .name_size = name.size,
                                   .payload_size = payload.size,
                                   .bytes = malloc(name.size + 1 + payload.size)};
    if (record.bytes == nullptr) {
        return -ENOMEM;
    }
    memcpy(record.bytes, name.data, name.size); /* names are never empty */
    record.bytes[name.size] = '\0';
    if (payload.size > 0) {
        memcpy(record.bytes + name.size + 1, payload.data, payload.size);
    }
    query->records[query->records_count++] = record;
    return 0;
}

/* Records the nodes that should respond, so that the report can name them even if they depart. */
static int note_expected(struct rf_gossip *gossip, struct rf_key_query *query)
{
    size_t cursor = 0;
    struct rf_serf_member_view member;
    int code = 0;
    while (code == 0 && rf_serf_member_next(gossip->serf, &cursor, &member)) {
        if (member.status == RF_SERF_ALIVE || member.status == RF_SERF_LEAVING) {
            code = note(query, RECORD_EXPECTED, rf_slice(member.name, member.name_size),
                        rf_slice(nullptr, 0));
        } else if (member.status == RF_SERF_FAILED && query->failed_members_count++ == 0) {
            snprintf(query->failed_member, sizeof(query->failed_member), "%s", member.name);
            rf_text_clean(query->failed_member);
        }
    }
    return code;
}

static int query_begin(struct rf_gossip *gossip, uint64_t now_ns, void *argument,
                       struct rf_error *err)
{
    struct rf_key_query *query = argument;
    if (!gossip->is_open || gossip->is_leaving) {
        return rf_error_set(err, -ESHUTDOWN, "gossip: the node has left");
    }
    if (note_expected(gossip, query) < 0) {
        return rf_error_set(err, -ENOMEM, "gossip: out of memory for the answers");
    }
    const struct rf_serf_query_params params = {
        .name = query->query_name,
        .payload = rf_slice(query->payload, query->payload_size),
        .timeout_ns = query->timeout_ns,
        .relay_factor = query->relay_factor,
    };
    int code = rf_serf_send_query(gossip->serf, now_ns, &params, &query->id, err);
    if (code < 0) {
        return rf_error_prefix(err, code, "gossip");
    }
    size_t slot = 0;
    while (gossip->key_queries[slot] != nullptr) {
        slot++;
        RF_ASSERT(slot < RF_SERF_OWN_QUERIES_MAX); /* the state machine has the same limit */
    }
    gossip->key_queries[slot] = query;
    return RF_DRIVER_LATER;
}

static struct rf_key_query **find(struct rf_gossip *gossip, uint64_t own_query_id)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        if (gossip->key_queries[i] != nullptr && gossip->key_queries[i]->id == own_query_id) {
            return &gossip->key_queries[i];
        }
    }
    return nullptr;
}

void rf_driver_key_query_response(struct rf_gossip *gossip, const struct rf_output *output)
{
    struct rf_key_query **slot = find(gossip, output->own_query_id);
    RF_ASSERT(slot != nullptr); /* RF_OUTPUT_QUERY_DONE is the last output of a query */
    /* A failed allocation is like a lost packet. */
    (void)note(*slot, output->is_ack ? RECORD_ACK : RECORD_ANSWER,
               rf_slice(output->name, output->name_size),
               rf_slice(output->bytes, output->is_ack ? 0 : output->bytes_size));
}

void rf_driver_key_query_done(struct rf_gossip *gossip, const struct rf_output *output)
{
    struct rf_key_query **slot = find(gossip, output->own_query_id);
    RF_ASSERT(slot != nullptr);
    struct rf_key_query *query = *slot;
    *slot = nullptr;
    rf_driver_call_end(query, 0, nullptr); /* a timeout shows in the report */
}

void rf_driver_key_queries_close(struct rf_gossip *gossip)
{
    for (size_t i = 0; i < RF_SERF_OWN_QUERIES_MAX; i++) {
        struct rf_key_query *query = gossip->key_queries[i];
        gossip->key_queries[i] = nullptr;
        if (query != nullptr) {
            struct rf_error err;
            int code = rf_error_set(&err, -ESHUTDOWN,
                                    "gossip: the node left before all nodes had responded");
            rf_driver_call_end(query, code, &err);
        }
    }
}

/* ---- on the calling thread ---- */

static bool is_list_op(enum rf_gossip_keys_op op)
{
    return op == RF_GOSSIP_KEYS_LIST || op == RF_GOSSIP_KEYS_FINGERPRINTS;
}

/* Validates a request and encodes its query. */
static int prepare(const struct rf_gossip_keys_request *request, struct rf_key_query *query,
                   struct rf_error *err)
{
    static const char *const names[] = {
        [RF_GOSSIP_KEYS_LIST] = "_serf_list-keys",
        [RF_GOSSIP_KEYS_INSTALL] = "_serf_install-key",
        [RF_GOSSIP_KEYS_USE] = "_serf_use-key",
        [RF_GOSSIP_KEYS_REMOVE] = "_serf_remove-key",
        [RF_GOSSIP_KEYS_FINGERPRINTS] = "_serf_list-keys",
    };
    if (request->timeout_ms > RF_GOSSIP_KEYS_TIMEOUT_MS_MAX ||
        request->relay_factor > RF_GOSSIP_KEYS_RELAYS_MAX) {
        return rf_error_set(err, -EINVAL,
                            "keys: timeout %u ms, relay factor %u: allowed 0..%d and 0..%d",
                            request->timeout_ms, request->relay_factor,
                            RF_GOSSIP_KEYS_TIMEOUT_MS_MAX, RF_GOSSIP_KEYS_RELAYS_MAX);
    }
    uint8_t key[RF_KEY_SIZE_MAX];
    int key_size = 0;
    if ((request->key == nullptr) != is_list_op(request->op)) {
        return rf_error_set(err, -EINVAL,
                            request->key == nullptr ? "keys: no key given, expected one"
                                                    : "keys: list does not take a key");
    }
    if (request->key != nullptr) {
        key_size = rf_key_parse(request->key, strlen(request->key), key, err);
        if (key_size < 0) {
            return rf_error_prefix(err, key_size, "keys");
        }
    }
    struct rf_packer packer = rf_packer(query->payload, sizeof(query->payload));
    const struct rf_serf_message message = {
        .type = RF_SERF_KEY_REQUEST,
        .key_request = {request->op == RF_GOSSIP_KEYS_FINGERPRINTS
                            ? rf_slice_text(RF_SERF_FINGERPRINTS_KEY)
                            : rf_slice(key, (size_t)key_size)}};
    int size = rf_serf_message_encode(&message, &packer);
    RF_ASSERT(size > 0);
    explicit_bzero(key, sizeof(key));
    query->query_name = names[request->op];
    query->payload_size = (size_t)size;
    query->timeout_ns = (uint64_t)request->timeout_ms * RF_MS;
    query->relay_factor = request->relay_factor;
    return 0;
}

/* Sorts by name, with the most informative record of each name last. */
static int compare_records(const void *a, const void *b)
{
    const struct rf_key_record *first = a;
    const struct rf_key_record *second = b;
    int order = strcmp(first->bytes, second->bytes);
    return order != 0 ? order : (int)first->kind - (int)second->kind;
}

static int compare_keys(const void *a, const void *b)
{
    const struct rf_gossip_keys_key *first = a;
    const struct rf_gossip_keys_key *second = b;
    if (first->nodes_count != second->nodes_count) {
        return first->nodes_count > second->nodes_count ? -1 : 1;
    }
    return strcmp(first->fingerprint, second->fingerprint);
}

/* A report as a single allocation. */
struct report {
    struct rf_gossip_keys_report head;
    struct rf_gossip_keys_key keys[RF_GOSSIP_KEYS_REPORTED_MAX];
    struct rf_gossip_keys_node nodes[];
};

/* `text` is a key or a fingerprint. Returns false if it is neither. */
static bool read_fingerprint(struct rf_slice text, char fingerprint[RF_KEY_FINGERPRINT_SIZE])
{
    if (text.size == RF_KEY_FINGERPRINT_SIZE - 1) {
        *(char *)mempcpy(fingerprint, text.data, text.size) = '\0';
        return strspn(fingerprint, "0123456789abcdef") == text.size;
    }
    uint8_t key[RF_KEY_SIZE_MAX];
    const int size = rf_key_parse((const char *)text.data, text.size, key, nullptr);
    if (size > 0) {
        rf_key_fingerprint(rf_slice(key, (size_t)size), fingerprint);
        explicit_bzero(key, sizeof(key));
    }
    return size > 0;
}

static struct rf_gossip_keys_key *key_find(struct report *report, const char *fingerprint)
{
    for (size_t i = 0; i < report->head.keys_count; i++) {
        if (strcmp(report->keys[i].fingerprint, fingerprint) == 0) {
            return &report->keys[i];
        }
    }
    if (report->head.keys_count == RF_GOSSIP_KEYS_REPORTED_MAX) {
        return nullptr;
    }
    struct rf_gossip_keys_key *key = &report->keys[report->head.keys_count++];
    *key = (struct rf_gossip_keys_key){};
    memcpy(key->fingerprint, fingerprint, sizeof(key->fingerprint));
    return key;
}

/* Serf before 0.9.4 does not name its primary key, but every node lists it first. */
static void count_keys(struct report *report, const struct rf_serf_key_response *response,
                       struct rf_gossip_keys_node *node)
{
    struct rf_cursor cursor = rf_cursor_array(response->keys);
    struct rf_slice text;
    while (node->keys_count < RF_GOSSIP_KEYS_MAX && rf_cursor_next_raw(&cursor, &text)) {
        char *fingerprint = node->fingerprints[node->keys_count];
        struct rf_gossip_keys_key *key =
            read_fingerprint(text, fingerprint) ? key_find(report, fingerprint) : nullptr;
        if (key == nullptr) {
            continue;
        }
        key->nodes_count++;
        key->primary_count += node->keys_count++ == 0;
        if (text.size >= RF_KEY_FINGERPRINT_SIZE && text.size < sizeof(key->text)) {
            *(char *)mempcpy(key->text, text.data, text.size) = '\0';
        }
    }
}

static enum rf_key_store read_store(struct rf_slice message)
{
    for (int i = 0; rf_key_store_names[i] != nullptr; i++) {
        if (rf_slice_equal_text(message, rf_key_store_names[i])) {
            return (enum rf_key_store)i;
        }
    }
    return RF_KEY_STORE_UNKNOWN;
}

/* Decodes the response in `record` into `node`. `text` receives its message. */
static void read_answer(struct report *report, const struct rf_key_record *record, bool is_list,
                        char *text, struct rf_gossip_keys_node *node)
{
    struct rf_serf_message message;
    struct rf_slice payload = rf_slice(record->bytes + record->name_size + 1, record->payload_size);
    struct rf_slice reason = rf_slice_text("its response is not a key response");
    node->state = RF_GOSSIP_KEYS_FAILED;
    if (rf_serf_message_decode(payload, &message) == 0 && message.type == RF_SERF_KEY_RESPONSE) {
        reason = message.key_response.message;
        node->state = message.key_response.result ? RF_GOSSIP_KEYS_DONE : RF_GOSSIP_KEYS_FAILED;
        if (is_list && message.key_response.result) {
            count_keys(report, &message.key_response, node);
            node->store = read_store(reason);
            reason.size = node->store == RF_KEY_STORE_UNKNOWN ? reason.size : 0;
        }
    }
    size_t size = MIN(reason.size, MESSAGE_SIZE_MAX);
    if (size > 0) {
        memcpy(text, reason.data, size);
    }
    text[size] = '\0';
    rf_text_clean(text);
    node->message = text;
    report->head.answers_count++;
    report->head.errors_count += node->state == RF_GOSSIP_KEYS_FAILED;
}

/* Adds a node from its most informative record. Returns the bytes used of `texts`. */
static size_t add_node(struct report *report, const struct rf_key_record *record, bool is_list,
                       char *texts)
{
    struct rf_gossip_keys_node *node = &report->nodes[report->head.nodes_count++];
    *node = (struct rf_gossip_keys_node){.name = texts, .message = ""};
    memcpy(texts, record->bytes, record->name_size + 1);
    rf_text_clean(texts);
    size_t used = record->name_size + 1;
    switch (record->kind) {
    case RECORD_EXPECTED:
        node->state = RF_GOSSIP_KEYS_NO_ANSWER;
        break;
    case RECORD_ACK:
        node->state = RF_GOSSIP_KEYS_NO_RESULT;
        break;
    case RECORD_ANSWER:
        read_answer(report, record, is_list, texts + used, node);
        used += strlen(texts + used) + 1;
        break;
    }
    return used;
}

static int make_report(const struct rf_key_query *query, bool is_list,
                       struct rf_gossip_keys_report **ret_report)
{
    size_t count = query->records_count;
    size_t texts_size = 0;
    for (size_t i = 0; i < count; i++) {
        texts_size += query->records[i].name_size + 1 + MESSAGE_SIZE_MAX + 1;
    }
    size_t nodes_size = count * sizeof(struct rf_gossip_keys_node);
    struct report *report = malloc(sizeof(*report) + nodes_size + texts_size);
    if (report == nullptr) {
        return -ENOMEM;
    }
    report->head =
        (struct rf_gossip_keys_report){.nodes = report->nodes,
                                       .keys = report->keys,
                                       .failed_members_count = query->failed_members_count};
    memcpy(report->head.failed_member, query->failed_member, sizeof(query->failed_member));
    char *texts = (char *)&report->nodes[count];
    qsort(query->records, count, sizeof(query->records[0]), compare_records);
    for (size_t i = 0; i < count; i++) {
        if (i + 1 == count || strcmp(query->records[i].bytes, query->records[i + 1].bytes) != 0) {
            texts += add_node(report, &query->records[i], is_list, texts);
        }
    }
    qsort(report->keys, report->head.keys_count, sizeof(report->keys[0]), compare_keys);
    *ret_report = &report->head;
    return 0;
}

int rf_gossip_keys_query(struct rf_gossip *gossip, const struct rf_gossip_keys_request *request,
                         struct rf_gossip_keys_report **ret_report, struct rf_error *err)
{
    struct rf_key_query query = {};
    const uint32_t timeout_ms = request->timeout_ms == 0 ? QUERY_TIMEOUT_MS : request->timeout_ms;
    int code = prepare(request, &query, err);
    if (code == 0) {
        code = rf_driver_call_long(gossip, query_begin, drop_query, &query, sizeof(query),
                                   timeout_ms + SLACK_MS, err);
    }
    if (code == 0 && make_report(&query, is_list_op(request->op), ret_report) < 0) {
        code = rf_error_set(err, -ENOMEM, "gossip: out of memory for the report");
    }
    drop_query(&query);
    return code;
}

void rf_gossip_keys_report_free(struct rf_gossip_keys_report *report)
{
    if (report != nullptr) {
        struct report *all = (struct report *)report; /* `head` is the first field */
        explicit_bzero(all->keys, sizeof(all->keys));
        free(all);
    }
}
