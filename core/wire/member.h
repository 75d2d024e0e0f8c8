/* SPDX-License-Identifier: MIT
 *
 * member.h - the messages of the binary protocol that carry a member: the record in lists and
 * watches, REGISTER and DEREGISTER. The conventions of wire.h apply, except that a decoded member
 * has copies of its strings.
 */
#pragma once

#include "core/value/lease.h"
#include "core/value/meta.h"
#include "core/wire/wire.h"

/* Of frames. */
constexpr int RF_WIRE_LEASE_REQUEST_SIZE_MAX = RF_WIRE_HEADER_SIZE + RF_WIRE_MEMBER_TEXTS_SIZE + 64;
constexpr int RF_WIRE_LEASE_REPLY_SIZE_MAX = RF_WIRE_HEADER_SIZE + 11 + RF_WIRE_ERROR_TEXT_SIZE_MAX;

enum rf_wire_lease_result {
    RF_WIRE_LEASE_CONFIRMED = 0,
    RF_WIRE_LEASE_UNCONFIRMED = 1, /* stored: send it to the next registry too */
    RF_WIRE_LEASE_SUPERSEDED = 2,  /* stored as the standby of another instance */
    RF_WIRE_LEASE_CONFLICT = 3,    /* not stored: the name is taken, or the sequence is outdated */
    RF_WIRE_LEASE_DELETED = 4,
    RF_WIRE_LEASE_INVALID = 5,
};

/* Must not be copied: the strings of `request` point into `texts`. */
struct rf_wire_lease_request {
    struct rf_lease_request request; /* RF_LEASE_PUT or RF_LEASE_DELETE; not validated */
    char texts[RF_WIRE_MEMBER_TEXTS_SIZE];
};

struct rf_wire_lease_reply {
    enum rf_wire_lease_result result;
    uint64_t instance;
    uint16_t ttl_s;
    struct rf_slice message; /* may be empty; at most RF_WIRE_ERROR_TEXT_SIZE_MAX bytes */
};

/* Encodes the record of a valid, resolved member, and returns its size. */
size_t rf_wire_member_encode(uint8_t out[RF_WIRE_MEMBER_SIZE_MAX], const struct rf_member *member);

/* Decodes the record at the start of `bytes`, and returns its size. 0: it is truncated, or has a
 * NUL in a string or invalid exceptions. Fields and flags of a later release are skipped; its
 * states are read as draining, and its failures as errors. The member is not validated. */
size_t rf_wire_member_decode(struct rf_slice bytes, struct rf_wire_member *ret);

/* `op` is RF_WIRE_REGISTER, RF_WIRE_DEREGISTER or its variant. Errors: RF_EMALFORMED. */
[[nodiscard]] int rf_wire_lease_request_decode(uint8_t op, const uint8_t *payload, size_t size,
                                               struct rf_wire_lease_request *ret,
                                               struct rf_error *err);

/* The operation that carries a PUT or DELETE. */
enum rf_wire_op rf_wire_lease_op(const struct rf_lease_request *request);

/* Encodes a valid PUT or DELETE, and returns the size of the frame. */
size_t rf_wire_lease_request_encode(uint8_t out[RF_WIRE_LEASE_REQUEST_SIZE_MAX],
                                    uint32_t request_id, const struct rf_lease_request *request);

/* Returns the size of the frame. */
size_t rf_wire_lease_reply_encode(uint8_t out[RF_WIRE_LEASE_REPLY_SIZE_MAX], enum rf_wire_op op,
                                  uint32_t request_id, const struct rf_wire_lease_reply *reply);

/* Errors: RF_EMALFORMED. */
[[nodiscard]] int rf_wire_lease_reply_decode(const uint8_t *payload, size_t size,
                                             struct rf_wire_lease_reply *ret, struct rf_error *err);
