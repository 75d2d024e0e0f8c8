/* SPDX-License-Identifier: MIT
 *
 * lists.h - part of <regfast.h>: the lists of members, groups and status entries.
 */

/*
 * ---- regfast_members: list the members of a group ----
 *
 * A member either gossips, or holds a "lease": a registration that expires unless it is renewed
 * within its time to live (TTL). If a group has no healthy member, or fewer than an operator's
 * threshold, it is in "panic mode", in which unhealthy members can stay in the ring.
 */

/* Where a member is between its start and its end. */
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
    REGFAST_HEALTHY = 0,   /* the check passes, or the member has none */
    REGFAST_UNHEALTHY = 1, /* the check fails; not in the ring, except in panic mode */
};

/* The name of a health value: "healthy", "unhealthy", or "unknown". */
REGFAST_API const char *regfast_health_name(enum regfast_health health);

/* How the check of an unhealthy member fails, which decides whether panic mode applies to it. */
enum regfast_failure {
    REGFAST_FAILURE_ERROR = 0,   /* a refusal or a bad answer, or the member has not said how */
    REGFAST_FAILURE_TIMEOUT = 1, /* the latest checks have only timed out */
    REGFAST_FAILURE_NEVER_PASSED = 2, /* the member has not been healthy yet */
};

/* The name of a failure: "error", "timeout", "never_passed", or "unknown". */
REGFAST_API const char *regfast_failure_name(enum regfast_failure failure);

/* How a member has registered. */
enum regfast_source {
    REGFAST_SOURCE_GOSSIP = 0,      /* the member gossips */
    REGFAST_SOURCE_LEASE = 1,       /* the member renews a lease */
    REGFAST_SOURCE_ETCD = 2,        /* the member has a key in etcd, perhaps through a lease */
    REGFAST_SOURCE_KUBERNETES = 3,  /* the member is an endpoint of a Kubernetes Service */
    REGFAST_SOURCE_ETCD_IMPORT = 4, /* a framework has written it to etcd; see -etcd-import */
};

/* The name of a source: "gossip", "lease", "etcd", "kubernetes", "etcd_import", or "unknown". */
REGFAST_API const char *regfast_source_name(enum regfast_source source);

/* Why a member has its state and health. */
enum regfast_reason {
    REGFAST_REASON_REGISTERED = 0,   /* the member has joined, or come back */
    REGFAST_REASON_REPLACED = 1,     /* the member took over from another instance with its id */
    REGFAST_REASON_RECOVERED = 2,    /* the health check passes again */
    REGFAST_REASON_DRAINING = 3,     /* the member has set its weight to 0 */
    REGFAST_REASON_STOPPED = 4,      /* a planned stop */
    REGFAST_REASON_CRASHED = 5,      /* the member ended without leaving */
    REGFAST_REASON_EXPIRED = 6,      /* the lease was not renewed */
    REGFAST_REASON_CHECK_FAILED = 7, /* the health check fails */
    REGFAST_REASON_DRAINED = 8,      /* an operator has drained the member; `output` may say why */
};

/* The name of a reason: "registered", "check_failed" and so on, or "unknown". */
REGFAST_API const char *regfast_reason_name(enum regfast_reason reason);

/* One pair of a member's metadata. Both strings are UTF-8 without control characters. */
struct regfast_meta {
    const char *key;   /* not empty, and without "=" */
    const char *value; /* may be empty */
};

/* One member of a group, as a registry lists it. */
struct regfast_member {
    const char *id;   /* the member's name, unique in its group */
    const char *addr; /* the address that the member registered, usually HOST:PORT */
    uint32_t weight;  /* the member's relative share of the keys, 0..65535 */
    enum regfast_member_state state;
    enum regfast_health health;
    int in_ring;                     /* 1: the member can own keys; 0: it cannot */
    const char *hash_key;            /* the string that the placement hashes; NULL: the id */
    const struct regfast_meta *meta; /* the member's metadata, sorted by key */
    size_t meta_count;               /* number of pairs in `meta` */
    enum regfast_source source;
    enum regfast_reason reason;
    uint64_t since_ms; /* Unix time in ms at which the member got its present state and health */
    /* The output of the failed health check, or the operator's reason for a drain. NULL: none */
    const char *output;

    /* Tells apart the processes that hold a lease with this id: a newer one has a greater number,
     * usually its start time in Unix milliseconds. 0: the member has no lease */
    uint64_t instance;

    uint32_t ttl_s; /* the lease's time to live in seconds; 0: the member has no lease */
    /* The weight that the member has announced that it will take after a handover, 0..65535.
     * -1: none */
    int32_t next_weight;

    enum regfast_failure failure; /* how the check fails; valid only if the member is unhealthy */
    /* The cost that the member serves per minute, as it has last reported: see regfast_served.
     * 0: no report */
    uint64_t load;

    /* The points that the member has taken off the ring to rebalance: a bitmap in hexadecimal
     * digits, as the reference of placements defines it. NULL: none */
    const char *disabled_points;

    /* The keys that an operator has pinned to this member: for each key, the 16 hexadecimal digits
     * of its hash, in ascending order. NULL: none */
    const char *pins;

    /* The weight that an operator has set in place of the member's own. `weight` already follows
     * it, but is lower during a slow start, and 0 during a drain. 0: none is set */
    uint32_t marked_weight;
};

/* The members of one group at one version. */
struct regfast_member_list {
    uint64_t version; /* the group's version: see struct regfast_owner */
    uint64_t digest;  /* the group's checksum, which is equal on all registries that agree */
    size_t count;     /* number of `members` */
    const struct regfast_member *const *members; /* sorted by id */
    /* The algorithm that maps keys to members, with its parameters if it has any, such as "v2" or
     * "nginx". A v2 group with pins or disabled points has "v2_exceptions" */
    const char *placement;
    int panic;              /* 1: the group is in panic mode, so its ring has unhealthy members */
    uint64_t fencing_token; /* the group's fencing token, or 0: see struct regfast_owner */
};

/*
 * Lists all members of the group, including those that recently left or failed. The list is one
 * version of the group. If a large group changes during the call, the call opens a second
 * connection.
 * Ownership: Free *ret_list, which includes its strings, with regfast_member_list_free.
 * Errors: the request errors (see regfast_strerror); REGFAST_ENOTFOUND the group does not exist;
 * REGFAST_ELIMIT the list is larger than `max_copy_memory`; REGFAST_ERETRY the connections kept
 * failing while the list was read: retry; -EINVAL an argument is invalid.
 */
REGFAST_API int regfast_members(struct regfast_client *client, const char *group,
                                struct regfast_member_list **ret_list, char *errbuf,
                                size_t errbuf_size);

/* Frees the list, with its strings. NULL is allowed. */
REGFAST_API void regfast_member_list_free(struct regfast_member_list *list);

/* ---- regfast_groups: list the groups ---- */

/* The summary of one group. */
struct regfast_group {
    const char *name;
    uint32_t members_count; /* including left and failed members */
    uint32_t in_ring_count; /* members in the ring */
    uint64_t version;       /* the group's version: see struct regfast_owner */
    uint64_t digest;        /* the group's checksum, which is equal on all registries that agree */
    const char *placement;  /* the algorithm that maps keys to members, such as "v2" or "nginx" */
    int panic;              /* 1: the group is in panic mode, so its ring has unhealthy members */
    /* How far the registry that answered can vouch for this group */
    enum regfast_cluster_state cluster_state;

    uint64_t fencing_token; /* the group's fencing token, or 0: see struct regfast_owner */
};

/* The groups of one registry. */
struct regfast_group_list {
    uint64_t version; /* a counter that the registry increments when any of its groups changes */
    uint64_t digest;  /* the checksum of all groups, which is equal on all registries that agree */
    size_t count;     /* number of `groups` */
    const struct regfast_group *const *groups; /* sorted by name */
};

/*
 * Lists all groups that the token may read. If a long list changes during the call, its entries
 * are from different moments, and the `version` and `digest` of the list are 0.
 * Ownership: Free *ret_list, which includes its strings, with regfast_group_list_free.
 * Errors: the request errors (see regfast_strerror); REGFAST_ELIMIT the list is larger than
 * `max_copy_memory`; REGFAST_ERETRY the connections kept failing while the list was read: retry;
 * -EINVAL `client` or `ret_list` is NULL.
 */
REGFAST_API int regfast_groups(struct regfast_client *client, struct regfast_group_list **ret_list,
                               char *errbuf, size_t errbuf_size);

/* Frees the list, with its strings. NULL is allowed. */
REGFAST_API void regfast_group_list_free(struct regfast_group_list *list);

/* ---- regfast_info: query the status of a registry ---- */

/* The type of a status entry's value. */
enum regfast_info_type {
    REGFAST_INFO_TEXT = 0,
    REGFAST_INFO_U64 = 1,
};

/* One entry of a registry's status. */
struct regfast_info {
    const char *name;
    enum regfast_info_type type;
    const char *text; /* the value if `type` is REGFAST_INFO_TEXT; otherwise NULL */
    uint64_t number;  /* the value if `type` is REGFAST_INFO_U64; otherwise 0 */
};

struct regfast_info_list {
    size_t count;                              /* number of `entries` */
    const struct regfast_info *const *entries; /* in the order in which the registry sent them */
};

/*
 * Queries a registry's status: its version, gossip address, counters and more. The command `regfast
 * info` shows all entries. A token needs the grant `monitor`.
 * Ownership: Free *ret_list, which includes its strings, with regfast_info_list_free.
 * Errors: the request errors (see regfast_strerror); -EINVAL `client` or `ret_list` is NULL.
 */
REGFAST_API int regfast_info(struct regfast_client *client, struct regfast_info_list **ret_list,
                             char *errbuf, size_t errbuf_size);

/* Frees the list, with its strings. NULL is allowed. */
REGFAST_API void regfast_info_list_free(struct regfast_info_list *list);

/*
 * Checks that a registry responds. Unless it is NULL, *ret_time_ns receives the round-trip time in
 * nanoseconds. This includes connecting only if the connection was lost.
 * Errors: the request errors (see regfast_strerror); -EINVAL the client is NULL.
 */
REGFAST_API int regfast_ping(struct regfast_client *client, uint64_t *ret_time_ns, char *errbuf,
                             size_t errbuf_size);
