/* SPDX-License-Identifier: MIT
 *
 * gossip.h - this process as a node of a Serf cluster: the driver's public face.
 *
 * rf_gossip_start binds the sockets and starts one thread that runs the Serf machine (serf.h). It
 * joins through its seeds, keeps trying them for ever, and tells one consumer thread about members
 * through a bounded queue. The thread waits for nothing but its own sockets: names are resolved
 * elsewhere, a slow consumer loses no information (it is given the whole list instead), and
 * callers of the functions below wait for the thread, never the thread for them.
 */
#ifndef RF_GOSSIP_GOSSIP_H
#define RF_GOSSIP_GOSSIP_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "core/base/log.h"
#include "core/value/address.h"
#include "core/value/guest.h"
#include "core/value/member.h"
#include "gossip/base/counters.h"
#include "gossip/base/data_dir.h"
#include "gossip/base/limits.h"
#include "gossip/base/settings.h"

struct rf_gossip_tag {
    const char *name;
    const char *value;
};

struct rf_gossip_key {
    const uint8_t *bytes;
    size_t size; /* 16, 24 or 32: AES-128, -192, -256 */
};

/* How this node stands to its cluster. */
enum rf_gossip_state {
    RF_GOSSIP_JOINING, /* it knows no other member that is alive; the first state */
    RF_GOSSIP_JOINED,
    RF_GOSSIP_WAITING, /* another node has its name: `waits_for_name` */
    RF_GOSSIP_GONE,    /* it has left, has lost its name, or its weight was refused */
};

/* Everything is copied by rf_gossip_start; zeroed fields are the defaults. */
struct rf_gossip_config {
    const char *name;      /* of the node, unique in the cluster: 1..128 bytes, printable */
    const char *bind;      /* "HOST:PORT", ":PORT"; port 0: one that is free for UDP and TCP */
    const char *advertise; /* what others are told: "HOST:PORT", "HOST", ":PORT"; NULL: as bind.
                            * Without a port, or with port 0: the bound one. An empty or wildcard
                            * host: the machine's own address (core/value/own_address.h), and the
                            * log says which. It is followed when it changes. */
    /* Names unique; RF_GOSSIP_META_SIZE_MAX when encoded. In the value of `addr`, "HOST:PORT", the
     * machine's own address stands for an empty or wildcard host too. */
    const struct rf_gossip_tag *tags;
    size_t tags_count;
    /*
     * "HOST:PORT" each. All are tried at the start, and each again with growing, jittered pauses
     * whenever no living member is there that has let us join (node/joiner.h). A host name is
     * resolved anew for each attempt. Without a port: RF_GOSSIP_PORT_DEFAULT. Seeds that are this
     * node are ignored.
     */
    const char *const *seeds;
    size_t seeds_count;
    /*
     * Asks a registry for its gossip address: a seed may be the address that it has for clients.
     * NULL: seeds are gossip addresses only.
     * Errors:  RF_ENOTFOUND nothing there answers clients; others, and the text says why it did not
     *          tell a gossip address.
     * Threads: it runs in one of its own and may block; see gossip/io/resolver.h.
     */
    rf_resolve *find_gossip;
    enum rf_gossip_profile profile;
    struct rf_gossip_settings settings; /* what differs from the profile */
    const struct rf_gossip_key *keys;   /* the first encrypts, all decrypt; none: plain text */
    size_t keys_count;
    /*
     * Where the keys are instead: a file as serf writes it (keyring_file.h), which must be there
     * and readable by its owner alone. What the cluster changes about the keys is written back to
     * it before it takes effect. As with serf not together with `keys`. NULL: none.
     */
    const char *keyring_file;
    const char *label; /* the cluster's label; NULL or empty: none */
    /*
     * Where members, clocks and the incarnation are kept over a restart; NULL: nowhere. Members of
     * an earlier run are called until they are members again, also after a graceful leave.
     * Borrowed for the node's life; nobody else writes there.
     */
    const struct rf_data_dir *data_dir;
    struct rf_log log; /* called on the gossip thread and on others */
    bool has_consumer; /* events are queued for rf_gossip_event_next; else they are not made */
    /* This node answers clients out of its member list. Before it takes a silent member for failed
     * it finds out whether it is cut off itself. While it is, it declares no member failed:
     * RF_GOSSIP_EVENT_ISOLATION. The members whose tag `group` is this node's are registries too.
     */
    bool is_registry;
    /* `bind` is on loopback. When a member turns out to be elsewhere, this node moves to a free
     * port on all addresses. Do not use rf_gossip_bound then. */
    bool widens_bind;
    bool hosts_leased; /* it carries out the orders that other registries pass on to it */
    /*
     * If another node has this node's name, it waits until that is free, where it would else close
     * its sockets (RF_GOSSIP_EVENT_NAME_LOST). While it waits it is no member, and the others keep
     * the other node.
     */
    bool waits_for_name;
    /*
     * The tag `replicas` must suit the cluster (table/census.h). The node reads a list of members
     * before it joins. If its weight is not allowed, it closes unseen; its status has the
     * `refusal`.
     */
    bool checks_weight;
    /* With `checks_weight`: `replicas` is only a default, which that list may turn into 10000. A
     * weight from rf_gossip_set_tags is never changed. */
    bool chooses_weight;
    bool starts_unhealthy; /* see rf_gossip_set_unhealthy */
    /* Called on the gossip thread with each new state; it must not wait, nor call the node. NULL:
     * none. */
    void (*on_state)(void *context, enum rf_gossip_state state);
    void *on_state_context;
};

/*
 * Whether a node could start with these settings.
 * Errors: -EINVAL a value out of its range, or two that do not go together; the text names options.
 */
RF_NODISCARD int rf_gossip_settings_check(const struct rf_gossip_settings *settings,
                                          enum rf_gossip_profile profile, struct rf_error *err);

/* How long a graceful leave takes at most, in ms: what to give rf_gossip_leave. */
uint32_t rf_gossip_settings_leave_ms(const struct rf_gossip_settings *settings,
                                     enum rf_gossip_profile profile);

/* Whether a node of ours may have this name. Errors: -EINVAL, the text says why not. */
RF_NODISCARD int rf_gossip_name_check(const char *name, struct rf_error *err);

/* Whether a node could start with this keyring file. Errors: those of keyring_file.h. */
RF_NODISCARD int rf_gossip_keyring_check(const char *path, struct rf_error *err);

struct rf_gossip; /* private to the driver */

/*
 * Checks the configuration, binds, and starts the thread. Does not wait for a join.
 *
 * Ownership: the caller ends *ret_gossip with rf_gossip_free; untouched on failure.
 * Errors:    -EINVAL a bad name, address, tag, key, label or setting, or both keys and a keyring
 * file; those of reading that file (keyring_file.h); RF_ELIMIT a limit above, the text gives size
 * and limit; -EADDRINUSE "gossip: 127.0.0.1:7370 is in use (udp): stop the program that uses it, or
 * choose another with -bind"; other -errno of the sockets. Host names in `bind` and `advertise` are
 * resolved here, so this may block for seconds.
 */
RF_NODISCARD int rf_gossip_start(const struct rf_gossip_config *config,
                                 struct rf_gossip **ret_gossip, struct rf_error *err);

/*
 * Leaves the cluster gracefully: tells the others, waits until that had time to spread, and stops
 * answering. Returns 0 when done, also if it had left before; then only rf_gossip_free is of use.
 * Errors: -ETIMEDOUT not done within `timeout_ms`; the leave goes on, and waiting again is allowed;
 *         -EHOSTUNREACH it is done, but no member was heard: they are dead, or it is cut off.
 * Threads: any. Blocks the caller.
 */
RF_NODISCARD int rf_gossip_leave(struct rf_gossip *gossip, uint32_t timeout_ms);

/*
 * Ends the thread at once, closes the sockets and frees everything; NULL is allowed. Without
 * rf_gossip_leave before it the others see this node fail. No other call may be running, and
 * events and member lists got from it are freed before or after, as the caller likes.
 */
void rf_gossip_free(struct rf_gossip *gossip);

/*
 * Replaces the tags and announces them.
 * Errors: as rf_gossip_start for tags; -EPERM see `checks_weight`; -ESHUTDOWN the node has left;
 *         -ETIMEDOUT. Threads: any.
 */
RF_NODISCARD int rf_gossip_set_tags(struct rf_gossip *gossip, const struct rf_gossip_tag *tags,
                                    size_t tags_count, struct rf_error *err);

/*
 * Adds the tag check=failed, or removes it. rf_gossip_set_tags keeps it.
 * Errors: RF_ELIMIT the tag does not fit; -EPERM its weight was refused; -ESHUTDOWN the node has
 *         left; -ETIMEDOUT. Threads: any.
 */
RF_NODISCARD int rf_gossip_set_unhealthy(struct rf_gossip *gossip, bool is_unhealthy,
                                         struct rf_error *err);

/* Where the sockets are bound. Constant; lifetime: the node's. */
const struct rf_address *rf_gossip_bound(const struct rf_gossip *gossip);

/* ---- members ---- */

/*
 * A member of the cluster as this node sees it, this node included. Strings are NUL-terminated; a
 * NUL byte inside a received name or value is shown as byte 1, so that it is refused as a control
 * character and cuts nothing off.
 */
struct rf_gossip_member {
    const char *name;
    struct rf_address address;
    enum rf_member_state state;
    const struct rf_gossip_tag *tags; /* as received, in any order */
    size_t tags_count;
};

/* The value of a tag, or NULL: rf_gossip_member_tag(member, "group"). Lifetime: the member's. */
const char *rf_gossip_member_tag(const struct rf_gossip_member *member, const char *name);

struct rf_gossip_members {
    size_t count;
    const struct rf_gossip_member *items; /* in no order; those left or failed are among them */
};

/*
 * The whole member list, as the gossip thread sees it now.
 * Ownership: the caller frees *ret_members. Errors: -ENOMEM; -ETIMEDOUT.
 * Threads: any; waits for the gossip thread, usually well under a millisecond.
 */
RF_NODISCARD int rf_gossip_members(struct rf_gossip *gossip,
                                   struct rf_gossip_members **ret_members);
void rf_gossip_members_free(struct rf_gossip_members *members);

/* ---- events, for one consumer thread ---- */

enum rf_gossip_event_kind {
    RF_GOSSIP_EVENT_MEMBER,    /* items[0] is new, or its state, address or tags changed */
    RF_GOSSIP_EVENT_REAPED,    /* items[0] is no longer remembered (reaped or pruned) */
    RF_GOSSIP_EVENT_RESYNC,    /* these are all members; whoever is not among them is forgotten */
    RF_GOSSIP_EVENT_NAME_LOST, /* another node owns our name, by the cluster's vote or because it is
                                  older: this node has closed its sockets; the program should end,
                                  saying so */
    RF_GOSSIP_EVENT_ISOLATION, /* `isolated_ns` has changed */
    /*
     * This node knows the members of its cluster: those that it was told when it joined came before
     * this event. It stays true for the node's life, also when it is cut off later. The event comes
     * once a seed, or a member known from before a restart, has let it join; without seeds, or if
     * all of them are this node itself, it comes when each member known from before was called in
     * vain, after about 3 s at the latest. After a RESYNC it comes again.
     */
    RF_GOSSIP_EVENT_JOINED,
};

struct rf_gossip_event {
    enum rf_gossip_event_kind kind;
    struct rf_gossip_members members; /* of MEMBER and FORGOT one, of others none */
    /* Since when this node, a registry, is cut off (rf_clock_boot_ns): no other registry answers,
     * and fewer than a quarter of up to 16 members do. 0: it is not. True of every event. */
    uint64_t isolated_ns;
};

/*
 * A descriptor that polls readable while rf_gossip_event_next may have something to give. Do not
 * read it. Lifetime: the node's. For a node that was started without a consumer: -1.
 */
int rf_gossip_event_fd(const struct rf_gossip *gossip);

/*
 * Takes the next event; NULL: none is there now, wait for the descriptor. When the queue was full
 * (or memory was short) what was missed is made good by one RESYNC event in its place; the first
 * event of all is the MEMBER event of this node itself.
 *
 * Ownership: the caller ends it with rf_gossip_event_free.
 * Threads:   one, always the same. Never blocks.
 */
struct rf_gossip_event *rf_gossip_event_next(struct rf_gossip *gossip);
void rf_gossip_event_free(struct rf_gossip_event *event);

/* What became of a member that was to be forgotten. */
struct rf_gossip_force_leave_result {
    bool is_known;              /* false: it is no longer remembered here */
    enum rf_member_state state; /* if it is: LEFT; LEAVING until it is found dead; ALIVE: it lives
                                 * and has refuted */
};

/*
 * Declares that a failed member has left, as serf's force-leave: left at once on every node, and
 * nobody tries to reach it any more. With `prune` it is forgotten at once; since gossip may miss a
 * node, that may be said again of a member that is not known here any more.
 *
 * Returns 0 when the others have been told, which takes half a second in a small LAN cluster, and
 * a member that lives has had time to refute.
 * Errors: RF_ENOTFOUND no member of that name, without `prune`; -EINVAL it is this node, or alive
 * and to be pruned; -ESHUTDOWN this node has left or is leaving; -EBUSY another is being forgotten;
 *         -ETIMEDOUT it is done here, but was not spread within the time that Serf gives it;
 *         -ENOMEM likewise, if it had begun.
 * Threads: any. Blocks the caller for at most 15 s.
 */
RF_NODISCARD int rf_gossip_force_leave(struct rf_gossip *gossip, const char *name, bool prune,
                                       struct rf_gossip_force_leave_result *ret_result,
                                       struct rf_error *err);

/* ---- guests: serf/guest/README.md. Lists and events have them like other members. ---- */

/*
 * Carries out an order, or passes it on to the guest's host. Its `forward` is zeroed at first.
 * Errors:  -EINPROGRESS the host has not answered yet: call again soon, with the same order;
 *          -EINVAL the id, or tags that are too long; -EEXIST the id belongs to a node, or to
 *          another group; -EPERM see `checks_weight`; RF_ENOTFOUND no such guest to renew or
 *          delete; RF_ELIMIT too many guests; -ESHUTDOWN; -ETIMEDOUT; -ENOMEM.
 * Threads: any; waits for the gossip thread like rf_gossip_members.
 */
RF_NODISCARD int rf_gossip_leased_request(struct rf_gossip *gossip, struct rf_guest_order *order,
                                          struct rf_error *err);

/* As rf_gossip_members, but only this node's guests that have the tag RF_GUEST_CHECK_TAG. */
RF_NODISCARD int rf_gossip_leased_to_check(struct rf_gossip *gossip,
                                           struct rf_gossip_members **ret_members);

/* Announces the health of such a guest. Other names are ignored.
 * Errors: -ESHUTDOWN; -ETIMEDOUT; -ENOMEM. Threads: any. */
int rf_gossip_leased_set_unhealthy(struct rf_gossip *gossip, const char *name, bool is_unhealthy);

/* ---- keys ---- */

/* Of the cluster. Changing the key that encrypts: install the new one, use it, remove the old one,
 * each only when the step before has succeeded on every node. */
enum rf_gossip_keys_op {
    RF_GOSSIP_KEYS_LIST,    /* tells which keys there are */
    RF_GOSSIP_KEYS_INSTALL, /* takes a key in, for decrypting */
    RF_GOSSIP_KEYS_USE,     /* makes an installed key the one that encrypts */
    RF_GOSSIP_KEYS_REMOVE,  /* of a key that is not in use */
};

struct rf_gossip_keys_request {
    enum rf_gossip_keys_op op;
    const char *key;      /* base64 of 16, 24 or 32 bytes; not for LIST */
    uint32_t timeout_ms;  /* for the answers; 0: serf's, 3.2 s up to 9 nodes, more with more */
    uint8_t relay_factor; /* other nodes that pass each answer on too, in case one is lost: 0..5 */
};

enum rf_gossip_keys_state {
    RF_GOSSIP_KEYS_DONE,      /* may have a message all the same */
    RF_GOSSIP_KEYS_FAILED,    /* `message` is the node's own word on it */
    RF_GOSSIP_KEYS_NO_RESULT, /* it got the request, and has not answered in time */
    RF_GOSSIP_KEYS_NO_ANSWER, /* not a word from it */
};

struct rf_gossip_keys_node {
    const char *name;
    enum rf_gossip_keys_state state;
    const char *message; /* empty: none */
};

struct rf_gossip_keys_key {
    char text[RF_GOSSIP_KEY_TEXT_SIZE]; /* base64 */
    uint32_t nodes_count;               /* that have it */
    uint32_t primary_count;             /* of these, that encrypt with it */
};

struct rf_gossip_keys_report {
    size_t nodes_count; /* that were alive or suspect when it began, this one included */
    const struct rf_gossip_keys_node *nodes; /* by name */
    size_t answers_count;                    /* how many of them have answered */
    size_t errors_count;                     /* of these answered that it failed */
    size_t keys_count;
    const struct rf_gossip_keys_key *keys; /* of LIST: those on most nodes first, then by text */
};

/*
 * Asks every node of the cluster, of ours and of Serf's, this one included, to do something with
 * their keys, and gathers the answers until all are there or the time is up. It has succeeded when
 * errors_count is 0 and answers_count is nodes_count. Doing it again does no harm.
 *
 * Ownership: the caller frees *ret_report; keys in it are secrets.
 * Errors:    -EINVAL the key, or another field; RF_ELIMIT 4 are in flight; -ESHUTDOWN the node has
 *            left, or does so before the end; -ENOMEM; -ETIMEDOUT the gossip thread does not
 * answer. That nodes do not answer is no error here. Threads:   any. Blocks for up to the time-out,
 * without keeping others from their calls.
 */
RF_NODISCARD int rf_gossip_keys_query(struct rf_gossip *gossip,
                                      const struct rf_gossip_keys_request *request,
                                      struct rf_gossip_keys_report **ret_report,
                                      struct rf_error *err);
void rf_gossip_keys_report_free(struct rf_gossip_keys_report *report);

/*
 * Reads the keyring file anew, and takes its keys instead of those in use.
 * Errors: -ENOENT the node was started without one; those of reading it (keyring_file.h), and the
 *         keys stay as they are; -ESHUTDOWN, -ENOMEM; -ETIMEDOUT: the disk has not answered for
 *         some seconds, and when it does the file is read after all.
 * Threads: any. Blocks as long as the disk takes, for some seconds at most.
 */
RF_NODISCARD int rf_gossip_keys_reload(struct rf_gossip *gossip, struct rf_error *err);

/* ---- status and counters ---- */

struct rf_gossip_status {
    bool joined; /* a seed has let us join, or another node has joined us, and we are not alone */
    bool left;   /* rf_gossip_leave is done */
    bool name_lost;               /* see RF_GOSSIP_EVENT_NAME_LOST */
    struct rf_address advertised; /* where other members reach this node */
    struct rf_address addr; /* what the tag `addr` says, if the machine's address stands in it;
                               otherwise no address */
    enum rf_gossip_state state;
    size_t members_count;
    size_t alive_count;                  /* alive or leaving, this node included */
    uint64_t join_tries_count;           /* of seeds, and of members known before */
    char join_error[RF_ERROR_TEXT_SIZE]; /* why the last attempt failed; empty: it did not */
    struct rf_error refusal;             /* see `checks_weight`; code 0: none */
};

/* Errors: -ETIMEDOUT, -ENOMEM. Threads: any; waits for the gossip thread like rf_gossip_members. */
RF_NODISCARD int rf_gossip_get_status(struct rf_gossip *gossip,
                                      struct rf_gossip_status *ret_status);

/* Lifetime: the node's. Threads: any may read. */
const struct rf_gossip_counters *rf_gossip_counters(const struct rf_gossip *gossip);

/* The machines' own counters. Errors: -ETIMEDOUT, -ENOMEM. Threads: any; waits for
 * the gossip thread like rf_gossip_members. */
RF_NODISCARD int rf_gossip_get_serf_stats(struct rf_gossip *gossip,
                                          struct rf_serf_stats *ret_stats);

#endif
