/* SPDX-License-Identifier: MIT
 *
 * local.h - part of <regfast.h>: lookups and ownership in a local copy.
 */

/*
 * ---- regfast_local_match: find the owner of a key without the network ----
 *
 * These functions use the local copy of a group (regfast_watch). Each thread needs its own reader.
 * A lookup takes nanoseconds, uses no lock, allocation or system call, and gives the same answer as
 * the registry. In the placement v2 it scans the members, which takes 2 us among 10000. If lookups
 * are frequent, the client begins to build a faster table within a heartbeat. It does so in steps
 * of a few milliseconds, between its other work. Other placements need their table at once, so a
 * large change delays the client's calls; the reference of limits has the cost.
 *
 * Lookups keep working while no registry is reachable; regfast_watch_status reports the age of the
 * copy. An update from a current registry is applied at once, with one exception. If the copy has
 * gossiping members, and a different or restarted registry does not know the group at all, as after
 * a restart without -data-dir, the copy stays as it is and is stale. If a registry that is not
 * current lacks a leased member, or lists it as expired, the copy stays as it is and is stale. From
 * a registry that is alone, such a list is accepted after the member's TTL.
 */

/*
 * One thread's handle for lookups in a watch.
 * Threads: Any thread may create or free a reader at any time. Use it from one thread at a time. It
 * needs 256 bytes.
 */
struct regfast_reader;

/*
 * Creates a reader.
 * Ownership: Free *ret_reader with regfast_reader_free, before you close its watch.
 * Errors: -EINVAL `watch` or `ret_reader` is NULL; -ENOMEM; REGFAST_EFORKED the watch belongs to
 * the parent process.
 */
REGFAST_API int regfast_reader_new(struct regfast_watch *watch, struct regfast_reader **ret_reader,
                                   char *errbuf, size_t errbuf_size);

/* Frees the reader. NULL is allowed. */
REGFAST_API void regfast_reader_free(struct regfast_reader *reader);

/*
 * Finds the owner of a key.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; REGFAST_ENOTREADY there is no copy yet;
 * -EINVAL an argument is NULL, or the key is longer than REGFAST_KEY_SIZE_MAX; REGFAST_EFORKED the
 * reader belongs to the parent process.
 */
REGFAST_API int regfast_local_match(struct regfast_reader *reader, const void *key, size_t key_size,
                                    struct regfast_owner *ret_owner);

/*
 * Finds the owners of many keys, all in the same version of the group. It is faster than one call
 * per key. On failure the contents of ret_owners are undefined.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; REGFAST_ENOTREADY there is no copy yet;
 * -EINVAL an argument is NULL, or a key is longer than REGFAST_KEY_SIZE_MAX; REGFAST_EFORKED the
 * reader belongs to the parent process.
 */
REGFAST_API int regfast_local_match_many(struct regfast_reader *reader,
                                         const struct regfast_key *keys, size_t keys_count,
                                         struct regfast_owner *ret_owners);

/*
 * Finds the owner of a key and its successors on the ring, like regfast_owners. On failure the
 * contents of ret_owners are undefined.
 * Returns the number of members found, which is less than `count` if the ring is smaller.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; REGFAST_ENOTREADY there is no copy yet;
 * -EINVAL an argument is invalid, or `count` is not 1..REGFAST_OWNERS_MAX; REGFAST_EFORKED the
 * reader belongs to the parent process.
 */
REGFAST_API int regfast_local_owners(struct regfast_reader *reader, const void *key,
                                     size_t key_size, size_t count,
                                     struct regfast_owner *ret_owners);

/*
 * ---- regfast_local_ownership: know which keys a member owns, loses and gains ----
 *
 * A member watches its own group. It checks each request with regfast_local_ownership, and uses a
 * tracker to learn when to drop state or close connections. It serves a key if `is_mine` is set,
 * and drops its state if regfast_moves_lost finds it. So it keeps working while the registries are
 * away.
 *
 * Members learn of a change at different times, so two may briefly both believe that they own a
 * key. To have a single writer, let a store check the `fencing_token`.
 */

/* Whether one member owns one key, according to the local copy. */
struct regfast_ownership {
    int is_mine; /* 1: the key's owner has the given id, and has not replaced this process */
    /* 1: a current registry has answered a heartbeat that was sent less than twice the client's
     * `heartbeat_ms` ago. 0: this process is cut off or was paused, or its registry is alone or
     * stale, so other members may have taken over its keys */
    int is_current;

    /* The key's owner, from the same version of the copy as `is_mine`. All zero if there is no copy
     * yet, or the ring is empty */
    struct regfast_owner owner;
};

/*
 * Finds whether the member `id` owns a key, in the local copy. If this process has registered that
 * id in the group, the owner must also have its address. It reads the clock, and takes a lock only
 * if `id` or an address has changed. In a partition, another member may serve the key too. To limit
 * that at the price of availability, refuse requests unless `is_current` is set, but keep the
 * state. A pause during which the monotonic clock stands still, such as a suspend of the host, goes
 * unnoticed until the next heartbeat. Errors: -EINVAL an argument is NULL, or the key is longer
 * than REGFAST_KEY_SIZE_MAX; REGFAST_EFORKED the reader belongs to the parent process.
 */
REGFAST_API int regfast_local_ownership(struct regfast_reader *reader, const char *id,
                                        const void *key, size_t key_size,
                                        struct regfast_ownership *ret_ownership);

/*
 * Tells whether a member that a lookup or a list names has replaced this process. Returns 1 if this
 * process has a registration with that group and id, but none of those advertises `addr`, and
 * otherwise 0. A registration counts until it is freed, and does not count in a forked child.
 * Threads: any.
 * Errors: -EINVAL an argument is NULL.
 */
REGFAST_API int regfast_is_replaced(const char *group, const char *id, const char *addr);

/*
 * Collects the keys that one member loses and gains. A process that another one has replaced loses
 * all keys, and gains none until it has its id back.
 * Threads: any. A forked child must create its own.
 */
struct regfast_tracker;

/* The keys that have moved between the tracked member and one other member. */
struct regfast_move {
    /* The other member's id. "": there is none or it is unknown, as with the first copy, an empty
     * ring or a new placement */
    const char *id;

    const char *addr; /* the other member's address, or "" */
    double share;     /* the fraction of all the group's keys that has moved this way: 0..1 */
};

/*
 * What has happened since the previous result of regfast_tracker_next. A key that went away and
 * came back, or the other way round, is both lost and gained; regfast_local_ownership says where it
 * is now. All keys are both lost and gained if the member's `since_ms` shows that it was out of the
 * ring meanwhile.
 */
struct regfast_moves {
    int is_current; /* 1: a current registry has confirmed the copy: see struct regfast_ownership */
    /* 1: the copy has become current again after a gap, in which some keys may have gone and come
     * back unseen. This does not mean that keys were lost: every outage of the registries causes
     * it. It stays 0 after a failover that ends before `is_current` becomes 0, and after a pause of
     * this process during which the updates have waited on the connection */
    int was_stale;

    uint64_t fencing_token; /* the copy's token after these moves, or 0: see struct regfast_owner */
    size_t lost_count;      /* number of entries in `lost` */
    /* The keys that the tracked member has lost: an entry for each new owner, sorted by id */
    const struct regfast_move *const *lost;

    size_t gained_count; /* number of entries in `gained` */
    /* The keys that the tracked member has gained: an entry for each former owner, sorted by id */
    const struct regfast_move *const *gained;
};

/*
 * Starts tracking the keys of the member `id`. The keys that it already has count as gained.
 *
 * Moves are merged until you collect them. Beyond 4096 other members or 262144 ranges of keys in
 * one direction, or if memory runs out, all keys count as moved, with the id "".
 *
 * A registry sends a busy group's changes in batches, and another member that joins and leaves
 * within one batch is not seen.
 * Ownership: Free *ret_tracker with regfast_tracker_free, before you close its watch.
 * Errors: -EINVAL `watch` or `ret_tracker` is NULL, or `id` does not have 1 to 255 bytes; -ENOMEM;
 * -EMFILE, -ENFILE too many open files; REGFAST_EFORKED the watch belongs to the parent process.
 */
REGFAST_API int regfast_tracker_new(struct regfast_watch *watch, const char *id,
                                    struct regfast_tracker **ret_tracker, char *errbuf,
                                    size_t errbuf_size);

/* Frees the tracker. NULL is allowed. */
REGFAST_API void regfast_tracker_free(struct regfast_tracker *tracker);

/*
 * A descriptor that is readable while regfast_tracker_next has a result. Poll it, but do not read
 * it. Without the option `background`, also poll regfast_fd and call regfast_process.
 * Returns the descriptor.
 * Lifetime: as long as the tracker.
 * Errors: -EINVAL the tracker is NULL; REGFAST_EFORKED the tracker belongs to the parent process.
 */
REGFAST_API int regfast_tracker_fd(const struct regfast_tracker *tracker);

/*
 * Collects what has happened, without waiting. A move can be collected as soon as a lookup shows
 * it.
 * Returns 1, or 0 if no key has moved and `is_current` has not changed.
 * Ownership: Free *ret_moves with regfast_moves_free. It may outlive the tracker.
 * Errors: -EINVAL an argument is NULL; -ENOMEM there is not enough memory, but no move is lost:
 * retry; REGFAST_EFORKED the tracker belongs to the parent process.
 */
REGFAST_API int regfast_tracker_next(struct regfast_tracker *tracker,
                                     struct regfast_moves **ret_moves);

/*
 * Finds whether the tracked member has lost a key.
 * Returns the entry of `lost` for the latest time that the key was lost, or NULL.
 */
REGFAST_API const struct regfast_move *regfast_moves_lost(const struct regfast_moves *moves,
                                                          const void *key, size_t key_size);

/*
 * Finds whether the tracked member has gained a key.
 * Returns the entry of `gained` for the latest time that the key was gained, or NULL.
 */
REGFAST_API const struct regfast_move *regfast_moves_gained(const struct regfast_moves *moves,
                                                            const void *key, size_t key_size);

/* Frees the result, with its strings. NULL is allowed. */
REGFAST_API void regfast_moves_free(struct regfast_moves *moves);
