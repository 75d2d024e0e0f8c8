/* SPDX-License-Identifier: MIT
 *
 * regfast.h - ask which server has a key.
 *
 * Several servers do the same work, and each has a part of the data: sessions, shards, cached
 * objects. A regfast registry knows which of them are running, and tells every client which one has
 * the data of a key.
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
 * A key always belongs to one server. When a server stops, its keys go to the others; all other
 * keys stay where they are. Every registry gives the same answer.
 *
 * These words have one meaning in all pages:
 *
 *     key       what you look up: any bytes, for example the name of a user
 *     member    one running server, with an id and an address
 *     group     the members that do the same work, for example "web"
 *     owner     the member to which a key belongs
 *     registry  the program that knows all members and answers clients
 *     gossip    the messages by which registries and members find each other
 *     cluster   all registries and members that find each other
 *     weight    a member with twice the weight gets twice as many keys
 *     version   a number that a registry increases when a group changes
 *     digest    a checksum of a group: equal digests mean equal answers
 *
 * Errors:  Functions return 0 or a count. If they fail, they return a negative code, -errno or
 *          REGFAST_E..., and write a text to `errbuf` that says what is wrong; `errbuf` may be
 *          NULL. The results, whose names begin with `ret_`, are then unchanged.
 * Threads: Use a client or a registration from one thread at a time. Several threads may share a
 *          client that has the option `background`. Different clients are independent. The library
 *          prints nothing, installs no signal handlers and never exits. Its only global state is a
 *          list of registrations, so that a fork finds their sockets.
 * Fork:    After a fork both processes may use the client: the child gets its own connection, and
 *          may close all descriptors that it has inherited, as a daemon does. A registration and a
 *          client with `background` have a thread, which stays in the parent. The child may close
 *          such a client, and must not use the registration at all.
 * Linking: Use `pkg-config --cflags --libs regfast`, or CMake's `find_package(Regfast)` with the
 *          target `Regfast::regfast`. For libregfast.a use `pkg-config --static --libs regfast`, or
 *          the target `Regfast::regfast_static`; it needs the libraries of Concurrency Kit, xxHash
 *          and OpenSSL too (Debian: libck-dev, libxxhash-dev, libssl-dev).
 * Options: Set `size` to the size of the option struct, and everything that you do not need to 0.
 *          Your program then also works with newer versions of the library.
 */
#ifndef REGFAST_H
#define REGFAST_H

#include <stddef.h>
#include <stdint.h>

#ifdef __cplusplus
/* A function may have the name of a struct. g++ warns that it hides the struct's constructor. */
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
    REGFAST_ERROR_SIZE = 256,     /* size of an errbuf that holds every text */
    REGFAST_NAME_SIZE = 256,      /* size of the longest id, group name or addr, with its NUL */
    REGFAST_KEY_SIZE_MAX = 65264, /* size of the longest key in bytes; the shortest has 0 */
    REGFAST_OWNERS_MAX = 1024,    /* most owners that regfast_owners returns */
};

/* ---- regfast_open: connect to the registries ---- */

struct regfast_client;

struct regfast_options {
    size_t size;                 /* sizeof(struct regfast_options) */
    uint32_t connect_timeout_ms; /* longest time to connect to one address; 0: 1000 */
    uint32_t call_timeout_ms;    /* longest time of a call, with connecting and a retry; 0: 3000 */
    uint32_t background;   /* 1: the library runs the client in its own thread, and all threads
                              of the program may use it */
    uint32_t in_order;     /* 1: try the registries in the given order; 0: begin with a random
                              one, which spreads the clients */
    uint32_t discover;     /* 1: also use registries that are not in the list: all members of
                              the group `registry-group`. They are tried after those in the
                              list */
    uint32_t heartbeat_ms; /* while a group is watched, check this often that the registry still
                              answers; 0: 2000 */
};

/*
 * Makes a client. `registries` is a list of up to 16 addresses: "HOST:PORT,HOST:PORT,...". The
 * default port is 9800. An IPv6 address needs brackets: "[::1]:9800". Spaces around commas are
 * allowed.
 *
 * The client connects at the first call, to the first registry that answers, and stays with it. If
 * the connection breaks, the registry shuts down or does not answer in time, the call is tried once
 * more with another registry. That is safe because calls only read. While there is another registry
 * to try, a call spends at most half of its remaining time on one. The same holds for a connection
 * that was idle for a second or longer, as a firewall may have forgotten it: then the call is tried
 * once more on a new connection, also if there is only one registry.
 *
 * If something else listens at an address, such as a web server, the client treats it like a
 * registry that is not there, and asks the next one.
 *
 * A registry that is cut off from the others says that its answer may be old. Then the call asks
 * another one, and takes the old answer only if there is no better one.
 *
 * `options` may be NULL: then every option has its default.
 *
 * Each connection looks up the host name again, in a thread that ends after that. If the name has
 * several addresses, the client tries them side by side: it begins with the one that answered last
 * time, and goes on to the next one after 250 ms. The first one that answers is used.
 *
 * Ownership: Free *ret_client with regfast_close.
 * Errors:    -EINVAL an address is not HOST:PORT, or the options have a size that no version had;
 *            -ENOMEM; -EMFILE too many open files: a client needs two besides its connection;
 *            -EAGAIN the thread for `background` could not be started.
 */
REGFAST_API int regfast_open(const char *registries, const struct regfast_options *options,
                             struct regfast_client **ret_client, char *errbuf, size_t errbuf_size);

/*
 * Frees the client and everything that it watches. NULL is allowed.
 * Threads: Other threads may still wait in a call on a client with `background`: these calls end
 *          with -ESHUTDOWN, and then the client is freed. No thread may begin a call after that. So
 *          if your threads call in a loop, tell them to stop before you close the client. Free the
 *          readers of its watches first.
 */
REGFAST_API void regfast_close(struct regfast_client *client);

/* The registry that gave the last answer, as "HOST:PORT"; "" before the first answer.
 * Lifetime: until the next call on this client, from any thread. */
REGFAST_API const char *regfast_server(const struct regfast_client *client);

/*
 * ---- regfast_match: find the member that has a key ----
 *
 * regfast uses consistent hashing: the owner of a key depends only on the key and on who is in the
 * group with which weight. So all clients and all registries agree, and when a member joins or
 * leaves, only its own keys move. The placements "ketama" and "ring_hash" may move some more keys,
 * as the programs do that they follow.
 */

/* The member to which a key belongs. */
struct regfast_owner {
    /* Of the group, counted by the registry that answered. It begins again when that registry
       restarts. Do not compare the versions of two registries: compare digests */
    uint64_t version;
    char id[REGFAST_NAME_SIZE];   /* the member's name, for example "web-1" */
    char addr[REGFAST_NAME_SIZE]; /* the address that the member registered, usually HOST:PORT */
};

struct regfast_key {
    const void *data;
    size_t size; /* 0..REGFAST_KEY_SIZE_MAX */
};

/* Finds the owner of a key.
 * Errors: REGFAST_ENOTFOUND there is no such group, or none of its members can get keys. */
REGFAST_API int regfast_match(struct regfast_client *client, const char *group, const void *key,
                              size_t key_size, struct regfast_owner *ret_owner, char *errbuf,
                              size_t errbuf_size);

/*
 * Finds the owners of many keys: ret_owners[i] is the owner of keys[i]. This is much faster than
 * one call for each key, because one request has up to 1024 keys. If the group changes between two
 * requests, the owners have different versions. With `keys_count` 0 it asks nobody and returns 0.
 * If it fails, the content of ret_owners is undefined.
 */
REGFAST_API int regfast_match_many(struct regfast_client *client, const char *group,
                                   const struct regfast_key *keys, size_t keys_count,
                                   struct regfast_owner *ret_owners, char *errbuf,
                                   size_t errbuf_size);

/*
 * Finds the owner of a key and the next members in line, `count` in all, at most
 * REGFAST_OWNERS_MAX. The second one gets the key if the owner stops, the third one if both stop.
 * So these are the members on which to keep copies of the key's data. If it fails, the content of
 * ret_owners is undefined.
 *
 * With the placements "ketama", "ring_hash" and "haproxy" another member than the second one may
 * get the key.
 * Returns how many members it found: fewer than `count` if the group is smaller.
 */
REGFAST_API int regfast_owners(struct regfast_client *client, const char *group, const void *key,
                               size_t key_size, size_t count, struct regfast_owner *ret_owners,
                               char *errbuf, size_t errbuf_size);

/*
 * ---- regfast_fd: use a client in an event loop, with many requests at a time ----
 *
 * These functions never wait and need no thread. Submit requests with regfast_submit_match. Poll
 * the descriptor regfast_fd for input, for at most regfast_timeout_ms. Then call regfast_process,
 * and take the answers with regfast_next.
 *
 * You may use the functions that wait, such as regfast_match, on the same client.
 *
 * A client with the option `background` can do this too. Its thread sends and receives, so call
 * regfast_next without waiting for the descriptor: the thread may have read the answer already.
 */

/* The descriptor to poll for input. It stays the same as long as the client exists. A child process
 * gets another one: call regfast_process there once, and then this function again.
 * Returns the descriptor.
 * Errors: -EINVAL the client is NULL; -EAGAIN this is a child process that has not used the client
 *         yet. */
REGFAST_API int regfast_fd(const struct regfast_client *client);

/* How long to poll at most.
 * Returns milliseconds for poll(2): -1 no limit, 0 do not wait. If the client is NULL it returns
 * -1. */
REGFAST_API int regfast_timeout_ms(struct regfast_client *client);

/*
 * Does all work that is due, without waiting: connects, sends, receives, changes to another
 * registry, updates what is watched. A registry that fails is no error here: its requests go to
 * another one.
 * Returns how many requests are finished: take them with regfast_next.
 */
REGFAST_API int regfast_process(struct regfast_client *client, char *errbuf, size_t errbuf_size);

enum {
    REGFAST_SUBMITTED_MAX = 4096, /* most requests that are submitted and not yet taken; their keys
                                     and group names may have 16 MiB together */
};

/*
 * Asks for the owner of a key, as regfast_match does, but does not wait for the answer. The next
 * regfast_process sends the request. regfast_next returns it with `user` when it is finished, at
 * the latest after the client's `call_timeout_ms`. If a registry fails, the request is tried once
 * more with another one.
 *
 * Ownership: `group` and `key` are copied. Keep *owner until regfast_next has returned the request.
 * Errors:    -EAGAIN too many requests are submitted: take some with regfast_next first; -EINVAL an
 *            argument is wrong; -ENOMEM.
 */
REGFAST_API int regfast_submit_match(struct regfast_client *client, const char *group,
                                     const void *key, size_t key_size, struct regfast_owner *owner,
                                     void *user, char *errbuf, size_t errbuf_size);

/*
 * Asks for the owners of many keys, without waiting for the answer. All keys must fit into one
 * request: at most 1024 keys, and less than 64 KiB with the group's name and 2 bytes for each key.
 * With `keys_count` 0 the request is finished at once.
 *
 * Ownership: `group` and `keys` are copied. `owners` has room for `keys_count` owners. Keep it
 *            until regfast_next has returned the request.
 * Errors:    REGFAST_ELIMIT the keys do not fit into one request; -EAGAIN too many requests are
 *            submitted; -EINVAL an argument is wrong; -ENOMEM.
 */
REGFAST_API int regfast_submit_match_many(struct regfast_client *client, const char *group,
                                          const struct regfast_key *keys, size_t keys_count,
                                          struct regfast_owner *owners, void *user, char *errbuf,
                                          size_t errbuf_size);

/* A finished request. */
struct regfast_completion {
    void *user;        /* what you gave when you submitted it */
    int code;          /* 0, or the negative code that regfast_match would have returned */
    const char *error; /* what is wrong, "" if nothing is; valid until the next regfast_next or
                          regfast_close */
};

/* Takes the next finished request, in the order in which they finished.
 * Returns 1, or 0 if none is finished.
 * Errors: -EINVAL an argument is NULL. */
REGFAST_API int regfast_next(struct regfast_client *client,
                             struct regfast_completion *ret_completion);

/* ---- regfast_members: list the members of a group ---- */

enum regfast_member_state {
    REGFAST_MEMBER_ALIVE = 0,    /* running; has keys */
    REGFAST_MEMBER_LEAVING = 1,  /* is about to leave; still has keys */
    REGFAST_MEMBER_LEFT = 2,     /* has left the group in an orderly way; has no keys */
    REGFAST_MEMBER_FAILED = 3,   /* does not answer any more; has no keys */
    REGFAST_MEMBER_DRAINING = 4, /* running, with weight 0: finishes its work, gets no new keys */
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

struct regfast_member {
    const char *id;
    const char *addr;
    uint32_t weight;
    enum regfast_member_state state;
    enum regfast_health health;
    int in_ring;          /* 1: it can own keys; 0: it cannot */
    const char *hash_key; /* the text that the group's placement hashes; NULL: the id */
};

struct regfast_member_list {
    uint64_t version; /* of the group, as in struct regfast_owner */
    uint64_t digest;  /* of the group: equal on all registries that agree */
    size_t count;
    const struct regfast_member *members; /* sorted by id */
    const char *placement; /* the rule that gives keys to members, such as "v1" or "nginx" */
    int panic;             /* 1: panic mode: the ring has only unhealthy members */
};

/* Lists all members of the group, also those that have left or failed a while ago.
 * Ownership: Free *ret_list with regfast_member_list_free; its strings are freed with it.
 * Errors:    REGFAST_ENOTFOUND there is no such group; -EAGAIN the group changed all the time, so
 *            that no complete list could be read: try again. */
REGFAST_API int regfast_members(struct regfast_client *client, const char *group,
                                struct regfast_member_list **ret_list, char *errbuf,
                                size_t errbuf_size);
REGFAST_API void regfast_member_list_free(struct regfast_member_list *list);

/* ---- regfast_groups: list the groups ---- */

struct regfast_group {
    const char *name;
    uint32_t members_count; /* with those that have left or failed */
    uint32_t in_ring_count; /* members that have keys */
    uint64_t version;
    uint64_t digest;
    const char *placement; /* as in struct regfast_member_list */
    int panic;             /* as in struct regfast_member_list */
};

struct regfast_group_list {
    uint64_t version; /* of all groups together, counted by the registry that answered */
    uint64_t digest;  /* of all groups together: equal on all registries that agree */
    size_t count;
    const struct regfast_group *groups; /* sorted by name */
};

/* Lists all groups that the registry knows.
 * Ownership: Free *ret_list with regfast_group_list_free; its strings are freed with it.
 * Errors:    -EAGAIN the groups changed all the time, so that no complete list could be read: try
 *            again. */
REGFAST_API int regfast_groups(struct regfast_client *client, struct regfast_group_list **ret_list,
                               char *errbuf, size_t errbuf_size);
REGFAST_API void regfast_group_list_free(struct regfast_group_list *list);

/* ---- regfast_info: ask a registry about itself ---- */

enum regfast_info_type {
    REGFAST_INFO_TEXT = 0,
    REGFAST_INFO_U64 = 1,
};

struct regfast_info {
    const char *name;
    enum regfast_info_type type;
    const char *text; /* of REGFAST_INFO_TEXT; otherwise NULL */
    uint64_t number;  /* of REGFAST_INFO_U64; otherwise 0 */
};

struct regfast_info_list {
    size_t count;
    const struct regfast_info *entries; /* in the order in which the registry sent them */
};

/* Asks a registry about itself: its version, its gossip address, its counters and more. The command
 * `regfast info` shows all entries.
 * Ownership: Free *ret_list with regfast_info_list_free; its strings are freed with it. */
REGFAST_API int regfast_info(struct regfast_client *client, struct regfast_info_list **ret_list,
                             char *errbuf, size_t errbuf_size);
REGFAST_API void regfast_info_list_free(struct regfast_info_list *list);

/* Checks that a registry answers. *ret_time_ns, unless it is NULL, gets the time of the round trip
 * in nanoseconds. It includes connecting only if the connection was lost. */
REGFAST_API int regfast_ping(struct regfast_client *client, uint64_t *ret_time_ns, char *errbuf,
                             size_t errbuf_size);

/* ---- regfast_watch: keep a copy of a group that is always current ---- */

struct regfast_watch;

enum {
    REGFAST_WATCHES_MAX = 256, /* most watches of one client; the option `discover` uses one */
};

/*
 * Begins to keep a copy of the group in this process. The registry sends every change within a
 * second. With the copy, regfast_local_match finds owners without the network.
 *
 * This function does not wait; use regfast_watch_wait to wait for the first copy. The group need
 * not exist yet. If the connection breaks, the library connects to another registry, again and
 * again until one answers.
 *
 * Use the option `background`, and the library's thread keeps the copy current. Without it the copy
 * is updated only while the program is in a call that waits, in regfast_watch_wait or in
 * regfast_process.
 *
 * Ownership: End *ret_watch with regfast_watch_close; regfast_close ends it too.
 * Errors:    -EINVAL an argument is wrong; REGFAST_ELIMIT the client has too many watches; -ENOMEM.
 */
REGFAST_API int regfast_watch(struct regfast_client *client, const char *group,
                              struct regfast_watch **ret_watch, char *errbuf, size_t errbuf_size);

/* Ends the watch. Free its readers first. NULL is allowed. */
REGFAST_API void regfast_watch_close(struct regfast_watch *watch);

/*
 * Waits for a change: until the number `updates` in the watch's status is not `updates_seen`. With
 * `updates_seen` 0 it waits for the first copy. With `timeout_ms` 0 it does not wait: it only
 * processes what has arrived.
 * Errors: -ETIMEDOUT nothing has changed; if there was a problem with a registry, the text names
 *         it.
 */
REGFAST_API int regfast_watch_wait(struct regfast_watch *watch, uint64_t updates_seen,
                                   uint32_t timeout_ms, char *errbuf, size_t errbuf_size);

enum regfast_watch_state {
    REGFAST_WATCH_EMPTY = 0, /* there is no copy yet */
    REGFAST_WATCH_LIVE = 1,  /* the copy is current: a registry confirmed it a moment ago */
    REGFAST_WATCH_STALE = 2, /* the copy may be old: no registry confirmed it for twice the client's
                                heartbeat_ms, or the last update was refused */
};

/* How current the copy of a watch is. */
struct regfast_watch_status {
    size_t size;      /* sizeof(struct regfast_watch_status); set it before the call */
    uint32_t state;   /* enum regfast_watch_state */
    uint64_t version; /* of the group on `server`, as in struct regfast_owner */
    uint64_t digest;  /* of the copy; the registry had the same */
    uint64_t age_ms;  /* time since a registry last confirmed the copy */
    uint64_t updates; /* how often the copy has changed */
    uint64_t resyncs; /* how often the digests differed and the whole group was copied again */
    /* Updates that were not applied: a registry that has just started would have taken the keys of
       members that it does not know yet */
    uint64_t refused;
    uint64_t members_count;              /* with those that have left or failed */
    uint64_t in_ring_count;              /* members that have keys */
    char server[REGFAST_NAME_SIZE + 16]; /* the registry that sent the copy; "" if there is none */
};

/* Tells how current the copy is.
 * Threads: any.
 * Errors:  -EINVAL an argument is NULL, or `size` is not set. */
REGFAST_API int regfast_watch_status(struct regfast_watch *watch,
                                     struct regfast_watch_status *ret_status);

/* Lists the members of the group from the copy, without asking a registry.
 * Ownership: Free *ret_list with regfast_member_list_free.
 * Threads:   any.
 * Errors:    -EAGAIN there is no copy yet; -ENOMEM. */
REGFAST_API int regfast_watch_members(struct regfast_watch *watch,
                                      struct regfast_member_list **ret_list, char *errbuf,
                                      size_t errbuf_size);

/*
 * ---- regfast_local_match: find the member that has a key, without the network ----
 *
 * A watch has a copy of the group (regfast_watch). Each thread that asks it needs a reader of its
 * own. An answer takes some nanoseconds, uses no lock, no memory allocation and no system call, and
 * is the same that the registry gives.
 *
 * Answers continue when no registry can be reached: regfast_watch_status tells how old the copy is.
 * An update that looks wrong is refused: one without any member, from a registry that does not know
 * what became of them, and for a minute also one from a registry that has just started and does not
 * know most members yet.
 */

/* Asks a watch from one thread.
 * Threads: Any thread may make or free a reader at any time. Use it from one thread at a time. It
 *          needs 64 bytes, which the watch keeps for the next reader. */
struct regfast_reader;

/* Makes a reader.
 * Ownership: Free *ret_reader with regfast_reader_free, before you close its watch.
 * Errors:    -EINVAL an argument is NULL; -ENOMEM. */
REGFAST_API int regfast_reader_new(struct regfast_watch *watch, struct regfast_reader **ret_reader);

/* Frees the reader. NULL is allowed. */
REGFAST_API void regfast_reader_free(struct regfast_reader *reader);

/*
 * Finds the owner of a key.
 * Errors: REGFAST_ENOTFOUND no member of the group can get keys; -EAGAIN there is no copy yet;
 *         -EINVAL an argument is NULL, or the key is longer than REGFAST_KEY_SIZE_MAX.
 */
REGFAST_API int regfast_local_match(struct regfast_reader *reader, const void *key, size_t key_size,
                                    struct regfast_owner *ret_owner);

/* Finds the owners of many keys, all from the same version of the group. It is faster than one call
 * for each key. If it fails, the content of ret_owners is undefined.
 * Errors: REGFAST_ENOTFOUND no member of the group can get keys; -EAGAIN there is no copy yet;
 *         -EINVAL an argument is NULL, or a key is longer than REGFAST_KEY_SIZE_MAX. */
REGFAST_API int regfast_local_match_many(struct regfast_reader *reader,
                                         const struct regfast_key *keys, size_t keys_count,
                                         struct regfast_owner *ret_owners);

/* Finds the owner of a key and the next members in line, `count` in all, as regfast_owners does. If
 * it fails, the content of ret_owners is undefined.
 * Returns how many members it found: fewer than `count` if the group is smaller.
 * Errors: REGFAST_ENOTFOUND no member of the group can get keys; -EAGAIN there is no copy yet;
 *         -EINVAL an argument is wrong. */
REGFAST_API int regfast_local_owners(struct regfast_reader *reader, const void *key,
                                     size_t key_size, size_t count,
                                     struct regfast_owner *ret_owners);

/*
 * ---- regfast_local_replica_set: keep state in memory that follows its key ----
 *
 * Two workers hold the state of a key: its owner, and as a backup the member that is next in
 * line. Workers learn of a change of the group at different times, so for a moment two of them may
 * believe that they own a key. With these rules no confirmed update is lost.
 *
 * A worker answers three messages. An update goes to the owner, and changes a key. With "show" the
 * owner asks for a worker's copy, and with "keep" it gives one to the backup. A worker must go on
 * answering while it waits for another worker.
 *
 * Rule 1. Every message carries the sender's digest. A worker with another digest refuses it. A
 * worker also refuses messages for a key that it is changing at that moment.
 *
 * Rule 2. The owner gives each change the next revision number, and sends it to the backup, if
 * there is one. The backup takes only a higher revision than it has; a missing copy has revision 0.
 * Only then does the owner keep the change and answer. If the backup's answer is lost, the owner
 * reports an unknown result, not a refusal: the backup may have the change.
 *
 * Rule 3. Before an owner uses a key, it takes the key over. It asks every running worker for its
 * copy, draining workers too. All must answer. The list of workers must have the digest of the
 * update. The owner stores the newest copy by rule 2, two revisions higher: the last owner may have
 * left one change unfinished. It takes the key over again when the digest has changed, when another
 * worker has asked for the key, and when rule 2 has failed.
 *
 * Rule 4. After each change of the group, a worker sends an empty update for each of its copies to
 * the owner, which may be itself. It repeats the update until it succeeds. That renews the copies
 * of owner and backup. If the worker's own copy was not renewed, it drops the copy.
 *
 * Rule 5. After a refusal, or if it cannot connect, the router waits a moment and looks the owner
 * up again. It never goes to the backup by itself. If it has sent an update and gets no answer, the
 * result is unknown: it may repeat the update only if doing it twice is harmless.
 *
 * Rule 6. To stop, a worker refuses all messages but "show", sets its weight to 0, and follows rule
 * 4 until it has no copy. Then it leaves. It also leaves if no member can get keys any more; its
 * state is then lost.
 *
 * Rule 7. A worker takes a new port at each start. If its port is fixed, it joins and then tells
 * every running worker to follow rule 4. Otherwise a quick restart does not change the group, and
 * the lost copies are not made again.
 *
 * If the owner dies, the backup gets the key. With the placements "ketama", "ring_hash" and
 * "haproxy" another worker may get it, and finds the backup's copy by rule 3.
 *
 * State is lost if owner and backup die before rule 4 has made a new copy. If the network splits
 * and both parts have a registry, both go on, and the updates of one part are lost afterwards.
 */

/* The members that hold the state of a key. */
struct regfast_replica_set {
    uint64_t digest; /* of the group: processes with equal digests find the same holders */
    struct regfast_owner primary; /* the member that has the key */
    struct regfast_owner backup;  /* the next in line; its id is "" if only one member has keys */
};

/* Finds the holders of a key in the copy of a watch. Owner, backup and digest are of the same
 * version of the group, also while the copy changes.
 * Errors: REGFAST_ENOTFOUND no member of the group can get keys; -EAGAIN there is no copy yet;
 *         -EINVAL an argument is NULL, or the key is longer than REGFAST_KEY_SIZE_MAX. */
REGFAST_API int regfast_local_replica_set(struct regfast_reader *reader, const void *key,
                                          size_t key_size, struct regfast_replica_set *ret_set);

/*
 * ---- regfast_match_bounded: find a member for a key that is not overloaded ----
 *
 * If very many requests are for one key, its owner has too much to do. regfast_match_bounded then
 * gives a part of them to the next members in line. As long as no member is overloaded, the result
 * is that of regfast_local_match.
 *
 * The library counts the requests of this process: each one from regfast_match_bounded to
 * regfast_load_done.
 */

/* A request that has begun. You provide the storage; all zero means that there is none. */
struct regfast_load {
    void *opaque[2];
};

/*
 * Finds a member for a request and counts the request for it. It takes the first member in line
 * that has room. A member has room for its share of all requests that have begun, multiplied by
 * `factor`; the share depends on its weight.
 *
 * `factor` is greater than 1; 0 means 1.25. The closer it is to 1, the more evenly the requests are
 * spread, and the fewer go to the owner of their key.
 *
 * Errors: REGFAST_ENOTFOUND no member of the group can get keys; -EAGAIN there is no copy yet;
 *         -EINVAL an argument is NULL, the key is longer than REGFAST_KEY_SIZE_MAX, or `factor` is
 *         neither 0 nor greater than 1.
 * Method: "Consistent Hashing with Bounded Loads", 2017.
 */
REGFAST_API int regfast_match_bounded(struct regfast_reader *reader, const void *key,
                                      size_t key_size, double factor,
                                      struct regfast_owner *ret_owner,
                                      struct regfast_load *ret_load);

/* Ends a request, whether it succeeded or not. Any reader of the same watch will do. A load that
 * has ended already, or is all zero, is ignored. */
REGFAST_API void regfast_load_done(struct regfast_reader *reader, struct regfast_load *load);

/* ---- regfast_register: make this process a member of a group ---- */

struct regfast_registration;

/* What has become of a registration. */
enum regfast_registration_state {
    REGFAST_REGISTRATION_JOINING, /* it has not reached a registry or another member yet */
    REGFAST_REGISTRATION_JOINED,  /* this process is a member of its group */
    REGFAST_REGISTRATION_WAITING, /* another member has this id: the library waits until the id is
                                     free, and then joins */
    REGFAST_REGISTRATION_LEFT,    /* it has left, or its weight was refused */
};

struct regfast_register_options {
    size_t size;       /* sizeof(struct regfast_register_options) */
    const char *id;    /* name of this member, unique in the cluster: 1 to 128 bytes of
                          printable UTF-8; required */
    const char *group; /* name of the group; required */
    const char *addr;  /* HOST:PORT at which clients reach this member; required. If HOST is
                          empty, the library takes the address that this machine uses towards the
                          first of `registries`, or otherwise towards other networks. When the
                          machine gets another address, the library tells the others */
    /* "HOST:PORT,...": one or more registries, at most 64; required. You may give the address that
       a registry has for clients, usually port 9800, or its gossip address, usually port 7370.
       Without a port it is 7370. The gossip address of any other member works too */
    const char *registries;
    /* HOST:PORT for the gossip of this member. NULL: any free port, on all addresses; but on
       127.0.0.1 as long as `registries` and the gossip of all members are on loopback */
    const char *bind;
    const char *bind_advertise; /* HOST:PORT at which others reach `bind`; NULL: `bind` itself */
    uint32_t weight;            /* 1..65535; 0: the default, usually 1000 */
    /* The rule that gives the group's keys to its members: "v1", "crc32", "nginx", "ketama",
       "ring_hash" or "haproxy". Give all members the same one. NULL: the registries' default */
    const char *placement;
    /* This member as the program of the placement knows it, for example "cache1:80" from a server
       line of nginx. NULL: `addr`. The placements "v1" and "crc32" use the id instead */
    const char *hash_key;
    const char *encrypt; /* key of an encrypted cluster: 16, 24 or 32 bytes in base64; NULL: the
                            cluster is not encrypted */
    /* File with the keys of an encrypted cluster, in Serf's format, mode 0600. When the cluster
       changes its keys, the library changes the file. NULL: no file, as with `encrypt` */
    const char *keyring_file;
    const char *label;   /* label of the cluster, at most 255 bytes; NULL: it has none */
    const char *profile; /* how fast failures are noticed, the same as on the registries: "lan",
                            "wan" or "local"; NULL: "lan" */
    /* Called with each new enum regfast_registration_state, in the library's thread or within
       regfast_leave: it must return at once, and must not call a function with this registration.
       NULL: none */
    void (*on_state)(void *context, int state);
    void *on_state_context; /* the `context` of `on_state` */
    int starts_unhealthy; /* not 0: it joins as after regfast_set_healthy with 0; for a service that
                        is not ready yet */
};

/*
 * Makes this process a member of the group. The library runs a thread that joins the cluster and
 * tells the others that this process is alive.
 *
 * This function does not wait for the join. The registries need not run yet: the library tries them
 * again and again, for as long as it takes. regfast_registration_wait tells whether the member has
 * joined, or what is wrong.
 *
 * The library looks at the cluster before it joins. Without `weight` the weight is 10000 if there
 * is a Go registry, or if most living members of the group have 10000. Otherwise it is 1000. It
 * never changes by itself later. A Go registry has one weight for a whole group, so beside it only
 * 10000 is allowed. With another weight this process does not join, and regfast_registration_wait
 * says why. In a group with a placement other than "v1" and "crc32" the default weight is always 1.
 *
 * This process may fork workers. They do not get the sockets of the registration, so they may
 * outlive this process: its id is free all the same.
 *
 * Ownership: All strings are copied. Free *ret_registration with regfast_registration_free.
 * Errors:    -EINVAL an option is wrong, and the text names it; REGFAST_ELIMIT there are too many
 *            registries, or `group`, `addr` and `point` are too long: gossip has 512 bytes for all;
 *            -ENOENT there is no `keyring_file`; -EHOSTUNREACH the host name in `bind` is unknown;
 *            -EADDRINUSE, -EADDRNOTAVAIL the address `bind` cannot be used; -ENOMEM.
 */
REGFAST_API int regfast_register(const struct regfast_register_options *options,
                                 struct regfast_registration **ret_registration, char *errbuf,
                                 size_t errbuf_size);

/* The address at which clients reach this member: the option `addr`, with the host that the library
 * chose if it had none. That may change when the machine's address changes.
 * Lifetime: until the next call of another function with this registration. */
REGFAST_API const char *regfast_registration_addr(const struct regfast_registration *registration);

/*
 * Waits until this member has joined: it knows another member or a registry that is alive. With
 * `timeout_ms` 0 it only checks.
 *
 * If another member has the same id, this process is not a member yet. The library waits until the
 * id is free, for as long as it takes. That is what a service needs that has crashed and comes back
 * at another address: it has its keys within 3 s after the registries have found the old place
 * dead. If both are meant to run, give one of them another id.
 *
 * Errors: -ETIMEDOUT it has not joined yet, and the text says which address failed and why; -EEXIST
 *         another member has this id, and the library goes on waiting; -EPERM the weight is not
 *         allowed beside a Go registry, and the registration has ended; -ESHUTDOWN it has left.
 */
REGFAST_API int regfast_registration_wait(struct regfast_registration *registration,
                                          uint32_t timeout_ms, char *errbuf, size_t errbuf_size);

/*
 * Tells what has become of the registration. It can change at any time: a member whose id another
 * one gets, for example while its own network is gone, waits for the id again.
 * Returns an enum regfast_registration_state.
 * Errors: -EINVAL the registration is NULL.
 */
REGFAST_API int regfast_registration_state(struct regfast_registration *registration);

/*
 * A descriptor to poll for input: there is some when the state has changed since the last call of
 * regfast_registration_state. Do not read it.
 * Lifetime: as long as the registration.
 * Errors: -EINVAL the registration is NULL.
 */
REGFAST_API int regfast_registration_fd(const struct regfast_registration *registration);

/*
 * Changes the weight, 0..65535, and returns at once. Clients see the change within about a second.
 * With 0 this member gets no new keys, and lists show it as REGFAST_MEMBER_DRAINING, until you give
 * it a weight again.
 * Errors: -EINVAL the weight is too large; -ESHUTDOWN it has left; -ETIMEDOUT the library's thread
 *         did not answer: the weight may change later; -EPERM a Go registry is in the cluster, and
 *         the weight is not 10000.
 */
REGFAST_API int regfast_set_weight(struct regfast_registration *registration, uint32_t weight,
                                   char *errbuf, size_t errbuf_size);

/*
 * Tells the cluster whether this service can do its work, and returns at once.
 * With `is_healthy` 0 it gets no keys, and lists show it as REGFAST_MEMBER_SICK. It keeps
 * its weight, and gets the same keys back when it is healthy again. You may call this after each of
 * your own checks: only a change is sent.
 *
 * If no healthy member is left for the keys of the group, all unhealthy members keep their keys.
 * Lists then show them as REGFAST_MEMBER_ALL_SICK. A Go registry takes every member for healthy.
 * Errors: -ESHUTDOWN it has left; -EPERM its weight was refused; -ETIMEDOUT the library's thread
 *         did not answer: call again; REGFAST_ELIMIT `group` and `addr` are so long that gossip has
 *         no room for 13 more bytes.
 */
REGFAST_API int regfast_set_healthy(struct regfast_registration *registration, int is_healthy,
                                    char *errbuf, size_t errbuf_size);

/*
 * Leaves the group in an orderly way: tells the others first, so that its keys move at once. That
 * usually takes one to two seconds, and never more than 11 s, so 12000 is a good `timeout_ms`. With
 * 0 it does not wait: the others will probably notice only later that this member is gone.
 *
 * Returns 0 when the others know, and also if there is nobody to tell or if it has left before.
 * Errors: the registration has ended all the same. -ETIMEDOUT some of the others may not know.
 *         -EHOSTUNREACH no other member answers, and none was heard for some seconds: this machine
 *         is cut off, or they are dead. Who lives will notice later that this member is gone.
 */
REGFAST_API int regfast_leave(struct regfast_registration *registration, uint32_t timeout_ms);

/*
 * Leaves without losing a request. It first sets the weight to 0, so that this member gets no new
 * keys. It leaves `drain_ms` later. Let the service go on answering in other threads until this
 * function returns.
 *
 * Clients see the weight 0 within about a second. If your clients remember an answer for longer,
 * choose a longer `drain_ms`. With 0 it leaves at once. `leave_timeout_ms` is the time for
 * regfast_leave. If all members of a group drain at the same time, no member is left for its keys.
 *
 * A Go registry knows no weight 0. Beside one this function leaves first, and then waits for
 * `drain_ms`.
 * Errors: as regfast_leave; -ETIMEDOUT also if the library's thread did not answer.
 */
REGFAST_API int regfast_drain(struct regfast_registration *registration, uint32_t drain_ms,
                              uint32_t leave_timeout_ms);

/* Frees the registration. Call regfast_leave or regfast_drain before: otherwise this looks like a
 * crash, and the others notice it only after some seconds. NULL is allowed. */
REGFAST_API void regfast_registration_free(struct regfast_registration *registration);

/* ---- regfast_strerror: error codes, and the version of the library ---- */

/* All other codes are -errno. The most common: -EINVAL an argument is wrong; -ETIMEDOUT there was
 * no answer in time; -ENOMEM this process is out of memory; -EMFILE it has too many open files;
 * -EREMOTEIO the registry has an internal error. */
enum {
    REGFAST_EMALFORMED = -5000,   /* the registry and this library do not understand each other */
    REGFAST_EVERSION = -5002,     /* the registry speaks another version of the protocol */
    REGFAST_ELIMIT = -5003,       /* a limit is reached; the text names it */
    REGFAST_ENOTFOUND = -5005,    /* there is no such group, or none of its members can get keys */
    REGFAST_EUNAVAILABLE = -5006, /* no registry answers, or none that could know */
    REGFAST_EUNSUPPORTED = -5007, /* the registry is too old for this function */
};

/* Describes a code in a few words.
 * Lifetime: until the thread's next call. */
REGFAST_API const char *regfast_strerror(int code);

/* The version of the library that is running, for example "0.1.0". It may be newer than this
 * header. */
REGFAST_API const char *regfast_version(void);

#ifdef __cplusplus
}
#pragma GCC diagnostic pop
#endif

#endif
