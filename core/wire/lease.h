/* SPDX-License-Identifier: MIT
 *
 * lease.h - REGISTER and DEREGISTER in the binary protocol. The conventions of wire.h apply, except
 * that a decoded request has copies of its strings.
 */
#ifndef RF_CORE_WIRE_LEASE_H
#define RF_CORE_WIRE_LEASE_H

#include "core/value/lease.h"
#include "core/value/meta.h"
#include "core/wire/wire.h"

enum {
    RF_WIRE_LEASE_NAMES_MAX = 7,
    RF_WIRE_LEASE_TEXTS_SIZE = RF_WIRE_LEASE_NAMES_MAX * (1 + RF_NAME_SIZE_MAX) + RF_META_TEXT_SIZE,
    RF_WIRE_LEASE_CHECK_SIZE = 11, /* what REGISTER_CHECKED adds */
    /* Of frames. */
    RF_WIRE_LEASE_REQUEST_SIZE_MAX =
        RF_WIRE_HEADER_SIZE + 15 + RF_WIRE_LEASE_CHECK_SIZE + RF_WIRE_LEASE_TEXTS_SIZE,
    RF_WIRE_LEASE_REPLY_SIZE_MAX = RF_WIRE_HEADER_SIZE + 11 + RF_WIRE_ERROR_TEXT_SIZE_MAX,
};

enum rf_wire_lease_result {
    RF_WIRE_LEASE_CONFIRMED = 0,
    RF_WIRE_LEASE_RENEWED = 1,     /* the heartbeat of a held lease */
    RF_WIRE_LEASE_UNCONFIRMED = 2, /* stored: send it to the next registry too */
    RF_WIRE_LEASE_SUPERSEDED = 3,  /* stored as the standby of a greater instance */
    RF_WIRE_LEASE_CONFLICT = 4,    /* a gossiping member has the name, or a Go registry is alive */
    RF_WIRE_LEASE_DELETED = 5,
    RF_WIRE_LEASE_INVALID = 6,
};

/* Must not be copied: the strings of `lease` point into `texts`. */
struct rf_wire_lease_request {
    struct rf_lease_request lease; /* RF_LEASE_PUT or RF_LEASE_DELETE; not validated */
    enum rf_wire_op op;
    bool is_held;
    char texts[RF_WIRE_LEASE_TEXTS_SIZE];
};

struct rf_wire_lease_reply {
    enum rf_wire_lease_result result;
    uint64_t instance;
    uint16_t ttl_s;
    struct rf_slice message; /* may be empty; at most RF_WIRE_ERROR_TEXT_SIZE_MAX bytes */
};

/* `op` is RF_WIRE_REGISTER, RF_WIRE_DEREGISTER or a variant of them. Errors: RF_EMALFORMED. */
RF_NODISCARD int rf_wire_lease_request_decode(uint8_t op, const uint8_t *payload, size_t size,
                                              struct rf_wire_lease_request *ret,
                                              struct rf_error *err);

/* The operation that carries all of a PUT or DELETE. It is a variant only if necessary, because
 * older registries lack those. */
enum rf_wire_op rf_wire_lease_op(const struct rf_lease_request *lease);

/* Encodes as much of a valid PUT or DELETE as `op` carries, and returns the size of the frame. */
size_t rf_wire_lease_request_encode(uint8_t out[RF_WIRE_LEASE_REQUEST_SIZE_MAX], enum rf_wire_op op,
                                    uint32_t request_id, const struct rf_lease_request *lease,
                                    bool is_held);

/* Returns the size of the frame. */
size_t rf_wire_lease_reply_encode(uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX], enum rf_wire_op op,
                                  uint32_t request_id, const struct rf_wire_lease_reply *reply);

/* Errors: RF_EMALFORMED. */
RF_NODISCARD int rf_wire_lease_reply_decode(const uint8_t *payload, size_t size,
                                            struct rf_wire_lease_reply *ret, struct rf_error *err);

#endif
