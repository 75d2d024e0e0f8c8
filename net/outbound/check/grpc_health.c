/* SPDX-License-Identifier: MIT */
#include "net/outbound/check/grpc_health.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

constexpr int PREFIX_SIZE = 5;    /* of a frame: a flag for compression, and the size, big-endian */
constexpr int TAG_SERVICE = 0x0a; /* field 1, length-delimited */
constexpr int TAG_STATUS = 0x08;  /* field 1, varint */
constexpr int SERVING = 1;
constexpr int NOT_SERVING = 2;
constexpr int CODE_NOT_FOUND = 5;
constexpr int CODE_UNIMPLEMENTED = 12;

size_t rf_grpc_health_encode(const char *service, uint8_t out[RF_GRPC_HEALTH_REQUEST_SIZE_MAX])
{
    const size_t service_size = strlen(service);
    uint8_t *at = out + PREFIX_SIZE;
    if (service_size > 0) {
        *at++ = TAG_SERVICE;
        *at++ = (uint8_t)service_size;
        if (service_size >= 0x80) { /* the first byte of this varint already has its high bit */
            *at++ = 1;
        }
        at = mempcpy(at, service, service_size);
    }
    const size_t size = (size_t)(at - out) - PREFIX_SIZE;
    memcpy(out, (uint8_t[PREFIX_SIZE]){0, 0, 0, (uint8_t)(size >> 8), (uint8_t)size}, PREFIX_SIZE);
    return PREFIX_SIZE + size;
}

void rf_grpc_health_take_header(struct rf_grpc_health *response, struct rf_slice line)
{
    static const char name[] = "grpc-status:";
    char text[sizeof(name) + 4] = "";
    memcpy(text, line.data, line.size < sizeof(text) ? line.size : sizeof(text) - 1);
    if (strncmp(text, name, strlen(name)) == 0) {
        char *end;
        response->code = (unsigned)strtoul(text + strlen(name), &end, 10);
        response->has_code = end != text + strlen(name);
    }
}

void rf_grpc_health_take_body(struct rf_grpc_health *response, struct rf_slice bytes)
{
    const size_t room = sizeof(response->start) - response->start_size;
    const size_t size = MIN(bytes.size, room);
    memcpy(response->start + response->start_size, bytes.data, size);
    response->start_size += size;
}

const char *rf_grpc_health_verdict(const struct rf_grpc_health *response,
                                   char text[RF_GRPC_HEALTH_TEXT_SIZE])
{
    if (!response->has_code) {
        return "the response is not gRPC; does the port need TLS?";
    }
    if (response->code != 0) {
        snprintf(text, RF_GRPC_HEALTH_TEXT_SIZE, "gRPC status %u%s", response->code,
                 response->code == CODE_NOT_FOUND       ? ": unknown service name"
                 : response->code == CODE_UNIMPLEMENTED ? ": no grpc.health.v1 service"
                                                        : "");
        return text;
    }
    const uint8_t *start = response->start;
    const unsigned status =
        start[0] == 0 && start[PREFIX_SIZE] == TAG_STATUS ? start[PREFIX_SIZE + 1] : 0;
    if (status == SERVING) {
        return "";
    }
    return status == NOT_SERVING ? "gRPC health NOT_SERVING" : "gRPC health UNKNOWN";
}
