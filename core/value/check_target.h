/* SPDX-License-Identifier: MIT
 *
 * check_target.h - the target of a health check: "tcp", or a URL such as
 * "http://127.0.0.1:8081/health".
 */
#ifndef RF_CORE_VALUE_CHECK_TARGET_H
#define RF_CORE_VALUE_CHECK_TARGET_H

#include "core/base/error.h"
#include "core/value/address.h"

enum { RF_CHECK_PATH_SIZE_MAX = 255 };

enum rf_check_kind {
    RF_CHECK_TCP,   /* passes if the port accepts a connection */
    RF_CHECK_HTTP,  /* passes if GET returns 200..399; redirects are not followed */
    RF_CHECK_HTTPS, /* the same over TLS */
};

struct rf_check_target {
    enum rf_check_kind kind;
    struct rf_host_port address;
    char path[RF_CHECK_PATH_SIZE_MAX + 1]; /* for HTTP, including the query */
};

/*
 * Parses `text`. `service` is the member's address: "tcp" connects to it, and a URL without a host
 * ("http://:8082/health") uses its host. A URL may name any host.
 * Errors: -EINVAL; the message quotes `text` and gives the expected form.
 */
RF_NODISCARD int rf_check_target_parse(const char *text, const struct rf_host_port *service,
                                       struct rf_check_target *ret_target, struct rf_error *err);

/* As rf_check_target_parse, but a URL may name only the host of `service`. */
RF_NODISCARD int rf_check_target_parse_untrusted(const char *text,
                                                 const struct rf_host_port *service,
                                                 struct rf_check_target *ret_target,
                                                 struct rf_error *err);

#endif
