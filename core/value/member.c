/* SPDX-License-Identifier: MIT */
#include "core/value/member.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/countof.h"
#include "core/base/text.h"
#include "core/value/meta.h"

const struct rf_field rf_member_fields[] = {RF_MEMBER_FIELDS, {}};

const char *const rf_member_state_names[] = {"alive", "leaving", "left", "failed", "draining"};
const char *const rf_member_reason_names[] = {"registered", "replaced",     "recovered",
                                              "draining",   "stopped",      "crashed",
                                              "expired",    "check_failed", "drained"};
const char *const rf_failure_names[] = {"error", "timeout", "never_passed"};

const char *rf_member_state_name(unsigned state)
{
    return state < RF_MEMBER_STATES_COUNT ? rf_member_state_names[state] : "unknown";
}

const char *rf_member_reason_name(unsigned reason)
{
    return reason < RF_MEMBER_REASONS_COUNT ? rf_member_reason_names[reason] : "unknown";
}

const char *rf_failure_name(unsigned failure)
{
    return failure < RF_FAILURES_COUNT ? rf_failure_names[failure] : "unknown";
}

bool rf_failure_parse(struct rf_slice name, enum rf_failure *ret_failure)
{
    for (int i = 0; i < RF_FAILURES_COUNT; i++) {
        if (rf_slice_equal_text(name, rf_failure_names[i])) {
            *ret_failure = (enum rf_failure)i;
            return true;
        }
    }
    return false;
}

bool rf_member_tag_is_reserved(struct rf_slice name)
{
    static const char *const names[] = {
        "replicas",           "weight",         RF_CHECK_TAG, RF_CHECK_OUTPUT_TAG,
        RF_CHECK_FAILURE_TAG, RF_PLACEMENT_TAG, RF_PEER_TAG};
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        if (field->tag != nullptr && rf_slice_equal_text(name, field->tag)) {
            return true;
        }
    }
    for (size_t i = 0; i < RF_COUNTOF(names); i++) {
        if (rf_slice_equal_text(name, names[i])) {
            return true;
        }
    }
    return false;
}

int32_t rf_member_next_weight(const struct rf_member *member)
{
    return rf_member_state_is_running(member->state) && member->reason != RF_REASON_DRAINED
               ? rf_meta_next_weight(member->meta)
               : RF_NO_NEXT_WEIGHT;
}

bool rf_member_is_equal(const struct rf_member *a, const struct rf_member *b)
{
    return rf_fields_are_equal(rf_member_fields, 0, a, b);
}

bool rf_member_is_report(const struct rf_member *before, const struct rf_member *after)
{
    if (before == nullptr || after == nullptr || before->load == after->load) {
        return false;
    }
    struct rf_member reported = *before;
    reported.load = after->load;
    return rf_member_is_equal(&reported, after);
}

bool rf_member_shows(const struct rf_member *member, const struct rf_field *field)
{
    if (field->names == rf_failure_names) {
        return member->is_unhealthy;
    }
    return field->type == RF_FIELD_ENUM || field->type == RF_FIELD_TIME ||
           rf_field_is_set(field, member);
}

static int check_name(const char *what, const char *id, const char *name, struct rf_error *err)
{
    char id_quoted[RF_QUOTE_SIZE];
    char name_quoted[RF_QUOTE_SIZE];
    if (name == nullptr) {
        return rf_error_set(err, -EINVAL, "member %s: no %s", rf_text_quote(id, id_quoted), what);
    }
    const size_t size = strlen(name);
    if (size < 1 || size > RF_NAME_SIZE_MAX) {
        return rf_error_set(err, -EINVAL, "member %s: %s of %zu bytes, allowed 1..%d",
                            rf_text_quote(id, id_quoted), what, size, RF_NAME_SIZE_MAX);
    }
    if (!rf_text_is_clean(name)) {
        return rf_error_set(err, -EINVAL, "member %s: %s %s: control characters are not allowed",
                            rf_text_quote(id, id_quoted), what, rf_text_quote(name, name_quoted));
    }
    return 0;
}

int rf_member_check_disabled(const char *disabled_points, struct rf_error *err)
{
    if (rf_disabled_is_valid(disabled_points)) {
        return 0;
    }
    return rf_error_set(err, -EINVAL,
                        "disabled_points %s: expected 1..%d lowercase hexadecimal digits, of which "
                        "the first is even and the last is not 0",
                        RF_QUOTED(disabled_points), RF_DISABLED_SIZE_MAX);
}

int rf_member_check(const struct rf_member *member, struct rf_error *err)
{
    RF_FIELD_EACH(field, rf_member_fields, 0) {
        const bool is_required = field->offset <= offsetof(struct rf_member, addr);
        const bool is_name = field->type == RF_FIELD_TEXT && field->max == 0;
        if (is_name && (is_required || rf_field_is_set(field, member)) &&
            check_name(field->name, member->id, rf_field_text(field, member), err) < 0) {
            return -EINVAL;
        }
    }
    if (rf_meta_check(member->meta, err) < 0 ||
        rf_member_check_disabled(member->disabled_points, err) < 0) {
        return rf_error_prefix(err, -EINVAL, "member %s", RF_QUOTED(member->id));
    }
    if (member->in_panic && !(member->is_unhealthy && rf_member_state_is_active(member->state))) {
        return rf_error_set(err, -EINVAL,
                            "member %s: only an unhealthy, active member can be in panic mode",
                            RF_QUOTED(member->id));
    }
    if ((unsigned)member->failure >= RF_FAILURES_COUNT) {
        return rf_error_set(err, -EINVAL, "member %s: failure %u: allowed 0..%d",
                            RF_QUOTED(member->id), member->failure, RF_FAILURES_COUNT - 1);
    }
    if (member->replicas_tag > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "member %s: replicas %u: allowed 1..%d",
                            RF_QUOTED(member->id), member->replicas_tag, RF_REPLICAS_MAX);
    }
    const uint32_t weight_min = rf_member_state_is_active(member->state) ? 1 : 0;
    if (member->weight < weight_min || member->weight > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "member %s: weight %u: allowed %u..%d",
                            RF_QUOTED(member->id), member->weight, weight_min, RF_REPLICAS_MAX);
    }
    return 0;
}

bool rf_member_parse_number(const char *text, uint32_t *ret_number)
{
    if (text[0] == '\0' || text[strspn(text, "0123456789")] != '\0') {
        return false;
    }
    const unsigned long long number = strtoull(text, nullptr, 10); /* it saturates too */
    *ret_number = number < UINT32_MAX ? (uint32_t)number : UINT32_MAX;
    return true;
}
