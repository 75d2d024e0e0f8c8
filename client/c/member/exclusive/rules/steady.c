/* SPDX-License-Identifier: MIT
 *
 * steady.c - decides which peers a member need not ask about the keys of a crashed member.
 *
 * With consistent hashing, a key moves between two members only if the points of one of them
 * change. So if this member owns a key, and neither it nor a peer has changed for a while, then the
 * peer has not owned the key in that time. It could have the key only from earlier, which its
 * metadata would show by now, or as a fallback receiver.
 *
 * That reasoning fails if a watch has been stuck for longer. Two members then serve the key, until
 * a transfer between them reports the conflict. docs/reference/failures.md names this exception.
 */
#include "client/c/member/exclusive/rules/private.h"

static bool is_in_ring(const struct rf_handover_peer *peer)
{
    return peer->member.points_digest != 0;
}

bool rf_machine_is_steady_with(const struct rf_machine *machine,
                               const struct rf_handover_peer *peer)
{
    const uint64_t changed_at_ns = MAX(machine->steady_since_ns, peer->points_changed_at_ns);
    /* The time includes a TTL, so that a peer that cannot publish its metadata is listed as failed
     * before it counts as steady. */
    const uint64_t steady_at_ns = changed_at_ns + machine->options.ttl_ns + machine->timeout_ns;
    return is_in_ring(peer) && peer->member.is_at_rest && machine->now_ns >= steady_at_ns;
}

void rf_machine_check_steadiness(struct rf_machine *machine)
{
    RF_PEERS_EACH(peer, machine) {
        const bool is_draining =
            rf_handover_peer_may_have_keys(peer) && !is_in_ring(peer) && !peer->member.is_at_rest;
        if (peer->member.version == RF_HANDOVER_V2 && is_draining &&
            machine->now_ns > peer->points_changed_at_ns + machine->timeout_ns / 2) {
            machine->steady_since_ns = machine->now_ns;
        }
    }
}

bool rf_machine_is_round_after_crash(const struct rf_machine *machine)
{
    for (size_t i = 0; i < machine->missing.count; i++) {
        const struct rf_timed_keys *missing = &machine->missing.items[i];
        if (missing->reason != RF_RESET_CRASH &&
            rf_set_overlaps(missing->keys, machine->unclaimed_keys)) {
            return false;
        }
    }
    return true;
}
