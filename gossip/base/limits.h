/* SPDX-License-Identifier: MIT
 *
 * limits.h - default ports and limits of a gossip node.
 */
#pragma once

constexpr int RF_GOSSIP_PORT_DEFAULT = 7370; /* a registry's gossip port; Serf agents use 7946 */
constexpr int RF_GOSSIP_CLIENTS_PORT = 9800; /* a registry's default client port */
constexpr int RF_GOSSIP_OWN_NAME_SIZE_MAX = 128; /* the limit of Go peers that validate names */
constexpr int RF_GOSSIP_META_SIZE_MAX = 512;     /* encoded tags: memberlist's MetaMaxSize */
constexpr int RF_GOSSIP_LABEL_SIZE_MAX = 255;    /* the length is one byte */
constexpr int RF_GOSSIP_SEEDS_MAX = 64;          /* enough to find one that is up */
constexpr int RF_GOSSIP_KEYS_MAX = 16; /* a rotation needs two; each may be tried on each packet */
/* queued for the consumer; an overflow causes a resync */
constexpr int RF_GOSSIP_EVENTS_MAX = 4096;
constexpr int RF_GOSSIP_STREAMS_MAX = 128; /* concurrent; memberlist's limit on push/pulls */
/* Buffered by all streams together, including decryption and decompression buffers. */
constexpr int RF_GOSSIP_STREAM_BYTES_MAX = 64 << 20;
/* Limits per peer address. An IPv6 /64 counts as one address, since one customer owns it. */
constexpr int RF_GOSSIP_ADDRESS_STREAMS_MAX = 32; /* accepted streams: a quarter of the total */
/* Fits the largest possible state, compressed and decompressed. */
constexpr int RF_GOSSIP_ADDRESS_STREAM_BYTES_MAX = 48 << 20;
constexpr int RF_GOSSIP_KEYS_TIMEOUT_MS_MAX = 10 * 60 * 1000; /* for rf_gossip_keys_query */
constexpr int RF_GOSSIP_KEYS_RELAYS_MAX = 5;
/* distinct keys in a report; the rest are omitted */
constexpr int RF_GOSSIP_KEYS_REPORTED_MAX = 256;
constexpr int RF_GOSSIP_KEY_TEXT_SIZE = 45; /* base64 of 32 bytes, and a NUL */
