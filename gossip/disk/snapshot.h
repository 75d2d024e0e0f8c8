/* SPDX-License-Identifier: MIT
 *
 * snapshot.h - what a node remembers of its cluster over a restart, and the records it is kept in.
 *
 * A snapshot is a row of records, each with its own CRC; later ones overrule earlier ones, so a
 * file of them is kept by appending, and made small again by writing a whole one anew. A record
 * that is cut or flipped is passed over byte by byte until the next sound one: damage costs the
 * records it is in and none beside. Damage makes a node slower to find the others, or wrong about
 * a guest for one time to live.
 *
 *     marker d7 | type u8 | payload size u16 | payload | CRC-32 of all before u32 (little-endian)
 *
 *     1 self    incarnation u32, name
 *     2 clocks  member, event and query time, u64 each
 *     3 member  1 alive or 0 failed u8, port u16, ip size (4 or 16) u8, ip, name
 *     4 forget  name
 *     5 guest   incarnation u32, name size u8, name, tags: this node is its host
 *     6 running seconds since 1970 u64: this node ran then, and had guests
 *
 * Records of other types are passed over, so that an older program can read what a newer one wrote.
 *
 * Pure: no file, clock or thread. Machines are restored by rf_serf_config.restore (serf.h).
 */
#ifndef RF_GOSSIP_DISK_SNAPSHOT_H
#define RF_GOSSIP_DISK_SNAPSHOT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "core/base/error.h"
#include "gossip/codec/message.h"
#include "gossip/table/leased.h"
#include "gossip/table/previous_nodes.h"

enum {
    /* head, the longest payload but a guest's (a member with 16 bytes of ip), CRC */
    RF_SNAPSHOT_RECORD_SIZE_MAX = 4 + 20 + RF_GOSSIP_NAME_SIZE_MAX + 4,
    RF_SNAPSHOT_LEASED_SIZE_MAX = 4 + 5 + RF_GOSSIP_NAME_SIZE_MAX + RF_META_SIZE_MAX + 4,
    /* What is read at most: twice a whole snapshot of RF_PREVIOUS_NODES_MAX, and what follows it.
     */
    RF_SNAPSHOT_SIZE_MAX = 64 << 20,
};

/* Lamport times as of serf.h; 0: not known. */
struct rf_snapshot_clocks {
    uint64_t member_time;
    uint64_t event_time;
    uint64_t query_time;
};

struct rf_snapshot {
    char name[RF_GOSSIP_NAME_SIZE_MAX + 1]; /* of the node that wrote it; empty: not known */
    uint32_t incarnation;                   /* the last one that node used; 0: not known */
    struct rf_snapshot_clocks clocks;
    struct rf_previous_nodes
        previous; /* members that were alive or had failed; not the node itself */
    struct rf_leased_table leased_table; /* that the node spoke for: names, tags and incarnations */
    uint64_t running_s;                  /* when it last did so, by the wall clock */
    size_t records_count;                /* sound ones */
    size_t skipped_size;                 /* bytes that were in none */
    size_t dropped_count;                /* members beyond RF_PREVIOUS_NODES_MAX */
};

/* Empty: nothing is known. Ends by fini. */
void rf_snapshot_init(struct rf_snapshot *snapshot, uint64_t seed);
void rf_snapshot_fini(struct rf_snapshot *snapshot);

/*
 * Applies the records in `bytes`, in order; any bytes will do. More is taken of no more than
 * RF_PREVIOUS_NODES_MAX members. Borrowed for the call.
 * Errors: -ENOMEM: what came before is applied. Cost: O(size).
 */
RF_NODISCARD int rf_snapshot_read(struct rf_snapshot *snapshot, struct rf_slice bytes);

/*
 * Each writes one record to `at` and returns its size. Names are 1..RF_GOSSIP_NAME_SIZE_MAX bytes,
 * addresses have an ip and a port.
 */
size_t rf_snapshot_put_self(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name,
                            uint32_t incarnation);
size_t rf_snapshot_put_clocks(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX],
                              const struct rf_snapshot_clocks *clocks);
size_t rf_snapshot_put_member(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name,
                              const struct rf_address *address, bool is_alive);
size_t rf_snapshot_put_remove(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], struct rf_slice name);
size_t rf_snapshot_put_leased(uint8_t at[RF_SNAPSHOT_LEASED_SIZE_MAX], struct rf_slice name,
                              struct rf_slice meta, uint32_t incarnation);
size_t rf_snapshot_put_running(uint8_t at[RF_SNAPSHOT_RECORD_SIZE_MAX], uint64_t wall_s);

#endif
