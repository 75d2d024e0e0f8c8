/* SPDX-License-Identifier: MIT
 *
 * regfast.h - look up the server that owns a key.
 *
 * A group of servers shares a workload, and each server holds part of the data: sessions, shards or
 * cached objects. A regfast registry tracks which servers are running, and maps each key to one of
 * them.
 *
 *     struct regfast_client *client;
 *     struct regfast_owner owner;
 *     char error[REGFAST_ERROR_SIZE];
 *     if (regfast_open("10.0.0.1:9800,10.0.0.2:9800", NULL, &client, error, sizeof(error)) < 0) {
 *         errx(1, "%s", error);
 *     }
 *     if (regfast_match(client, "web", "alice", 5, &owner, error, sizeof(error)) == 0) {
 *         printf("%s at %s\n", owner.id, owner.addr);
 *     }
 *     regfast_close(client);
 *
 * When a server stops, its keys move to the others, and all other keys stay in place. Registries
 * that see the same members give the same answers.
 *
 * Terms used in these pages:
 *
 *     key       what you look up: any bytes, such as a user name
 *     member    one service instance, with an id and an address
 *     group     the members of one service, such as "web"
 *     ring      the consistent hash ring of a group; only members in the ring own keys
 *     owner     the member to which a key is mapped
 *     registry  the server that tracks members and answers lookups
 *     gossip    the protocol by which registries and members discover and monitor each other
 *     cluster   all registries and members connected by gossip
 *     weight    a member with twice the weight owns twice as many keys
 *     version   a counter that a registry increments when a group changes
 *     digest    a checksum of a group: equal digests mean equal answers
 *
 * Errors: Functions return 0 or a count on success. On failure they return -errno or a negative
 * REGFAST_E... code, write a message to `errbuf`, which may be NULL, and leave the output
 * parameters, whose names begin with `ret_`, unchanged.
 * Threads: Use a client or a registration from one thread at a time, unless the client has the
 * option `background`. Different clients are independent. The library does not print, install
 * signal handlers or exit. Its only global state is a list of registrations, which it uses to close
 * their sockets after a fork.
 * Fork: After a fork, both processes may use a client. The child gets its own connection, and may
 * close all inherited descriptors, as a daemon does. A registration and a `background` client have
 * a thread, which the child does not inherit. The child may only close such a client, and must not
 * use the registration.
 * Environment: REGFAST_CA, REGFAST_SERVER_NAME and REGFAST_TOKEN_FILE are the defaults for TLS and
 * the token; see regfast_open. A set-user-ID program ignores them.
 * Linking: Use `pkg-config --cflags --libs regfast`, or CMake's `find_package(Regfast)` with the
 * target `Regfast::regfast`. For libregfast.a use `pkg-config --static --libs regfast`, or the
 * target `Regfast::regfast_static`; it also needs Concurrency Kit, xxHash, OpenSSL and zlib
 * (Debian: libck-dev, libxxhash-dev, libssl-dev, zlib1g-dev).
 * Options: Set `size` to the size of the option struct, and unused fields to 0. Your program then
 * stays compatible with newer versions of the library.
 */
#ifndef REGFAST_H
#define REGFAST_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
/* Some functions have the name of a struct, for which g++ warns of a hidden constructor. */
#pragma GCC diagnostic push
#pragma GCC diagnostic ignored "-Wshadow"
extern "C" {
#endif

/* tools/api/pages makes section 3 of the manual from this file. "---- PAGE: what it is ----" begins
 * a page. A comment describes the declaration below it, or the struct member before it. Lines that
 * begin with "Errors:", "Ownership:" and the like, or with "Returns", begin a part of the
 * description. Errors are codes with their reasons, separated by ";". The programs in
 * client/examples are the examples. */

#define REGFAST_API __attribute__((visibility("default")))

enum {
    REGFAST_ERROR_SIZE = 256,     /* an errbuf of this size holds any message */
    REGFAST_NAME_SIZE = 256,      /* maximum size of an id, group name or addr, with its NUL */
    REGFAST_KEY_SIZE_MAX = 65264, /* maximum size of a key in bytes; a key may be empty */
    REGFAST_OWNERS_MAX = 1024,    /* maximum count for regfast_owners */
};

/* ---- regfast_open: connect to the registries ---- */

struct regfast_client;

struct regfast_options {
    size_t size;                 /* sizeof(struct regfast_options) */
    uint32_t connect_timeout_ms; /* timeout for connecting to one address; 0: 1000 */
    uint32_t call_timeout_ms;    /* timeout of a call, including connecting and retries; 0: 3000 */
    uint32_t background;   /* 1: run the client in a background thread, and make it thread-safe */
    uint32_t in_order;     /* 1: try the registries in the given order; 0: in random order, which
                              spreads the load */
    uint32_t no_discovery; /* 1: use only the given registries; 0: learn the others from them */
    uint32_t heartbeat_ms; /* heartbeat interval while a group is watched; 0: 2000 */
    /* File with the CA certificates to trust, in PEM format, or "system" for the system's CAs. It
     * turns on TLS 1.3. NULL: the variable REGFAST_CA; without that, plaintext */
    const char *ca_file;
    /* The host name or IP address that a registry's certificate must have. NULL: the variable
     * REGFAST_SERVER_NAME; without that "registry-group.regfast", which `regfast secure` puts in
     * every certificate, or with "system" the given host */
    const char *server_name;
    /* File with the token. NULL: `token`, or else the variable REGFAST_TOKEN_FILE, or else none */
    const char *token_file;
    const char *token; /* the token itself, instead of `token_file`; NULL: none */
};

/*
 * Creates a client. `registries` is a list of up to 16 addresses: "HOST:PORT,HOST:PORT,...". The
 * default port is 9800. An IPv6 address needs brackets: "[::1]:9800". Spaces around commas are
 * allowed. `options` may be NULL for the defaults.
 *
 * The client connects on the first call, and stays with the first registry that responds. If the
 * connection breaks, or the registry shuts down or times out, the call is retried once on another
 * registry. This is safe because all calls are read-only. While another registry is available, an
 * attempt gets at most half of the call's remaining time. The same applies to a connection that was
 * idle for a second or more, which a firewall may have dropped: the call is retried on a new
 * connection, even with only one registry.
 *
 * An address at which another kind of server listens is treated as unreachable.
 *
 * A registry marks answers that are not current. The client then tries the other registries. It
 * prefers a current answer, then one from a registry that is alone, and last a stale one.
 *
 * Each connection resolves the host name again, in a temporary thread. If the name has several
 * addresses, the client starts with the one that worked last time, adds another attempt every 250
 * ms, and uses the first connection that succeeds.
 *
 * A TLS handshake may take another `connect_timeout_ms`, or with only one address the rest of the
 * call's time. With a CA file the client never falls back to plaintext. Without one it sends its
 * token only to a loopback address. Both files are read again for each connection, so replacing
 * them needs no restart. If one has become unreadable, its last contents are used.
 *
 * If a registry refuses the client, or its certificate is not valid, the others are tried. If none
 * accepts, the call fails with REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED or REGFAST_ETLS, and the
 * message has the remedy. The next call tries again.
 *
 * Ownership: All strings are copied. Free *ret_client with regfast_close.
 * Errors: -EINVAL an address is not HOST:PORT, or an option, a variable or a file is empty or
 * invalid; -ENOENT, -EACCES the CA file or the token file cannot be read; -ENOMEM; -EMFILE too many
 * open files: a client needs two besides its connection; -EAGAIN the thread for `background` could
 * not be started.
 */
REGFAST_API int regfast_open(const char *registries, const struct regfast_options *options,
                             struct regfast_client **ret_client, char *errbuf, size_t errbuf_size);

/*
 * Frees the client and its watches. NULL is allowed.
 * Threads: Other threads may still be blocked in calls on a `background` client. Those calls fail
 * with -ESHUTDOWN before the client is freed. No thread may start a call afterwards, so stop your
 * threads first if they call in a loop. Free the readers and trackers of its watches first.
 */
REGFAST_API void regfast_close(struct regfast_client *client);

/*
 * The registry that sent the last reply, as "HOST:PORT", or "" before the first reply.
 * Lifetime: until the next call on this client, from any thread.
 */
REGFAST_API const char *regfast_server(const struct regfast_client *client);

/* How far a registry can vouch for its answer about a group. */
enum regfast_cluster_state {
    REGFAST_CLUSTER_CURRENT = 0, /* it hears a majority of the registries */
    REGFAST_CLUSTER_ALONE = 1, /* it has no majority, and lists the members that it hears itself */
    REGFAST_CLUSTER_STALE = 2, /* it may miss members, or list dead ones */
    REGFAST_CLUSTER_UNAVAILABLE = 3, /* it knows too little to answer */
};

/* The name of a state: "current", "alone", "stale", "unavailable", or "unknown". */
REGFAST_API const char *regfast_cluster_state_name(enum regfast_cluster_state state);

/*
 * The state of the answer to the last completed call on this client, from any thread. It is
 * REGFAST_CLUSTER_UNAVAILABLE before the first call, and after one that got no answer.
 */
REGFAST_API enum regfast_cluster_state regfast_server_state(const struct regfast_client *client);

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
 * Errors: REGFAST_ENOTFOUND the group does not exist, or its ring is empty.
 */
REGFAST_API int regfast_match(struct regfast_client *client, const char *group, const void *key,
                              size_t key_size, struct regfast_owner *ret_owner, char *errbuf,
                              size_t errbuf_size);

/*
 * Finds the owners of many keys: ret_owners[i] is the owner of keys[i]. Up to 1024 keys share one
 * request, which is much faster than one call per key. If the group changes between requests, the
 * owners have different versions. With `keys_count` 0 it returns 0 without sending a request. On
 * failure the contents of ret_owners are undefined.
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
 */
REGFAST_API int regfast_owners(struct regfast_client *client, const char *group, const void *key,
                               size_t key_size, size_t count, struct regfast_owner *ret_owners,
                               char *errbuf, size_t errbuf_size);

/*
 * ---- regfast_fd: asynchronous lookups in an event loop ----
 *
 * These functions never block and need no thread. Submit requests with regfast_submit_match. Poll
 * the descriptor from regfast_fd for input, for at most regfast_timeout_ms. Then call
 * regfast_process, and collect the results with regfast_next.
 *
 * Blocking functions such as regfast_match may be used on the same client.
 *
 * These functions also work on a `background` client. Its thread may already have read a reply, so
 * call regfast_next without waiting for the descriptor.
 */

/*
 * The descriptor to poll for input. It is the same for the lifetime of the client. A forked child
 * gets a new one: call regfast_process there once, and then call this function again.
 * Returns the descriptor.
 * Errors: -EINVAL the client is NULL; -EAGAIN this is a child process that has not used the client
 * yet.
 */
REGFAST_API int regfast_fd(const struct regfast_client *client);

/*
 * The maximum time to poll.
 * Returns a timeout for poll(2) in milliseconds: -1 for no limit, 0 if work is due. It returns -1
 * if the client is NULL.
 */
REGFAST_API int regfast_timeout_ms(struct regfast_client *client);

/*
 * Does all pending work without blocking: connects, sends, receives, fails over and updates
 * watches. The failure of a registry is not an error here: its requests are retried on another one.
 * Returns the number of completed requests, which regfast_next then returns.
 */
REGFAST_API int regfast_process(struct regfast_client *client, char *errbuf, size_t errbuf_size);

enum {
    REGFAST_SUBMITTED_MAX = 4096, /* maximum number of requests that are submitted and not yet
                                     collected; their total size is limited to 16 MiB */
};

/*
 * Starts a lookup like regfast_match, without waiting for the reply. The next regfast_process sends
 * the request. regfast_next returns it with `user` when it has completed, at the latest after the
 * client's `call_timeout_ms`. If a registry fails, the request is retried once on another one.
 *
 * Ownership: `group` and `key` are copied. *owner must stay valid until regfast_next has returned
 * the request.
 * Errors: -EAGAIN too many requests are outstanding: collect some with regfast_next; -EINVAL an
 * argument is invalid; -ENOMEM.
 */
REGFAST_API int regfast_submit_match(struct regfast_client *client, const char *group,
                                     const void *key, size_t key_size, struct regfast_owner *owner,
                                     void *user, char *errbuf, size_t errbuf_size);

/*
 * Starts a lookup of many keys, without waiting for the reply. The keys must fit in one request: at
 * most 1024 keys, and less than 64 KiB including the group name and 2 bytes per key. With
 * `keys_count` 0 the request completes at once.
 *
 * Ownership: `group` and `keys` are copied. `owners` has `keys_count` elements, and must stay valid
 * until regfast_next has returned the request.
 * Errors: REGFAST_ELIMIT the keys do not fit in one request; -EAGAIN too many requests are
 * outstanding; -EINVAL an argument is invalid; -ENOMEM.
 */
REGFAST_API int regfast_submit_match_many(struct regfast_client *client, const char *group,
                                          const struct regfast_key *keys, size_t keys_count,
                                          struct regfast_owner *owners, void *user, char *errbuf,
                                          size_t errbuf_size);

/* A completed request. */
struct regfast_completion {
    void *user; /* the pointer that was submitted with it */
    int code;   /* 0, or the negative code that regfast_match would have returned */
    const char
        *error; /* the error message, or ""; valid until the next regfast_next or regfast_close */
};

/*
 * Collects the next completed request, in order of completion.
 * Returns 1, or 0 if no request has completed.
 * Errors: -EINVAL an argument is NULL.
 */
REGFAST_API int regfast_next(struct regfast_client *client,
                             struct regfast_completion *ret_completion);

/* ---- regfast_members: list the members of a group ---- */

enum regfast_member_state {
    REGFAST_MEMBER_ALIVE = 0,    /* running */
    REGFAST_MEMBER_LEAVING = 1,  /* has announced that it will leave, and still serves its keys */
    REGFAST_MEMBER_LEFT = 2,     /* has left gracefully; not in the ring */
    REGFAST_MEMBER_FAILED = 3,   /* has crashed, or its lease has expired; not in the ring */
    REGFAST_MEMBER_DRAINING = 4, /* running with weight 0, to finish its work; not in the ring */
};

/* The name of a state: "alive", "leaving", "left", "failed", "draining", or "unknown". */
REGFAST_API const char *regfast_member_state_name(enum regfast_member_state state);

/* The result of a member's health check, as last reported. */
enum regfast_health {
    REGFAST_HEALTHY = 0,   /* its check passes, or it has none */
    REGFAST_UNHEALTHY = 1, /* its check fails; not in the ring, except in panic mode */
};

/* The name of a health value: "healthy", "unhealthy", or "unknown". */
REGFAST_API const char *regfast_health_name(enum regfast_health health);

/* How a member has registered. */
enum regfast_source {
    REGFAST_SOURCE_GOSSIP = 0,     /* it gossips */
    REGFAST_SOURCE_LEASE = 1,      /* it renews a lease */
    REGFAST_SOURCE_ETCD = 2,       /* it has a key in etcd, perhaps through a lease */
    REGFAST_SOURCE_KUBERNETES = 3, /* it is an endpoint of a Service */
};

/* The name of a source: "gossip", "lease", "etcd", "kubernetes", or "unknown". */
REGFAST_API const char *regfast_source_name(enum regfast_source source);

/* Why a member has its state and health. */
enum regfast_reason {
    REGFAST_REASON_REGISTERED = 0,   /* it has joined, or come back */
    REGFAST_REASON_REPLACED = 1,     /* it took over from another instance with its id */
    REGFAST_REASON_RECOVERED = 2,    /* its check passes again */
    REGFAST_REASON_DRAINING = 3,     /* it has set its weight to 0 */
    REGFAST_REASON_STOPPED = 4,      /* a planned stop */
    REGFAST_REASON_CRASHED = 5,      /* it ended without leaving */
    REGFAST_REASON_EXPIRED = 6,      /* its lease was not renewed */
    REGFAST_REASON_CHECK_FAILED = 7, /* its check fails */
    REGFAST_REASON_DRAINED = 8,      /* by an operator; `output` may say why */
};

/* The name of a reason: "registered", "check_failed" and so on, or "unknown". */
REGFAST_API const char *regfast_reason_name(enum regfast_reason reason);

/* One pair of a member's metadata. Both strings are UTF-8 without control characters. */
struct regfast_meta {
    const char *key;   /* not empty, and without "=" */
    const char *value; /* may be empty */
};

struct regfast_member {
    const char *id;
    const char *addr;
    uint32_t weight;
    enum regfast_member_state state;
    enum regfast_health health;
    int in_ring;                     /* 1: it can own keys; 0: it cannot */
    const char *hash_key;            /* the string that the placement hashes; NULL: the id */
    const struct regfast_meta *meta; /* sorted by key */
    size_t meta_count;
    enum regfast_source source;
    enum regfast_reason reason;
    uint64_t since_ms;   /* Unix time at which it got its state and health */
    const char *output;  /* of its failed check; NULL: none */
    uint64_t instance;   /* of its lease; otherwise 0 */
    uint32_t ttl_s;      /* of its lease; otherwise 0 */
    int32_t next_weight; /* the weight that it has announced, 0..65535; -1: none */
};

struct regfast_member_list {
    uint64_t version; /* of the group, as in struct regfast_owner */
    uint64_t digest;  /* of the group: equal on all registries that agree */
    size_t count;
    const struct regfast_member *members; /* sorted by id */
    const char *placement;  /* the algorithm that maps keys to members, such as "v1" or "nginx" */
    int panic;              /* 1: panic mode: the ring has unhealthy members */
    uint64_t fencing_token; /* as in struct regfast_owner */
};

/*
 * Lists all members of the group, including those that recently left or failed.
 * Ownership: Free *ret_list, which includes its strings, with regfast_member_list_free.
 * Errors: REGFAST_ENOTFOUND the group does not exist; -EAGAIN the group kept changing while the
 * list was read: retry.
 */
REGFAST_API int regfast_members(struct regfast_client *client, const char *group,
                                struct regfast_member_list **ret_list, char *errbuf,
                                size_t errbuf_size);
REGFAST_API void regfast_member_list_free(struct regfast_member_list *list);

/* ---- regfast_groups: list the groups ---- */

struct regfast_group {
    const char *name;
    uint32_t members_count; /* including left and failed members */
    uint32_t in_ring_count; /* members in the ring */
    uint64_t version;
    uint64_t digest;
    const char *placement;                    /* as in struct regfast_member_list */
    int panic;                                /* as in struct regfast_member_list */
    enum regfast_cluster_state cluster_state; /* of this group, on the registry that answered */
    uint64_t fencing_token;                   /* as in struct regfast_owner */
};

struct regfast_group_list {
    uint64_t version; /* of the entire catalog, on the registry that answered */
    uint64_t digest;  /* of the entire catalog: equal on all registries that agree */
    size_t count;
    const struct regfast_group *groups; /* sorted by name */
};

/*
 * Lists all groups that the token may read.
 * Ownership: Free *ret_list, which includes its strings, with regfast_group_list_free.
 * Errors: -EAGAIN the groups kept changing while the list was read: retry.
 */
REGFAST_API int regfast_groups(struct regfast_client *client, struct regfast_group_list **ret_list,
                               char *errbuf, size_t errbuf_size);
REGFAST_API void regfast_group_list_free(struct regfast_group_list *list);

/* ---- regfast_info: query the status of a registry ---- */

enum regfast_info_type {
    REGFAST_INFO_TEXT = 0,
    REGFAST_INFO_U64 = 1,
};

struct regfast_info {
    const char *name;
    enum regfast_info_type type;
    const char *text; /* for REGFAST_INFO_TEXT; otherwise NULL */
    uint64_t number;  /* for REGFAST_INFO_U64; otherwise 0 */
};

struct regfast_info_list {
    size_t count;
    const struct regfast_info *entries; /* in the order in which the registry sent them */
};

/*
 * Queries a registry's status: its version, gossip address, counters and more. The command `regfast
 * info` shows all entries. A token needs the grant `monitor`.
 * Ownership: Free *ret_list, which includes its strings, with regfast_info_list_free.
 */
REGFAST_API int regfast_info(struct regfast_client *client, struct regfast_info_list **ret_list,
                             char *errbuf, size_t errbuf_size);
REGFAST_API void regfast_info_list_free(struct regfast_info_list *list);

/*
 * Checks that a registry responds. Unless it is NULL, *ret_time_ns receives the round-trip time in
 * nanoseconds. This includes connecting only if the connection was lost.
 */
REGFAST_API int regfast_ping(struct regfast_client *client, uint64_t *ret_time_ns, char *errbuf,
                             size_t errbuf_size);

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
 * Errors: -EINVAL an argument is invalid; REGFAST_ELIMIT the client has too many watches; -ENOMEM.
 */
REGFAST_API int regfast_watch(struct regfast_client *client, const char *group,
                              struct regfast_watch **ret_watch, char *errbuf, size_t errbuf_size);

/* Closes the watch. Free its readers and trackers first. NULL is allowed. */
REGFAST_API void regfast_watch_close(struct regfast_watch *watch);

/*
 * Waits until `updates` in the watch's status differs from `updates_seen`. With `updates_seen` 0 it
 * waits for the first copy. With `timeout_ms` 0 it only processes input that has already arrived.
 * Errors: -ETIMEDOUT nothing has changed, and the message names any problem with a registry;
 * REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED, REGFAST_ETLS no registry accepts the watch, which
 * keeps trying: the first wait returns this at once, and later ones after their timeout.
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
    uint64_t version; /* of the group on `server`, as in struct regfast_owner */
    uint64_t digest;  /* of the copy, verified against the registry's */
    uint64_t age_ms;  /* time since a registry last confirmed the copy */
    uint64_t updates; /* number of changes to the copy */
    uint64_t resyncs; /* number of digest mismatches, each of which forces a new snapshot */
    /* Number of updates that were refused because the registry was missing members, as after a
     * restart */
    uint64_t refused;
    uint64_t members_count;              /* including left and failed members */
    uint64_t in_ring_count;              /* members in the ring */
    char server[REGFAST_NAME_SIZE + 16]; /* the registry that sent the copy; "" if there is none */
    /* 0, or REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED or REGFAST_ETLS while no registry accepts the
     * watch, as after a revocation. regfast_watch_wait has the message */
    int error;
    uint64_t fencing_token; /* of the copy, as in struct regfast_owner */
};

/*
 * Reports the freshness of the copy.
 * Threads: any.
 * Errors: -EINVAL an argument is NULL, or `size` is not set.
 */
REGFAST_API int regfast_watch_status(struct regfast_watch *watch,
                                     struct regfast_watch_status *ret_status);

/*
 * Lists the group's members from the local copy.
 * Ownership: Free *ret_list with regfast_member_list_free.
 * Threads: any.
 * Errors: -EAGAIN there is no copy yet; -ENOMEM.
 */
REGFAST_API int regfast_watch_members(struct regfast_watch *watch,
                                      struct regfast_member_list **ret_list, char *errbuf,
                                      size_t errbuf_size);

/*
 * ---- regfast_local_match: find the owner of a key without the network ----
 *
 * These functions use the local copy of a group (regfast_watch). Each thread needs its own reader.
 * A lookup takes nanoseconds, uses no lock, allocation or system call, and gives the same answer as
 * the registry.
 *
 * Lookups keep working while no registry is reachable; regfast_watch_status reports the age of the
 * copy. A current registry is believed at once. The one exception is a group of gossiping members
 * that another registry does not know at all, as after a restart without -data-dir.
 */

/*
 * One thread's handle for lookups in a watch.
 * Threads: Any thread may create or free a reader at any time. Use it from one thread at a time. It
 * needs 64 bytes, which the watch keeps for reuse.
 */
struct regfast_reader;

/*
 * Creates a reader.
 * Ownership: Free *ret_reader with regfast_reader_free, before you close its watch.
 * Errors: -EINVAL an argument is NULL; -ENOMEM.
 */
REGFAST_API int regfast_reader_new(struct regfast_watch *watch, struct regfast_reader **ret_reader);

/* Frees the reader. NULL is allowed. */
REGFAST_API void regfast_reader_free(struct regfast_reader *reader);

/*
 * Finds the owner of a key.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; -EAGAIN there is no copy yet; -EINVAL an
 * argument is NULL, or the key is longer than REGFAST_KEY_SIZE_MAX.
 */
REGFAST_API int regfast_local_match(struct regfast_reader *reader, const void *key, size_t key_size,
                                    struct regfast_owner *ret_owner);

/*
 * Finds the owners of many keys, all in the same version of the group. It is faster than one call
 * per key. On failure the contents of ret_owners are undefined.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; -EAGAIN there is no copy yet; -EINVAL an
 * argument is NULL, or a key is longer than REGFAST_KEY_SIZE_MAX.
 */
REGFAST_API int regfast_local_match_many(struct regfast_reader *reader,
                                         const struct regfast_key *keys, size_t keys_count,
                                         struct regfast_owner *ret_owners);

/*
 * Finds the owner of a key and its successors on the ring, like regfast_owners. On failure the
 * contents of ret_owners are undefined.
 * Returns the number of members found, which is less than `count` if the ring is smaller.
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; -EAGAIN there is no copy yet; -EINVAL an
 * argument is invalid.
 */
REGFAST_API int regfast_local_owners(struct regfast_reader *reader, const void *key,
                                     size_t key_size, size_t count,
                                     struct regfast_owner *ret_owners);

/*
 * ---- regfast_local_ownership: know which keys a member owns, loses and gains ----
 *
 * A member watches its own group. It checks each request with regfast_local_ownership, and uses a
 * tracker to learn when to drop state or close connections.
 *
 * Members learn of a change at different times, so two may briefly both believe that they own a
 * key. To have a single writer, let a store check the `fencing_token`.
 */

struct regfast_ownership {
    int is_mine; /* 1: the owner has the given id */
    /* 1: a current registry has answered a heartbeat that was sent less than twice the client's
     * `heartbeat_ms` ago. 0: this process is cut off or was paused, or its registry is alone or
     * stale, so others may have taken over its keys */
    int is_current;
    /* From the same version of the copy as `is_mine`. All zero if there is no copy yet, or the ring
     * is empty */
    struct regfast_owner owner;
};

/*
 * Finds whether the member `id` owns a key, in the local copy. It reads the clock, and uses no
 * lock. A registry that is alone may be on the smaller side of a partition; to keep working with
 * one, also accept REGFAST_WATCH_ALONE from regfast_watch_status. A pause during which the
 * monotonic clock stands still, such as a suspend of the host, goes unnoticed until the next
 * heartbeat. Errors: -EINVAL an argument is NULL, or the key is longer than REGFAST_KEY_SIZE_MAX.
 */
REGFAST_API int regfast_local_ownership(struct regfast_reader *reader, const char *id,
                                        const void *key, size_t key_size,
                                        struct regfast_ownership *ret_ownership);

/*
 * Collects the keys that one member loses and gains.
 * Threads: any. A forked child must create its own.
 */
struct regfast_tracker;

/* Keys that have moved to or from one other member. */
struct regfast_move {
    /* The other member. "": there is none or it is unknown, as with the first copy, an empty ring
     * or a new placement */
    const char *id;
    const char *addr; /* of the other member, or "" */
    double share;     /* of all the group's keys: 0..1 */
};

/* What has happened since the previous result. A key that went away and came back, or the other way
 * round, is both lost and gained; regfast_local_ownership says where it is now. */
struct regfast_moves {
    int is_current; /* as in struct regfast_ownership */
    /* 1: the copy has become current again. Keys may have gone and come back unseen in between, so
     * drop all state that another owner may have made obsolete */
    int was_stale;
    uint64_t fencing_token; /* of the copy after these moves, as in struct regfast_owner */
    size_t lost_count;
    const struct regfast_move *lost; /* by receiver, sorted by id */
    size_t gained_count;
    const struct regfast_move *gained; /* by previous owner, sorted by id */
};

/*
 * Starts tracking the keys of the member `id`. Those that it already has count as gained.
 *
 * Moves are merged until you collect them. Beyond 4096 other members or 262144 ranges of keys in
 * one direction, or if memory runs out, all keys count as moved, with the id "".
 *
 * A registry sends a busy group's changes in batches, and another member that joins and leaves
 * within one batch is not seen.
 * Ownership: Free *ret_tracker with regfast_tracker_free, before you close its watch.
 * Errors: -EINVAL an argument is NULL, or `id` is empty or too long; -ENOMEM; -EMFILE too many
 * open files.
 */
REGFAST_API int regfast_tracker_new(struct regfast_watch *watch, const char *id,
                                    struct regfast_tracker **ret_tracker);

/* Frees the tracker. NULL is allowed. */
REGFAST_API void regfast_tracker_free(struct regfast_tracker *tracker);

/*
 * A descriptor that is readable while regfast_tracker_next has a result. Poll it, but do not read
 * it. Without the option `background`, also poll regfast_fd and call regfast_process.
 * Lifetime: as long as the tracker.
 * Errors: -EINVAL the tracker is NULL.
 */
REGFAST_API int regfast_tracker_fd(const struct regfast_tracker *tracker);

/*
 * Collects what has happened, without waiting. A move can be collected as soon as a lookup shows
 * it.
 * Returns 1, or 0 if no key has moved and `is_current` has not changed.
 * Ownership: Free *ret_moves with regfast_moves_free. It may outlive the tracker.
 * Errors: -EINVAL an argument is NULL, or this is a forked child; -ENOMEM: nothing is lost, retry.
 */
REGFAST_API int regfast_tracker_next(struct regfast_tracker *tracker,
                                     struct regfast_moves **ret_moves);

/*
 * Find whether a key is among those lost, or gained.
 * Returns the entry of `lost` or `gained` for the key's latest such move, or NULL.
 */
REGFAST_API const struct regfast_move *regfast_moves_lost(const struct regfast_moves *moves,
                                                          const void *key, size_t key_size);
REGFAST_API const struct regfast_move *regfast_moves_gained(const struct regfast_moves *moves,
                                                            const void *key, size_t key_size);

/* Frees the result, with its strings. NULL is allowed. */
REGFAST_API void regfast_moves_free(struct regfast_moves *moves);

/*
 * ---- regfast_match_bounded: consistent hashing with bounded loads ----
 *
 * A hot key can overload its owner. regfast_match_bounded then sends some of its requests to the
 * next members on the ring. While no member is overloaded, the result equals that of
 * regfast_local_match.
 *
 * The load is this process's number of in-flight requests, each counted from regfast_match_bounded
 * to regfast_load_done.
 */

/* An in-flight request. You provide the storage; all zero means no request. */
struct regfast_load {
    void *opaque[2];
};

/*
 * Selects the first member on the ring that has spare capacity, and counts a request against it. A
 * member's capacity is its weighted share of all in-flight requests, multiplied by `factor`.
 *
 * `factor` is greater than 1; 0 means 1.25. Values closer to 1 spread the load more evenly, but
 * send fewer requests to the key's owner.
 *
 * Errors: REGFAST_ENOTFOUND the group's ring is empty; -EAGAIN there is no copy yet; -EINVAL an
 * argument is NULL, the key is longer than REGFAST_KEY_SIZE_MAX, or `factor` is neither 0 nor
 * greater than 1.
 * Method: "Consistent Hashing with Bounded Loads", 2017.
 */
REGFAST_API int regfast_match_bounded(struct regfast_reader *reader, const void *key,
                                      size_t key_size, double factor,
                                      struct regfast_owner *ret_owner,
                                      struct regfast_load *ret_load);

/*
 * Marks a request as completed, whether or not it succeeded. Any reader of the same watch may be
 * used. A load that is already completed or all zero is ignored.
 */
REGFAST_API void regfast_load_done(struct regfast_reader *reader, struct regfast_load *load);

/* ---- regfast_register: make this process a member of a group ---- */

struct regfast_registration;
struct regfast_transfer;

/* The state of a registration. */
enum regfast_registration_state {
    REGFAST_REGISTRATION_JOINING, /* it has not reached a registry or another member yet, or no
                                     registry accepts its lease */
    REGFAST_REGISTRATION_JOINED,  /* this process is a member of its group */
    REGFAST_REGISTRATION_WAITING, /* another member has this id: the library joins as soon as the id
                                     is free */
    REGFAST_REGISTRATION_LEFT,    /* it has left, or was rejected or deleted */
    REGFAST_REGISTRATION_LOST, /* no registry has renewed its lease for a whole TTL, so its keys may
                                  have moved; the library keeps trying */
};

struct regfast_register_options {
    size_t size;       /* sizeof(struct regfast_register_options) */
    const char *id;    /* name of this member, unique in the cluster: 1 to 128 bytes of
                          printable UTF-8; required */
    const char *group; /* name of the group; required */
    const char
        *addr; /* HOST:PORT at which clients reach this member; required. If HOST is empty, the
                  library uses this host's source address for the first of `registries`, or else for
                  the default route, and advertises the new address when it changes */
    /* "HOST:PORT,...": 1 to 64 registries; required. Each may be a client address, usually port
     * 9800, or a gossip address, usually port 7370. The default port is 7370. The gossip address
     * of any other member also works */
    const char *registries;
    /* HOST:PORT for this member's gossip. NULL: a free port on all interfaces, or on 127.0.0.1
     * while `registries` and all members' gossip addresses are loopback addresses */
    const char *bind;
    const char *bind_advertise; /* HOST:PORT at which others reach `bind`; NULL: `bind` itself */
    uint32_t weight;            /* 1..65535; 0: the default, usually 1000 */
    /* The algorithm that maps the group's keys to members: "v1", "crc32", "nginx", "ketama",
     * "ring_hash" or "haproxy". Use the same one for all members. NULL: the registries' default */
    const char *placement;
    /* The string that the placement hashes for this member, such as "cache1:80" from an nginx
     * server line. NULL: `addr`. The placements "v1" and "crc32" hash the id instead */
    const char *hash_key;
    const char
        *encrypt; /* gossip encryption key: 16, 24 or 32 bytes in base64; NULL: no encryption */
    /* Keyring file in Serf's format, mode 0600. The library rewrites it when the cluster's keys
     * are rotated. NULL: none */
    const char *keyring_file;
    const char *label;   /* cluster label, at most 255 bytes; NULL: none */
    const char *profile; /* failure detection timing, which must match the registries': "lan", "wan"
                            or "local"; NULL: "lan" */
    /* Called with each new enum regfast_registration_state, on the library's thread or from
     * regfast_leave. It must not block or call functions on this registration. NULL: none */
    void (*on_state)(void *context, int state);
    void *on_state_context; /* the `context` of `on_state` */
    /* Non-zero: join as unhealthy, for a service that is not ready yet. It has no keys, even in
     * panic mode, until it is first set healthy */
    int starts_unhealthy;
    /* Metadata that clients see in struct regfast_member: up to 256 pairs with unique keys, and
     * 4096 bytes of keys and values. A gossiping member has about 400 bytes, and cannot use the
     * keys group, addr, replicas, weight, hash-key, placement, check, check-failure, check-output,
     * default-placement and peer-version. No member can use the key next-weight */
    const struct regfast_meta *meta;
    size_t meta_count; /* number of pairs in `meta` */
    /* Non-zero: register by lease instead of gossip. `registries` are then 1 to 16 client addresses
     * (default port 9800), tried in random order, of registries with tokens or -allow-leases. An
     * empty host in `addr` is the source address of the connection. The options for gossip are
     * ignored. A token without `encrypt` or `keyring_file` also selects a lease */
    int lease;
    uint32_t ttl_s; /* of the lease: 1..3600; 0: 30 */
    /* Seconds that the lease outlives a crash of this process, at most `ttl_s` */
    uint32_t close_grace_s;
    const char *ca_file;     /* for a lease, as in struct regfast_options */
    const char *server_name; /* for a lease, as in struct regfast_options */
    const char *token_file;  /* for a lease, as in struct regfast_options */
    const char *token;       /* for a lease, as in struct regfast_options */
    /* The step of turning on gossip encryption in a running cluster; it needs a key. "accept" sends
     * plaintext and accepts both, "send" encrypts and accepts both. NULL or "require": only
     * encrypted gossip is accepted */
    const char *gossip_encryption;
    /* Turns on handover: see regfast_hand_over. It sends one transfer, and returns 0 once the
     * receiver has it. NULL: no handover */
    int (*handover_send)(void *context, const struct regfast_transfer *transfer);
    void *handover_context; /* the `context` of `handover_send` */
    /* For handover: a watch of `group` on a `background` client. Close it after the registration
     * is freed */
    struct regfast_watch *handover_watch;
    uint32_t handover_timeout_ms; /* time limit of one handover; 0: 10000 */
};

/*
 * Registers this process as a member of a group. The library starts a gossip thread that joins the
 * cluster and answers its probes.
 *
 * This function does not wait for the join. The registries need not be running yet: the library
 * retries indefinitely. regfast_registration_wait reports whether the member has joined, or why
 * not.
 *
 * The default weight is chosen once, before joining. It is 10000 if the cluster has a Go registry
 * or most running members of the group have 10000, and otherwise 1000. With a placement other than
 * "v1" and "crc32" it is always 1. A Go registry supports only one weight per group, so only 10000
 * is allowed beside it. With another weight the process does not join, and
 * regfast_registration_wait reports the reason.
 *
 * With `lease`, the thread instead holds a connection to one registry, and fails over to the
 * others. Of two processes with the same id, the newer one is listed once it has been healthy, and
 * the other waits as its standby. If the member is deleted at a registry, the registration ends. If
 * its token is revoked, the state returns to REGFAST_REGISTRATION_JOINING, and the member is
 * registered again when access returns.
 *
 * The process may fork workers. They do not inherit the registration's sockets, so its id becomes
 * free even if they outlive it.
 *
 * Ownership: All strings are copied. Free *ret_registration with regfast_registration_free.
 * Errors: -EINVAL an option is invalid, and the message names it; REGFAST_ELIMIT there are too many
 * registries, or `group`, `addr`, `hash_key` and `meta` exceed the 512 bytes of gossip tags;
 * -ENOENT `keyring_file`, the CA file or the token file does not exist; -EHOSTUNREACH the host name
 * in `bind` cannot be resolved; -EADDRINUSE, -EADDRNOTAVAIL the address `bind` cannot be used;
 * -ENOMEM.
 */
REGFAST_API int regfast_register(const struct regfast_register_options *options,
                                 struct regfast_registration **ret_registration, char *errbuf,
                                 size_t errbuf_size);

/*
 * The advertised address: the option `addr`, with an empty host filled in. It may change when the
 * host's address changes.
 * Lifetime: until the next call of another function on this registration.
 */
REGFAST_API const char *regfast_registration_addr(const struct regfast_registration *registration);

/*
 * Waits until this member has joined, that is, until it sees another live member or registry. With
 * `timeout_ms` 0 it only checks. With handover it also waits until the weight is announced, but not
 * for the transfers, and reports a refusal of `handover_watch`.
 *
 * If another member has the same id, the library waits indefinitely for the id to become free. A
 * service that crashes and restarts at another address thus gets its keys back within 3 s after the
 * old instance is declared failed. Two instances that are both meant to run need different ids.
 *
 * Errors: -ETIMEDOUT it has not joined yet or has lost its lease, and the message says why;
 * -EEXIST another member has this id, and the library keeps waiting; -EPERM the weight is not
 * allowed beside a Go registry, and the registration has ended; -ESHUTDOWN it has left. For a
 * lease, -EEXIST also means that a Go registry is alive; and the registration has ended after
 * -EACCES, no registry allows leases, and -EIDRM, the member was deleted. After
 * REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED or REGFAST_ETLS, no registry accepts the lease, and the
 * library keeps trying.
 */
REGFAST_API int regfast_registration_wait(struct regfast_registration *registration,
                                          uint32_t timeout_ms, char *errbuf, size_t errbuf_size);

/*
 * Reports the registration's state, which can change at any time. For example, if another member
 * takes the id during a network outage, this one goes back to waiting.
 * Returns an enum regfast_registration_state.
 * Errors: -EINVAL the registration is NULL.
 */
REGFAST_API int regfast_registration_state(struct regfast_registration *registration);

/*
 * A descriptor that is readable if the state has changed since the last call of
 * regfast_registration_state. Poll it, but do not read it.
 * Lifetime: as long as the registration.
 * Errors: -EINVAL the registration is NULL.
 */
REGFAST_API int regfast_registration_fd(const struct regfast_registration *registration);

/*
 * Sets the weight, 0..65535, and returns at once. Clients see the change within about a second.
 * With weight 0 the member is removed from the ring and listed as REGFAST_MEMBER_DRAINING, until it
 * gets a weight again. If another process waits for its id meanwhile, the member leaves, and that
 * process takes over at once.
 * Errors: -EINVAL the weight is too large; -ESHUTDOWN it has left; -ETIMEDOUT the gossip thread did
 * not respond, and the weight may still change later; -EPERM a Go registry is in the cluster, and
 * the weight is not 10000.
 */
REGFAST_API int regfast_set_weight(struct regfast_registration *registration, uint32_t weight,
                                   char *errbuf, size_t errbuf_size);

/*
 * Sets this member's health, and returns at once. With `is_healthy` 0 the member is removed from
 * the ring and listed as REGFAST_UNHEALTHY. It keeps its weight, and gets the same keys back when
 * it recovers. You may call this after every check: only changes are sent.
 *
 * If the ring would have no healthy member, the group enters panic mode, and its unhealthy members
 * stay in the ring if they have ever been healthy. A Go registry treats every member as healthy.
 * Errors: -ESHUTDOWN it has left; -EPERM its weight was rejected; -ETIMEDOUT the gossip thread did
 * not respond: retry; REGFAST_ELIMIT `group` and `addr` leave less than the required 13 bytes of
 * gossip metadata.
 */
REGFAST_API int regfast_set_healthy(struct regfast_registration *registration, int is_healthy,
                                    char *errbuf, size_t errbuf_size);

/*
 * Like regfast_set_healthy with 0, and publishes why: `output` appears in struct regfast_member. It
 * is truncated to 64 bytes, and left out if the gossip tags have no room. NULL is allowed.
 * Errors: as regfast_set_healthy.
 */
REGFAST_API int regfast_set_unhealthy(struct regfast_registration *registration, const char *output,
                                      char *errbuf, size_t errbuf_size);

/*
 * Leaves the group gracefully: notifies the cluster, so that the keys move at once. This usually
 * takes one to two seconds and at most 11 s, so 12000 is a good `timeout_ms`. With 0 it does not
 * wait, and the cluster will probably have to detect the member as failed.
 *
 * Returns 0 once the cluster has been notified, and also if there are no other members or it has
 * already left.
 * Errors: the registration has ended in any case. -ETIMEDOUT some members may not have been
 * notified. -EHOSTUNREACH no member has responded for several seconds, because this host is
 * isolated or they are down. Any survivors will detect the member as failed. A lease
 * also has the refusals of regfast_registration_wait.
 */
REGFAST_API int regfast_leave(struct regfast_registration *registration, uint32_t timeout_ms);

/*
 * Leaves without losing requests. It hands over if handover is on, sets the weight to 0, waits for
 * `drain_ms`, and then leaves.
 * Keep serving requests on other threads until this function returns.
 *
 * Clients see the new weight within about a second. If they cache lookups for longer, increase
 * `drain_ms`. With 0 it leaves at once. `leave_timeout_ms` is passed to regfast_leave. If all
 * members of a group drain at the same time, its ring is empty.
 *
 * A Go registry does not support weight 0. Beside one, this function leaves first and then waits
 * for `drain_ms`.
 * Errors: as regfast_leave; -ETIMEDOUT also if the gossip thread did not respond.
 */
REGFAST_API int regfast_drain(struct regfast_registration *registration, uint32_t drain_ms,
                              uint32_t leave_timeout_ms);

/*
 * Frees the registration. Call regfast_leave or regfast_drain first; otherwise the cluster treats
 * it as a crash, which takes some seconds to detect. NULL is allowed.
 */
REGFAST_API void regfast_registration_free(struct regfast_registration *registration);

/*
 * ---- regfast_hand_over: move a member's entries along with its keys ----
 *
 * Before a planned change, a member announces its next weight. The ring still answers all lookups,
 * and the next ring, made from the announced weights, shows which keys will move. Their owners send
 * the entries ahead, so a cache stays warm through a rolling restart.
 *
 * With the option `handover_send`, the library takes all steps. regfast_register joins with weight
 * 0 and announces the weight. The member takes it when all transfers have arrived, when the time is
 * up, or at once if the group has no other owner. Listen before you register, and accept
 * afterwards. regfast_drain announces 0, and drains when its transfers are sent or the time is up.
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
 * directions, and then sets it. It blocks for at most `handover_timeout_ms`.
 * Returns the number of transfers that were incomplete when the time was up, normally 0.
 * Errors: -EINVAL handover is off; and those of regfast_set_weight.
 */
REGFAST_API int regfast_hand_over(struct regfast_registration *registration, uint32_t weight,
                                  char *errbuf, size_t errbuf_size);

/*
 * Only announces a weight, 0..65535, for a program that takes the steps itself. -1 withdraws the
 * announcement, and so does regfast_set_weight. Both functions end a join that is still waiting for
 * transfers.
 * Errors: -EINVAL the weight is out of range, or the metadata has no room for it; REGFAST_ELIMIT
 * the gossip tags have no room; -EPERM a Go registry is in the cluster; -ESHUTDOWN it has left;
 * -ETIMEDOUT the gossip thread did not respond.
 */
REGFAST_API int regfast_set_next_weight(struct regfast_registration *registration,
                                        int32_t next_weight, char *errbuf, size_t errbuf_size);

/*
 * Finds the owner of a key in the next ring. While no member announces a weight, that is the
 * present owner. Otherwise the first call after each change builds the next ring, which allocates
 * and takes about 25 microseconds per member. `fencing_token` is always 0. Errors:
 * REGFAST_ENOTFOUND the next ring is empty; REGFAST_ELIMIT it is too large; -EAGAIN there is no
 * copy yet; -EINVAL an argument is invalid; -ENOMEM.
 */
REGFAST_API int regfast_local_next_owner(struct regfast_reader *reader, const void *key,
                                         size_t key_size, struct regfast_owner *ret_owner);

/* ---- regfast_strerror: error codes, and the version of the library ---- */

/*
 * All other codes are -errno. The most common: -EINVAL an argument is invalid; -ETIMEDOUT there was
 * no reply in time; -ENOMEM this process is out of memory; -EMFILE it has too many open files;
 * -EREMOTEIO the registry had an internal error.
 */
enum {
    REGFAST_EMALFORMED = -5000,       /* a protocol error between the registry and this library */
    REGFAST_EVERSION = -5002,         /* the registry uses another version of the protocol */
    REGFAST_ELIMIT = -5003,           /* a limit was reached; the message names it */
    REGFAST_ENOTFOUND = -5005,        /* the group does not exist, or its ring is empty */
    REGFAST_EUNAVAILABLE = -5006,     /* no registry is reachable and synchronized */
    REGFAST_EUNSUPPORTED = -5007,     /* the registry is too old for this function */
    REGFAST_EUNAUTHENTICATED = -5004, /* the token is missing, unknown or revoked */
    REGFAST_EDENIED = -5009,          /* the token lacks a grant, or the registry requires TLS */
    REGFAST_ETLS = -5010,             /* no valid certificate, no TLS, or a token that needs TLS */
};

/* Describes a code in a few words.
 * Lifetime: until the thread's next call. */
REGFAST_API const char *regfast_strerror(int code);

/* The version of the library at run time, for example "0.1.0". It may be newer than this header. */
REGFAST_API const char *regfast_version(void);

#ifdef __cplusplus
}
#pragma GCC diagnostic pop
#endif

#endif
