/* SPDX-License-Identifier: MIT
 *
 * match.h - part of <regfast.h>: lookups at a registry, blocking and asynchronous.
 */

/*
 * ---- regfast_match: find the owner of a key ----
 *
 * regfast uses consistent hashing: the owner depends only on the key and on the group's members and
 * weights. All clients and registries therefore agree, and when a member joins or leaves, only its
 * own keys move. The placements "ketama" and "ring_hash" may move some other keys too, like the
 * programs that they are compatible with.
 */

/* The member that owns a key. */
struct regfast_owner {
    /* The group's version on the registry that answered. It is reset when that registry
     * restarts. To compare two registries, use digests instead */
    uint64_t version;
    /* For a group in etcd: stands for one membership on every registry, and is greater for later
     * ones. A store that refuses lower tokens keeps former owners from writing. `version` then has
     * the same value. 0: the group has none, or has none at the moment */
    uint64_t fencing_token;
    char id[REGFAST_NAME_SIZE];   /* the member's name, for example "web-1" */
    char addr[REGFAST_NAME_SIZE]; /* the address that the member registered, usually HOST:PORT */
};

struct regfast_key {
    const void *data;
    size_t size; /* 0..REGFAST_KEY_SIZE_MAX */
};

/*
 * Finds the owner of a key.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist, or
 * its ring is empty; -EINVAL an argument is invalid.
 */
REGFAST_API int regfast_match(struct regfast_client *client, const char *group, const void *key,
                              size_t key_size, struct regfast_owner *ret_owner, char *errbuf,
                              size_t errbuf_size);

/*
 * Finds the owners of many keys: ret_owners[i] is the owner of keys[i]. Up to 1024 keys share one
 * request, which is much faster than one call per key. If the group changes between requests, the
 * owners have different versions. With `keys_count` 0 it returns 0 without sending a request. On
 * failure the contents of ret_owners are undefined.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist, or
 * its ring is empty; -EINVAL an argument or one of the keys is invalid.
 */
REGFAST_API int regfast_match_many(struct regfast_client *client, const char *group,
                                   const struct regfast_key *keys, size_t keys_count,
                                   struct regfast_owner *ret_owners, char *errbuf,
                                   size_t errbuf_size);

/*
 * Finds the owner of a key and its successors on the ring, `count` members in total, at most
 * REGFAST_OWNERS_MAX. The second member takes over the key if the owner stops, and the third if
 * both stop, so these are the members on which to replicate the key's data. On failure the contents
 * of ret_owners are undefined.
 *
 * With the placements "ketama", "ring_hash" and "haproxy", a member other than the second may take
 * over.
 * Returns the number of members found, which is less than `count` if the ring is smaller.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist, or
 * its ring is empty; -EINVAL an argument is invalid, or `count` is not 1..REGFAST_OWNERS_MAX.
 */
REGFAST_API int regfast_owners(struct regfast_client *client, const char *group, const void *key,
                               size_t key_size, size_t count, struct regfast_owner *ret_owners,
                               char *errbuf, size_t errbuf_size);

/*
 * ---- regfast_fd: asynchronous lookups in an event loop ----
 *
 * These functions never block and need no thread. Submit requests with regfast_submit_match. Poll
 * the descriptor from regfast_fd for input, for at most regfast_timeout_ms. Then call
 * regfast_process, and collect the results with regfast_next_completion.
 *
 * Blocking functions such as regfast_match may be used on the same client.
 *
 * These functions also work on a `background` client. Its thread may already have read a reply, so
 * call regfast_next_completion without waiting for the descriptor.
 */

/*
 * The descriptor to poll for input. It is the same for the lifetime of the client. A forked child
 * gets a new one: call regfast_process there once, and then call this function again.
 * Returns the descriptor.
 * Errors: -EINVAL the client is NULL; REGFAST_EFORKED this is a child process, and it has not used
 * the client yet or the client has the option `background`.
 */
REGFAST_API int regfast_fd(const struct regfast_client *client);

/*
 * The maximum time to poll.
 * Returns a timeout for poll(2) in milliseconds: -1 for no limit, 0 if work is due. It returns -1
 * if the client is NULL, and 0 after one of the client errors, which regfast_process then reports.
 */
REGFAST_API int regfast_timeout_ms(struct regfast_client *client);

/*
 * Does all pending work without blocking: connects, sends, receives, fails over and updates
 * watches. The failure of a registry is not an error here: its requests are retried on another one.
 * Returns the number of completed requests, which regfast_next_completion then returns.
 * Errors: the client errors (see regfast_strerror); -EINVAL the client is NULL.
 */
REGFAST_API int regfast_process(struct regfast_client *client, char *errbuf, size_t errbuf_size);

enum {
    REGFAST_SUBMITTED_MAX = 4096, /* maximum number of requests that are submitted and not yet
                                     collected; their total size is limited to 16 MiB */
};

/*
 * Starts a lookup like regfast_match, without waiting for the reply. The next regfast_process sends
 * the request. regfast_next_completion returns it with `user` when it has completed, at the latest
 * after the client's `call_timeout_ms`. If a registry fails, the request is retried once on another
 * one. The completion has the errors of the lookup itself.
 *
 * Ownership: `group` and `key` are copied. *owner must stay valid until regfast_next_completion has
 * returned the request.
 * Errors: the client errors (see regfast_strerror); REGFAST_EQUEUEFULL too many requests are
 * outstanding: collect some with regfast_next_completion; -EINVAL an argument is invalid; -ENOMEM.
 */
REGFAST_API int regfast_submit_match(struct regfast_client *client, const char *group,
                                     const void *key, size_t key_size, struct regfast_owner *owner,
                                     void *user, char *errbuf, size_t errbuf_size);

/*
 * Starts a lookup of many keys, without waiting for the reply. The keys must fit in one request: at
 * most 1024 keys, and less than 64 KiB including the group name and 2 bytes per key. With
 * `keys_count` 0 the request completes at once. The completion has the errors of the lookup itself.
 *
 * Ownership: `group` and `keys` are copied. `owners` has `keys_count` elements, and must stay valid
 * until regfast_next_completion has returned the request.
 * Errors: the client errors (see regfast_strerror); REGFAST_ELIMIT the keys do not fit in one
 * request; REGFAST_EQUEUEFULL too many requests are outstanding: collect some with
 * regfast_next_completion; -EINVAL an argument or one of the keys is invalid; -ENOMEM.
 */
REGFAST_API int regfast_submit_match_many(struct regfast_client *client, const char *group,
                                          const struct regfast_key *keys, size_t keys_count,
                                          struct regfast_owner *owners, void *user, char *errbuf,
                                          size_t errbuf_size);

/* A completed request. */
struct regfast_completion {
    void *user; /* the pointer that was submitted with it */
    int code;   /* 0, REGFAST_ENOTFOUND, or one of the request errors (see regfast_strerror) */
    /* The error message, or "". It is valid until the next regfast_next_completion or regfast_close
     */
    const char *error;
};

/*
 * Collects the next completed request, in order of completion.
 * Returns 1, or 0 if no request has completed.
 * Errors: the client errors (see regfast_strerror); -EINVAL an argument is NULL.
 */
REGFAST_API int regfast_next_completion(struct regfast_client *client,
                                        struct regfast_completion *ret_completion);
