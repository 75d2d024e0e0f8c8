/* SPDX-License-Identifier: MIT
 *
 * watch.h - part of <regfast.h>: local copies of groups.
 */

/* ---- regfast_watch: keep an up-to-date local copy of a group ---- */

struct regfast_watch;

enum {
    REGFAST_WATCHES_MAX = 255, /* maximum number of watches per client */
};

/*
 * Starts keeping a local copy of the group, in which regfast_local_match finds owners without the
 * network. The registry sends each change within a second.
 *
 * This function does not block; use regfast_watch_wait to wait for the first copy. The group need
 * not exist yet. If the connection breaks, the library keeps trying registries until one responds.
 *
 * With the option `background`, the library's thread keeps the copy up to date. Without it, the
 * copy is updated only during blocking calls, regfast_watch_wait and regfast_process.
 *
 * Ownership: Close *ret_watch with regfast_watch_close; regfast_close also closes it.
 * Errors: the client errors (see regfast_strerror); -EINVAL an argument is invalid; REGFAST_ELIMIT
 * the client already has REGFAST_WATCHES_MAX watches; -ENOMEM.
 */
REGFAST_API int regfast_watch(struct regfast_client *client, const char *group,
                              struct regfast_watch **ret_watch, char *errbuf, size_t errbuf_size);

/*
 * Like regfast_watch, in a forked child: watches the group of the parent's watch `inherited`, and
 * starts with its copy. That copy is stale until a registry has answered. So a new worker can look
 * up keys even while all registries are down. Close `inherited` only after this call.
 * Ownership: Close *ret_watch with regfast_watch_close; regfast_close also closes it.
 * Errors: the client errors (see regfast_strerror); -EINVAL an argument is invalid, or this process
 * has created `inherited`; REGFAST_ELIMIT the client already has REGFAST_WATCHES_MAX watches;
 * -ENOMEM.
 */
REGFAST_API int regfast_watch_after_fork(struct regfast_client *client,
                                         const struct regfast_watch *inherited,
                                         struct regfast_watch **ret_watch, char *errbuf,
                                         size_t errbuf_size);

/* Closes the watch. Free its readers and trackers first. NULL is allowed. */
REGFAST_API void regfast_watch_close(struct regfast_watch *watch);

/*
 * Waits until `updates` in the watch's status differs from `updates_seen`. With `updates_seen` 0 it
 * waits for the first copy. With `timeout_ms` 0 it only processes input that has already arrived.
 * Errors: -ETIMEDOUT nothing has changed, and the message names any problem with a registry;
 * REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED, REGFAST_ETLS no registry accepts the watch, which
 * keeps trying: the first wait returns this at once, and later ones after their timeout; -ESHUTDOWN
 * another thread is closing the `background` client; -EINVAL the watch is NULL; REGFAST_EFORKED the
 * watch belongs to the parent process.
 */
REGFAST_API int regfast_watch_wait(struct regfast_watch *watch, uint64_t updates_seen,
                                   uint32_t timeout_ms, char *errbuf, size_t errbuf_size);

enum regfast_watch_state {
    REGFAST_WATCH_EMPTY = 0, /* there is no copy yet */
    REGFAST_WATCH_LIVE = 1,  /* a current registry has recently confirmed the copy */
    REGFAST_WATCH_STALE = 2, /* no registry has confirmed the copy for twice the client's
                                heartbeat_ms, the registry is stale, its update was refused, or
                                the status has an `error` */
    REGFAST_WATCH_ALONE = 3, /* like REGFAST_WATCH_LIVE, but the registry is alone */
};

/* The freshness of a watch's copy. */
struct regfast_watch_status {
    size_t size;      /* sizeof(struct regfast_watch_status); set it before the call */
    uint32_t state;   /* enum regfast_watch_state */
    uint64_t version; /* the group's version on `registry`: see struct regfast_owner */
    uint64_t digest;  /* the copy's checksum, verified against the registry's */
    uint64_t age_ms;  /* time since a registry last confirmed the copy */
    uint64_t updates; /* number of changes to the copy */
    uint64_t resyncs; /* number of digest mismatches, each of which forces a new snapshot */
    /* Number of updates that were refused because the registry was missing members, as after a
     * restart */
    uint64_t refused;
    uint64_t members_count; /* including left and failed members */
    uint64_t in_ring_count; /* members in the ring */
    char
        registry[REGFAST_NAME_SIZE + 16]; /* the registry that sent the copy; "" if there is none */
    /* 0, or REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED or REGFAST_ETLS while no registry accepts the
     * watch, as after a revocation. regfast_watch_wait has the message */
    int error;
    uint64_t fencing_token; /* the copy's fencing token, or 0: see struct regfast_owner */
};

/*
 * Reports the freshness of the copy.
 * Threads: any.
 * Errors: -EINVAL an argument is NULL, or `size` is not set; REGFAST_EFORKED the watch belongs to
 * the parent process.
 */
REGFAST_API int regfast_watch_status(struct regfast_watch *watch,
                                     struct regfast_watch_status *ret_status);

/*
 * Lists the group's members from the local copy.
 * Ownership: Free *ret_list with regfast_member_list_free.
 * Threads: any.
 * Errors: REGFAST_ENOTREADY there is no copy yet; -EINVAL `watch` or `ret_list` is NULL; -ENOMEM;
 * REGFAST_EFORKED the watch belongs to the parent process.
 */
REGFAST_API int regfast_watch_members(struct regfast_watch *watch,
                                      struct regfast_member_list **ret_list, char *errbuf,
                                      size_t errbuf_size);
