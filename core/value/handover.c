/* SPDX-License-Identifier: MIT */
#include "core/value/handover.h"

#include <string.h>

#include "core/value/meta.h"

const char *rf_handover_problem_name(enum rf_handover_problem problem)
{
    static const char *const names[] = {[RF_HANDOVER_KEYS_LOST] = "keys_lost",
                                        [RF_HANDOVER_STUCK_MOVE] = "stuck_move",
                                        [RF_HANDOVER_CANNOT_RECEIVE] = "cannot_receive",
                                        [RF_HANDOVER_NO_PROBLEM] = nullptr};
    return names[problem];
}

bool rf_handover_text_is_loss(struct rf_slice text)
{
    static const char cause[] = "lost:";
    return text.size >= strlen(cause) && memcmp(text.data, cause, strlen(cause)) == 0;
}

enum rf_handover_stage rf_member_handover_stage(const struct rf_member *member)
{
    const struct rf_slice status = rf_meta_handover_status(member->meta);
    if (status.data == nullptr) {
        return RF_STAGE_PLAIN;
    }
    return rf_slice_equal_text(status, RF_HANDOVER_JOINING) ? RF_STAGE_JOINING : RF_STAGE_JOINED;
}

static bool has_joining_status(const struct rf_member *member)
{
    return rf_member_handover_stage(member) == RF_STAGE_JOINING;
}

enum rf_handover_problem rf_member_handover_problem(const struct rf_member *member)
{
    const struct rf_slice text = rf_meta_value(member->meta, RF_HANDOVER_PROBLEM_KEY);
    if (text.size == 0 || !rf_member_state_is_running(member->state)) {
        return RF_HANDOVER_NO_PROBLEM;
    }
    if (rf_handover_text_is_loss(text)) {
        return RF_HANDOVER_KEYS_LOST;
    }
    return has_joining_status(member) ? RF_HANDOVER_CANNOT_RECEIVE : RF_HANDOVER_STUCK_MOVE;
}

bool rf_member_is_joining(const struct rf_member *member)
{
    return member->reason == RF_REASON_DRAINING && has_joining_status(member);
}
