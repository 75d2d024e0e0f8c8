/* SPDX-License-Identifier: MIT
 *
 * load.h - part of <regfast.h>: lookups that use zones, or spread hot keys.
 */

/*
 * ---- regfast_match_with: stay in a zone, and spread hot keys ----
 *
 * A member's zone is its metadata "zone". Members without it share one unnamed zone.
 *
 * With a zone or with spreading, several members serve one key. Use them for state that any member
 * can rebuild, such as a cache. A write must invalidate the copies, or they must expire.
 */

/* Zero the fields that you do not set. */
struct regfast_match_options {
    size_t size; /* sizeof(struct regfast_match_options) */
    /* Chooses among the members of this zone, or among all if it has none in the ring. At most 255
     * bytes of UTF-8. NULL or "": any zone */
    const char *zone;
    /* 1: a hot key goes to one of its first owners, preferably one that has been sent little for
     * its weight. Other keys go to their owner */
    int spread;
    /* With `spread`: the work that this request causes, in any unit: 1..65535. 0 means 1 */
    uint32_t cost;
};

/* The member that should serve a request. */
struct regfast_choice {
    struct regfast_owner member; /* has no fencing token if `zone` or `spread` was set */
    /* 1: it is the key's owner, in the zone if one was given. 0: the key is hot, and was spread */
    int is_owner;
    char zone[REGFAST_NAME_SIZE]; /* of the member, or "" */
};

/*
 * Like regfast_match, with options, which may be NULL. The registry finds the hot keys among the
 * lookups of its clients, so this also works for a process that makes only a few. The key and the
 * zone together have at most REGFAST_KEY_SIZE_MAX bytes.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist, or
 * its ring is empty; -EINVAL an argument or an option is invalid.
 */
REGFAST_API int regfast_match_with(struct regfast_client *client, const char *group,
                                   const void *key, size_t key_size,
                                   const struct regfast_match_options *options,
                                   struct regfast_choice *ret_choice, char *errbuf,
                                   size_t errbuf_size);

/*
 * Starts regfast_match_with, in the way of regfast_submit_match. `options` are copied.
 * Errors: the client errors (see regfast_strerror); REGFAST_EQUEUEFULL too many requests are
 * outstanding: collect some with regfast_next_completion; -EINVAL an argument or an option is
 * invalid; -ENOMEM.
 */
REGFAST_API int regfast_submit_match_with(struct regfast_client *client, const char *group,
                                          const void *key, size_t key_size,
                                          const struct regfast_match_options *options,
                                          struct regfast_choice *choice, void *user, char *errbuf,
                                          size_t errbuf_size);

/*
 * Like regfast_local_match, with options, which may be NULL. Each reader finds the hot keys among
 * its own lookups, which takes some thousands of them, so keep the reader. The first call after a
 * change of the group visits all members. Spreading allocates about 800 bytes per member.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; REGFAST_ENOTREADY there is no copy yet;
 * -EINVAL an argument or an option is invalid; -ENOMEM; REGFAST_EFORKED the reader belongs to the
 * parent process.
 * Method: Misra and Gries, "Finding Repeated Elements", 1982.
 */
REGFAST_API int regfast_local_match_with(struct regfast_reader *reader, const void *key,
                                         size_t key_size,
                                         const struct regfast_match_options *options,
                                         struct regfast_choice *ret_choice);

/*
 * Like regfast_owners, but takes one member of every zone before a second one of any. The first is
 * the key's owner.
 * Returns the number of members found, which is less than `count` if the ring is smaller.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist, or
 * its ring is empty; -EINVAL an argument is invalid, or `count` is not 1..REGFAST_OWNERS_MAX.
 */
REGFAST_API int regfast_owners_across_zones(struct regfast_client *client, const char *group,
                                            const void *key, size_t key_size, size_t count,
                                            struct regfast_owner *ret_owners, char *errbuf,
                                            size_t errbuf_size);

/*
 * Like regfast_owners_across_zones, in the local copy.
 * Returns the number of members found, which is less than `count` if the ring is smaller.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; REGFAST_ENOTREADY there is no copy yet;
 * -EINVAL an argument is invalid, or `count` is not 1..REGFAST_OWNERS_MAX; -ENOMEM; REGFAST_EFORKED
 * the reader belongs to the parent process.
 */
REGFAST_API int regfast_local_owners_across_zones(struct regfast_reader *reader, const void *key,
                                                  size_t key_size, size_t count,
                                                  struct regfast_owner *ret_owners);
