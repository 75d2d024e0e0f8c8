/* SPDX-License-Identifier: MIT
 *
 * output.h - what the gossip machines ask of their driver, in the order in which it is to be done.
 */
#ifndef RF_GOSSIP_BASE_OUTPUT_H
#define RF_GOSSIP_BASE_OUTPUT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/value/address.h"
#include "gossip/base/records.h"

enum rf_output_type {
    RF_OUTPUT_PACKET,      /* send `bytes` to `address` in one datagram */
    RF_OUTPUT_EXCHANGE,    /* connect to `address`, write `bytes`, wait for `expect` */
    RF_OUTPUT_MEMBER,      /* a member changed: `change`, `status`, `name`, `address`, `bytes` */
    RF_OUTPUT_JOIN_RESULT, /* one address of a join is done: `code`, `text`, `pending_count` */
    RF_OUTPUT_LEFT,        /* the graceful leave is complete: the sockets may be closed. `code`:
                              0, or -EHOSTUNREACH: no other member was heard */
    RF_OUTPUT_NAME_LOST,   /* the node at `address` owns our name: shut down now, without a leave;
                              `text` says why */
    RF_OUTPUT_NOTICE,      /* worth a line in the log: `notice`, `name`, `address`, `text` */
    RF_OUTPUT_RESYNC,      /* outputs were lost for want of memory: read the whole member list */
    RF_OUTPUT_KEY_REQUEST, /* change or list our keys: `key_op`, `bytes` the key, `name` who asks;
                              then rf_serf_key_done with `request_id` */
    RF_OUTPUT_RESPONSE,    /* `name` has answered our query `ask_id`: `bytes`, or `is_ack` */
    RF_OUTPUT_QUERY_DONE,  /* our query `ask_id` is over: `code` 0 all have answered, -ETIMEDOUT */
};

/* Which reply ends an exchange. */
enum rf_exchange_expect {
    RF_EXPECT_PUSH_PULL, /* a push/pull, or an err message */
    RF_EXPECT_ACK,       /* an ack */
};

/* What happened to a member. Its status after the change is in `status`. */
enum rf_member_change {
    RF_MEMBER_CHANGE_JOIN,   /* new, or back: alive (or leaving, by an intent known before) */
    RF_MEMBER_CHANGE_STATUS, /* alive -> leaving, or leaving -> alive: still in the ring */
    RF_MEMBER_CHANGE_UPDATE, /* address, metadata or versions */
    RF_MEMBER_CHANGE_LEAVE,  /* left gracefully, or failed and then declared to have left */
    RF_MEMBER_CHANGE_FAILED, /* declared dead */
    RF_MEMBER_CHANGE_REAP,   /* forgotten */
};

enum rf_notice {
    RF_NOTICE_CONFLICT,       /* a node claims a known name with another address */
    RF_NOTICE_OWN_CONFLICT,   /* a node claims our name: we ask the others whose it is */
    RF_NOTICE_NAME_KEPT,      /* they say another's, and nobody is left there */
    RF_NOTICE_MOVED,          /* a name has moved to another address */
    RF_NOTICE_WILDCARD,       /* a node announces a wildcard address; it was found all the same */
    RF_NOTICE_UDP_BROKEN,     /* a node answers pings by TCP only: UDP to it is broken */
    RF_NOTICE_REFUTE,         /* we were suspected or declared dead, and have answered */
    RF_NOTICE_SUSPECT,        /* a node is suspected, by us or by others */
    RF_NOTICE_DEAD,           /* a node is declared dead: by `text` */
    RF_NOTICE_PUSH_PULL_FAIL, /* a periodic push/pull or a reconnect failed; `text` says why */
    RF_NOTICE_PAUSED,         /* this node did nothing for a time: `text` says for how long */
    RF_NOTICE_LIMIT,          /* limits of ours turned something away in the last minute: `text` */
};

/* What is to be done with a key. */
enum rf_key_op {
    RF_KEY_LIST,
    RF_KEY_INSTALL, /* takes it in, for decrypting */
    RF_KEY_USE,     /* makes it the primary one, which encrypts */
    RF_KEY_REMOVE,
};

struct rf_output {
    enum rf_output_type type;
    int code; /* of a join result, a leave or the end of a query: 0, or a negative code */
    struct rf_address address;
    const uint8_t *bytes; /* packet, first stream message, metadata, key or answer */
    size_t bytes_size;
    const char *name; /* of the node concerned, NUL-terminated; may hold any other byte */
    size_t name_size; /* without the NUL; a name may contain NUL bytes of its own */
    const char *text; /* for people; NULL: none */
    union {
        bool with_crc; /* RF_OUTPUT_PACKET: put the CRC header before it (after compression) */
        struct {       /* RF_OUTPUT_EXCHANGE */
            uint64_t exchange_id;
            uint64_t deadline_ns; /* report a timeout then */
            enum rf_exchange_expect expect;
        };
        struct { /* RF_OUTPUT_MEMBER */
            uint64_t status_ltime;
            enum rf_member_change change;
            uint8_t status;              /* enum rf_serf_status */
            bool is_leased;              /* `address` is that of its host */
            uint32_t hosted_incarnation; /* of a living guest of this node; otherwise 0 */
        };
        struct { /* RF_OUTPUT_JOIN_RESULT */
            uint64_t join_id;
            uint32_t pending_count; /* addresses of this join that are not done yet */
        };
        enum rf_notice notice; /* RF_OUTPUT_NOTICE */
        struct {               /* RF_OUTPUT_KEY_REQUEST */
            uint64_t request_id;
            enum rf_key_op key_op;
        };
        struct { /* RF_OUTPUT_RESPONSE, RF_OUTPUT_QUERY_DONE */
            uint64_t own_query_id;
            bool is_ack;
        };
    };
};

/* Appends a copy of `output` and of what it points to. Returns whether it fitted: see records.h. */
bool rf_output_put(struct rf_records *outputs, const struct rf_output *output);

/* Puts a line for the log. `address` and `text` may be NULL. */
void rf_output_notice(struct rf_records *outputs, enum rf_notice notice, struct rf_slice name,
                      const struct rf_address *address, const char *text);

/* The next output; false: none is left. Its pointers stay valid until the next put or clear. */
bool rf_output_next(struct rf_records *outputs, struct rf_output *ret_output);

#endif
