/* SPDX-License-Identifier: MIT
 *
 * fuzz_http.c - events into the server's side of HTTP/1.1. dialogue.h explains the input.
 *
 * Whatever comes, the output must be complete replies. Without events, it must be the same as when
 * all input arrives at once.
 */
#include <jansson.h>

#include "net/base/scan.h"
#include "net/protocol/http/http.h"
#include "tests/fuzz/dialogue.h"

struct head {
    uint64_t status, length;
    bool has_length, is_chunked, is_json, is_last;
};

static struct rf_slice take_line(struct rf_slice *rest)
{
    const struct rf_slice line = rf_scan_until(rest, '\r');
    RF_ASSERT(rf_scan_skip(rest, "\n") && memchr(line.data, '\n', line.size) == nullptr);
    return line;
}

static const char *take_bytes(struct rf_slice *rest, size_t size)
{
    const char *data = (const char *)rest->data;
    RF_ASSERT(size <= rest->size);
    *rest = rf_slice(data + size, rest->size - size);
    return data;
}

static struct head take_head(struct rf_slice *rest)
{
    struct head head = {};
    struct rf_slice line = take_line(rest);
    RF_ASSERT(rf_scan_skip(&line, "HTTP/1.1 ") && rf_scan_number(&line, 10, &head.status));
    RF_ASSERT(head.status >= 100 && head.status <= 505 && rf_scan_skip(&line, " "));
    while ((line = take_line(rest)).size > 0) {
        RF_ASSERT(memchr(line.data, ':', line.size) != nullptr);
        head.is_chunked |= rf_scan_is(line, "Transfer-Encoding: chunked");
        head.is_last |= rf_scan_is(line, "Connection: close");
        if (rf_scan_skip(&line, "Content-Length: ")) {
            RF_ASSERT(!head.has_length && rf_scan_number(&line, 10, &head.length));
            head.has_length = true;
        }
        head.is_json |= rf_scan_skip(&line, "Content-Type: application/json");
    }
    RF_ASSERT(!(head.has_length && head.is_chunked));
    return head;
}

static void take_chunks(struct rf_slice *rest)
{
    for (uint64_t size = 1; size > 0;) {
        struct rf_slice line = take_line(rest);
        RF_ASSERT(rf_scan_number(&line, 16, &size) && line.size == 0);
        (void)take_bytes(rest, size);
        RF_ASSERT(take_line(rest).size == 0);
    }
}

static void take_body(struct rf_slice *rest, struct head head)
{
    if (head.is_chunked) {
        take_chunks(rest);
        return;
    }
    RF_ASSERT(head.has_length || head.is_last);
    const char *body = take_bytes(rest, head.has_length ? head.length : rest->size);
    /* Without any buffer an error has no body. Long lists would make the fuzzer slow. */
    if (head.is_json && (head.length > 0 || head.status == 200) && head.length < 4096) {
        json_t *json = json_loadb(body, head.length, JSON_REJECT_DUPLICATES, nullptr);
        RF_ASSERT(json != nullptr);
        json_decref(json);
    }
}

static void check_replies(struct dialogue dialogue, bool may_be_head)
{
    struct rf_slice rest = {dialogue.output, dialogue.output_size};
    while (rest.size > 0 && !dialogue.is_gone) {
        const struct head head = take_head(&rest);
        struct rf_slice next = rest;
        const bool is_head = may_be_head && (next.size == 0 || rf_scan_skip(&next, "HTTP/1.1 "));
        if (head.status != 100 && head.status != 304 && !is_head) {
            take_body(&rest, head);
        }
        RF_ASSERT(!head.is_last || rest.size == 0);
    }
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static uint8_t outputs[2][DIALOGUE_OUTPUT_SIZE];
    /* With more input behind it, a stream is truncated. */
    if (size <= DIALOGUE_PLAN_SIZE || size > DIALOGUE_HELD_MAX) {
        return 0;
    }
    const uint8_t *in = data + DIALOGUE_PLAN_SIZE;
    size -= DIALOGUE_PLAN_SIZE;
    check_replies(dialogue_run(&rf_http_protocol, data, in, size, outputs[0]),
                  memmem(in, size, "HEAD ", 5) != nullptr);

    const uint8_t plans[2][DIALOGUE_PLAN_SIZE] = {{data[0], UINT8_MAX}, {0, UINT8_MAX}};
    const struct dialogue cut = dialogue_run(&rf_http_protocol, plans[0], in, size, outputs[0]);
    const struct dialogue complete =
        dialogue_run(&rf_http_protocol, plans[1], in, size, outputs[1]);
    /* The sizes of chunks depend on the remaining capacity. */
    if (!cut.is_gone && !complete.is_gone &&
        memmem(cut.output, cut.output_size, ": chunked\r", 10) == nullptr) {
        RF_ASSERT(cut.output_size == complete.output_size);
        RF_ASSERT(memcmp(cut.output, complete.output, cut.output_size) == 0);
    }
    return 0;
}
