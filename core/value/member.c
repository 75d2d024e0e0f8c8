/* SPDX-License-Identifier: MIT */
#include "core/value/member.h"

#include <errno.h>
#include <string.h>

#include "core/base/text.h"
#include "core/value/meta.h"

const char *rf_member_state_name(enum rf_member_state state)
{
    switch (state) {
    case RF_MEMBER_ALIVE:
        return "alive";
    case RF_MEMBER_LEAVING:
        return "leaving";
    case RF_MEMBER_LEFT:
        return "left";
    case RF_MEMBER_FAILED:
        return "failed";
    case RF_MEMBER_DRAINING:
        return "draining";
    }
    return "unknown";
}

const char *rf_member_source_name(enum rf_member_source source)
{
    static const char *const names[RF_MEMBER_SOURCES_COUNT] = {"gossip", "lease", "etcd",
                                                               "kubernetes"};
    return (unsigned)source < RF_MEMBER_SOURCES_COUNT ? names[source] : "unknown";
}

const char *rf_member_reason_name(enum rf_member_reason reason)
{
    static const char *const names[RF_MEMBER_REASONS_COUNT] = {
        "registered", "replaced", "recovered",    "draining", "stopped",
        "crashed",    "expired",  "check_failed", "drained"};
    return (unsigned)reason < RF_MEMBER_REASONS_COUNT ? names[reason] : "unknown";
}

static const char *const failure_names[RF_FAILURES_COUNT] = {"error", "timeout", "never_passed"};

const char *rf_failure_name(enum rf_failure failure)
{
    return (unsigned)failure < RF_FAILURES_COUNT ? failure_names[failure] : "unknown";
}

bool rf_failure_parse(struct rf_slice name, enum rf_failure *ret_failure)
{
    for (int i = 0; i < RF_FAILURES_COUNT; i++) {
        if (rf_slice_equal_text(name, failure_names[i])) {
            *ret_failure = (enum rf_failure)i;
            return true;
        }
    }
    return false;
}

bool rf_member_tag_is_reserved(struct rf_slice name)
{
    static const char *const names[] = {"group",
                                        "addr",
                                        "replicas",
                                        "weight",
                                        "hash-key",
                                        "placement",
                                        RF_CHECK_TAG,
                                        RF_CHECK_OUTPUT_TAG,
                                        RF_CHECK_FAILURE_TAG,
                                        RF_PLACEMENT_TAG,
                                        "peer-version"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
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
    return a->state == b->state && a->is_unhealthy == b->is_unhealthy && a->failure == b->failure &&
           a->in_panic == b->in_panic && a->replicas == b->replicas && a->weight == b->weight &&
           strcmp(a->id, b->id) == 0 && strcmp(a->group, b->group) == 0 &&
           strcmp(a->addr, b->addr) == 0 && rf_text_is_equal(a->hash_key, b->hash_key) &&
           rf_text_is_equal(a->placement, b->placement) && a->since_ms == b->since_ms &&
           a->instance == b->instance && a->ttl_s == b->ttl_s && a->source == b->source &&
           a->reason == b->reason && rf_text_is_equal(a->meta, b->meta) &&
           rf_text_is_equal(a->output, b->output);
}

static int check_name(const char *what, const char *id, const char *name, struct rf_error *err)
{
    char id_quoted[RF_QUOTE_SIZE];
    char name_quoted[RF_QUOTE_SIZE];
    if (name == NULL) {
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

int rf_member_check(const struct rf_member *member, struct rf_error *err)
{
    int code = check_name("id", member->id, member->id, err);
    if (code == 0) {
        code = check_name("group", member->id, member->group, err);
    }
    if (code == 0) {
        code = check_name("addr", member->id, member->addr, err);
    }
    if (code == 0 && member->hash_key != NULL) {
        code = check_name("hash_key", member->id, member->hash_key, err);
    }
    if (code == 0 && member->output != NULL) {
        code = check_name("output", member->id, member->output, err);
    }
    if (code == 0 && rf_meta_check(member->meta, err) < 0) {
        code = rf_error_prefix(err, -EINVAL, "member %s", RF_QUOTED(member->id));
    }
    if (code != 0) {
        return code;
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
    if (member->weight > RF_REPLICAS_MAX) {
        return rf_error_set(err, -EINVAL, "member %s: weight %u: allowed 1..%d",
                            RF_QUOTED(member->id), member->weight, RF_REPLICAS_MAX);
    }
    const uint32_t replicas_min = rf_member_state_is_active(member->state) ? 1 : 0;
    if (member->replicas < replicas_min || member->replicas > RF_REPLICAS_MAX) {
        char quoted[RF_QUOTE_SIZE];
        return rf_error_set(err, -EINVAL, "member %s: replicas %u: allowed %u..%d",
                            rf_text_quote(member->id, quoted), member->replicas, replicas_min,
                            RF_REPLICAS_MAX);
    }
    return 0;
}

/* Accepts digits only. Caps the value while parsing, so any length is safe. */
static bool parse_replicas(const char *text, uint32_t *ret_replicas, bool *ret_capped)
{
    uint32_t replicas = 0;
    bool is_capped = false;
    if (*text == '\0') {
        return false;
    }
    for (const char *c = text; *c != '\0'; c++) {
        if (*c < '0' || *c > '9') {
            return false;
        }
        replicas = replicas * 10 + (uint32_t)(*c - '0');
        if (replicas > RF_REPLICAS_MAX) {
            replicas = RF_REPLICAS_MAX;
            is_capped = true;
        }
    }
    *ret_replicas = replicas;
    *ret_capped = is_capped;
    return true;
}

bool rf_member_parse_weight(const char *text, uint32_t *ret_weight)
{
    bool is_capped;
    return parse_replicas(text, ret_weight, &is_capped);
}

int rf_member_from_tags(const char *id, const char *group, const char *addr, const char *replicas,
                        enum rf_member_state state, struct rf_member *ret_member, bool *ret_capped,
                        struct rf_error *err)
{
    if (group == NULL) {
        char quoted[RF_QUOTE_SIZE];
        return rf_error_set(err, -ENOENT, "member %s: no group", rf_text_quote(id, quoted));
    }
    struct rf_member member = {
        .id = id, .group = group, .addr = addr, .replicas = RF_REPLICAS_DEFAULT, .state = state};
    bool is_capped = false;
    int code = rf_member_check(&member, err);
    if (code != 0) {
        return code;
    }
    if (replicas != NULL && !parse_replicas(replicas, &member.replicas, &is_capped)) {
        char id_quoted[RF_QUOTE_SIZE];
        char replicas_quoted[RF_QUOTE_SIZE];
        return rf_error_set(err, -EINVAL, "member %s: replicas %s: expected a number from 0 to %d",
                            rf_text_quote(id, id_quoted), rf_text_quote(replicas, replicas_quoted),
                            RF_REPLICAS_MAX);
    }
    if (member.replicas == 0 && rf_member_state_is_active(state)) {
        member.state = RF_MEMBER_DRAINING;
    }
    *ret_member = member;
    if (ret_capped != NULL) {
        *ret_capped = is_capped;
    }
    return 0;
}
