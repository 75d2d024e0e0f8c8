/* SPDX-License-Identifier: MIT
 *
 * private.h - what the files of the machine share. Each calls only the files that precede it here.
 */
#ifndef RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_PRIVATE_H
#define RF_CLIENT_C_MEMBER_EXCLUSIVE_RULES_PRIVATE_H

#include <stdlib.h>
#include <sys/param.h>

#include "client/c/member/exclusive/rules/machine.h"
#include "core/base/clock.h"

enum {
    RF_REPLY_INTERVALS = 5, /* for an offer or an answer */
    RF_GIVE_UP_LIMITS = 3,  /* without a taken key */
};

#define RF_PEERS_EACH(peer, machine) \
    RF_LIST_EACH(peer, &(machine)->peers, struct rf_counterpart, link)

static inline bool rf_counterpart_is_running(const struct rf_counterpart *peer)
{
    return peer->member.state == RF_LISTED_RUNNING;
}

static inline bool rf_counterpart_has_departed(const struct rf_counterpart *peer)
{
    return peer->member.state == RF_LISTED_LEFT || peer->member.state == RF_LISTED_FAILED;
}

static inline bool rf_counterpart_may_have_keys(const struct rf_counterpart *peer)
{
    return rf_counterpart_is_running(peer) && !peer->member.is_joining;
}

static inline bool rf_question_is_open(const struct rf_question *question)
{
    return question->is_asked && !question->is_answered;
}

static inline struct rf_keys rf_machine_keys(const struct rf_machine *machine,
                                             const struct rf_set *ranges)
{
    return (struct rf_keys){.placement = machine->placement, .ranges = ranges};
}

/* ---- memory.c ---- */

void rf_batches_insert(struct rf_batches *batches, size_t index, struct rf_batch batch);
void rf_batches_append(struct rf_batches *batches, struct rf_batch batch);
void rf_batches_remove_empty(struct rf_batches *batches);
void rf_inbound_forget_offer(struct rf_inbound *in);
void rf_machine_free_peer(struct rf_machine *machine, struct rf_counterpart *peer);
void rf_machine_sweep(struct rf_machine *machine);

/* ---- common.c ---- */

/* Whether a time has come. Otherwise it asks for a step then. */
bool rf_machine_is_due(struct rf_machine *machine, uint64_t at_ns);
uint64_t rf_machine_tick(struct rf_machine *machine);
/* The label of held keys whose history of writes begins now. */
struct rf_label rf_machine_new_label(struct rf_machine *machine);
/* The member's own address, or "" if that is not known yet. */
const char *rf_machine_addr(const struct rf_machine *machine);
bool rf_machine_is_elsewhere(const struct rf_machine *machine, const struct rf_counterpart *peer);
/* The first returns NULL for an unknown process, and the second begins to remember it. */
struct rf_counterpart *rf_machine_find_peer(const struct rf_machine *machine,
                                            const struct rf_process *name);
struct rf_counterpart *rf_machine_peer(struct rf_machine *machine, const struct rf_process *name);
bool rf_machine_has_peer(const struct rf_machine *machine,
                         bool (*matches)(const struct rf_counterpart *));

const struct rf_set *rf_machine_sending(const struct rf_machine *machine);
const struct rf_set *rf_machine_expected(const struct rf_machine *machine);
const struct rf_set *rf_machine_arriving(const struct rf_machine *machine);
const struct rf_set *rf_machine_clearing(const struct rf_machine *machine);
/* Those of the keys that have admitted requests. rf_machine_admit must precede it. */
const struct rf_set *rf_machine_busy_keys(struct rf_machine *machine, const struct rf_set *keys);
/* Whether keys are on their way to or from the member. */
bool rf_machine_is_busy(const struct rf_machine *machine);
/* Whether a peer may still wait for an offer without keys, which ends the exchange. */
bool rf_machine_must_withdraw(const struct rf_machine *machine, const struct rf_counterpart *peer);

/* These complete the ticket's header. */
struct rf_outgoing *rf_machine_send(struct rf_machine *machine, const struct rf_counterpart *peer,
                                    const char *addr, const struct rf_ticket *ticket,
                                    uint64_t timeout_ns);
void rf_machine_send_entries(struct rf_machine *machine, struct rf_counterpart *peer,
                             struct rf_ticket *ticket);
/* Ends *message unless that is NULL, and sets it to NULL. */
void rf_machine_abort(struct rf_machine *machine, struct rf_outgoing **message);
void rf_machine_offer_soon(struct rf_machine *machine, struct rf_counterpart *peer);
void rf_machine_resume_later(struct rf_machine *machine, struct rf_counterpart *peer);

/* Reports keys that the caller drops although nobody has taken them. `peer` may be NULL. */
void rf_machine_lose(struct rf_machine *machine, const struct rf_set *keys,
                     enum rf_keys_event event, const struct rf_listed *peer);
struct rf_problem rf_problem_with(enum rf_cause cause, const struct rf_counterpart *peer);
enum rf_cause rf_outbound_why_silent(const struct rf_outbound *out);

/* ---- holding.c ---- */

/* Adds keys whose entries are here now. */
void rf_machine_keep(struct rf_machine *machine, const struct rf_labels *labels);
void rf_machine_make_spares(struct rf_machine *machine, const struct rf_set *keys, uint64_t time);
/* Brings the labels up to date for all keys that are stopped, and have been found idle. */
void rf_machine_note_uses(struct rf_machine *machine);
/* These tell the host which keys are served, and for which ones requests should wait. */
void rf_machine_admit(struct rf_machine *machine);
void rf_machine_delay(struct rf_machine *machine);
/* Returns NULL if there are no keys. */
struct rf_cleanup *rf_machine_clear(struct rf_machine *machine, struct rf_cleanup wanted);
void rf_machine_take_from_samples(struct rf_machine *machine, const struct rf_set *keys);
void rf_machine_forget(struct rf_machine *machine, const struct rf_set *keys);
void rf_machine_drop(struct rf_machine *machine, const struct rf_set *keys);
/* Holds keys that are not held. Spares keep their entries. */
void rf_machine_reset(struct rf_machine *machine, const struct rf_set *keys,
                      enum rf_reset_reason reason);
void rf_machine_report_conflict(struct rf_machine *machine, const struct rf_set *keys);
void rf_machine_start_cleanups(struct rf_machine *machine);

/* ---- missing.c ---- */

void rf_machine_add_missing(struct rf_machine *machine, const struct rf_set *keys,
                            enum rf_reset_reason reason, uint64_t delay_ns);
/* Notes the new keys whose previous owners will not send them. */
void rf_machine_find_orphans(struct rf_machine *machine, const struct rf_group_view *old);
void rf_machine_restart_search(struct rf_machine *machine);
void rf_machine_take_missing(struct rf_machine *machine);
void rf_machine_end_round(struct rf_machine *machine);
void rf_machine_take_claims(struct rf_machine *machine, struct rf_counterpart *peer,
                            const struct rf_ticket *ticket);
/* Puts those of the keys that another member must not reset into an answer. */
void rf_machine_claim(const struct rf_machine *machine, const struct rf_set *keys,
                      struct rf_ticket *answer);
void rf_machine_drop_given(struct rf_machine *machine, const struct rf_set *keys);

/* ---- join.c ---- */

void rf_machine_join(struct rf_machine *machine);
/* A member of the ring that has a version and runs at another address, or NULL. */
struct rf_counterpart *rf_machine_find_owner(const struct rf_machine *machine,
                                             enum rf_handover_version version);
void rf_machine_take_sample(struct rf_machine *machine, struct rf_counterpart *peer,
                            bool has_entries);

/* ---- leave.c ---- */

/* Whether a peer may need this member as its heir, and can learn of it only from its offers. */
bool rf_machine_stands_by(const struct rf_machine *machine, const struct rf_counterpart *peer);
void rf_machine_choose_heir(struct rf_machine *machine);
bool rf_machine_has_given_up(struct rf_machine *machine);
/* Whether the group ends with this member, because all others are leaving too. */
bool rf_machine_is_last(const struct rf_machine *machine);
/* Whether no keys count any more. */
bool rf_machine_can_leave(const struct rf_machine *machine);

/* ---- sample.c ---- */

/* Ends a sample that is no longer wanted, or is in the way of a transfer. */
void rf_machine_supervise_sample(struct rf_machine *machine, struct rf_counterpart *peer);
void rf_machine_start_sample(struct rf_machine *machine, struct rf_counterpart *peer);
void rf_machine_sample_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                               enum rf_reply reply);

/* ---- status.c ---- */

void rf_machine_note_installation(struct rf_machine *machine, const struct rf_arrival *arrival);
void rf_machine_diagnose(struct rf_machine *machine);

/* ---- batch.c ---- */

/* Returns the awaited keys, and the lowest of the others. */
const struct rf_set *rf_machine_take_batch(const struct rf_machine *machine,
                                           struct rf_outbound *out, const struct rf_set *keys);
/* The share of all positions for the batch that follows a packed one. */
double rf_machine_next_batch_share(const struct rf_machine *machine, const struct rf_set *keys,
                                   struct rf_entries_size packed);

/* ---- give.c ---- */

/* Starts the messages with entries that are due. */
void rf_machine_give(struct rf_machine *machine);
void rf_machine_entries_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                                enum rf_reply reply);
/* Drops the keys that the peer has taken, and serves the others again. */
void rf_machine_conclude(struct rf_machine *machine, struct rf_counterpart *peer,
                         const struct rf_set *taken);
/* Ends a transfer without its outcome. It never serves keys that the receiver may have. */
void rf_machine_give_up_transfer(struct rf_machine *machine, struct rf_counterpart *peer);

/* ---- offer.c ---- */

void rf_machine_send_offers(struct rf_machine *machine);
void rf_machine_offer_replied(struct rf_machine *machine, struct rf_counterpart *peer,
                              enum rf_reply reply);
enum rf_reply rf_machine_take_answer(struct rf_machine *machine, struct rf_counterpart *peer,
                                     const struct rf_ticket *ticket);

/* ---- receive.c ---- */

/* With RF_REPLY_OK it sets *ret_arrival. */
enum rf_reply rf_machine_begin_entries(struct rf_machine *machine, struct rf_counterpart *peer,
                                       const struct rf_ticket *ticket,
                                       struct rf_arrival **ret_arrival);
enum rf_reply rf_machine_end_entries(struct rf_machine *machine, struct rf_arrival *arrival,
                                     bool has_end_mark);
/* Ends an arrival, and drops its entries. NULL is allowed. */
void rf_machine_cancel(struct rf_machine *machine, struct rf_arrival *arrival);
void rf_machine_cancel_expired(struct rf_machine *machine);

/* ---- answer.c ---- */

enum rf_reply rf_machine_take_offer(struct rf_machine *machine, struct rf_counterpart *peer,
                                    const struct rf_ticket *ticket);
void rf_machine_send_answers(struct rf_machine *machine);
/* Ends what the receiver has waited for, or kept, for too long. */
void rf_machine_expire(struct rf_machine *machine);

#endif
