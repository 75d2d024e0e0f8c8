/* SPDX-License-Identifier: MIT */
#include "core/value/mark.h"

#include "core/base/text.h"

const char *const rf_mark_kind_names[] = {"drain", "weight", "pin", "rebalancing_off"};

const char *rf_mark_subject(const struct rf_mark *mark, char buffer[RF_PIN_DIGITS + 1])
{
    if (mark->kind == RF_MARK_PIN) {
        return rf_pins_set_last(buffer, 0, mark->position);
    }
    return mark->kind == RF_MARK_REBALANCING_OFF ? RF_REBALANCING_SUBJECT : mark->id;
}

bool rf_mark_set_subject(struct rf_mark *mark, const char *subject)
{
    if (mark->kind == RF_MARK_REBALANCING_OFF) {
        mark->id = "";
        return strcmp(subject, RF_REBALANCING_SUBJECT) == 0;
    }
    if (mark->kind != RF_MARK_PIN) {
        mark->id = subject;
        return true;
    }
    if (strlen(subject) != RF_PIN_DIGITS || strspn(subject, "0123456789abcdef") != RF_PIN_DIGITS) {
        return false;
    }
    mark->position = rf_pins_at(subject, 0);
    return true;
}

static bool is_name(const char *text)
{
    return text[0] != '\0' && strlen(text) <= RF_NAME_SIZE_MAX && rf_text_is_printable(text);
}

bool rf_mark_is_valid(const struct rf_mark *mark)
{
    if (!is_name(mark->group) || (mark->reason != nullptr && !is_name(mark->reason)) ||
        (mark->key != nullptr && !is_name(mark->key))) {
        return false;
    }
    switch (mark->kind) {
    case RF_MARK_DRAIN:
        return is_name(mark->id);
    case RF_MARK_WEIGHT:
        return is_name(mark->id) &&
               (mark->is_lifted || (mark->weight >= 1 && mark->weight <= RF_REPLICAS_MAX));
    case RF_MARK_PIN:
        return is_name(mark->id) || (mark->is_lifted && mark->id[0] == '\0');
    case RF_MARK_REBALANCING_OFF:
        return mark->id[0] == '\0';
    }
    return false;
}

int rf_mark_compare(const struct rf_mark *a, const struct rf_mark *b)
{
    if (a->is_lifted != b->is_lifted) {
        return a->is_lifted ? -1 : 1;
    }
    if (a->weight != b->weight) {
        return a->weight < b->weight ? -1 : 1;
    }
    const int order = strcmp(a->id, b->id);
    if (order != 0) {
        return order;
    }
    return strcmp(a->reason != nullptr ? a->reason : "", b->reason != nullptr ? b->reason : "");
}

struct rf_mark rf_mark_update(const struct rf_mark *old, const struct rf_mark *requested,
                              uint64_t now_ms)
{
    struct rf_mark next = *requested;
    const bool is_repeated = old != nullptr && !old->is_lifted && !next.is_lifted &&
                             old->weight == next.weight && strcmp(old->id, next.id) == 0;
    next.since_ms = is_repeated ? old->since_ms : now_ms;
    if (is_repeated && next.reason == nullptr) {
        next.reason = old->reason;
    }
    return next;
}

size_t rf_mark_texts_size(const struct rf_mark *mark)
{
    return rf_text_size(mark->group) + rf_text_size(mark->id) + rf_text_size(mark->reason) +
           rf_text_size(mark->key);
}

struct rf_mark rf_mark_put(char **at, const struct rf_mark *mark)
{
    struct rf_mark copy = *mark;
    copy.group = rf_text_put(at, mark->group);
    copy.id = rf_text_put(at, mark->id);
    copy.reason = rf_text_put(at, mark->reason);
    copy.key = rf_text_put(at, mark->key);
    return copy;
}
