/* SPDX-License-Identifier: MIT
 *
 * handover.h - what a member's metadata tells about its exclusive handover. The metrics, the web UI
 * and regfast doctor all use these rules, so that they agree.
 */
#pragma once

#include "core/base/slice.h"
#include "core/value/member.h"

enum rf_handover_problem {
    RF_HANDOVER_KEYS_LOST,      /* The member has dropped keys that nobody received. */
    RF_HANDOVER_STUCK_MOVE,     /* Keys cannot reach their new owner. */
    RF_HANDOVER_CANNOT_RECEIVE, /* The member cannot join, and no key waits for it. */
    RF_HANDOVER_NO_PROBLEM,
};

constexpr int RF_HANDOVER_PROBLEMS_COUNT = RF_HANDOVER_NO_PROBLEM;

/* "keys_lost", "stuck_move" or "cannot_receive", and NULL for RF_HANDOVER_NO_PROBLEM. */
const char *rf_handover_problem_name(enum rf_handover_problem problem);

/* Whether a value of RF_HANDOVER_PROBLEM_KEY reports lost keys. */
bool rf_handover_text_is_loss(struct rf_slice text);

/* A member that has left or failed has no problem, whatever it published last. */
enum rf_handover_problem rf_member_handover_problem(const struct rf_member *member);

/* How far a member has come in the exclusive handover, by its metadata alone. */
enum rf_handover_stage { RF_STAGE_PLAIN, RF_STAGE_JOINING, RF_STAGE_JOINED };

constexpr int RF_STAGES_COUNT = RF_STAGE_JOINED + 1;

enum rf_handover_stage rf_member_handover_stage(const struct rf_member *member);

/* Whether an exclusive member waits for its first keys. Its state in the APIs is "draining",
 * because it has the weight 0, but people are shown "joining". An operator's drain takes
 * precedence. */
bool rf_member_is_joining(const struct rf_member *member);
