/* SPDX-License-Identifier: MIT */
#include "bench/load/replies.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/encoding/bytes.h"
#include "core/wire/wire.h"

constexpr int STATUS_OFFSET = 5;    /* of the status in a header; two zero bytes follow it */
constexpr int ID_OFFSET = 8;        /* of the request id in a header */
constexpr int TEXT_LINE_MAX = 1024; /* for Redis and memcached; longer than any error message */
constexpr int HTTP_HEAD_MAX = 1024; /* the registry and nginx send less than 200 bytes */

static const char mismatch[] = "not the member that the local ring gives: ";

struct reader {
    const struct rf_bench_workload *workload;
    const struct rf_bench_oracle *oracle;
    uint32_t position;
    uint64_t in_flight;
    struct rf_bench_totals *totals;
    struct rf_error *err;
};

static uint64_t load64(const uint8_t *at)
{
    uint64_t value;
    memcpy(&value, at, sizeof(value));
    return value;
}

/*
 * Compares by words, because answers are too short to pay for a memcmp call. The last word overlaps
 * the previous one. If `size` < 8, up to seven bytes before `a` and `b` are compared too.
 */
static bool is_equal(const uint8_t *a, const uint8_t *b, size_t size)
{
    uint64_t difference = load64(a + size - 8) ^ load64(b + size - 8);
    for (size_t i = 0; i + 8 < size; i += 8) {
        difference |= load64(a + i) ^ load64(b + i);
    }
    return difference == 0;
}

static void next(struct reader *reader)
{
    reader->position++;
    if (reader->position == reader->workload->requests_count) {
        reader->position = 0;
    }
    reader->in_flight--;
    reader->totals->answered++;
}

void rf_bench_totals_note(struct rf_bench_totals *totals, uint64_t *counter, uint32_t position,
                          const char *what, const void *text, size_t text_size)
{
    struct rf_error *first =
        counter == &totals->doubtful ? &totals->first_doubt : &totals->first_error;
    (*counter)++;
    if (first->code == 0) {
        int shown = text_size < 120 ? (int)text_size : 120;
        (void)rf_error_set(first, RF_EMALFORMED, "request %u: %s%.*s", position, what, shown,
                           (const char *)text);
    }
}

/* Whether `answer` is right. It lacks the first `head_size` bytes of the owner's answer. */
static bool is_right(const struct rf_bench_oracle *oracle, uint32_t position, size_t head_size,
                     struct rf_slice answer)
{
    const struct rf_bench_answer *owner = rf_bench_oracle_answer(oracle, position);
    const bool is_owner = head_size + answer.size == owner->size &&
                          memcmp(answer.data, owner->bytes + head_size, answer.size) == 0;
    return is_owner || rf_bench_oracle_allows_spread(oracle, answer);
}

void rf_bench_totals_check(struct rf_bench_totals *totals, const struct rf_bench_oracle *oracle,
                           uint32_t position, struct rf_slice answer)
{
    if (is_right(oracle, position, 0, answer)) {
        totals->checked++;
    } else {
        rf_bench_totals_note(totals, &totals->doubtful, position, mismatch, answer.data,
                             answer.size);
    }
}

void rf_bench_totals_excuse(struct rf_bench_totals *totals, const struct rf_bench_oracle *oracle,
                            uint64_t count)
{
    totals->skipped += count * oracle->keys_per_request;
    totals->doubtful -= count;
    if (totals->doubtful == 0) {
        totals->first_doubt.code = 0;
    }
}

static void note(struct reader *reader, uint64_t *counter, const char *what, const void *text,
                 size_t text_size)
{
    rf_bench_totals_note(reader->totals, counter, reader->position, what, text, text_size);
}

static const uint16_t *slots_of(const struct reader *reader)
{
    return reader->oracle->slots + (size_t)reader->position * reader->oracle->keys_per_request;
}

/* ---- the registry ---- */

/* Handles the rare entries that are shorter than a word. */
static inline bool is_entry(const uint8_t *at, const struct rf_bench_answer *answer)
{
    return RF_LIKELY(answer->size >= 8) ? is_equal(at, answer->bytes, answer->size)
                                        : memcmp(at, answer->bytes, answer->size) == 0;
}

/* Whether the entries of a MATCH_MANY reply are right. */
static bool are_entries_right(const struct reader *reader, const uint8_t *at, const uint8_t *end)
{
    const uint16_t *slots = slots_of(reader);
    for (uint32_t i = 0; i < reader->oracle->keys_per_request; i++) {
        const struct rf_bench_answer *answer = &reader->oracle->answers[slots[i]];
        if ((size_t)(end - at) < answer->size || !is_entry(at, answer)) {
            return false;
        }
        at += answer->size;
    }
    return at == end;
}

static bool is_many_right(const struct reader *reader, const uint8_t *payload, size_t size)
{
    return size >= 10 && rf_bench_oracle_covers(reader->oracle, rf_load_le64(payload)) &&
           rf_load_le16(payload + 8) == reader->oracle->keys_per_request &&
           are_entries_right(reader, payload + 10, payload + size);
}

/* `payload` has at least the 8 bytes of the version. */
static bool is_payload_right(const struct reader *reader, const uint8_t *payload, size_t size)
{
    if (reader->oracle->keys_per_request > 1) {
        return is_many_right(reader, payload, size);
    }
    return is_right(reader->oracle, reader->position, RF_WIRE_HEADER_SIZE + 8,
                    rf_slice(payload + 8, size - 8));
}

static enum rf_wire_op op_of(const struct rf_bench_workload_config *config)
{
    if (rf_bench_has_options(config)) {
        return RF_WIRE_MATCH_WITH;
    }
    return config->keys_per_request == 1 ? RF_WIRE_MATCH : RF_WIRE_MATCH_MANY;
}

/* Classifies a reply that differs from the oracle, or has none to compare with. */
static void classify(struct reader *reader, const struct rf_wire_header *header,
                     const uint8_t *payload)
{
    struct rf_bench_totals *totals = reader->totals;
    uint32_t keys_count = reader->workload->config.keys_per_request;
    const struct rf_bench_oracle *oracle = reader->oracle;
    bool has_ids = reader->workload->config.protocol == RF_BENCH_REGISTRY;
    const enum rf_wire_op op = op_of(&reader->workload->config);
    if (has_ids && header->request_id != reader->position) {
        note(reader, &totals->wrong, "the reply has another request id", "", 0);
    } else if (!rf_wire_is_answer(header->status)) {
        note(reader, &totals->refused, "refused: ", payload, header->payload_size);
    } else if (header->op != op || header->payload_size < 8) {
        note(reader, &totals->wrong, "the reply has another operation", "", 0);
    } else if (oracle == nullptr) {
        return;
    } else if (!rf_bench_oracle_covers(oracle, rf_load_le64(payload))) {
        totals->skipped += keys_count;
        totals->newest_version = rf_load_le64(payload);
    } else if (is_payload_right(reader, payload, header->payload_size)) {
        totals->checked += keys_count;
    } else {
        note(reader, oracle->ignores_version ? &totals->doubtful : &totals->wrong, mismatch,
             payload + 8, header->payload_size - 8);
    }
}

/* Parses any reply at `at`. Returns its size, 0 if it is incomplete, or RF_EMALFORMED. */
static ptrdiff_t read_frame(struct reader *reader, const uint8_t *at, size_t size)
{
    if (size < RF_WIRE_HEADER_SIZE) {
        return 0;
    }
    struct rf_wire_header header = rf_wire_header_load(at);
    int code = rf_wire_reply_header_check(&header, reader->err);
    if (code < 0) {
        return rf_error_prefix(reader->err, RF_EMALFORMED, "reply");
    }
    if (size - RF_WIRE_HEADER_SIZE < header.payload_size) {
        return 0;
    }
    if (reader->in_flight == 0) {
        return rf_error_set(reader->err, RF_EMALFORMED, "unsolicited reply: %s %.*s",
                            rf_wire_status_name(header.status),
                            header.payload_size < 120 ? (int)header.payload_size : 120,
                            (const char *)at + RF_WIRE_HEADER_SIZE);
    }
    classify(reader, &header, at + RF_WIRE_HEADER_SIZE);
    next(reader);
    return RF_WIRE_HEADER_SIZE + (ptrdiff_t)header.payload_size;
}

/*
 * Fast path: skips leading correct MATCH replies, and returns their size. Replies of another
 * version count as unchecked, but also take this path, so that a changing group does not slow down
 * the generator.
 */
static size_t skip_right_matches(struct reader *reader, const uint8_t *data, size_t size)
{
    constexpr int VERSION_OFFSET = RF_WIRE_HEADER_SIZE;
    constexpr int ENTRY_OFFSET = VERSION_OFFSET + 8;
    const struct rf_bench_oracle *oracle = reader->oracle;
    uint32_t requests_count = reader->workload->requests_count;
    uint32_t position = reader->position;
    uint64_t left = reader->in_flight;
    uint64_t skipped = 0;
    size_t at = 0;
    while (left > 0) {
        const struct rf_bench_answer *answer = rf_bench_oracle_answer(oracle, position);
        if (size - at < answer->size || memcmp(data + at, answer->bytes, STATUS_OFFSET) != 0 ||
            !rf_wire_is_answer(data[at + STATUS_OFFSET]) ||
            rf_load_le16(data + at + STATUS_OFFSET + 1) != 0 ||
            rf_load_le32(data + at + ID_OFFSET) != (position & oracle->id_mask) ||
            !is_equal(data + at + ENTRY_OFFSET, answer->bytes + ENTRY_OFFSET,
                      answer->size - ENTRY_OFFSET)) {
            break;
        }
        const uint64_t version = rf_load_le64(data + at + VERSION_OFFSET);
        if (RF_UNLIKELY(!rf_bench_oracle_covers(oracle, version))) {
            skipped++;
            reader->totals->newest_version = version;
        }
        at += answer->size;
        left--;
        position = position + 1 == requests_count ? 0 : position + 1;
    }
    uint64_t count = reader->in_flight - left;
    reader->totals->answered += count;
    reader->totals->checked += count - skipped;
    reader->totals->skipped += skipped;
    reader->position = position;
    reader->in_flight = left;
    return at;
}

/* ---- redis and memcached ---- */

/* Size of the line at `at`, including CR LF; 0 if incomplete; RF_EMALFORMED if too long. */
static ptrdiff_t line_size(const uint8_t *at, size_t size, struct rf_error *err)
{
    const uint8_t *end = memchr(at, '\n', MIN(size, TEXT_LINE_MAX));
    if (end == nullptr) {
        return size < TEXT_LINE_MAX
                   ? 0
                   : rf_error_set(err, RF_EMALFORMED, "a line exceeds %d bytes", TEXT_LINE_MAX);
    }
    return end - at + 1;
}

/* Size of the value after a line "$27" or "VA 27 ...", its CR LF included; -1: no value follows. */
static long value_size(const char *line)
{
    long size = -1;
    if (line[0] == '$') {
        size = strtol(line + 1, nullptr, 10);
    } else if (strncmp(line, "VA ", 3) == 0) {
        size = strtol(line + 3, nullptr, 10);
    }
    return size >= 0 && size <= RF_WIRE_REPLY_SIZE_MAX ? size + 2 : -1;
}

static bool is_known_line(enum rf_bench_protocol protocol, const char *line)
{
    if (protocol == RF_BENCH_REDIS) {
        return line[0] == '$' || line[0] == '-';
    }
    return strncmp(line, "VA ", 3) == 0 || strncmp(line, "EN\r", 3) == 0 ||
           strncmp(line, "ERROR", 5) == 0 || strncmp(line, "SERVER_ERROR", 12) == 0 ||
           strncmp(line, "CLIENT_ERROR", 12) == 0;
}

/* As read_frame. */
static ptrdiff_t read_text(struct reader *reader, const uint8_t *at, size_t size)
{
    ptrdiff_t head_size = line_size(at, size, reader->err);
    if (head_size <= 0) {
        return head_size;
    }
    char line[TEXT_LINE_MAX + 1];
    memcpy(line, at, (size_t)head_size);
    line[head_size] = '\0';
    if (reader->in_flight == 0 || !is_known_line(reader->workload->config.protocol, line)) {
        return rf_error_set(reader->err, RF_EMALFORMED, "malformed reply: '%.*s'",
                            (int)strcspn(line, "\r\n"), line);
    }
    long rest = value_size(line);
    if (rest >= 0 && size - (size_t)head_size < (size_t)rest) {
        return 0;
    }
    if (rest < 0) {
        note(reader, &reader->totals->refused, "refused: ", line, strcspn(line, "\r\n"));
    } else if (reader->oracle != nullptr) {
        note(reader, &reader->totals->wrong, "not the value that was stored: ", at + head_size,
             (size_t)rest - 2);
    }
    next(reader);
    return head_size + MAX(0, rest);
}

static size_t skip_right_values(struct reader *reader, const uint8_t *data, size_t size)
{
    size_t at = 0;
    while (reader->in_flight > 0) {
        const struct rf_bench_answer *answer =
            rf_bench_oracle_answer(reader->oracle, reader->position);
        if (size - at < answer->size || !is_equal(data + at, answer->bytes, answer->size)) {
            break;
        }
        at += answer->size;
        reader->totals->checked++;
        next(reader);
    }
    return at;
}

/* ---- HTTP/1.1 ---- */

static void classify_http(struct reader *reader, const char *head, const uint8_t *body, size_t size)
{
    if (strncmp(head, "HTTP/1.1 200 ", 13) != 0) {
        note(reader, &reader->totals->refused, "refused: ", head, strcspn(head, "\r"));
    } else if (reader->oracle != nullptr) {
        rf_bench_totals_check(reader->totals, reader->oracle, reader->position,
                              rf_slice(body, size));
    }
}

/* Returns the Content-Length, or -1 if there is none. */
static long body_size_of(const char *head)
{
    for (const char *at = strchr(head, '\n'); at != nullptr; at = strchr(at + 1, '\n')) {
        if (strncasecmp(at + 1, "content-length:", 15) == 0) {
            return strtol(at + 16, nullptr, 10);
        }
    }
    return -1;
}

/* Returns the size of the reply at `at`, 0 if it is incomplete, or RF_EMALFORMED. */
static ptrdiff_t read_http(struct reader *reader, const uint8_t *at, size_t size)
{
    const uint8_t *end = memmem(at, MIN(size, HTTP_HEAD_MAX), "\r\n\r\n", 4);
    if (end == nullptr) {
        return size < HTTP_HEAD_MAX
                   ? 0
                   : rf_error_set(reader->err, RF_EMALFORMED,
                                  "the response header exceeds %d bytes", HTTP_HEAD_MAX);
    }
    const size_t head_size = (size_t)(end - at) + 4;
    char head[HTTP_HEAD_MAX + 1];
    memcpy(head, at, head_size);
    head[head_size] = '\0';
    const long body_size = body_size_of(head);
    if (reader->in_flight == 0 || body_size < 0 || body_size > RF_WIRE_REPLY_SIZE_MAX) {
        return rf_error_set(reader->err, RF_EMALFORMED, "malformed reply: '%.*s'",
                            (int)strcspn(head, "\r"), head);
    }
    if (size - head_size < (size_t)body_size) {
        return 0;
    }
    classify_http(reader, head, at + head_size, (size_t)body_size);
    next(reader);
    return (ptrdiff_t)head_size + body_size;
}

ptrdiff_t rf_bench_replies_read(const struct rf_bench_workload *workload,
                                const struct rf_bench_oracle *oracle, uint32_t *position,
                                uint64_t in_flight, const uint8_t *data, size_t size,
                                struct rf_bench_totals *totals, struct rf_error *err)
{
    struct reader reader = {workload, oracle, *position, in_flight, totals, err};
    enum rf_bench_protocol protocol = workload->config.protocol;
    bool is_wire = protocol == RF_BENCH_REGISTRY || protocol == RF_BENCH_CEILING;
    bool is_http = protocol == RF_BENCH_REGISTRY_HTTP || protocol == RF_BENCH_NGINX;
    size_t at = 0;
    while (at < size) {
        if (oracle != nullptr && !is_http && workload->config.keys_per_request == 1) {
            at += is_wire ? skip_right_matches(&reader, data + at, size - at)
                          : skip_right_values(&reader, data + at, size - at);
        }
        if (at == size) {
            break;
        }
        ptrdiff_t used = is_wire   ? read_frame(&reader, data + at, size - at)
                         : is_http ? read_http(&reader, data + at, size - at)
                                   : read_text(&reader, data + at, size - at);
        if (used < 0) {
            return used;
        }
        if (used == 0) {
            break;
        }
        at += (size_t)used;
    }
    *position = reader.position;
    return (ptrdiff_t)at;
}
