/* SPDX-License-Identifier: MIT
 *
 * counters.h - everything that a node of the cluster counts: the node itself, its SWIM machine, its
 * Serf machine. One table each, from which struct, names and explanations come.
 */
#ifndef RF_GOSSIP_BASE_COUNTERS_H
#define RF_GOSSIP_BASE_COUNTERS_H

#include <stdint.h>

#include "core/metrics/counters.h"

/* kind, name, unit, meaning: see core/metrics/counters.h. */
#define RF_GOSSIP_COUNTERS(X)                                                                    \
    X(TOTAL, packets_received, "packets", "UDP packets received")                                \
    X(TOTAL, packets_sent, "packets", "UDP packets sent")                                        \
    X(TOTAL, packet_bytes_received, "bytes", "UDP payload received")                             \
    X(TOTAL, packet_bytes_sent, "bytes", "UDP payload sent")                                     \
    X(TOTAL, packets_rejected, "packets", "UDP packets that are malformed or that no key opens") \
    X(TOTAL, packets_replayed, "packets", "encrypted UDP packets that came a second time")       \
    X(TOTAL, packets_lost, "packets", "UDP packets lost: the system's receive buffer was full")  \
    X(TOTAL, packet_parts_rejected, "messages", "malformed messages inside good UDP packets")    \
    X(TOTAL, packet_send_errors, "packets", "UDP packets that the system refused to send")       \
    X(TOTAL, streams_accepted, "streams", "TCP streams accepted")                                \
    X(TOTAL, streams_connected, "streams", "TCP streams opened to others")                       \
    X(TOTAL, streams_failed, "streams", "TCP streams ended by an error of the network or peer")  \
    X(TOTAL, streams_rejected, "streams", "TCP streams that are malformed or that no key opens") \
    X(TOTAL, streams_timed_out, "streams", "TCP streams that were not done in time")             \
    X(TOTAL, streams_refused, "streams",                                                         \
      "TCP streams closed at once: too many, or too many bytes")                                 \
    X(TOTAL, streams_refused_address, "streams",                                                 \
      "of these, because their address has too many already, or too many bytes")                 \
    X(TOTAL, streams_replayed, "streams", "encrypted TCP messages that came a second time")      \
    X(TOTAL, stream_bytes_received, "bytes", "TCP payload received")                             \
    X(TOTAL, stream_bytes_sent, "bytes", "TCP payload sent")                                     \
    X(TOTAL, accept_errors, "errors", "accepts that failed: no descriptors or no memory")        \
    X(TOTAL, join_tries, "tries", "attempts to join through -registries or known members")       \
    X(TOTAL, events, "events", "events made for the consumer")                                   \
    X(TOTAL, key_requests, "requests", "requests of the cluster about this node's keys")         \
    X(TOTAL, key_requests_failed, "requests", "of these failed, on the disk or otherwise")       \
    X(TOTAL, resyncs, "events",                                                                  \
      "whole lists of members given to the consumer because its queue was full")                 \
    X(TOTAL, snapshot_writes, "writes", "records appended to the snapshot's file")               \
    X(TOTAL, snapshot_wholes, "writes", "whole snapshots written")                               \
    X(TOTAL, snapshot_errors, "errors", "writes of the snapshot that failed")                    \
    X(TOTAL, snapshot_waits, "times", "records that waited while others were written")           \
    X(TOTAL, snapshot_records_dropped, "records",                                                \
      "records not written because a whole snapshot follows")                                    \
    X(GAUGE, snapshot_size, "bytes", "size of the snapshot's file")                              \
    X(GAUGE, streams, "streams", "TCP streams open")                                             \
    X(GAUGE, stream_bytes, "bytes", "bytes held by TCP streams")                                 \
    X(GAUGE, stream_bytes_peak, "bytes",                                                         \
      "the most that TCP streams ever held, with what was being decrypted and decompressed")     \
    X(GAUGE, keys, "keys", "keys that open what others send; 0: the gossip is not encrypted")    \
    X(GAUGE, members, "members", "members known, this node included")                            \
    X(GAUGE, members_alive, "members", "members alive or leaving, this node included")

RF_COUNTERS_STRUCT(rf_gossip_counters, RF_GOSSIP_COUNTERS);

enum { RF_GOSSIP_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_GOSSIP_COUNTERS) };

extern const struct rf_counter_info rf_gossip_counters_info[RF_GOSSIP_COUNTERS_COUNT];

/* name, unit, meaning. Counters unless the meaning starts with "now:". */
#define RF_SWIM_STATS(X)                                                                        \
    X(pings_received, "messages", "pings received")                                             \
    X(indirect_pings_received, "messages", "requests to ping another node")                     \
    X(acks_received, "messages", "acks received")                                               \
    X(nacks_received, "messages", "nacks received")                                             \
    X(alives_received, "messages", "alive messages received")                                   \
    X(suspects_received, "messages", "suspect messages received")                               \
    X(deads_received, "messages", "dead messages received")                                     \
    X(users_received, "messages", "user messages received")                                     \
    X(packets_sent, "packets", "packets sent")                                                  \
    X(dropped_malformed, "messages", "dropped: not what the protocol says")                     \
    X(dropped_unknown, "messages", "dropped: unknown type, or one that is not for packets")     \
    X(dropped_version, "messages", "dropped: version vector that would block push/pulls")       \
    X(dropped_absurd, "messages", "dropped: an incarnation that jumps near the end of 32 bits") \
    X(dropped_nodes_max, "messages", "dropped: the node table is full")                         \
    X(dropped_relays_max, "messages", "indirect pings dropped: too many in flight")             \
    X(dropped_memory, "messages", "dropped: out of memory")                                     \
    X(strangers_refused, "messages",                                                            \
      "packets not sent: the address is no member's, or would get more than it sent")           \
    X(broadcasts_dropped, "messages",                                                           \
      "news not sent: the queue is full, or it is larger than a packet")                        \
    X(probes, "probes", "probes started")                                                       \
    X(probes_failed, "probes", "probes without any answer")                                     \
    X(probes_refused, "probes", "probes of ports where nobody listens any more")                \
    X(probes_indirect, "probes", "probes answered late, or through another node only")          \
    X(probes_tcp, "probes", "probes answered only by TCP")                                      \
    X(suspicions, "suspicions", "nodes that became suspect")                                    \
    X(suspicions_fired, "suspicions", "suspicions that ended in a death")                       \
    X(appeals, "messages", "suspicions told to the suspect alone")                              \
    X(call_rounds, "rounds", "times that others were called, to see if this node is cut off")   \
    X(refutations, "refutations", "suspicions of this node that it refuted")                    \
    X(calls_back, "exchanges", "push/pulls with unknown nodes that knew our name")              \
    X(conflicts, "conflicts", "messages that give a known name another address")                \
    X(claims, "claims", "names checked because a second node used them")                        \
    X(claims_dropped, "claims", "names not checked: too many at once")                          \
    X(names_moved, "claims", "names that moved because their old address no longer answered")   \
    X(push_pulls, "exchanges", "push/pulls that were merged")                                   \
    X(push_pulls_refused, "exchanges", "push/pulls not merged: versions do not agree")          \
    X(push_pulls_failed, "exchanges", "push/pulls opened by us that failed")                    \
    X(push_pulls_early, "exchanges", "push/pulls between the periodic ones, to catch up")       \
    X(pauses, "pauses", "times that this node itself was late and gave others more time")       \
    X(pauses_ms, "ms", "how late, all times together")                                          \
    X(nodes, "nodes", "now: nodes in the table, this one included")                             \
    X(nodes_alive, "nodes", "now: of these alive")                                              \
    X(nodes_suspect, "nodes", "now: of these suspect")                                          \
    X(relays, "pings", "now: pings on behalf of others that are not answered yet")              \
    X(exchanges, "exchanges", "now: streams of our own in flight")                              \
    X(queue_depth, "messages", "now: messages about nodes waiting to be gossiped")              \
    X(awareness_score, "points", "now: 0 healthy .. 7; probes get slower by this factor")

struct rf_swim_stats {
#define RF_SWIM_STATS_FIELD(name, unit, meaning) uint64_t name;
    RF_SWIM_STATS(RF_SWIM_STATS_FIELD)
#undef RF_SWIM_STATS_FIELD
};

/* name, unit, meaning. Counters unless the meaning starts with "now:". */
#define RF_SERF_STATS(X)                                                                  \
    X(intents_received, "messages", "join and leave intents received")                    \
    X(events_received, "messages", "user events received, repeats included")              \
    X(queries_received, "messages", "queries received, repeats included")                 \
    X(responses_received, "messages", "query responses received")                         \
    X(relays_received, "messages", "responses forwarded for others")                      \
    X(repeats, "messages", "events and queries that were known already")                  \
    X(queries_matched, "queries", "queries that were meant for this node too")            \
    X(serf_dropped_malformed, "messages", "dropped: not what the protocol says")          \
    X(serf_dropped_unknown, "messages", "dropped: unknown type, or not valid there")      \
    X(serf_dropped_absurd, "messages", "dropped: a Lamport time that jumps near the end") \
    X(serf_dropped_old, "messages", "events and queries dropped: too old")                \
    X(serf_dropped_limit, "messages", "dropped: a buffer of ours is full")                \
    X(serf_dropped_memory, "messages", "dropped: out of memory")                          \
    X(refuted_leaves, "intents", "leave intents about us that we refuted")                \
    X(joins_done, "joins", "addresses through which we joined")                           \
    X(reconnects, "exchanges", "attempts to reach failed members")                        \
    X(reaped, "members", "members forgotten")                                             \
    X(forgets, "intents", "members declared to have left, by our operators")              \
    X(guests_expired, "members", "members by HTTP that were not renewed here in time")    \
    X(guests_taken_over, "members", "members by HTTP taken over from another registry")   \
    X(guest_orders_passed, "requests", "writes by HTTP passed on to another registry")    \
    X(members, "members", "now: members remembered, this one included")                   \
    X(members_failed, "members", "now: of these failed")                                  \
    X(members_left, "members", "now: of these left")                                      \
    X(guests, "members", "now: members by HTTP that are remembered")                      \
    X(guests_hosted, "members", "now: of these the ones that this node speaks for")       \
    X(contacts, "nodes", "now: nodes of a snapshot that are no members again yet")        \
    X(intents, "intents", "now: recent intents of unknown names")                         \
    X(intent_queue_depth, "messages", "now: intents waiting to be gossiped")              \
    X(query_queue_depth, "messages", "now: queries waiting to be gossiped")               \
    X(event_queue_depth, "messages", "now: user events waiting to be gossiped")           \
    X(event_bytes, "bytes", "now: recent user events kept for push/pulls and repeats")    \
    X(queries_kept, "queries", "now: recent queries kept to know repeats")                \
    X(member_time, "ticks", "now: Lamport clock of member states")                        \
    X(event_time, "ticks", "now: Lamport clock of user events")                           \
    X(query_time, "ticks", "now: Lamport clock of queries")

struct rf_serf_stats {
    struct rf_swim_stats swim;
#define RF_SERF_STATS_FIELD(name, unit, meaning) uint64_t name;
    RF_SERF_STATS(RF_SERF_STATS_FIELD)
#undef RF_SERF_STATS_FIELD
};

#endif
