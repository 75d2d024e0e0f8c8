/* SPDX-License-Identifier: MIT
 *
 * wire.c - the preface, status codes, and the error paths of the header's inline functions.
 */
#include "core/wire/wire.h"

#include <errno.h>
#include <sys/param.h>

#include "core/base/countof.h"

/*
 * The first byte is neither a letter (HTTP/1.1, HTTP/2) nor 0x16 (TLS), so it identifies the
 * protocol. "RFB" and the version follow.
 */
const uint8_t rf_wire_preface[RF_WIRE_PREFACE_SIZE] = {0xab, 'R', 'F', 'B', RF_WIRE_VERSION};

constexpr int PREFACE_VERSION_OFFSET = 4;

const char *rf_wire_status_name(uint8_t status)
{
    static const char *const names[] = {
        "ok",       "not found", "malformed", "unsupported",      "too large",       "unavailable",
        "internal", "stale",     "alone",     "not found, alone", "unauthenticated", "denied"};
    return status < RF_COUNTOF(names) ? names[status] : "unknown status";
}

int rf_wire_code_of(uint8_t status)
{
    switch (status) {
    case RF_WIRE_OK:
    case RF_WIRE_STALE:
    case RF_WIRE_ALONE:
        return 0;
    case RF_WIRE_NOT_FOUND:
    case RF_WIRE_NOT_FOUND_ALONE:
        return RF_ENOTFOUND;
    case RF_WIRE_MALFORMED:
        return RF_EMALFORMED;
    case RF_WIRE_UNSUPPORTED:
        return RF_EUNSUPPORTED;
    case RF_WIRE_TOO_LARGE:
        return RF_ELIMIT;
    case RF_WIRE_UNAVAILABLE:
        return RF_EUNAVAILABLE;
    case RF_WIRE_UNAUTHENTICATED:
        return RF_EAUTH;
    case RF_WIRE_DENIED:
        return -EACCES;
    default:
        return -EREMOTEIO;
    }
}

int rf_wire_preface_check(const uint8_t *data, size_t size, struct rf_error *err)
{
    size_t name_size = MIN(size, PREFACE_VERSION_OFFSET);
    if (memcmp(data, rf_wire_preface, name_size) != 0) {
        return rf_error_set(err, RF_EMALFORMED, "invalid preface for the binary protocol");
    }
    if (size > PREFACE_VERSION_OFFSET && data[PREFACE_VERSION_OFFSET] != RF_WIRE_VERSION) {
        return rf_error_set(err, RF_EVERSION, "protocol version %u: expected %d",
                            data[PREFACE_VERSION_OFFSET], RF_WIRE_VERSION);
    }
    size_t checked = MIN(size, RF_WIRE_PREFACE_SIZE);
    if (memcmp(data, rf_wire_preface, checked) != 0) {
        return rf_error_set(err, RF_EMALFORMED, "the preface does not end in three zero bytes");
    }
    return checked < RF_WIRE_PREFACE_SIZE ? RF_EMORE : 0;
}

/* ---- request validation ---- */

int rf_wire_reject_request_header(const struct rf_wire_header *header, struct rf_error *err)
{
    if (header->op == RF_WIRE_NONE) {
        return rf_error_set(err, RF_EMALFORMED,
                            "operation 0 in a request: it is valid only in replies");
    }
    if (header->status != 0) {
        return rf_error_set(err, RF_EMALFORMED, "status %u in a request: must be 0",
                            header->status);
    }
    if (header->reserved != 0) {
        return rf_error_set(err, RF_EMALFORMED, "reserved bits 0x%04x: must be 0",
                            header->reserved);
    }
    return rf_error_set(err, RF_ELIMIT, "request of %llu bytes: allowed %d",
                        (unsigned long long)header->payload_size + RF_WIRE_HEADER_SIZE,
                        RF_WIRE_REQUEST_SIZE_MAX);
}

int rf_wire_reject_group(const uint8_t *payload, size_t size, struct rf_error *err)
{
    if (size == 0) {
        return rf_error_set(err, RF_EMALFORMED, "no payload");
    }
    if (payload[0] == 0) {
        return rf_error_set(err, RF_EMALFORMED, "empty group name");
    }
    return rf_error_set(err, RF_EMALFORMED, "group name of %u bytes, but %zu remain", payload[0],
                        size - 1);
}
