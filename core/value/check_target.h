/* SPDX-License-Identifier: MIT
 *
 * check_target.h - the target of a health check, "tcp" or a URL such as
 * "http://127.0.0.1:8081/health", and its settings.
 */
#pragma once

#include "core/base/error.h"
#include "core/encoding/address.h"

constexpr int RF_CHECK_PATH_SIZE_MAX = 255;

enum rf_check_kind {
    RF_CHECK_TCP,  /* passes if the port accepts a connection */
    RF_CHECK_HTTP, /* passes if GET returns 200..399; redirects are not followed */
    RF_CHECK_GRPC, /* passes if grpc.health.v1.Health/Check returns SERVING */
};

struct rf_check_target {
    enum rf_check_kind kind;
    struct rf_host_port address;
    char path[RF_CHECK_PATH_SIZE_MAX + 1]; /* HTTP: with the query. gRPC: "/" and the service. */
    bool has_tls;
};

/* docs/guides/health-checks.md derives the defaults. */
constexpr int RF_CHECK_INTERVAL_MS_DEFAULT = 1000;
constexpr int RF_CHECK_TIMEOUT_MS_DEFAULT = 2500;
constexpr int RF_CHECK_FALL_DEFAULT = 3;
constexpr int RF_CHECK_RISE_DEFAULT = 1;
constexpr int RF_CHECK_TIME_MS_MIN = 10; /* of the interval and the timeout */
constexpr int RF_CHECK_TIME_MS_MAX = 3600 * 1000;
constexpr int RF_CHECK_COUNT_MAX = 100; /* of fall and rise */

/* 0 selects the default. */
struct rf_check_settings {
    uint32_t interval_ms; /* between the starts of two attempts */
    uint32_t timeout_ms;  /* of an attempt; may exceed the interval */
    uint32_t fall;        /* consecutive failures that make a service unhealthy */
    uint32_t rise;        /* consecutive passes that make it healthy again */
};

static inline bool rf_check_settings_are_set(const struct rf_check_settings *settings)
{
    return (settings->interval_ms | settings->timeout_ms | settings->fall | settings->rise) != 0;
}

/* Replaces each 0 by its default. */
struct rf_check_settings rf_check_settings_filled(const struct rf_check_settings *settings);

/*
 * Parses `text`. `service` is the member's address: "tcp" connects to it, and a URL without a host
 * ("http://:8082/health") uses its host. A URL may name any host.
 * Errors: -EINVAL; the message quotes `text` and gives the expected form.
 */
[[nodiscard]] int rf_check_target_parse(const char *text, const struct rf_host_port *service,
                                        struct rf_check_target *ret_target, struct rf_error *err);

/* As rf_check_target_parse, but a URL may name only the host of `service`. */
[[nodiscard]] int rf_check_target_parse_untrusted(const char *text,
                                                  const struct rf_host_port *service,
                                                  struct rf_check_target *ret_target,
                                                  struct rf_error *err);
