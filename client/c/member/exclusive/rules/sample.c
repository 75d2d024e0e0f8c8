/* SPDX-License-Identifier: MIT
 *
 * sample.c - sends samples: a few entries that a member on trial installs and drops. Their keys
 * stay served here.
 */
#include "client/c/member/exclusive/rules/private.h"

void rf_machine_supervise_sample(struct rf_machine *machine, struct rf_handover_peer *peer)
{
    struct rf_outbound *out = &peer->out;
    if (machine->now_ns >= peer->in.last_offer_at_ns + machine->silence_timeout_ns) {
        out->wants_sample = false;
    }
    if (rf_outbound_phase(out) == RF_OUT_SENDING_SAMPLE && out->pending_keys != nullptr) {
        /* The peer may have joined because it has the sample, so its reply gets a moment. */
        out->entries_message->deadline_ns =
            MIN(out->entries_message->deadline_ns, machine->now_ns + machine->timeout_ns / 100);
        rf_machine_wake_by(machine, out->entries_message->deadline_ns);
    }
}

void rf_machine_start_sample(struct rf_machine *machine, struct rf_handover_peer *peer)
{
    if (!rf_machine_is_due(machine, peer->out.backoff_until_ns) || !peer->out.wants_sample) {
        return;
    }
    peer->out.wants_sample = false;
    const struct rf_set *keys =
        rf_set_minus(machine->authoritative, rf_machine_sending_keys(machine));
    keys = rf_set_minus(keys, rf_machine_clearing_keys(machine));
    const uint64_t number = rf_machine_next_message_number(machine);
    struct rf_handover_envelope envelope = {
        .kind = RF_MESSAGE_SAMPLE, .number = number, .keys.ranges = keys};
    rf_machine_send_entries(machine, peer, &envelope);
}

void rf_machine_handle_sample_reply(struct rf_machine *machine, struct rf_handover_peer *peer,
                                    enum rf_reply reply)
{
    peer->out.wants_sample = false;
    if (reply == RF_REPLY_OK) {
        peer->out.failure_count = 0;
    } else {
        rf_machine_back_off(machine, peer);
    }
}
