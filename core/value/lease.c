/* SPDX-License-Identifier: MIT */
#include "core/value/lease.h"

#include "core/base/countof.h"

static_assert(offsetof(struct rf_lease, member) == 0, "the member's rows apply to a lease");

#define FIELD(name_, field, type_, ...)          \
    {.name = (name_),                            \
     .offset = offsetof(struct rf_lease, field), \
     .type = RF_FIELD_##type_,                   \
     __VA_ARGS__}

const struct rf_field rf_lease_fields[] = {
    RF_MEMBER_FIELDS,
    FIELD("close_grace", close_grace_s, U32, .uses = RF_FIELD_GIVEN,
          .max = RF_LEASE_CLOSE_GRACE_S_MAX),
    FIELD("check", check, TEXT, .uses = RF_FIELD_GIVEN),
    FIELD("check_interval_ms", check_settings.interval_ms, U32, .uses = RF_FIELD_GIVEN,
          .min = RF_LEASE_CHECK_INTERVAL_MS_MIN, .max = RF_CHECK_TIME_MS_MAX),
    FIELD("check_timeout_ms", check_settings.timeout_ms, U32, .uses = RF_FIELD_GIVEN,
          .min = RF_CHECK_TIME_MS_MIN, .max = RF_LEASE_CHECK_TIMEOUT_MS_MAX),
    FIELD("check_fall", check_settings.fall, U32, .uses = RF_FIELD_GIVEN, .min = 1,
          .max = RF_CHECK_COUNT_MAX),
    FIELD("check_rise", check_settings.rise, U32, .uses = RF_FIELD_GIVEN, .min = 1,
          .max = RF_CHECK_COUNT_MAX),
    FIELD("allows_local", allows_local, FLAG, .uses = RF_FIELD_STORED),
    FIELD("token_name", token, TEXT, .uses = RF_FIELD_STORED),
    FIELD("points", points, U32, .uses = RF_FIELD_STORED),
    FIELD("numbered", is_numbered, FLAG, .uses = RF_FIELD_STORED),
    FIELD("awaits_check", awaits_check, FLAG, .uses = 0),
    {},
};

static_assert(RF_COUNTOF(rf_lease_fields) <= RF_FIELDS_MAX, "raise it");

size_t rf_lease_request_texts_size(const struct rf_lease_request *request)
{
    return request->op == RF_LEASE_MARK ? rf_mark_texts_size(&request->mark)
                                        : rf_fields_size(rf_lease_fields, &request->lease);
}

void rf_lease_request_put(struct rf_lease_request *request, char **at)
{
    if (request->op == RF_LEASE_MARK) {
        request->mark = rf_mark_put(at, &request->mark);
    } else {
        rf_fields_put(rf_lease_fields, &request->lease, at);
    }
}
