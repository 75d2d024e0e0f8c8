/* SPDX-License-Identifier: MIT */
#include "tools/registry/certificate.h"

#include "core/base/clock.h"

constexpr int HOUR_S = 3600;
constexpr int DAY_S = 24 * HOUR_S;

#define REMEDY "run `regfast secure renew`, or ask your issuer, and replace the file"

static const char *format(int64_t unix_s, char text[RF_TIME_TEXT_SIZE])
{
    return rf_clock_format(unix_s > 0 ? (uint64_t)unix_s * 1000 : 0, text);
}

void rf_certificate_warn(struct rf_certificate_warnings *warnings, struct rf_tls_validity validity,
                         int64_t now_s, const struct rf_log *log)
{
    if (now_s < warnings->next_s) {
        return;
    }
    char text[RF_TIME_TEXT_SIZE];
    if (now_s > validity.end_s) {
        rf_log(log, RF_LOG_ERROR,
               "certificate_expired not_after=%s text=\"clients %s this registry: " REMEDY "\"",
               format(validity.end_s, text),
               now_s > validity.required_end_s ? "refuse" : "may refuse");
        warnings->next_s = now_s + HOUR_S;
    } else if (now_s < validity.begin_s) {
        rf_log(
            log, RF_LOG_ERROR,
            "certificate_not_yet_valid not_before=%s text=\"clients may refuse this registry until "
            "then: check the clocks of this host and of the issuer\"",
            format(validity.begin_s, text));
        warnings->next_s = now_s + HOUR_S;
    } else if (now_s >= validity.overdue_s) {
        rf_log(log, RF_LOG_WARN, "certificate_expires not_after=%s text=\"" REMEDY "\"",
               format(validity.end_s, text));
        warnings->next_s = now_s + DAY_S;
    }
    if (now_s <= validity.end_s && warnings->next_s > validity.end_s) {
        warnings->next_s = validity.end_s + 1;
    }
}
