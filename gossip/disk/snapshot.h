/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - the state that a node keeps across restarts, and its on-disk format.
 *
 * A snapshot is a sequence of records, each with a CRC. Later records override earlier ones, so the
 * file is updated by appending, and compacted by writing a full snapshot. After a truncated or
 * corrupt record the reader scans for the next valid one, so damage affects only the records that
 * it touches. At worst the node rejoins more slowly.
 *
 *     marker d7 | type u8 | payload size u16 | payload | CRC-32 of the above u32 (little-endian)
 *
 *     1 self    incarnation u32, name
 *     2 clocks  member, event and query time, u64 each
 *     3 member  1 alive or 0 failed u8, port u16, ip size (4 or 16) u8, ip, name
 *     4 remove  name
 *
 * Unknown record types are skipped, so that an older release can read a newer file.
 *
 * Pure: no file, clock or thread. rf_serf_config.restore (serf.h) restores a node from it.
 */
#pragma once

#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "gossip/codec/message.h"
#include "gossip/table/previous_nodes.h"

/* Header, the longest payload (an IPv6 member), and CRC. */
constexpr int RF_SNAPSHOT_RECORD_SIZE_MAX = 4 + 20 + RF_GOSSIP_NAME_SIZE_MAX + 4;
/* Read limit: twice a full snapshot of RF_PREVIOUS_NODES_MAX nodes, plus appended records. */
constexpr int RF_SNAPSHOT_SIZE_MAX = 64 << 20;

/* The Lamport clocks of serf.h; 0: unknown. */
struct rf_snapshot_clocks {
    uint64_t member_time;
    uint64_t event_time;
    uint64_t query_time;
};

struct rf_snapshot {
    char name[RF_GOSSIP_NAME_SIZE_MAX + 1]; /* of the node that wrote it; empty: unknown */
    uint32_t incarnation;                   /* the last one that it used; 0: unknown */
    struct rf_snapshot_clocks clocks;
    struct rf_previous_nodes previous; /* live and failed members, excluding the node itself */
    size_t records_count;              /* valid records */
    size_t skipped_size;               /* bytes outside valid records */
    bool is_damaged;      /* some of them are not what a crash leaves of the last record */
    bool is_newer;        /* a record has a type of a later release */
    size_t dropped_count; /* members beyond RF_PREVIOUS_NODES_MAX */
};

/* Initializes an empty snapshot. Release it with rf_snapshot_fini. */
void rf_snapshot_init(struct rf_snapshot *snapshot, uint64_t seed);
void rf_snapshot_fini(struct rf_snapshot *snapshot);

/*
 * Applies the records in `bytes` in order, up to RF_PREVIOUS_NODES_MAX members. Accepts arbitrary
 * input, which is borrowed for the call. O(size).
 * Errors: -ENOMEM; earlier records stay applied.
 */
[[nodiscard]] int rf_snapshot_read(struct rf_snapshot *snapshot, struct rf_slice bytes);

/* Each encodes one record at `at` and returns its size. Names have 1..RF_GOSSIP_NAME_SIZE_MAX
 * bytes; addresses need an IP and a port. */
size_t rf_snapshot_put_self(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name,
                            uint32_t incarnation);
size_t rf_snapshot_put_clocks(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX],
                              const struct rf_snapshot_clocks *clocks);
size_t rf_snapshot_put_member(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name,
                              const struct rf_address *address, bool is_alive);
size_t rf_snapshot_put_remove(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name);
