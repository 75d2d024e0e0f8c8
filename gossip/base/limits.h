/* SPDX-License-Identifier: MIT
 *
 * limits.h - what a node takes at most, and why.
 */
#ifndef RF_GOSSIP_BASE_LIMITS_H
#define RF_GOSSIP_BASE_LIMITS_H

enum {
    RF_GOSSIP_PORT_DEFAULT = 7370,     /* of a registry; that of a serf agent is 7946 */
    RF_GOSSIP_CLIENTS_PORT = 9800,     /* of a registry, where it answers clients by default */
    RF_GOSSIP_OWN_NAME_SIZE_MAX = 128, /* what Go peers that validate names accept */
    RF_GOSSIP_META_SIZE_MAX = 512,     /* encoded tags: memberlist's MetaMaxSize */
    RF_GOSSIP_LABEL_SIZE_MAX = 255,    /* one length byte */
    RF_GOSSIP_SEEDS_MAX = 64,          /* more are not needed to find one that is up */
    RF_GOSSIP_KEYS_MAX = 16,           /* a rollover needs two; each is tried on each packet */
    RF_GOSSIP_EVENTS_MAX = 4096,       /* queued for the consumer; then it gets the whole list */
    RF_GOSSIP_STREAMS_MAX = 128,       /* at a time: memberlist's limit on push/pulls */
    RF_GOSSIP_STREAM_BYTES_MAX = 64 << 20, /* held by all streams together at any moment, with what
                                              is being decrypted and decompressed */
    /* Of one address, for IPv6 of one network of 64 bits, which is what one customer has. */
    RF_GOSSIP_ADDRESS_STREAMS_MAX = 32, /* accepted: a quarter, and all of 32 nodes behind it */
    RF_GOSSIP_ADDRESS_STREAM_BYTES_MAX = 48 << 20,  /* the largest state there can be, packed and
                                                       unpacked; what is left serves thousands */
    RF_GOSSIP_KEYS_TIMEOUT_MS_MAX = 10 * 60 * 1000, /* of rf_gossip_keys_query */
    RF_GOSSIP_KEYS_RELAYS_MAX = 5,
    RF_GOSSIP_KEYS_REPORTED_MAX = 256, /* different keys in a report; further ones are not told */
    RF_GOSSIP_KEY_TEXT_SIZE = 45,      /* base64 of 32 bytes, and a NUL */
};

#endif
