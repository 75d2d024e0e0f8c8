/* SPDX-License-Identifier: MIT
 *
 * counters.h - the counters of a gossip node: its I/O, its SWIM layer and its Serf layer.
 */
#pragma once

#include <stdint.h>

#include "core/metrics/counters.h"

/* X(field, metric family, label values): see core/metrics/counters.h. */
#define RF_GOSSIP_COUNTERS(X)                                                           \
    X(packets_received, regfast_gossip_packets_total, "received")                       \
    X(packets_sent, regfast_gossip_packets_total, "sent")                               \
    X(packet_bytes_received, regfast_gossip_bytes_total, "udp,received")                \
    X(packet_bytes_sent, regfast_gossip_bytes_total, "udp,sent")                        \
    X(packets_rejected, regfast_gossip_packets_dropped_total, "invalid")                \
    X(packets_replayed, regfast_gossip_packets_dropped_total, "replayed")               \
    X(packets_lost, regfast_gossip_packets_dropped_total, "receive_buffer_full")        \
    X(packet_send_errors, regfast_gossip_packets_dropped_total, "send_error")           \
    X(packet_parts_rejected, regfast_gossip_messages_dropped_total, "packet,malformed") \
    X(streams_accepted, regfast_gossip_events_total, "stream_inbound")                  \
    X(streams_connected, regfast_gossip_events_total, "stream_outbound")                \
    X(streams_failed, regfast_gossip_stream_errors_total, "network")                    \
    X(streams_rejected, regfast_gossip_stream_errors_total, "invalid")                  \
    X(streams_timed_out, regfast_gossip_stream_errors_total, "timeout")                 \
    X(streams_refused, regfast_gossip_stream_errors_total, "limit")                     \
    X(streams_replayed, regfast_gossip_stream_errors_total, "replayed")                 \
    X(accept_errors, regfast_gossip_stream_errors_total, "accept")                      \
    X(streams_refused_address, regfast_gossip_stream_errors_total, "throttled")         \
    X(stream_bytes_received, regfast_gossip_bytes_total, "tcp,received")                \
    X(stream_bytes_sent, regfast_gossip_bytes_total, "tcp,sent")                        \
    X(join_attempts, regfast_gossip_events_total, "sync_join")                          \
    X(key_requests, regfast_gossip_events_total, "keyring_request")                     \
    X(key_requests_failed, regfast_gossip_events_total, "keyring_error")                \
    X(plaintext_packets, regfast_gossip_events_total, "plaintext_packet")               \
    X(plaintext_streams, regfast_gossip_events_total, "plaintext_stream")               \
    X(resyncs, regfast_gossip_events_total, "event_queue_overflow")                     \
    X(snapshot_writes, regfast_gossip_events_total, "snapshot_appended")                \
    X(snapshot_compactions, regfast_gossip_events_total, "snapshot_compacted")          \
    X(snapshot_errors, regfast_gossip_events_total, "snapshot_failed")                  \
    X(snapshot_records_dropped, regfast_gossip_events_total, "snapshot_skipped")        \
    X(snapshot_size, regfast_gossip_buffer_bytes, "snapshot")                           \
    X(snapshot_failing, regfast_data_dir_failing, "members")                            \
    X(streams, regfast_gossip_table_entries, "streams")                                 \
    X(stream_bytes, regfast_gossip_buffer_bytes, "streams")                             \
    X(stream_bytes_peak, regfast_gossip_buffer_bytes, "streams_peak")                   \
    X(keys, regfast_gossip_table_entries, "keys")                                       \
    X(members_alive, regfast_gossip_members, "alive")

RF_COUNTERS_STRUCT(rf_gossip_counters, RF_GOSSIP_COUNTERS);

constexpr int RF_GOSSIP_COUNTERS_COUNT = RF_COUNTERS_COUNT(RF_GOSSIP_COUNTERS);

extern const struct rf_counter_info rf_gossip_counters_info[RF_GOSSIP_COUNTERS_COUNT];

/* Rows as above. Plain integers that only the gossip thread reads and writes. */
#define RF_SWIM_STATS(X)                                                                           \
    X(pings_received, regfast_gossip_messages_received_total, "swim,ping")                         \
    X(indirect_pings_received, regfast_gossip_messages_received_total, "swim,indirect_ping")       \
    X(acks_received, regfast_gossip_messages_received_total, "swim,ack")                           \
    X(nacks_received, regfast_gossip_messages_received_total, "swim,nack")                         \
    X(alives_received, regfast_gossip_messages_received_total, "swim,alive")                       \
    X(suspects_received, regfast_gossip_messages_received_total, "swim,suspect")                   \
    X(deads_received, regfast_gossip_messages_received_total, "swim,dead")                         \
    X(users_received, regfast_gossip_messages_received_total, "swim,user")                         \
    X(dropped_malformed, regfast_gossip_messages_dropped_total, "swim,malformed")                  \
    X(dropped_unknown, regfast_gossip_messages_dropped_total, "swim,unknown_type")                 \
    X(dropped_version, regfast_gossip_messages_dropped_total, "swim,incompatible_version")         \
    X(dropped_out_of_range, regfast_gossip_messages_dropped_total, "swim,out_of_range")            \
    X(dropped_nodes_max, regfast_gossip_messages_dropped_total, "swim,node_limit")                 \
    X(dropped_relays_max, regfast_gossip_messages_dropped_total, "swim,relay_limit")               \
    X(dropped_memory, regfast_gossip_messages_dropped_total, "swim,out_of_memory")                 \
    X(unknown_peers_refused, regfast_gossip_messages_dropped_total, "swim,unknown_peer")           \
    X(broadcasts_dropped, regfast_gossip_messages_dropped_total, "swim,broadcast_limit")           \
    X(probes, regfast_gossip_failure_detector_events_total, "probe")                               \
    X(probes_failed, regfast_gossip_probe_misses_total, "unanswered")                              \
    X(probes_refused, regfast_gossip_probe_misses_total, "refused")                                \
    X(probes_indirect, regfast_gossip_probe_misses_total, "indirect")                              \
    X(probes_tcp, regfast_gossip_probe_misses_total, "tcp")                                        \
    X(probes_without_udp, regfast_gossip_probes_without_udp, "")                                   \
    X(suspicions, regfast_gossip_failure_detector_events_total, "suspicion")                       \
    X(suspicions_fired, regfast_gossip_failure_detector_events_total, "suspicion_timeout")         \
    X(suspect_notifications, regfast_gossip_failure_detector_events_total, "suspect_notification") \
    X(refutations, regfast_gossip_failure_detector_events_total, "refutation")                     \
    X(isolation_checks, regfast_gossip_failure_detector_events_total, "isolation_check")           \
    X(pauses, regfast_gossip_failure_detector_events_total, "pause")                               \
    X(pauses_ms, regfast_gossip_paused_seconds_total, "")                                          \
    X(conflicts, regfast_gossip_events_total, "name_conflict")                                     \
    X(name_checks, regfast_gossip_events_total, "name_check")                                      \
    X(name_checks_dropped, regfast_gossip_events_total, "name_check_skipped")                      \
    X(address_changes, regfast_gossip_events_total, "address_change")                              \
    X(push_pulls, regfast_gossip_events_total, "push_pull_merged")                                 \
    X(push_pulls_refused, regfast_gossip_events_total, "push_pull_incompatible")                   \
    X(push_pulls_failed, regfast_gossip_events_total, "push_pull_failed")                          \
    X(push_pulls_early, regfast_gossip_events_total, "sync_catch_up")                              \
    X(unknown_peer_syncs, regfast_gossip_events_total, "sync_unknown_peer")                        \
    X(nodes, regfast_gossip_table_entries, "nodes")                                                \
    X(nodes_suspect, regfast_gossip_table_entries, "suspects")                                     \
    X(relays, regfast_gossip_table_entries, "indirect_pings")                                      \
    X(exchanges, regfast_gossip_table_entries, "outbound_streams")                                 \
    X(queue_depth, regfast_gossip_queue_messages, "membership")                                    \
    X(awareness_score, regfast_gossip_health_score, "")

struct rf_swim_stats {
#define RF_SWIM_STATS_FIELD(name, family, labels) uint64_t name;
    RF_SWIM_STATS(RF_SWIM_STATS_FIELD)
#undef RF_SWIM_STATS_FIELD
};

#define RF_SERF_STATS(X)                                                                     \
    X(intents_received, regfast_gossip_messages_received_total, "serf,intent")               \
    X(events_received, regfast_gossip_messages_received_total, "serf,user_event")            \
    X(queries_received, regfast_gossip_messages_received_total, "serf,query")                \
    X(responses_received, regfast_gossip_messages_received_total, "serf,query_response")     \
    X(relays_received, regfast_gossip_messages_received_total, "serf,relay")                 \
    X(duplicates, regfast_gossip_messages_dropped_total, "serf,duplicate")                   \
    X(serf_dropped_malformed, regfast_gossip_messages_dropped_total, "serf,malformed")       \
    X(serf_dropped_unknown, regfast_gossip_messages_dropped_total, "serf,unknown_type")      \
    X(serf_dropped_out_of_range, regfast_gossip_messages_dropped_total, "serf,out_of_range") \
    X(serf_dropped_old, regfast_gossip_messages_dropped_total, "serf,too_old")               \
    X(serf_dropped_limit, regfast_gossip_messages_dropped_total, "serf,buffer_limit")        \
    X(serf_dropped_memory, regfast_gossip_messages_dropped_total, "serf,out_of_memory")      \
    X(refuted_leaves, regfast_gossip_failure_detector_events_total, "leave_refutation")      \
    X(reconnects, regfast_gossip_events_total, "sync_reconnect")                             \
    X(queries_matched, regfast_gossip_events_total, "query")                                 \
    X(reaped, regfast_gossip_events_total, "member_reaped")                                  \
    X(force_leaves, regfast_gossip_events_total, "force_leave")                              \
    X(members_failed, regfast_gossip_members, "failed")                                      \
    X(members_left, regfast_gossip_members, "left")                                          \
    X(members, regfast_gossip_table_entries, "members")                                      \
    X(snapshot_peers, regfast_gossip_table_entries, "snapshot_peers")                        \
    X(intents, regfast_gossip_table_entries, "intents")                                      \
    X(queries_kept, regfast_gossip_table_entries, "queries")                                 \
    X(intent_queue_depth, regfast_gossip_queue_messages, "intent")                           \
    X(query_queue_depth, regfast_gossip_queue_messages, "query")                             \
    X(event_queue_depth, regfast_gossip_queue_messages, "user_event")                        \
    X(event_bytes, regfast_gossip_buffer_bytes, "user_events")                               \
    X(member_time, regfast_gossip_lamport_time, "member")                                    \
    X(event_time, regfast_gossip_lamport_time, "user_event")                                 \
    X(query_time, regfast_gossip_lamport_time, "query")

struct rf_serf_stats {
    struct rf_swim_stats swim;
#define RF_SERF_STATS_FIELD(name, family, labels) uint64_t name;
    RF_SERF_STATS(RF_SERF_STATS_FIELD)
#undef RF_SERF_STATS_FIELD
};
