/* SPDX-License-Identifier: MIT */
#include "net/protocol/detect.h"

#include <string.h>

#include "core/base/assert.h"
#include "core/wire/wire.h"
#include "net/protocol/binary/binary.h"
#include "net/protocol/gossip/gossip.h"
#include "net/protocol/http/http.h"
#include "net/protocol/http2/http2.h"

static_assert((int)RF_DETECT_SIZE_MAX == (int)RF_WIRE_PREFACE_SIZE, "the preface decides");
static_assert((int)RF_DETECT_SIZE_MAX >= (int)RF_GOSSIP_FIRST_SIZE_MAX, "a join is recognised");

constexpr int METHOD_SIZE_MIN = 3;

/* HTTP begins with an upper-case method. TLS is also routed to HTTP/1.1, whose reply makes clients
 * print a useful error. Returns the same as rf_detect. */
static bool detect_http(const uint8_t *data, size_t size, const struct rf_protocol **ret_protocol)
{
    size_t upper_count = 0;
    while (upper_count < size && data[upper_count] >= 'A' && data[upper_count] <= 'Z') {
        upper_count++;
    }
    if (upper_count >= RF_DETECT_SIZE_MAX || data[0] == RF_TLS_HANDSHAKE) {
        *ret_protocol = &rf_http_protocol;
    } else if (upper_count == size) {
        return false;
    } else if (upper_count >= METHOD_SIZE_MIN && data[upper_count] == ' ') {
        *ret_protocol = memcmp(data, "PRI ", 4) == 0 ? &rf_http2_protocol : &rf_http_protocol;
    } else {
        *ret_protocol = nullptr;
    }
    return true;
}

bool rf_detect(const uint8_t *data, size_t size, const struct rf_protocol **ret_protocol)
{
    int code = rf_wire_preface_check(data, size, nullptr);
    if (code == 0 || code == RF_EVERSION) { /* the protocol replies with its supported version */
        *ret_protocol = &rf_binary_protocol;
        return true;
    }
    enum rf_gossip_first gossip = rf_gossip_first(data, size);
    if (code == RF_EMORE || gossip == RF_GOSSIP_FIRST_MORE) {
        return false;
    }
    if (gossip == RF_GOSSIP_FIRST_OTHER) {
        return detect_http(data, size, ret_protocol);
    }
    *ret_protocol = &rf_gossip_protocol;
    return true;
}
