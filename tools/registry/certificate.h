/* SPDX-License-Identifier: MIT
 *
 * certificate.h - warns about a TLS certificate that clients refuse, or soon will.
 *
 * Such a certificate is served all the same: refusing to start would also end gossip, DNS and the
 * health checks, and the clock that is wrong may be ours. rf_service_unready_reason decides whether
 * the registry is ready.
 */
#pragma once

#include "core/base/log.h"
#include "net/transport/tls.h"

/* Zero it for each new certificate. */
struct rf_certificate_warnings {
    int64_t next_s; /* Unix time */
};

/* Logs once a day while the renewal is overdue, and hourly while the certificate is not valid.
 * Call it about every second with the Unix time. */
void rf_certificate_warn(struct rf_certificate_warnings *warnings, struct rf_tls_validity validity,
                         int64_t now_s, const struct rf_log *log);
