/* SPDX-License-Identifier: MIT
 *
 * fuzz_session.c - a client's connection, driven by the input: what is asked, what comes and how it
 * is cut, and the time. Each byte is a step; a step that receives takes its bytes from what
 * follows.
 *
 * Every request is answered once at most and in order; nothing is delivered for what is not
 * watched; output is complete frames in their order, however it is sent.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/c/connection/session.h"

constexpr int TOKENS_MAX = 4096;
constexpr int HEARTBEAT_NS = 100;
constexpr int COUNT_MAX = UINT8_MAX / 8;

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct rf_session session;
static char tokens[TOKENS_MAX]; /* of requests: their addresses */
static size_t asked, answered;
static bool is_watched[RF_SESSION_WATCHES_MAX];
static char watch_tokens[RF_SESSION_WATCHES_MAX];
static size_t watched;
static bool is_preface_sent;
static uint64_t now_ns;

static void require(bool condition)
{
    if (!condition) {
        abort();
    }
}

static bool begin(void)
{
    asked = 0;
    answered = 0;
    watched = 0;
    is_preface_sent = false;
    memset(is_watched, 0, sizeof(is_watched));
    return rf_session_begin(&session, now_ns, nullptr) == 0;
}

static void ask(uint8_t step)
{
    uint8_t frame[64];
    static const uint8_t payload[32];
    if (asked == TOKENS_MAX) {
        return;
    }
    size_t size =
        rf_wire_frame_encode(frame, sizeof(frame), step % 2 == 0 ? RF_WIRE_MATCH : RF_WIRE_PING,
                             RF_WIRE_OK, 0, rf_slice(payload, step % sizeof(payload)));
    require(rf_session_request(&session, frame, size, &tokens[asked++], nullptr) == 0);
}

static void watch(void)
{
    const struct rf_wire_watch_request request = {.group = RF_SLICE("web")};
    if (watched == RF_SESSION_WATCHES_MAX) {
        require(rf_session_watch(&session, now_ns, &request, tokens, nullptr) == RF_ELIMIT);
        return;
    }
    is_watched[watched] = true;
    require(rf_session_watch(&session, now_ns, &request, &watch_tokens[watched++], nullptr) == 0);
}

/* As after a refusal. */
static void watch_again(void)
{
    const struct rf_wire_watch_request request = {.group = RF_SLICE("web")};
    if (watched > 0 && is_watched[0]) {
        require(rf_session_watch(&session, now_ns, &request, &watch_tokens[0], nullptr) == 0);
    }
}

static void unwatch(uint8_t which)
{
    if (watched > 0) {
        rf_session_unwatch(&session, &watch_tokens[which % watched]);
        is_watched[which % watched] = false;
    }
}

static void send_some(uint8_t most)
{
    size_t size;
    const uint8_t *out = rf_session_output(&session, &size);
    require((size == 0) == (out == nullptr));
    if (size > 0 && !is_preface_sent) {
        require(memcmp(out, rf_wire_preface, MIN(size, RF_WIRE_PREFACE_SIZE)) == 0);
        is_preface_sent = true;
    }
    rf_session_sent(&session, MIN(most, size));
}

/* Takes all that has come; false: the connection has ended. */
static bool take(void)
{
    struct rf_session_event event;
    int code;
    while ((code = rf_session_next(&session, now_ns, &event, nullptr)) == 1) {
        size_t index;
        switch (event.type) {
        case RF_SESSION_REPLY:
            require(answered < asked && event.token == &tokens[answered]);
            answered++;
            break;
        case RF_SESSION_UPDATE:
            index = (size_t)((char *)event.token - watch_tokens);
            require(index < watched && is_watched[index]);
            break;
        case RF_SESSION_HEARTBEAT:
            require(watched > 0);
            break;
        case RF_SESSION_REGISTRIES:
            require(false); /* it has not asked */
            break;
        }
    }
    return code == 0;
}

static bool receive(const uint8_t *data, size_t size)
{
    while (size > 0) {
        size_t buffer_size;
        uint8_t *capacity = rf_session_input_buffer(&session, &buffer_size);
        require(buffer_size > 0);
        size_t taken = MIN(size, buffer_size);
        memcpy(capacity, data, taken);
        rf_session_received(&session, taken);
        data += taken;
        size -= taken;
        if (!take()) {
            return false;
        }
    }
    return true;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    now_ns = 1;
    rf_session_init(&session, HEARTBEAT_NS);
    bool is_up = begin();
    for (size_t at = 0; at < size && is_up; at++) {
        uint8_t step = data[at];
        size_t count = step / 8;
        switch (step % 8) {
        case 0:
            if (count == COUNT_MAX) { /* its reply is never delivered */
                require(rf_session_authenticate(&session, "token", nullptr, nullptr) == 0);
            } else {
                ask(step / 8);
            }
            break;
        case 1:
            if (count == COUNT_MAX) {
                watch_again();
            } else {
                watch();
            }
            break;
        case 2:
            unwatch(step / 8);
            break;
        case 3:
            send_some(step);
            break;
        case 4:
            now_ns += count * 20;
            is_up = rf_session_tick(&session, now_ns, nullptr) == 0;
            break;
        case 5: /* a part of a reply */
        case 6:
            count = MIN(count, size - at - 1);
            is_up = receive(data + at + 1, count);
            at += count;
            break;
        default: /* all that follows */
            is_up = count > 0 ? receive(data + at + 1, size - at - 1) : begin();
            at = count > 0 ? size - 1 : at;
        }
        require(rf_session_deadline_ns(&session) > 0);
    }
    rf_session_fini(&session);
    return 0;
}
