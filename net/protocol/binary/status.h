/* SPDX-License-Identifier: MIT
 *
 * status.h - translates the service layer's results into statuses of the binary protocol.
 */
#pragma once

#include "core/wire/wire.h"
#include "net/service/code.h"
#include "net/service/reply_mark.h"

/* The status of a successful reply with this mark. */
static inline enum rf_wire_status rf_binary_status_of(enum rf_reply_mark mark)
{
    if (mark == RF_REPLY_MARK_NONE) {
        return RF_WIRE_OK;
    }
    return mark == RF_REPLY_MARK_ALONE ? RF_WIRE_ALONE : RF_WIRE_STALE;
}

static inline enum rf_wire_status rf_binary_error_status(enum rf_code code)
{
    switch (code) {
    case RF_CODE_INVALID_ARGUMENT:
        return RF_WIRE_MALFORMED;
    case RF_CODE_NOT_FOUND:
        return RF_WIRE_NOT_FOUND;
    case RF_CODE_UNAUTHENTICATED:
        return RF_WIRE_UNAUTHENTICATED;
    case RF_CODE_PERMISSION_DENIED:
        return RF_WIRE_DENIED;
    case RF_CODE_TOO_LARGE:
    case RF_CODE_RESOURCE_EXHAUSTED:
        return RF_WIRE_TOO_LARGE;
    case RF_CODE_UNIMPLEMENTED:
        return RF_WIRE_UNSUPPORTED;
    default:
        return RF_WIRE_UNAVAILABLE;
    }
}
