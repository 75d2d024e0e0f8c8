/* SPDX-License-Identifier: MIT */
#include "net/store/history_file.h"

#include <errno.h>
#include <history.pb-c.h>
#include <string.h>

#include "core/lease/field.h"
#include "core/value/pins.h"

/* ---- reading ---- */

static bool fits(const char *text)
{
    return strlen(text) <= RF_NAME_SIZE_MAX;
}

static bool are_pins(const char *text)
{
    const size_t size = strspn(text, "0123456789abcdef");
    return text[size] == '\0' && size % RF_PIN_DIGITS == 0 && size < RF_PINS_TEXT_SIZE;
}

/* Decodes a member and its ring as they were before or after a change. The results borrow the
 * strings of `side`. Returns false if `side` is missing, or has a value that this release cannot
 * use. */
static bool decode_side(const RfSaved__Side *side, struct rf_member_summary *ret_member,
                        struct rf_ring_summary *ret_ring)
{
    if (side == nullptr || side->state >= RF_MEMBER_STATES_COUNT || !fits(side->addr) ||
        !fits(side->hash_key) || !fits(side->zone) || !fits(side->placement) ||
        !rf_disabled_is_valid(rf_from_field(side->disabled_points)) || !are_pins(side->pins)) {
        return false;
    }
    *ret_member =
        (struct rf_member_summary){.addr = rf_from_field(side->addr),
                                   .hash_key = rf_from_field(side->hash_key),
                                   .zone = rf_from_field(side->zone),
                                   .disabled_points = rf_from_field(side->disabled_points),
                                   .pins = rf_from_field(side->pins),
                                   .weight = side->weight,
                                   .state = (enum rf_member_state)side->state,
                                   .is_unhealthy = side->is_unhealthy,
                                   .in_ring = side->in_ring};
    *ret_ring = (struct rf_ring_summary){side->digest, rf_from_field(side->placement)};
    return true;
}

/* Skips a change that this release cannot use. Returns false only if out of memory. */
static bool load_change(struct rf_history *history, const RfSaved__Change *saved)
{
    struct rf_change change = {.at_ms = saved->at_ms,
                               .group = saved->group,
                               .id = rf_from_field(saved->id),
                               .reason = saved->reason,
                               .output = rf_from_field(saved->output)};
    return !fits(saved->group) || !fits(saved->id) || !fits(saved->reason) ||
           !fits(saved->output) ||
           !decode_side(saved->before, &change.before, &change.ring_before) ||
           !decode_side(saved->after, &change.after, &change.ring_after) ||
           rf_history_restore(history, &change);
}

static bool load(void *history, const void *message)
{
    const RfSaved__Entry *entry = message;
    const RfSaved__Span *saved = entry->span;
    if (saved != nullptr) {
        struct rf_history_span span = {.since_ms = saved->since_ms, .until_ms = saved->until_ms};
        /* `gaps_ms` has the start and the end of each gap in turn. */
        for (size_t i = 0; i + 1 < saved->n_gaps_ms && i / 2 < RF_HISTORY_GAPS_MAX; i += 2) {
            span.gaps[span.gaps_count++] =
                (struct rf_history_gap){saved->gaps_ms[i], saved->gaps_ms[i + 1]};
        }
        rf_history_restore_span(history, &span);
    }
    return entry->change == nullptr || load_change(history, entry->change);
}

/* ---- writing ---- */

static RfSaved__Side encode_side(struct rf_member_summary member, struct rf_ring_summary ring)
{
    RfSaved__Side side = RF_SAVED__SIDE__INIT;
    side.addr = rf_to_field(member.addr);
    side.hash_key = rf_to_field(member.hash_key);
    side.zone = rf_to_field(member.zone);
    side.disabled_points = rf_to_field(member.disabled_points);
    side.pins = rf_to_field(member.pins);
    side.weight = member.weight;
    side.state = member.state;
    side.is_unhealthy = member.is_unhealthy;
    side.in_ring = member.in_ring;
    side.digest = ring.digest;
    side.placement = rf_to_field(ring.placement);
    return side;
}

static void put_change(void *out, const struct rf_change *change)
{
    RfSaved__Side before = encode_side(change->before, change->ring_before);
    RfSaved__Side after = encode_side(change->after, change->ring_after);
    RfSaved__Change saved = RF_SAVED__CHANGE__INIT;
    saved.at_ms = change->at_ms;
    saved.group = rf_to_field(change->group);
    saved.id = rf_to_field(change->id);
    saved.reason = rf_to_field(change->reason);
    saved.output = rf_to_field(change->output);
    saved.before = &before;
    saved.after = &after;
    RfSaved__Entry entry = RF_SAVED__ENTRY__INIT;
    entry.change = &saved;
    /* Streaming avoids a copy of the whole history in memory. It is allowed here, because
     * rf_history_follow holds no lock and no longer uses the history once it visits a change. */
    rf_log_file_stream(out);
    rf_log_file_put(out, &entry.base);
}

/* The span is written even without a change, so that after a crash the file shows when the registry
 * last ran. */
static void encode(void *history, uint64_t *version, struct rf_log_output *out)
{
    struct rf_history_span span;
    if (!rf_history_follow(history, version, put_change, out, &span)) {
        rf_log_file_fail(out, -ENOMEM);
        return;
    }
    uint64_t gaps_ms[2 * RF_HISTORY_GAPS_MAX];
    RfSaved__Span saved = RF_SAVED__SPAN__INIT;
    saved.since_ms = span.since_ms;
    saved.until_ms = span.until_ms;
    saved.gaps_ms = gaps_ms;
    for (size_t i = 0; i < span.gaps_count; i++) {
        gaps_ms[saved.n_gaps_ms++] = span.gaps[i].from_ms;
        gaps_ms[saved.n_gaps_ms++] = span.gaps[i].to_ms;
    }
    RfSaved__Entry entry = RF_SAVED__ENTRY__INIT;
    entry.span = &saved;
    rf_log_file_put(out, &entry.base);
}

int rf_history_file_open(int dir_fd, struct rf_history *history, const struct rf_log *log,
                         struct rf_counter *failing, struct rf_log_file **ret_file,
                         struct rf_error *err)
{
    const struct rf_log_file_config config = {.dir_fd = dir_fd,
                                              .name = "history.log",
                                              .type = &rf_saved__entry__descriptor,
                                              .log = *log,
                                              .failing = failing,
                                              .load = load,
                                              .encode = encode,
                                              .context = history};
    return rf_log_file_open(&config, ret_file, err);
}
