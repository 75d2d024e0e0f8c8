/* SPDX-License-Identifier: MIT
 *
 * connection.h - part of <regfast.h>: connecting to the registries.
 */

/* ---- regfast_open: connect to the registries ---- */

struct regfast_client;

struct regfast_options {
    size_t size;                 /* sizeof(struct regfast_options) */
    uint32_t connect_timeout_ms; /* timeout for connecting to one address; 0: 1000 */
    uint32_t call_timeout_ms;    /* timeout of a call, including connecting and retries; 0: 3000 */
    uint32_t background;   /* 1: run the client in a background thread, and make it thread-safe */
    uint32_t in_order;     /* 1: try the registries in the given order, and the addresses of a name
                              in the resolver's; 0: both in random order, which spreads the load.
                              Addresses outside the resolver's preferred network stay last. */
    uint32_t no_discovery; /* 1: use only the given registries; 0: learn the others from them */
    /* While a group is watched, the client sends two heartbeats in this time, and leaves a registry
     * that takes longer to answer one. A copy stays current for twice this time. 0: 2000 */
    uint32_t heartbeat_ms;
    /* File with the CA certificates to trust, in PEM format, or "system" for the system's CAs. It
     * turns on TLS 1.3. NULL: the variable REGFAST_CA; without that, plaintext */
    const char *ca_file;
    /* The host name or IP address that a registry's certificate must have. NULL: the variable
     * REGFAST_SERVER_NAME; without that the given host or, except with "system",
     * "registry-group.regfast", which `regfast secure` puts in every certificate */
    const char *server_name;
    /* File with the token. NULL: `token`, or else the variable REGFAST_TOKEN_FILE, or else none */
    const char *token_file;
    const char *token; /* the token itself, instead of `token_file`; NULL: none */
    /* Bytes that the members of one group may take in a local copy or a list. Its ring may take as
     * much again. A watch refuses a larger update, and keeps its copy as stale. 0: 256 MiB */
    uint64_t max_copy_memory;
};

/*
 * Creates a client. `registries` is a list of up to 16 addresses: "HOST:PORT,HOST:PORT,...". The
 * default port is 9800. An IPv6 address needs brackets: "[::1]:9800". White space around an
 * entry and empty entries are skipped. `options` may be NULL for the defaults.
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
 * Each connection resolves the host name again, in a temporary thread. That lookup goes on if the
 * call times out. If it fails, or takes more than 500 ms or a quarter of `call_timeout_ms`, the
 * last addresses are used. If the name has several addresses, the client starts with the one that
 * worked last time, adds another attempt every 250 ms, and uses the first connection that succeeds.
 *
 * A TLS handshake may take another `connect_timeout_ms`, or with only one address the rest of the
 * call's time. With a CA file the client never falls back to plaintext. Without one it sends its
 * token only to a loopback address. Both files are read again for each connection, so replacing
 * them needs no restart. If one has become unusable, its last contents are used; see
 * regfast_set_log.
 *
 * If a registry refuses the client, or its certificate is not valid, the others are tried. If none
 * accepts, the call fails with REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED or REGFAST_ETLS, and the
 * message has the remedy. The next call tries again.
 *
 * Ownership: All strings are copied. Free *ret_client with regfast_close.
 * Errors: -EINVAL an address is not HOST:PORT, there are more than 16, `ret_client` is NULL, or an
 * option, a variable or a file is empty or invalid; -ENOENT, -EACCES the CA file or the token file
 * cannot be read, which may also give another code of open(2) or read(2); -ENOMEM; -EMFILE, -ENFILE
 * too many open files: a client needs two besides its connection; -EAGAIN the thread for
 * `background` could not be started; -ESHUTDOWN TLS is needed, but an exit handler has already
 * cleaned up OpenSSL.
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
 * Sets the function that learns when a replaced CA file or token file cannot be used, and when it
 * is usable again. It gets one line, without a newline, from each client and each lease that has
 * the file. They check their files every 2 seconds, or without `background` during calls. A lease
 * also reports a new token that a registry refuses.
 * Call it before you open a client or register. NULL, the default, turns the checks off.
 * Threads: The setting applies to the whole process. Each line gets a short-lived thread, so `log`
 * may block. It is called for one line at a time, and may be called after a client has been closed.
 */
REGFAST_API void regfast_set_log(void (*log)(const char *line));

/*
 * The registry that sent the last reply, as "HOST:PORT", or "" before the first reply.
 * Lifetime: until the next call on this client, from any thread.
 */
REGFAST_API const char *regfast_last_registry(const struct regfast_client *client);

/* How far a registry can vouch for its answer about a group. */
enum regfast_cluster_state {
    REGFAST_CLUSTER_CURRENT = 0,     /* the registry hears a majority of the registries */
    REGFAST_CLUSTER_ALONE = 1,       /* no majority: the registry lists only the members it hears */
    REGFAST_CLUSTER_STALE = 2,       /* the registry may miss members, or list dead ones */
    REGFAST_CLUSTER_UNAVAILABLE = 3, /* the registry knows too little to answer */
};

/* The name of a state: "current", "alone", "stale", "unavailable", or "unknown". */
REGFAST_API const char *regfast_cluster_state_name(enum regfast_cluster_state state);

/*
 * The state of the answer to the last completed call on this client, from any thread. It is
 * REGFAST_CLUSTER_UNAVAILABLE before the first call, and after one that got no answer.
 */
REGFAST_API enum regfast_cluster_state
regfast_last_cluster_state(const struct regfast_client *client);
