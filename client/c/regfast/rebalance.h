/* SPDX-License-Identifier: MIT
 *
 * rebalance.h - part of <regfast.h>: load reports and rebalancing.
 */

/*
 * ---- regfast_served: report a member's load, and even it out ----
 *
 * A leased member tells the library what it has served. The library reports that as the member's
 * `load`, in cost per minute, when it has changed by more than 5 %. A report moves no key.
 *
 * With the option `rebalance_watch`, a member whose load stays more than 10 % above the group's
 * mean also disables some of its points, and their keys go to the next members. It takes them back
 * when it has too little. After giving or receiving load, it waits for `rebalance_hold_ms`. A key
 * is never split, so the owner of a very heavy key keeps it, and gives away the others.
 *
 * Only the exclusive handover moves the state of those keys. A process that restarts with the same
 * id within a minute keeps the disabled points. For that, regfast_register waits up to 2 s if the
 * watch has no copy yet. `regfast rebalancing` stops and undoes it for a whole group.
 *
 * The reference page "Load reports and rebalancing" has the rules.
 */

/*
 * Reports a request for a key, which this member need not own. `cost` is the work that the request
 * has caused, in a unit that all members share, usually 1. A cost above 1000000 counts as 1000000.
 * Do not use elapsed time, which grows with a queue and makes a failing member look idle.
 *
 * The first call starts a thread, unless rebalancing has done so. Later ones never wait. Calls in
 * a forked child have no effect.
 * Threads: any, until regfast_registration_free.
 * Errors: -EINVAL an argument is invalid, or the member gossips; -ESHUTDOWN the member has left;
 * -ENOMEM, -EAGAIN the thread could not be started; REGFAST_EFORKED this is a child process, and
 * the parent had not started the thread.
 */
REGFAST_API int regfast_served(struct regfast_registration *registration, const void *key,
                               size_t key_size, uint32_t cost);

/*
 * Names the key that has recently caused the most load. The member publishes only its share, so log
 * the key for an operator who may want to pin it. The result changes at most every 30 intervals.
 * `ret_key` has room for REGFAST_NAME_SIZE bytes. It gets at most the first 255 bytes of the key
 * and a NUL, and *ret_size gets the number of those bytes.
 * Returns the key's percentage of the member's load, 10 to 100, or 0 if no key is that large. The
 * output parameters are then unchanged.
 * Threads: any, until regfast_registration_free.
 * Errors: -EINVAL an argument is NULL, or the member gossips; REGFAST_EFORKED this is a child
 * process.
 */
REGFAST_API int regfast_largest_key(struct regfast_registration *registration, char *ret_key,
                                    size_t *ret_size);
