/* SPDX-License-Identifier: MIT
 *
 * grpc_health.h - the messages of grpc.health.v1.Health/Check, for a client.
 *
 * Each has one field, so they are coded here: `regfast` does not link protobuf-c.
 */
#pragma once

#include "core/base/slice.h"
#include "core/value/check_target.h"

#define RF_GRPC_HEALTH_PATH "/grpc.health.v1.Health/Check"

constexpr int RF_GRPC_HEALTH_REQUEST_SIZE_MAX = 8 + RF_CHECK_PATH_SIZE_MAX;
constexpr int RF_GRPC_HEALTH_TEXT_SIZE = 64;

/* A response as far as it has arrived. Starts zeroed. */
struct rf_grpc_health {
    uint8_t start[7]; /* of the body: the frame's prefix and the field `status` */
    size_t start_size;
    bool has_code;
    unsigned code; /* grpc-status */
};

/* Writes the request's body, and returns its size. `service` is shorter than
 * RF_CHECK_PATH_SIZE_MAX; empty asks for the entire server. */
size_t rf_grpc_health_encode(const char *service, uint8_t out[RF_GRPC_HEALTH_REQUEST_SIZE_MAX]);

/* These take a header or trailer as "name: value", and the next bytes of the body. */
void rf_grpc_health_take_header(struct rf_grpc_health *response, struct rf_slice line);
void rf_grpc_health_take_body(struct rf_grpc_health *response, struct rf_slice bytes);

/* After the response has ended: "" if the service is serving, otherwise why not. May use `text`. */
const char *rf_grpc_health_verdict(const struct rf_grpc_health *response,
                                   char text[RF_GRPC_HEALTH_TEXT_SIZE]);
