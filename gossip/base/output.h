/* SPDX-License-Identifier: MIT
 *
 * output.h - actions that the gossip state machines request from their driver, in order.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/encoding/address.h"
#include "gossip/base/records.h"

enum rf_output_type {
    RF_OUTPUT_PACKET,   /* send `bytes` to `address` as one datagram */
    RF_OUTPUT_EXCHANGE, /* connect to `address`, write `bytes`, wait for `expect` */
    RF_OUTPUT_MEMBER,   /* a member changed: `change`, `status`, `name`, `address`, `bytes` */
    /* a join attempt to one address ended: `code`, `text`, `pending_count` */
    RF_OUTPUT_JOIN_RESULT,
    /* The graceful leave is complete and the sockets may be closed. `code` is 0, or -EHOSTUNREACH
     * if no member responded. */
    RF_OUTPUT_LEFT,
    /* The node at `address` owns our name: shut down without a leave. `text` gives the reason. */
    RF_OUTPUT_NAME_LOST,
    RF_OUTPUT_NOTICE, /* an event to log: `notice`, `name`, `address`, `text` */
    RF_OUTPUT_RESYNC, /* outputs were lost (out of memory): reread the member list */
    /* Run `key_op` on the keyring, with the key in `bytes`, for node `name`. Then call
     * rf_serf_key_done with `request_id`. */
    RF_OUTPUT_KEY_REQUEST,
    RF_OUTPUT_RESPONSE,   /* `name` responded to our query `own_query_id`: `bytes`, or `is_ack` */
    RF_OUTPUT_QUERY_DONE, /* our query `own_query_id` ended: `code` is 0 or -ETIMEDOUT */
};

/* The reply that completes an exchange. */
enum rf_exchange_expect {
    RF_EXPECT_PUSH_PULL, /* a push/pull, or an err message */
    RF_EXPECT_ACK,       /* an ack */
};

/* The kind of a member change. The resulting status is in `status`. */
enum rf_member_change {
    RF_MEMBER_CHANGE_JOIN,   /* new or returned: alive, or leaving if an intent came first */
    RF_MEMBER_CHANGE_STATUS, /* between alive and leaving; still in the ring */
    RF_MEMBER_CHANGE_UPDATE, /* address, metadata or versions */
    RF_MEMBER_CHANGE_LEAVE,  /* left gracefully, or was force-left after failing */
    RF_MEMBER_CHANGE_FAILED, /* declared dead */
    RF_MEMBER_CHANGE_REAP,   /* removed from the member list */
};

enum rf_notice {
    RF_NOTICE_CONFLICT,       /* a node claims a known name from another address */
    RF_NOTICE_OWN_CONFLICT,   /* a node claims our name; a vote has started */
    RF_NOTICE_NAME_KEPT,      /* the vote named another address, but no process is there */
    RF_NOTICE_MOVED,          /* a name moved to another address */
    RF_NOTICE_WILDCARD,       /* a node advertises a wildcard address; its real one was inferred */
    RF_NOTICE_UDP_BROKEN,     /* a node acknowledges pings only over TCP */
    RF_NOTICE_REFUTE,         /* we refuted a suspect or dead message about us */
    RF_NOTICE_SUSPECT,        /* a node became suspect */
    RF_NOTICE_DEAD,           /* a node was declared dead by the node named in `text` */
    RF_NOTICE_PUSH_PULL_FAIL, /* a periodic push/pull or a reconnect failed: `text` */
    RF_NOTICE_ADDRESS_REUSED, /* another node answers at the address of one that we know */
    RF_NOTICE_PAUSED,         /* this process was paused; `text` gives the duration */
    RF_NOTICE_LIMIT,          /* limits caused drops in the last minute: `text` */
};

/* A keyring operation. */
enum rf_key_op {
    RF_KEY_LIST,
    RF_KEY_INSTALL, /* add a key for decryption */
    RF_KEY_USE,     /* make it the primary key, which encrypts */
    RF_KEY_REMOVE,
    RF_KEY_FINGERPRINTS, /* a list that reveals no key; see RF_SERF_FINGERPRINTS_KEY */
};

struct rf_output {
    enum rf_output_type type;
    int code; /* result of a join, leave or query: 0 or a negative code */
    struct rf_address address;
    const uint8_t *bytes; /* packet, first stream message, metadata, key or response */
    size_t bytes_size;
    const char *name; /* node name, NUL-terminated; may contain any byte */
    size_t name_size; /* excludes the terminator; a name may contain NUL bytes */
    const char *text; /* human-readable, or NULL */
    union {
        bool with_crc; /* RF_OUTPUT_PACKET: prepend the CRC header, after compression */
        struct {       /* RF_OUTPUT_EXCHANGE */
            uint64_t exchange_id;
            uint64_t deadline_ns; /* report a timeout at this time */
            enum rf_exchange_expect expect;
        };
        struct { /* RF_OUTPUT_MEMBER */
            uint64_t status_ltime;
            enum rf_member_change change;
            uint8_t status; /* enum rf_serf_status */
        };
        struct { /* RF_OUTPUT_JOIN_RESULT; `name`: the peer, if it has RF_PEER_TAG */
            uint64_t join_id;
            uint32_t pending_count; /* addresses of this join still in progress */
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

/* Appends a deep copy of `output`. Returns false if it was lost; see records.h. */
bool rf_output_put(struct rf_records *outputs, const struct rf_output *output);

/* Appends an RF_OUTPUT_NOTICE. `address` and `text` may be NULL. */
void rf_output_notice(struct rf_records *outputs, enum rf_notice notice, struct rf_slice name,
                      const struct rf_address *address, const char *text);

/* Pops the next output, or returns false. Its pointers are valid until the next put or clear. */
bool rf_output_next(struct rf_records *outputs, struct rf_output *ret_output);
