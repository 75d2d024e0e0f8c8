/* SPDX-License-Identifier: MIT
 *
 * limits.h - default ports and limits of a gossip node.
 */
#pragma once

enum {
    RF_GOSSIP_PORT_DEFAULT = 7370,     /* a registry's gossip port; Serf agents use 7946 */
    RF_GOSSIP_CLIENTS_PORT = 9800,     /* a registry's default client port */
    RF_GOSSIP_OWN_NAME_SIZE_MAX = 128, /* the limit of Go peers that validate names */
    RF_GOSSIP_META_SIZE_MAX = 512,     /* encoded tags: memberlist's MetaMaxSize */
    RF_GOSSIP_LABEL_SIZE_MAX = 255,    /* the length is one byte */
    RF_GOSSIP_SEEDS_MAX = 64,          /* enough to find one that is up */
    RF_GOSSIP_KEYS_MAX = 16,           /* a rotation needs two; each may be tried on each packet */
    RF_GOSSIP_EVENTS_MAX = 4096,       /* queued for the consumer; an overflow causes a resync */
    RF_GOSSIP_STREAMS_MAX = 128,       /* concurrent; memberlist's limit on push/pulls */
    /* Buffered by all streams together, including decryption and decompression buffers. */
    RF_GOSSIP_STREAM_BYTES_MAX = 64 << 20,
    /* Limits per peer address. An IPv6 /64 counts as one address, since one customer owns it. */
    RF_GOSSIP_ADDRESS_STREAMS_MAX = 32, /* accepted streams: a quarter of the total */
    /* Fits the largest possible state, compressed and decompressed. */
    RF_GOSSIP_ADDRESS_STREAM_BYTES_MAX = 48 << 20,
    RF_GOSSIP_KEYS_TIMEOUT_MS_MAX = 10 * 60 * 1000, /* for rf_gossip_keys_query */
    RF_GOSSIP_KEYS_RELAYS_MAX = 5,
    RF_GOSSIP_KEYS_REPORTED_MAX = 256, /* distinct keys in a report; the rest are omitted */
    RF_GOSSIP_KEY_TEXT_SIZE = 45,      /* base64 of 32 bytes, and a NUL */
};
