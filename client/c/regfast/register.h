/* SPDX-License-Identifier: MIT
 *
 * register.h - part of <regfast.h>: registration of this process as a member.
 */

/* ---- regfast_register: make this process a member of a group ---- */

struct regfast_registration;
struct regfast_transfer;
struct regfast_exclusive_options;

/* The state of a registration. */
enum regfast_registration_state {
    /* The member has not reached a registry or another member yet, or no registry accepts its lease
     * or its new weight */
    REGFAST_REGISTRATION_JOINING,
    /* This process is a member of its group */
    REGFAST_REGISTRATION_JOINED,
    /* Another member has this id: the library joins as soon as the id is free */
    REGFAST_REGISTRATION_WAITING,
    /* The member has left, or was rejected or deleted. This state is final */
    REGFAST_REGISTRATION_LEFT,
    /* No registry has renewed the lease for a whole TTL; the library keeps trying. Only a tracker
     * says whether keys have moved */
    REGFAST_REGISTRATION_LOST,
};

/* The options of a member that gossips. */
struct regfast_gossip_options {
    size_t size; /* sizeof(struct regfast_gossip_options) */
    /* HOST:PORT for this member's gossip. NULL: a free port on all interfaces, or on 127.0.0.1
     * while `registries` and all members' gossip addresses are loopback addresses */
    const char *bind;
    const char *bind_advertise; /* HOST:PORT at which others reach `bind`; NULL: `bind` itself */
    /* The key that encrypts gossip: 16, 24 or 32 bytes in base64. NULL: no encryption, unless
     * `keyring_file` is set */
    const char *encrypt;
    /* Keyring file in Serf's format, mode 0600, instead of `encrypt`: setting both is an error. The
     * library rewrites it when the cluster's keys are rotated. NULL: none */
    const char *keyring_file;
    /* How strictly the key is used, so that a running cluster can turn on encryption in stages.
     * "accept" sends plaintext and "send" encrypts; both need a key, and accept plaintext as well
     * as encrypted gossip. NULL or "require": a member that has a key sends and accepts only
     * encrypted gossip */
    const char *encryption;
    const char *label;   /* cluster label, at most 255 bytes; NULL: none */
    const char *profile; /* failure detection timing, which must match the registries': "lan", "wan"
                            or "local"; NULL: "lan" */
};

/* The options of a member that renews a lease. */
struct regfast_lease_options {
    size_t size;    /* sizeof(struct regfast_lease_options) */
    uint32_t ttl_s; /* seconds until the lease expires without a renewal, 1..3600; 0: 30 */
    /* Seconds that the lease outlives a crash of this process, at most `ttl_s` */
    uint32_t close_grace_s;

    /* File with the CA certificates, which turns on TLS. This option and those below have the rules
     * and defaults of struct regfast_options */
    const char *ca_file;

    const char *server_name; /* the name that a registry's certificate must have */
    const char *token_file;  /* file with the token */
    const char *token;       /* the token itself, instead of `token_file` */
    uint64_t no_discovery;   /* 1: use only the given registries; 0: learn the others from them */
};

/* The options of any member. The fields `gossip` and `lease` choose how it registers. No
 * environment variable affects that choice. */
struct regfast_register_options {
    size_t size; /* sizeof(struct regfast_register_options) */
    /* Name of this member: 1 to 128 bytes of printable UTF-8; required. It must be unique in the
     * cluster if the member gossips, and in its group if it has a lease */
    const char *id;
    const char *group; /* name of the group; required */
    /* HOST:PORT at which clients reach this member; required. If HOST is empty, the library uses
     * this host's address toward the registries. If a TCP server listens at PORT only on another
     * address of this host, it uses that one. It updates HOST when the host's address changes */
    const char *addr;
    /* "HOST:PORT,...": the registries; required. A member that gossips takes 1 to 64 addresses.
     * Each is a registry's client address, usually port 9800, or the gossip address of a registry,
     * usually port 7370, or of any other member. For a host without a port, both ports are tried.
     * With `lease` they are 1 to 16 client addresses (default port 9800), tried in random order.
     * Those registries need tokens or -allow-leases */
    const char *registries;
    uint32_t weight; /* relative share of the keys, 1..65535; 0: the default, usually 1000 */
    /* The algorithm that maps the group's keys to members: "v2", "crc32", "nginx", "ketama",
     * "ring_hash" or "haproxy". Use the same one for all members. NULL: the registries' default */
    const char *placement;
    /* The string that the placement hashes for this member, such as "cache1:80" from an nginx
     * server line. NULL: `addr`. The placements "v2" and "crc32" hash the id instead */
    const char *hash_key;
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
    /* Turns on handover: see regfast_handover. The callback sends one transfer, and returns 0 once
     * the receiver has it. NULL: no handover */
    int (*handover_send)(void *context, const struct regfast_transfer *transfer);
    void *handover_context; /* the `context` of `handover_send` */
    /* A watch of `group` on a `background` client, which `handover_send` and `exclusive` require.
     * Close it after the registration is freed */
    struct regfast_watch *handover_watch;
    uint32_t handover_timeout_ms; /* time limit of one handover; 0: 10000 */
    /* Turns on slow start: the time in which the weight rises from a tenth to its full value, at
     * most 3600000. 0: the member takes its full weight at once */
    uint32_t slow_start_ms;
    /* Registers by gossip, with these options. NULL: its defaults, unless `lease` is set */
    const struct regfast_gossip_options *gossip;
    /* Registers by lease, with these options; `gossip` must then be NULL. NULL: by gossip */
    const struct regfast_lease_options *lease;
    /* Turns on rebalancing: see regfast_served. It is a watch of `group` on a `background` client,
     * and may be `handover_watch`. Close it after the registration is freed. It needs `lease`, the
     * placement "v2" and a weight of at most 4000. NULL: off */
    struct regfast_watch *rebalance_watch;
    /* How long this member waits before rebalancing again, after it has given or received load. Set
     * it to at least the time for which a moved key costs more than usual, for example while a
     * cache warms up. It needs `rebalance_watch`. 0: 30 times `load_interval_ms`, so 5 minutes */
    uint32_t rebalance_hold_ms;
    /* How often the load is measured, 10..3600000. All times of rebalancing are multiples of it, so
     * a test can shorten them. 0: 10000 */
    uint32_t load_interval_ms;
    /* Turns on the exclusive handover, in which a member serves only the keys whose state it holds:
     * see regfast_acquire. It needs `lease`, `handover_watch` and the placement "v2" or "crc32". It
     * cannot be combined with `handover_send`, slow start or the metadata keys exclusive-handover,
     * exclusive-version, exclusive-secret and exclusive-problem. NULL: off */
    const struct regfast_exclusive_options *exclusive;
};

/*
 * Registers this process as a member of a group. The library starts a gossip thread that joins the
 * cluster and answers its probes.
 *
 * This function does not wait for the join. The registries need not be running yet: the library
 * retries indefinitely. regfast_registration_wait reports whether the member has joined, or why
 * not.
 *
 * The default weight is 1000 in the placement "v2", 10000 in "crc32" (1000 if the registries keep
 * leases in etcd), and 1 in the others. A Go registry supports only one weight per group, so a
 * weight other than 10000 cannot be given beside it: the process does not join, and
 * regfast_registration_wait reports the reason.
 *
 * With `lease`, the thread instead holds a connection to one registry, and fails over to the
 * others. Of two processes with the same id, the newer one is listed once it has been healthy, and
 * the other waits as its standby. If the member is deleted at a registry, the registration ends. If
 * its token is revoked, the state returns to REGFAST_REGISTRATION_JOINING, and the member is
 * registered again when access returns.
 *
 * With `slow_start_ms`, the member reads its group at a registry's client address before it takes
 * keys, so a token needs the grant read. Its weight rises only while it is healthy and not drained.
 * It starts again when the member becomes healthy again. It takes its full weight once at least
 * half of the other members in its zone are newer than it. If its zone has no others, the whole
 * group counts. Slow start is off beside a Go registry, and invalid with handover, weight 1,
 * "ketama" and "ring_hash".
 *
 * The process may fork workers. They do not inherit the registration's sockets, so its id becomes
 * free even if they outlive it.
 *
 * Ownership: All strings are copied. Free *ret_registration with regfast_registration_free.
 * Errors: -EINVAL an argument is NULL, or an option, a variable or a file is invalid, and the
 * message names it; REGFAST_ELIMIT a gossiping member has more than 64 registries, its keyring file
 * is too large, or `group`, `addr`, `hash_key` and `meta` exceed the 512 bytes of gossip tags;
 * -ENOENT, -EACCES `keyring_file`, the CA file or the token file cannot be read, which may also
 * give another code of open(2) or read(2); -EACCES also if other users have access to
 * `keyring_file`, or the port in `bind` is privileged; -EHOSTUNREACH the host name in `bind` or
 * `bind_advertise` cannot be resolved; -EADDRINUSE, -EADDRNOTAVAIL the address `bind` cannot be
 * used, which may also give another code of socket(2) or bind(2); -EMFILE, -ENFILE too many open
 * files; -EAGAIN a thread could not be started; -ENOMEM; -ESHUTDOWN TLS is needed, but an exit
 * handler has already cleaned up OpenSSL; REGFAST_EFORKED the `handover_watch` of an exclusive
 * member belongs to the parent process.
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
 * `timeout_ms` 0 it only checks. With handover it also waits until the weight is announced, and
 * reports a refusal of `handover_watch`. It does not wait for the transfers, nor for the trial
 * transfer that tests a new exclusive member.
 *
 * If another member has the same id, the library waits indefinitely for the id to become free. A
 * service that crashes and restarts at another address thus gets its keys back within 3 s after the
 * old instance is declared failed. Two instances that are both meant to run need different ids. If
 * registries list both, as after a partition, the cluster keeps one, and the other one ends.
 *
 * Errors: -ETIMEDOUT the member has not joined yet, has lost its lease or is above a quota, and the
 * message says why: the library keeps trying; -EEXIST another member has this id, or the member has
 * a lease and a Go registry is alive: the library keeps waiting; REGFAST_EUNAUTHENTICATED,
 * REGFAST_EDENIED, REGFAST_ETLS no registry allows leases, accepts the credentials, or allows the
 * slow start or the handover to read the group: the library keeps trying; -EINVAL the group's
 * placement or the TLS settings allow no slow start: the member has no keys, and keeps trying;
 * -EADDRNOTAVAIL `addr` has no host, and the server listens only on loopback, unlike the cluster:
 * the member has joined, but its requests fail until the server listens at another address;
 * -EPERM the weight is not allowed beside a Go registry: the registration has ended; REGFAST_ELIMIT
 * the gossip tags have no room for the default weight: the registration has ended; -EACCES all
 * registries reject the lease as invalid: the registration has ended; -EIDRM the member was deleted
 * at a registry: the registration has ended; -ESHUTDOWN the member has left, or has lost its id to
 * another process; -EINVAL also if the registration is NULL; -ENOMEM; REGFAST_EFORKED the
 * registration belongs to the parent process.
 */
REGFAST_API int regfast_registration_wait(struct regfast_registration *registration,
                                          uint32_t timeout_ms, char *errbuf, size_t errbuf_size);

/*
 * Reports the registration's state, which can change at any time. For example, if another member
 * takes the id during a network outage, this one goes back to waiting.
 * Returns an enum regfast_registration_state.
 * Errors: -EINVAL the registration is NULL; REGFAST_EFORKED the registration belongs to the parent
 * process.
 */
REGFAST_API int regfast_registration_state(struct regfast_registration *registration);

/*
 * A descriptor that is readable if the state has changed since the last call of
 * regfast_registration_state. Poll it, but do not read it.
 * Returns the descriptor.
 * Lifetime: as long as the registration.
 * Errors: -EINVAL the registration is NULL; REGFAST_EFORKED the registration belongs to the parent
 * process.
 */
REGFAST_API int regfast_registration_fd(const struct regfast_registration *registration);

/*
 * Sets the weight, 0..65535, and returns at once. Clients see the change within about a second.
 * With weight 0 the member is removed from the ring and listed as REGFAST_MEMBER_DRAINING, until it
 * gets a weight again. If another process waits for its id meanwhile, the member leaves, and that
 * process takes over at once. A slow start ends with this call.
 *
 * If a quota refuses the weight of a lease, the member keeps its previous weight and tries again.
 * Meanwhile its state is REGFAST_REGISTRATION_JOINING, and regfast_registration_wait says why.
 * Errors: -EINVAL the registration is NULL, or the weight is too large; -ESHUTDOWN the member is
 * leaving, has left or was deleted; -ETIMEDOUT the gossip thread did not respond, and the weight
 * may still change later; -EPERM a Go registry is in the cluster and the weight is not 10000, or
 * the first weight was rejected for that reason; REGFAST_ELIMIT the gossip tags have no room for
 * the weight; -ENOMEM; REGFAST_EFORKED the registration belongs to the parent process.
 */
REGFAST_API int regfast_set_weight(struct regfast_registration *registration, uint32_t weight,
                                   char *errbuf, size_t errbuf_size);

/*
 * Sets this member's health, and returns at once. With `is_healthy` 0 the member is removed from
 * the ring and listed as REGFAST_UNHEALTHY. It keeps its weight, and gets the same keys back when
 * it recovers, with slow start in steps. You may call this after every check: only changes are
 * sent.
 *
 * If the ring would have no healthy member, the group enters panic mode, and its unhealthy members
 * stay in the ring if they have ever been healthy. A Go registry treats every member as healthy.
 * Errors: -EINVAL the registration is NULL; -ESHUTDOWN the member has left; -EPERM the member's
 * weight was rejected beside a Go registry; -ETIMEDOUT the gossip thread did not respond: retry;
 * REGFAST_ELIMIT `group` and `addr` leave less than the required 13 bytes of gossip tags; -ENOMEM;
 * REGFAST_EFORKED the registration belongs to the parent process.
 */
REGFAST_API int regfast_set_healthy(struct regfast_registration *registration, int is_healthy,
                                    char *errbuf, size_t errbuf_size);

/*
 * Like regfast_set_healthy with 0, and publishes why: `output` appears in struct regfast_member. It
 * is truncated to 64 bytes, and left out if the gossip tags have no room. NULL is allowed.
 * Errors: those of regfast_set_healthy.
 */
REGFAST_API int regfast_set_unhealthy(struct regfast_registration *registration, const char *output,
                                      char *errbuf, size_t errbuf_size);

/*
 * Leaves the group gracefully: notifies the cluster, so that the keys move at once. This usually
 * takes one to two seconds and at most 11 s, so 12000 is a good `timeout_ms`. With 0 it does not
 * wait, and the cluster will probably have to detect the member as failed. The registration ends
 * even if the call fails, except with -EINVAL or REGFAST_EFORKED. It does not hand over, so an
 * exclusive member must call regfast_drain_and_leave instead.
 *
 * Returns 0 once the cluster has been notified, and also if there are no other members or it has
 * already left.
 * Errors: -ETIMEDOUT some members or the registries may not have been notified within `timeout_ms`;
 * -EHOSTUNREACH no member has responded for several seconds, or no registry could be reached,
 * because this host is isolated or they are down: any survivors will detect the member as failed;
 * REGFAST_EUNAUTHENTICATED, REGFAST_EDENIED, REGFAST_ETLS the registries refuse to delete the
 * lease; REGFAST_ESTATELOST an exclusive member has not handed over all its keys, and the message
 * says why: this code takes precedence over those above; -EINVAL the registration is NULL;
 * REGFAST_EFORKED the registration belongs to the parent process.
 */
REGFAST_API int regfast_leave(struct regfast_registration *registration, uint32_t timeout_ms,
                              char *errbuf, size_t errbuf_size);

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
 * Errors: those of regfast_leave; -ETIMEDOUT, -ESHUTDOWN, -ENOMEM, REGFAST_ELIMIT a gossiping
 * member could not set its weight to 0, as in regfast_set_weight, and has left without draining.
 */
REGFAST_API int regfast_drain_and_leave(struct regfast_registration *registration,
                                        uint32_t drain_ms, uint32_t leave_timeout_ms, char *errbuf,
                                        size_t errbuf_size);

/*
 * Frees the registration. Call regfast_leave or regfast_drain_and_leave first; otherwise the
 * cluster treats it as a crash, which takes some seconds to detect. Only regfast_drain_and_leave
 * hands over the state of an exclusive member. NULL is allowed.
 */
REGFAST_API void regfast_registration_free(struct regfast_registration *registration);
