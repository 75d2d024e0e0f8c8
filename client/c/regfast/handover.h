/* SPDX-License-Identifier: MIT
 *
 * handover.h - part of <regfast.h>: moving a member's entries along with its keys.
 */

/*
 * ---- regfast_handover: move a member's entries along with its keys ----
 *
 * Before a planned change, a member announces its next weight. The ring still answers all lookups,
 * and the next ring, made from the announced weights, shows which keys will move. Their owners send
 * the entries ahead, so a cache stays warm through a rolling restart.
 *
 * With the option `handover_send`, the library takes all steps. regfast_register joins with weight
 * 0 and announces the weight. The member takes it when all transfers have arrived, when the time is
 * up, or at once if the group has no other owner. Listen before you register, and accept
 * afterwards. regfast_drain_and_leave announces 0, and drains when its transfers are sent or the
 * time is up.
 *
 * The library calls `handover_send` on its own thread, once for each member that will get keys from
 * this one. The callback sends the entries that regfast_transfer_includes selects, and then an end
 * mark, even if there were none. The receiver then calls regfast_handover_received. A transfer is
 * repeated if it fails, or if other changes alter its keys.
 *
 * Handover is an optimization: entries that change after they were sent, or that are not sent in
 * time, are not moved. It is skipped while the cluster has a Go registry, or the watch is refused.
 */

/* The keys that move from this member to one other. Valid until `handover_send` returns. */
struct regfast_transfer {
    const char *id;      /* of the receiver */
    const char *addr;    /* of the receiver */
    uint32_t timeout_ms; /* the callback should return within this time */
};

/*
 * Tests whether a key belongs to the transfer.
 * Returns 1 if it does, otherwise 0.
 * Threads: one at a time.
 * Errors: -ECANCELED the time is up, or this member or the receiver has ended: return from the
 * callback; -EINVAL an argument is invalid.
 */
REGFAST_API int regfast_transfer_includes(const struct regfast_transfer *transfer, const void *key,
                                          size_t key_size);

/*
 * Reports that a whole transfer from the member `id` has arrived. It is ignored unless this member
 * is waiting for transfers.
 * Threads: any, until regfast_registration_free.
 */
REGFAST_API void regfast_handover_received(struct regfast_registration *registration,
                                           const char *id);

/*
 * Changes the weight with a handover: announces `weight`, waits for the transfers in both
 * directions, and then sets it. It blocks for at most `handover_timeout_ms`. An exclusive member
 * sets the weight without an announcement, and returns 0 unless it fails.
 * Returns the number of transfers that were incomplete when the time was up, normally 0. If a quota
 * refuses the announcement, it returns 1 at once, and the handover follows when the quota allows.
 * Errors: those of regfast_set_weight; -EINVAL also if handover is off.
 */
REGFAST_API int regfast_handover(struct regfast_registration *registration, uint32_t weight,
                                 char *errbuf, size_t errbuf_size);

/*
 * Only announces a weight, 0..65535, for a program that takes the steps itself. -1 withdraws the
 * announcement, and so does regfast_set_weight. Both functions end a join that is still waiting for
 * transfers.
 * Errors: -EINVAL the registration is NULL, the weight is out of range, the metadata has no room
 * for it, or the member is exclusive; REGFAST_ELIMIT the gossip tags have no room; -EPERM a Go
 * registry is in the cluster; -ESHUTDOWN the member is leaving, has left or was deleted; -ETIMEDOUT
 * the gossip thread did not respond; -ENOMEM; REGFAST_EFORKED the registration belongs to the
 * parent process.
 */
REGFAST_API int regfast_set_next_weight(struct regfast_registration *registration,
                                        int32_t next_weight, char *errbuf, size_t errbuf_size);

/*
 * Finds the owner of a key in the next ring. While no member announces a weight, that is the
 * present owner. Otherwise the first call after each change builds the next ring, which allocates
 * and takes about 25 microseconds per member. `fencing_token` is always 0.
 * Errors: REGFAST_ENOTFOUND the next ring is empty; REGFAST_ELIMIT the next ring is larger than
 * `max_copy_memory`; REGFAST_ENOTREADY there is no copy yet; -EINVAL an argument is invalid;
 * -ENOMEM; REGFAST_EFORKED the reader belongs to the parent process.
 */
REGFAST_API int regfast_local_next_owner(struct regfast_reader *reader, const void *key,
                                         size_t key_size, struct regfast_owner *ret_owner);
