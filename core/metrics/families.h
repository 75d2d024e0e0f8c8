/* SPDX-License-Identifier: MIT
 *
 * families.h - every metric family that a registry exports.
 *
 * /metrics, `registry -list-metrics` and docs/reference/metrics.md are generated from this table.
 * The counter tables (counters.h) assign each counter to one series of a family.
 */
#pragma once

/*
 * X(type, name, label names, HELP text). Names follow the Prometheus conventions: base units, and
 * _total for counters. Add a label value only if the sum over that label still has a meaning.
 * Otherwise add a family.
 */
#define RF_METRIC_FAMILIES(X)                                                                      \
    X(GAUGE, regfast_info, "version,node,placement,engine,engine_reason",                          \
      "Version and configuration of this registry. Always 1.")                                     \
    X(GAUGE, regfast_ready, "", "1 if the registry is ready (/readyz returns 200), otherwise 0.")  \
    X(GAUGE, regfast_cluster_state, "scope,state",                                                 \
      "1 for the present state: current, alone, stale or unavailable. The scope is registry, "     \
      "groups for the worst state of any group, or a source that is on, such as etcd.")            \
    X(GAUGE, regfast_source_age_seconds, "source",                                                 \
      "Time since the groups from etcd or kubernetes were last known to be current, sampled "      \
      "every "                                                                                     \
      "second. Absent if the source is off.")                                                      \
    X(GAUGE, regfast_etcd_full, "",                                                                \
      "1 after etcd has refused a write of this registry because its database is full, until it "  \
      "accepts writes again. Otherwise 0.")                                                        \
    X(GAUGE, regfast_workers, "", "Worker threads that serve clients.")                            \
    X(GAUGE, regfast_time_seconds, "",                                                             \
      "Unix time on the host of this registry, sampled every second.")                             \
    X(GAUGE, regfast_last_reload_failed, "",                                                       \
      "1 if the last SIGHUP could not reload one of the files, or while a changed certificate "    \
      "is refused, otherwise 0.")                                                                  \
    X(GAUGE, regfast_tokens_digest, "",                                                            \
      "48-bit digest of the loaded tokens file, or 0 without one. Equal on registries that have "  \
      "the same tokens.")                                                                          \
    X(GAUGE, regfast_data_dir_failing, "file",                                                     \
      "1 while a snapshot or log in -data-dir cannot be written, otherwise 0.")                    \
    X(GAUGE, regfast_data_dir_kept_files, "",                                                      \
      "Files in -data-dir that a start could not use in full, and has kept as NAME.kept.N.")       \
    X(GAUGE, regfast_overdue_groups, "",                                                           \
      "Groups that are stale because this registry cannot publish their changes.")                 \
    X(COUNTER, regfast_catalog_updates_total, "",                                                  \
      "Versions of the catalog published since the start.")                                        \
    X(GAUGE, regfast_catalog_digest, "",                                                           \
      "48-bit digest of the catalog. Equal on registries that give the same answers.")             \
    X(GAUGE, regfast_groups, "",                                                                   \
      "Groups in the catalog. The per-group metrics cover the first 1000.")                        \
    X(GAUGE, regfast_members, "", "Members of all groups, in any state.")                          \
    X(GAUGE, regfast_members_in_ring, "", "Members of all groups that own keys.")                  \
    X(GAUGE, regfast_ring_memory_bytes, "kind",                                                    \
      "Memory of the rings' lookup tables (used), and -max-ring-memory (max).")                    \
    X(GAUGE, regfast_group_members, "group,state", "Members of a group, by state.")                \
    X(GAUGE, regfast_group_unhealthy_members, "group",                                             \
      "Alive or leaving members of a group whose health check fails, or has not passed yet.")      \
    X(GAUGE, regfast_group_next_weight_members, "group",                                           \
      "Members of a group that have announced a next weight, as in a handover. Absent if none "    \
      "has.")                                                                                      \
    X(GAUGE, regfast_group_handover_problems, "group,kind",                                        \
      "Running members of a group that report a problem of the exclusive handover: stuck_move, "   \
      "keys_lost or cannot_receive.")                                                              \
    X(GAUGE, regfast_group_load, "group,kind",                                                     \
      "Cost per minute that the members of a group report, for each 1000 of weight: of the "       \
      "busiest "                                                                                   \
      "member (largest), and the mean. Absent without reports.")                                   \
    X(GAUGE, regfast_group_panic, "group",                                                         \
      "1 if a group is in panic mode: too few members are healthy, so unhealthy ones stay in the " \
      "ring.")                                                                                     \
    X(GAUGE, regfast_group_drain_timestamp_seconds, "group",                                       \
      "Unix time at which the oldest drain of a running member began. Absent if none is "          \
      "draining.")                                                                                 \
    X(GAUGE, regfast_group_down, "group",                                                          \
      "1 if no member of a group owns keys, unless all have stopped as planned. A group that has " \
      "lost all its members without a planned stop stays at 1 for an hour.")                       \
    X(GAUGE, regfast_group_largest_share_ratio, "group",                                           \
      "Largest fraction of a group's key space that one member owns, while shares are known.")     \
    X(COUNTER, regfast_member_exits_total, "group,reason",                                         \
      "Members that went out of service. The reasons crashed, expired and check_failed are "       \
      "failures; the others are planned. Groups beyond the first 1000 count as (other).")          \
    X(COUNTER, regfast_members_limited_total, "action",                                            \
      "Member announcements that were refused, because of invalid tags or a ring that would be "   \
      "too large; whose weight was capped at the maximum; or that were displaced, because their "  \
      "group belongs to another source. Malformed counts objects of etcd and Kubernetes, "         \
      "and over_quota the registrations that exceeded the quota of their token.")                  \
    X(GAUGE, regfast_registries, "count",                                                          \
      "The cluster size, the registries that are reachable (heard), and those with a direct peer " \
      "stream. Each includes this registry. Differing are the connected ones whose catalog has "   \
      "not equalled this one for 5 s. The failure tolerance is how many more can fail before "     \
      "this one no longer reaches a majority. Holding is 1 while this registry keeps expired "     \
      "members listed, because nearly all members have stopped renewing.")                         \
    X(GAUGE, regfast_leases_held, "",                                                              \
      "Leases that were last renewed at this registry, or all leases if they are in etcd.")        \
    X(GAUGE, regfast_unproven_hosts, "host",                                                       \
      "1 for each host that does not answer probes, so that its members keep their whole TTL. "    \
      "Hosts beyond the first 64 count as (other). Absent without -host-probe-port.")              \
    X(COUNTER, regfast_peer_streams_total, "event",                                                \
      "Streams to other registries that were opened, lost, or rejected because of a key, a label " \
      "or invalid data.")                                                                          \
    X(COUNTER, regfast_requests_total, "protocol,method,code",                                     \
      "Completed requests, by protocol, method and result code. A stream counts once.")            \
    X(HISTOGRAM, regfast_request_duration_seconds, "",                                             \
      "Time from receiving a request to passing its reply to the kernel.")                         \
    X(COUNTER, regfast_insecure_requests_total, "kind",                                            \
      "Requests that were allowed in plaintext although TLS is on, or as anonymous although "      \
      "tokens are. Health checks do not count. The log has the clients' addresses.")               \
    X(COUNTER, regfast_keys_matched_total, "",                                                     \
      "Keys looked up over the binary protocol, HTTP and gRPC.")                                   \
    X(GAUGE, regfast_watches_open, "", "Group watches currently open.")                            \
    X(COUNTER, regfast_watch_pages_total, "", "Pages of snapshots and changes sent to watchers.")  \
    X(COUNTER, regfast_reply_cache_total, "reply,result",                                          \
      "Replies that reused an encoding (hit) or needed one (miss): a binary watch_page, or the "   \
      "body of a list or update over HTTP and gRPC. A ring miss is a lookup that had to wait for " \
      "its ring. If ring misses keep growing, raise -max-ring-memory.")                            \
    X(COUNTER, regfast_watch_bytes_total, "",                                                      \
      "Bytes of watch pages sent over the binary protocol.")                                       \
    X(GAUGE, regfast_connections_open, "", "Client connections currently open.")                   \
    X(GAUGE, regfast_connections_max, "",                                                          \
      "Limit on client connections: -max-connections, or less if the open file limit requires "    \
      "it.")                                                                                       \
    X(COUNTER, regfast_connections_accepted_total, "", "Client connections accepted.")             \
    X(COUNTER, regfast_connections_refused_total, "",                                              \
      "Client connections refused because the connection limit was reached.")                      \
    X(COUNTER, regfast_connections_closed_total, "reason",                                         \
      "Client connections closed, by reason. A slow client did not read its replies within "       \
      "-stall-timeout. An evicted connection made room for a new one at the connection limit. "    \
      "A silent one had not renewed its leases for their TTL.")                                    \
    X(COUNTER, regfast_tls_handshakes_total, "outcome",                                            \
      "TLS handshakes on the client port: completed, failed with an alert, abandoned before the "  \
      "end, timed_out, or dropped to make room for others.")                                       \
    X(GAUGE, regfast_tls_certificate_timestamp_seconds, "event",                                   \
      "Unix time of the expiry of the served chain, and from which its renewal is overdue: in "    \
      "the last fifth of a lifetime, and for at most 30 days. Absent without TLS.")                \
    X(COUNTER, regfast_client_bytes_total, "direction",                                            \
      "Bytes received from and sent to clients, excluding DNS.")                                   \
    X(COUNTER, regfast_io_errors_total, "operation",                                               \
      "Failed operations on client and DNS sockets, excluding connection resets.")                 \
    X(COUNTER, regfast_worker_events_total, "event",                                               \
      "Batches of requests processed by the workers, their waits for I/O by blocking or by busy "  \
      "polling, and receives retried because no shared io_uring buffer was free. Also lookups "    \
      "that sent a hot key away from its owner (key_spread), or whose zone had no member "         \
      "(zone_fallback), and lease renewals that a worker answered by itself (renewal). "           \
      "Also seconds in which a worker was short of memory for its clients (memory_shortage), and " \
      "writes that it refused for lack of memory (write_refused).")                                \
    X(COUNTER, regfast_dns_replies_truncated_total, "",                                            \
      "DNS replies that were too small to list all members.")                                      \
    X(GAUGE, regfast_dns_connections_open, "", "DNS TCP connections currently open.")              \
    X(GAUGE, regfast_gossip_members, "state",                                                      \
      "Gossip members known to this registry, including itself. Leaving members count as alive.")  \
    X(GAUGE, regfast_gossip_health_score, "",                                                      \
      "Lifeguard local health score: 0 is healthy, higher values slow down this registry's "       \
      "probes.")                                                                                   \
    X(COUNTER, regfast_gossip_probe_misses_total, "outcome",                                       \
      "Probes without a timely direct ack: unanswered, refused (port closed), acked late or "      \
      "indirectly, or acked only over TCP.")                                                       \
    X(GAUGE, regfast_gossip_probes_without_udp, "",                                                \
      "Probes that were acked only over TCP since the last ack over UDP. It grows while UDP to "   \
      "or from this registry is blocked.")                                                         \
    X(COUNTER, regfast_gossip_failure_detector_events_total, "event",                              \
      "Probes, suspicions, refutations, isolation checks and local pauses seen by the failure "    \
      "detector.")                                                                                 \
    X(COUNTER, regfast_gossip_paused_seconds_total, "",                                            \
      "Total length of the pauses of this process that delayed a gossip timer.")                   \
    X(COUNTER, regfast_gossip_events_total, "event",                                               \
      "TCP streams, state exchanges (push/pull) and their reasons (sync), writes of "              \
      "members.snapshot, name conflicts, member removals, queries, keyring requests, and "         \
      "unencrypted messages that were accepted.")                                                  \
    X(COUNTER, regfast_gossip_messages_received_total, "layer,type",                               \
      "Gossip messages received, including duplicates.")                                           \
    X(COUNTER, regfast_gossip_messages_dropped_total, "layer,reason",                              \
      "Gossip messages that were ignored or not sent, by reason.")                                 \
    X(COUNTER, regfast_gossip_packets_total, "direction", "Gossip UDP packets received and sent.") \
    X(COUNTER, regfast_gossip_packets_dropped_total, "reason",                                     \
      "Gossip UDP packets dropped. An invalid packet is malformed or cannot be decrypted.")        \
    X(COUNTER, regfast_gossip_stream_errors_total, "reason",                                       \
      "Gossip TCP streams that failed or were refused. An invalid stream is malformed or cannot "  \
      "be decrypted. A throttled one came from an address that exceeded its share of streams or "  \
      "memory.")                                                                                   \
    X(COUNTER, regfast_gossip_bytes_total, "transport,direction",                                  \
      "Gossip payload bytes received and sent.")                                                   \
    X(GAUGE, regfast_gossip_queue_messages, "queue", "Broadcasts waiting to be gossiped.")         \
    X(GAUGE, regfast_gossip_table_entries, "table",                                                \
      "Entries in each bounded table of the gossip thread. With 0 keys, gossip is not encrypted.") \
    X(GAUGE, regfast_gossip_buffer_bytes, "buffer",                                                \
      "Memory held by gossip TCP streams (current and peak) and by recent user events, and the "   \
      "size of members.snapshot.")                                                                 \
    X(GAUGE, regfast_gossip_lamport_time, "clock", "Current value of each Serf Lamport clock.")    \
    X(COUNTER, process_cpu_seconds_total, "", "User and system CPU time used by the process.")     \
    X(GAUGE, process_resident_memory_bytes, "", "Resident set size of the process.")               \
    X(GAUGE, process_virtual_memory_bytes, "",                                                     \
      "Size of the virtual address space of the process.")                                         \
    X(GAUGE, process_open_fds, "", "File descriptors that the process has open.")                  \
    X(GAUGE, process_max_fds, "", "Soft limit on open file descriptors (RLIMIT_NOFILE).")          \
    X(GAUGE, process_start_time_seconds, "", "Unix time at which the process started.")

/* RF_METRIC_regfast_info and so on. */
enum rf_metric {
#define RF_METRIC_ID(type, name, labels, help) RF_METRIC_##name,
    RF_METRIC_FAMILIES(RF_METRIC_ID)
#undef RF_METRIC_ID
        RF_METRIC_FAMILIES_COUNT
};

struct rf_metric_family {
    const char *name;
    const char *type;   /* "counter", "gauge" or "histogram" */
    const char *labels; /* comma-separated names; "" if there are none */
    const char *help;
};

/* Indexed by enum rf_metric. */
extern const struct rf_metric_family rf_metric_families[RF_METRIC_FAMILIES_COUNT];
