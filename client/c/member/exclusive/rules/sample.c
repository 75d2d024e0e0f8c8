/* SPDX-License-Identifier: MIT
 *
 * sample.c - sends samples, whose keys are still served.
 */
#include "client/c/member/exclusive/rules/private.h"

void rf_machine_supervise_sample(struct rf_machine *machine, struct rf_counterpart *peer)
{
    struct rf_outbound *out = &peer->out;
    out->wants_sample &= machine->now_ns < peer->in.offered_ns + machine->window_ns;
    if (out->message != NULL && !out->transfer.is_open && out->keys != NULL) {
        /* The receiver may have joined with the sample, and its reply may be on the way. */
        out->message->deadline_ns =
            MIN(out->message->deadline_ns, machine->now_ns + machine->options.limit_ns / 100);
        (void)rf_machine_is_due(machine, out->message->deadline_ns);
    }
}

/* The held keys whose entries only requests can change. */
static const struct rf_set *intact(const struct rf_machine *machine)
{
    return rf_set_minus(rf_set_minus(machine->held, rf_machine_sending(machine)),
                        rf_machine_clearing(machine));
}

void rf_machine_start_sample(struct rf_machine *machine, struct rf_counterpart *peer)
{
    if (!rf_machine_is_due(machine, peer->out.resume_ns) || !peer->out.wants_sample) {
        return;
    }
    peer->out.wants_sample = false;
    struct rf_ticket ticket = {
        .kind = RF_MESSAGE_SAMPLE, .number = ++machine->number, .keys.ranges = intact(machine)};
    rf_machine_send_entries(machine, peer, &ticket);
}

void rf_machine_sample_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                               enum rf_reply reply)
{
    peer->out.wants_sample = false;
    if (reply == RF_REPLY_OK) {
        peer->out.failures = 0;
    } else {
        rf_machine_resume_later(machine, peer);
    }
}
