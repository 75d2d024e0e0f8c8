/* SPDX-License-Identifier: MIT
 *
 * private.h - what the files of the machine share. Each calls only the files that precede it here.
 */
#pragma once

#include <stdlib.h>
#include <sys/param.h>

#include "client/c/member/exclusive/rules/machine.h"
#include "core/base/clock.h"

/* An offer or an answer is aborted if it has no reply after this many retry intervals. */
constexpr int RF_REPLY_INTERVALS = 5;
/* A member gives up on leaving, or on an application that hangs, after this many handover
   timeouts without progress. */
constexpr int RF_GIVE_UP_TIMEOUTS = 3;

/* A failing batch is halved only while it has more than this fraction of all positions. */
#define RF_HALVED_SHARE_MIN (1.0 / (1 << 20))

/* These are the states in the diagram of members in machine.h. */
enum rf_machine_phase {
    RF_MACHINE_STARTING,
    RF_MACHINE_ON_TRIAL,
    RF_MACHINE_BOOTSTRAPPING,
    RF_MACHINE_JOINED,
    RF_MACHINE_LEAVING,
    RF_MACHINE_LEFT,
};

/* These are the states in the diagram in transfer.c. */
enum rf_send_phase {
    RF_OUT_IDLE,
    RF_OUT_SENDING_SAMPLE,
    RF_OUT_DRAINING_REQUESTS,
    RF_OUT_SENDING_ENTRIES,
    RF_OUT_AWAITING_OUTCOME,
};

#define RF_PEERS_EACH(peer, machine) \
    RF_LIST_EACH(peer, &(machine)->peers, struct rf_handover_peer, link)

static inline bool rf_handover_peer_is_running(const struct rf_handover_peer *peer)
{
    return peer->member.state == RF_LISTED_RUNNING;
}

static inline bool rf_handover_peer_has_departed(const struct rf_handover_peer *peer)
{
    return peer->member.state == RF_LISTED_LEFT || peer->member.state == RF_LISTED_FAILED;
}

static inline bool rf_handover_peer_may_have_keys(const struct rf_handover_peer *peer)
{
    return rf_handover_peer_is_running(peer) && !peer->member.is_joining;
}

static inline bool rf_outbound_is_moving_keys(const struct rf_outbound *out)
{
    return out->pending_keys != nullptr || out->transfer.is_open;
}

static inline struct rf_keys rf_machine_keys(const struct rf_machine *machine,
                                             const struct rf_set *ranges)
{
    return (struct rf_keys){.placement = machine->placement, .ranges = ranges};
}

/* ---- memory.c ---- */

void rf_timed_keys_insert(struct rf_timed_keys_list *list, size_t index, struct rf_timed_keys item);
void rf_timed_keys_append(struct rf_timed_keys_list *list, struct rf_timed_keys item);
void rf_timed_keys_remove_empty(struct rf_timed_keys_list *list);
void rf_inbound_forget_offer(struct rf_inbound *in);
void rf_machine_free_peer(struct rf_machine *machine, struct rf_handover_peer *peer);
void rf_machine_sweep(struct rf_machine *machine);

/* ---- common.c ---- */

enum rf_machine_phase rf_machine_phase(const struct rf_machine *machine);
enum rf_send_phase rf_outbound_phase(const struct rf_outbound *out);

/* Asks for a step at a time, unless that has come already. */
void rf_machine_wake_by(struct rf_machine *machine, uint64_t at_ns);
/* Returns whether a time has come, and otherwise asks for a step then. That is the only effect that
 * a condition in these rules may have: a rule that tests a timer cannot forget to set it. */
bool rf_machine_is_due(struct rf_machine *machine, uint64_t at_ns);
/* Advances the logical clock. */
uint64_t rf_machine_next_timestamp(struct rf_machine *machine);
uint64_t rf_machine_next_message_number(struct rf_machine *machine);

bool rf_machine_is_silent(const struct rf_machine *machine, const struct rf_handover_peer *peer);
/* Returns the member's own address, or "" if that is not known yet. */
const char *rf_machine_own_addr(const struct rf_machine *machine);
bool rf_machine_is_elsewhere(const struct rf_machine *machine, const struct rf_handover_peer *peer);
/* The first returns NULL for an unknown process, and the second begins to remember it. */
struct rf_handover_peer *rf_machine_find_peer(const struct rf_machine *machine,
                                              const struct rf_process *name);
struct rf_handover_peer *rf_machine_ensure_peer(struct rf_machine *machine,
                                                const struct rf_process *name);
bool rf_machine_has_peer(const struct rf_machine *machine,
                         bool (*matches)(const struct rf_handover_peer *));

/* These return the keys of all open transfers, accepted offers, arriving transfers and cleanups. */
const struct rf_set *rf_machine_sending_keys(const struct rf_machine *machine);
const struct rf_set *rf_machine_expected_keys(const struct rf_machine *machine);
const struct rf_set *rf_machine_arriving_keys(const struct rf_machine *machine);
const struct rf_set *rf_machine_clearing_keys(const struct rf_machine *machine);
/* Returns those of the keys that have admitted requests. rf_machine_update_served_keys must precede
 * it. */
const struct rf_set *rf_machine_busy_keys(struct rf_machine *machine, const struct rf_set *keys);
/* Returns whether keys are on their way to or from the member. */
bool rf_machine_has_keys_in_transit(const struct rf_machine *machine);
/* Returns whether a peer may still expect keys. An offer without keys ends that. */
bool rf_machine_must_withdraw(const struct rf_machine *machine,
                              const struct rf_handover_peer *peer);

/* These fill in the fields that all messages have, and start to send one. */
struct rf_outgoing *rf_machine_send(struct rf_machine *machine, const struct rf_handover_peer *peer,
                                    const char *addr, const struct rf_handover_envelope *envelope,
                                    uint64_t timeout_ns);
void rf_machine_send_entries(struct rf_machine *machine, struct rf_handover_peer *peer,
                             struct rf_handover_envelope *envelope);
/* Ends *message unless that is NULL, and sets it to NULL. */
void rf_machine_abort(struct rf_machine *machine, struct rf_outgoing **message);
void rf_machine_retry_offer_soon(struct rf_machine *machine, struct rf_handover_peer *peer);
void rf_machine_back_off(struct rf_machine *machine, struct rf_handover_peer *peer);

/* Reports keys that the caller drops although nobody has taken them. `peer` may be NULL. */
void rf_machine_report_loss(struct rf_machine *machine, const struct rf_set *keys,
                            enum rf_keys_event event, const struct rf_listed *peer);
struct rf_problem rf_problem_with(enum rf_cause cause, const struct rf_handover_peer *peer);
/* Returns the most likely cause. A firewall usually drops packets, and does so from the start. */
enum rf_cause rf_machine_why_silent(const struct rf_machine *machine,
                                    const struct rf_handover_peer *peer);

/* ---- keys.c ---- */

/* Adds keys whose entries are here now. */
void rf_machine_store(struct rf_machine *machine, const struct rf_labels *labels);
/* Gives keys one label that supersedes all earlier ones. */
void rf_machine_start_generation(struct rf_machine *machine, const struct rf_set *keys);
void rf_machine_mark_in_doubt(struct rf_machine *machine, const struct rf_set *keys,
                              uint64_t timestamp);
/* Writes the uses that the host has collected into the labels. Afterwards the label of a key is
 * exact if the key is stopped and not busy. */
void rf_machine_apply_uses(struct rf_machine *machine);
/* Tells the host which keys are served. Call it after stopping keys and before asking which are
 * busy, so that no request can begin after its key has been found idle. */
void rf_machine_update_served_keys(struct rf_machine *machine);
/* Tells the host for which keys a request should wait, instead of being refused. */
void rf_machine_update_delayed_keys(struct rf_machine *machine);
/* Returns NULL if there are no keys. */
struct rf_cleanup *rf_machine_add_cleanup(struct rf_machine *machine, struct rf_cleanup wanted);
/* Keeps the arriving samples from installing or dropping the entries of keys. */
void rf_machine_remove_from_samples(struct rf_machine *machine, const struct rf_set *keys);
void rf_machine_remove_labels(struct rf_machine *machine, const struct rf_set *keys);
/* Ceases to store keys. Returns the cleanup that deletes their entries, or NULL for no keys. */
struct rf_cleanup *rf_machine_drop(struct rf_machine *machine, const struct rf_set *keys);
/* Makes keys authoritative without a transfer. Keys in doubt keep their entries, and the others
 * start empty. */
void rf_machine_reset(struct rf_machine *machine, const struct rf_set *keys,
                      enum rf_reset_reason reason);
void rf_machine_report_conflict(struct rf_machine *machine, const struct rf_set *keys);
/* Updates the served keys, and starts the cleanups that have nothing left to wait for. */
void rf_machine_start_cleanups(struct rf_machine *machine);

/* ---- steady.c ---- */

/* Returns whether a peer is at rest, and neither it nor this member has changed lately. */
bool rf_machine_is_steady_with(const struct rf_machine *machine,
                               const struct rf_handover_peer *peer);
/* Restarts this member's steady time while a peer may choose a fallback receiver, which would move
 * keys without any change of the ring. */
void rf_machine_check_steadiness(struct rf_machine *machine);
/* Returns whether all unclaimed keys are missing because of a crash. */
bool rf_machine_is_round_after_crash(const struct rf_machine *machine);

/* ---- recovery.c ---- */

/* Replaces the reason and the timer of keys. */
void rf_machine_add_missing(struct rf_machine *machine, const struct rf_set *keys,
                            enum rf_reset_reason reason, uint64_t delay_ns);
/* Finds the missing keys whose previous owners will not send them, and makes them due early. */
void rf_machine_find_orphans(struct rf_machine *machine, const struct rf_group_view *previous);
void rf_machine_restart_recovery(struct rf_machine *machine);
void rf_machine_recover_missing_keys(struct rf_machine *machine);
void rf_machine_end_round(struct rf_machine *machine);
void rf_machine_handle_claims(struct rf_machine *machine, struct rf_handover_peer *peer,
                              const struct rf_handover_envelope *answer);
/* Puts those of the keys that another member must not reset into an answer. */
void rf_machine_claim(const struct rf_machine *machine, const struct rf_set *keys,
                      struct rf_handover_envelope *answer);
/* Drops keys that have moved to a peer, and remembers them for rf_machine_claim. */
void rf_machine_drop_sent_keys(struct rf_machine *machine, const struct rf_set *keys);

/* ---- join.c ---- */

void rf_machine_join(struct rf_machine *machine);
/* Returns a member of the ring that has a version and runs at another address, or NULL. */
struct rf_handover_peer *rf_machine_find_other_owner(const struct rf_machine *machine,
                                                     enum rf_handover_version version);
void rf_machine_handle_sample(struct rf_machine *machine, struct rf_handover_peer *peer,
                              bool has_entries);

/* ---- leave.c ---- */

/* Returns whether a peer may need this member as its fallback receiver, but cannot see it in the
 * list of members. This member then makes itself known by offers. */
bool rf_machine_is_standby_for(const struct rf_machine *machine,
                               const struct rf_handover_peer *peer);
void rf_machine_choose_fallback_receiver(struct rf_machine *machine);
void rf_machine_note_failed_transfer(struct rf_machine *machine, enum rf_cause cause);
bool rf_machine_has_given_up(struct rf_machine *machine);
/* Returns whether the group ends with this member, because all others are leaving too. */
bool rf_machine_is_last_member(const struct rf_machine *machine);
/* Returns whether the member could leave now without harm to any key. */
bool rf_machine_can_leave(const struct rf_machine *machine);

/* ---- remaining.c ---- */

static inline void rf_machine_note_absence(struct rf_machine *machine)
{
    machine->has_unresolved_absence = true;
    machine->last_absent_at_ns = machine->now_ns;
}

void rf_machine_track_absence(struct rf_machine *machine);

/* ---- sample.c ---- */

/* Forgets an old request for a sample, and shortens the deadline of one that delays a transfer. */
void rf_machine_supervise_sample(struct rf_machine *machine, struct rf_handover_peer *peer);
void rf_machine_start_sample(struct rf_machine *machine, struct rf_handover_peer *peer);
void rf_machine_handle_sample_reply(struct rf_machine *machine, struct rf_handover_peer *peer,
                                    enum rf_reply reply);

/* ---- status.c ---- */

void rf_machine_report_install_error(struct rf_machine *machine, const struct rf_arrival *arrival);
void rf_machine_diagnose(struct rf_machine *machine);

/* ---- batch.c ---- */

/* Returns further keys to stop. The failed batches come last, so that they delay no other key. */
const struct rf_set *rf_machine_take_next_batch(struct rf_machine *machine,
                                                struct rf_outbound *out);
/* Queues keys for a retry. It halves them if a smaller transfer may fit the limits of a transport,
 * or may lack the key that cannot be packed. */
void rf_outbound_add_failed_batch(struct rf_outbound *out, const struct rf_set *keys);
/* Removes the keys that no longer go to the peer, and ends a drain that no transfer can follow. */
void rf_outbound_trim_batches(struct rf_outbound *out);
/* Returns the share of all positions for the batch that follows a packed one. */
double rf_machine_next_batch_share(const struct rf_machine *machine, const struct rf_outbound *out,
                                   const struct rf_set *keys, struct rf_entries_size packed);

/* ---- transfer.c ---- */

/* Decides which keys go where, and starts the transfers and samples that are due. */
void rf_machine_hand_over(struct rf_machine *machine);
/* Follows the end of a transfer's or a sample's message. Whatever the reply is, a transfer with an
 * end mark now awaits its outcome, for which the next offer asks. */
void rf_machine_handle_entries_reply(struct rf_machine *machine, struct rf_handover_peer *peer,
                                     enum rf_reply reply);
/* Ends the peer's transfer if an answer decides it. */
void rf_machine_handle_outcome(struct rf_machine *machine, struct rf_handover_peer *peer,
                               const struct rf_handover_envelope *answer);
/* Ends a transfer without its outcome. If the receiver may have taken the keys, they are in doubt
 * from now on: this member neither serves them nor deletes their entries. */
void rf_machine_abandon_transfer(struct rf_machine *machine, struct rf_handover_peer *peer);

/* ---- offer.c ---- */

void rf_machine_send_offers(struct rf_machine *machine);
void rf_machine_handle_offer_reply(struct rf_machine *machine, struct rf_handover_peer *peer,
                                   enum rf_reply reply);
enum rf_reply rf_machine_handle_answer(struct rf_machine *machine, struct rf_handover_peer *peer,
                                       const struct rf_handover_envelope *answer);

/* ---- receive.c ---- */

/* Sets *ret_arrival if it returns RF_REPLY_OK. */
enum rf_reply rf_machine_begin_entries(struct rf_machine *machine, struct rf_handover_peer *peer,
                                       const struct rf_handover_envelope *envelope,
                                       struct rf_arrival **ret_arrival);
enum rf_reply rf_machine_end_entries(struct rf_machine *machine, struct rf_arrival *arrival,
                                     bool has_end_mark);
/* Ends an arrival, and drops its entries. NULL is allowed. */
void rf_machine_cancel_arrival(struct rf_machine *machine, struct rf_arrival *arrival);
void rf_machine_cancel_arriving_transfers(struct rf_machine *machine);
void rf_machine_cancel_stalled_arrivals(struct rf_machine *machine);

/* ---- answer.c ---- */

enum rf_reply rf_machine_handle_offer(struct rf_machine *machine, struct rf_handover_peer *peer,
                                      const struct rf_handover_envelope *offer);
void rf_machine_send_answers(struct rf_machine *machine);
/* Ends the wait for keys whose senders no longer offer them. */
void rf_machine_expire_expected_keys(struct rf_machine *machine);
