# SPDX-License-Identifier: MIT
# promtool test rules alerts_test.yml
# Samples are a minute apart. Each case compares all alerts that fire, so it also shows that the others do not.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: no target at all
    interval: 1m
    promql_expr_test:
      - expr: &firing 'count by (alertname, instance, group) (ALERTS{alertstate="firing"})'
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastClusterDown"}', value: 1}

  - name: no registry answers
    interval: 1m
    input_series:
      - {series: 'up{job="regfast",instance="a"}', values: 1 0x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastClusterDown"}', value: 1}
          - {labels: '{alertname="RegfastRegistryDown",instance="a"}', value: 1}

  - name: a static target is down, and alerts once
    interval: 1m
    input_series:
      - {series: 'up{job="regfast",instance="a"}', values: 1x9}
      - {series: 'up{job="regfast",instance="b"}', values: 1 0 1 0x5}
      - {series: 'regfast_registries{job="regfast",instance="a",count="size"}', values: 3x9}
      - {series: 'regfast_registries{job="regfast",instance="a",count="heard"}', values: 3 2 3 2x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="RegfastRegistryDown",instance="b"}', value: 1}

  - name: discovery has dropped a failed registry
    interval: 1m
    input_series:
      - &up {series: 'up{job="regfast",instance="a"}', values: 1x250}
      - {series: 'regfast_registries{job="regfast",instance="a",count="size"}', values: 3x9}
      - {series: 'regfast_registries{job="regfast",instance="a",count="heard"}', values: 3 2x8}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastRegistryDown"}', value: 1}

  - name: a restart, and then a partition
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_cluster_state{job="regfast",instance="a",scope="registry",state="current"}', values: 1 0 1 0x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="RegfastNoMajority",instance="a"}', value: 1}

  - name: registries differ
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="differing"}', values: 0 1 0 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 4m, exp_samples: []}
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RegfastRegistriesDisagree"}', value: 1}

  - name: two clusters of one
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="size"}', values: 1x5}
      - {series: 'regfast_registries{job="regfast",instance="b",count="size"}', values: 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastRegistriesDisagree"}', value: 1}

  - name: a hold
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="holding"}', values: 0 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 1m
        exp_samples:
          - {labels: '{alertname="RegfastMembersSilent"}', value: 1}

  - name: a relayed peer
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="heard"}', values: 3x5}
      - {series: 'regfast_registries{job="regfast",instance="a",count="connected"}', values: 3 2x4}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastPeerStreamMissing",instance="a"}', value: 1}

  - name: packet loss, and then a firewall
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_gossip_probes_without_udp{job="regfast",instance="a"}', values: 1 2 1 2 60+60x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RegfastUdpBlocked",instance="a"}', value: 1}

  - name: one stray packet, and a node with another key
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_gossip_packets_dropped_total{job="regfast",instance="a",reason="invalid"}', values: 0 1x20}
      - {series: 'regfast_gossip_packets_dropped_total{job="regfast",instance="b",reason="invalid"}', values: 0+5x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RegfastInvalidGossip",instance="b"}', value: 1}

  - name: a node with another key keeps trying to join, which uses only TCP
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_gossip_stream_errors_total{job="regfast",instance="a",reason="invalid"}', values: 0 1x20}
      - {series: 'regfast_gossip_stream_errors_total{job="regfast",instance="b",reason="invalid"}', values: 0+2x20}
    promql_expr_test:
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RegfastInvalidGossip",instance="b"}', value: 1}

  - name: registries are stopped and not started again
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="size"}', values: 3 2x20 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RegfastClusterTooSmall"}', value: 1}
      - expr: *firing
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="RegfastClusterTooSmall"}', value: 1}

  - name: a single registry
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_registries{job="regfast",instance="a",count="size"}', values: 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 20m, exp_samples: []}

  - name: a registry misses new tokens
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_tokens_digest{job="regfast",instance="a"}', values: 7 8x9}
      - {series: 'regfast_tokens_digest{job="regfast",instance="b"}', values: 7 8x9}
      - {series: 'regfast_tokens_digest{job="regfast",instance="c"}', values: 7x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RegfastTokensDiffer"}', value: 1}

  - name: an unfinished upgrade
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_info{job="regfast",instance="a",version="1"}', values: 1x250}
      - {series: 'regfast_info{job="regfast",instance="b",version="2"}', values: 1x250}
    promql_expr_test:
      - {expr: *firing, eval_time: 1h, exp_samples: []}
      - expr: *firing
        eval_time: 4h
        exp_samples:
          - {labels: '{alertname="RegfastVersionsDiffer"}', value: 1}

  - name: a crash loop; other programs do not count
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_info{job="regfast",instance="a"}', values: 1x9}
      - {series: 'process_start_time_seconds{job="regfast",instance="a"}', values: 0+60x9}
      - {series: 'process_start_time_seconds{job="regfast",instance="other"}', values: 0+60x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastRegistryRestarting",instance="a"}', value: 1}

  - name: pauses
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_gossip_paused_seconds_total{job="regfast",instance="a"}', values: 0 2 2 2 30}
    promql_expr_test:
      - {expr: *firing, eval_time: 3m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="RegfastRegistryPaused",instance="a"}', value: 1}

  - name: lookups fail; unknown DNS names do not count
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_requests_total{job="regfast",instance="a",protocol="http",method="match",code="ok"}', values: 0+900x20}
      - {series: 'regfast_requests_total{job="regfast",instance="a",protocol="dns",method="match",code="not_found"}', values: 0+900x20}
      - {series: 'regfast_requests_total{job="regfast",instance="a",protocol="http",method="match",code="not_found"}', values: 0x7 0+100x13}
    promql_expr_test:
      - {expr: *firing, eval_time: 7m, exp_samples: []}
      - expr: *firing
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="RegfastRequestsFailing"}', value: 1}

  - name: connections and descriptors
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_connections_open{job="regfast",instance="a"}', values: 70 90x5}
      - {series: 'regfast_connections_max{job="regfast",instance="a"}', values: 100x6}
      - {series: 'regfast_info{job="regfast",instance="b"}', values: 1x6}
      - {series: 'process_open_fds{job="regfast",instance="b"}', values: 70 90x5}
      - {series: 'process_max_fds{job="regfast",instance="b"}', values: 100x6}
      - {series: 'process_open_fds{job="regfast",instance="other"}', values: 90x6}
      - {series: 'process_max_fds{job="regfast",instance="other"}', values: 100x6}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastConnectionsNearLimit",instance="a"}', value: 1}
          - {labels: '{alertname="RegfastConnectionsNearLimit",instance="b"}', value: 1}

  - name: a shortage of buffer memory
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_worker_events_total{job="regfast",instance="a",event="memory_shortage"}', values: 0 0 0 7x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 4m
        exp_samples:
          - {labels: '{alertname="RegfastMemoryShortage",instance="a"}', value: 1}
      - {expr: *firing, eval_time: 10m, exp_samples: []}

  - name: a certificate with a day left, whose renewal is overdue in two minutes
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_tls_certificate_timestamp_seconds{job="regfast",instance="a",event="overdue"}', values: 120x5}
      - {series: 'regfast_tls_certificate_timestamp_seconds{job="regfast",instance="a",event="expiry"}', values: 86400x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastCertificateExpires",instance="a"}', value: 1}

  - name: a failed reload, until the next one
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_last_reload_failed{job="regfast",instance="a"}', values: 0 1 1 0}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastReloadFailed",instance="a"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: a full disk
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_data_dir_failing{job="regfast",instance="a",file="members"}', values: 0 1x5}
      - {series: 'regfast_data_dir_failing{job="regfast",instance="a",file="registry"}', values: 0 1x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastDataDirFailing",instance="a"}', value: 1}

  - name: a kept file, and overdue groups
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_data_dir_kept_files{job="regfast",instance="a"}', values: 0 0 1}
      - {series: 'regfast_overdue_groups{job="regfast",instance="a"}', values: 0 2 2}
      - {series: 'regfast_overdue_groups{job="regfast",instance="b"}', values: 0 1 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastFilesKept",instance="a"}', value: 1}
          - {labels: '{alertname="RegfastPublicationOverdue",instance="a"}', value: 1}

  - name: a source is away
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_source_age_seconds{job="regfast",instance="a",source="etcd"}', values: 1+60x5}
      - {series: 'regfast_source_age_seconds{job="regfast",instance="b",source="etcd"}', values: 1 61 1x3}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastSourceAway",instance="a"}', value: 1}

  - name: etcd is full
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_etcd_full{job="regfast",instance="a"}', values: 0 1 1 0}
      - {series: 'regfast_etcd_full{job="regfast",instance="b"}', values: 0 0 1 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - {expr: *firing, eval_time: 1m, exp_samples: [{labels: '{alertname="RegfastEtcdFull"}', value: 1}]}
      - {expr: *firing, eval_time: 2m, exp_samples: [{labels: '{alertname="RegfastEtcdFull"}', value: 1}]}
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: clocks
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_time_seconds{job="regfast",instance="a"}', values: 2+60x9}
      - {series: 'regfast_time_seconds{job="regfast",instance="b"}', values: 30+60x9}
      - {series: 'regfast_time_seconds{job="regfast",instance="c"}', values: -30+60x9}
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples:
          - {labels: '{alertname="RegfastClockSkew",instance="b"}', value: 1}
          - {labels: '{alertname="RegfastClockSkew",instance="c"}', value: 1}

  - name: rings that do not fit
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_reply_cache_total{job="regfast",instance="a",reply="ring"}', values: 0+600x20}
      - {series: 'regfast_ring_memory_bytes{job="regfast",instance="a",kind="used"}', values: 90x20}
      - {series: 'regfast_ring_memory_bytes{job="regfast",instance="a",kind="max"}', values: 100x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 17m
        exp_samples:
          - {labels: '{alertname="RegfastRingsEvicted",instance="a"}', value: 1}

  - name: a lost group, which one registry has forgotten
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_down{job="regfast",instance="a",group="web"}', values: 0 1x9}
      - {series: 'regfast_group_down{job="regfast",instance="b",group="web"}', values: 0 1x9}
      - {series: 'regfast_group_down{job="regfast",instance="c",group="web"}', values: 0 1 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="RegfastGroupDown",group="web"}', value: 1}

  - name: only a registry that is cut off sees failures
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_down{job="regfast",instance="a",group="web"}', values: 0x9}
      - {series: 'regfast_group_down{job="regfast",instance="b",group="web"}', values: 0x9}
      - {series: 'regfast_group_down{job="regfast",instance="c",group="web"}', values: 0 1x8}
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="crashed"}', values: 0x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="crashed"}', values: 0x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="crashed"}', values: 0 20x8}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}

  - name: panic
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_panic{job="regfast",instance="a",group="web"}', values: 0 1x5}
      - {series: 'regfast_group_panic{job="regfast",instance="b",group="web"}', values: 0 1x5}
      - {series: 'regfast_group_panic{job="regfast",instance="c",group="web"}', values: 0 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastGroupPanic",group="web"}', value: 1}

  - name: a stuck move, whose repair one registry misses
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_handover_problems{job="regfast",instance="a",group="web",kind="stuck_move"}', values: 0 2 2 0}
      - {series: 'regfast_group_handover_problems{job="regfast",instance="b",group="web",kind="stuck_move"}', values: 0 2 2 0}
      - {series: 'regfast_group_handover_problems{job="regfast",instance="c",group="web",kind="stuck_move"}', values: 0 2 2 2}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastMoveStuck",group="web"}', value: 1}
      - {expr: *firing, eval_time: 3m, exp_samples: []}

  - name: a loss that only one scrape shows
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_handover_problems{job="regfast",instance="a",group="web",kind="keys_lost"}', values: 0 1 0x11}
      - {series: 'regfast_group_handover_problems{job="regfast",instance="b",group="web",kind="keys_lost"}', values: 0x13}
      - {series: 'regfast_group_handover_problems{job="regfast",instance="c",group="web",kind="keys_lost"}', values: 0x13}
    promql_expr_test:
      - {expr: *firing, eval_time: 0m, exp_samples: []}
      - expr: *firing
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="RegfastKeysLost",group="web"}', value: 1}
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: a new member that cannot receive keys
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_handover_problems{job="regfast",instance="a",group="web",kind="cannot_receive"}', values: 0 1x5 0}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RegfastMemberCannotJoin",group="web"}', value: 1}
      - {expr: *firing, eval_time: 7m, exp_samples: []}

  - name: a deployment
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="stopped"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="stopped"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="stopped"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="draining"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="draining"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="draining"}', values: 0+50x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="crashed"}', values: 0x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="crashed"}', values: 0x9}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="crashed"}', values: 0x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}

  - name: the first crash
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="crashed"}', values: 0 0 1x20}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="crashed"}', values: 0 0 1x20}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="crashed"}', values: 0 0 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastMemberCrashed",group="web"}', value: 1}
      - {expr: *firing, eval_time: 13m, exp_samples: []}

  - name: an expiry in a group without series of its own
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="(other)",reason="expired"}', values: 0 0 1x5}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="(other)",reason="expired"}', values: 0 0 1x5}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="(other)",reason="expired"}', values: 0 0 1x5}
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastMemberCrashed",group="(other)"}', value: 1}

  - name: a failed member stays away
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_members{job="regfast",instance="a",group="web",state="failed"}', values: 0 1x20}
      - {series: 'regfast_group_members{job="regfast",instance="b",group="web",state="failed"}', values: 0 1x20}
      - {series: 'regfast_group_members{job="regfast",instance="c",group="web",state="failed"}', values: 0 1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 10m, exp_samples: []}
      - expr: *firing
        eval_time: 16m
        exp_samples:
          - {labels: '{alertname="RegfastMembersFailed",group="web"}', value: 1}

  - name: an unhealthy member
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_unhealthy_members{job="regfast",instance="a",group="web"}', values: 0 1x9}
      - {series: 'regfast_group_unhealthy_members{job="regfast",instance="b",group="web"}', values: 0 1x9}
      - {series: 'regfast_group_unhealthy_members{job="regfast",instance="c",group="web"}', values: 0 1x9}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - {labels: '{alertname="RegfastMembersUnhealthy",group="web"}', value: 1}

  - name: a check that fails every minute
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_member_exits_total{job="regfast",instance="a",group="web",reason="check_failed"}', values: 0+1x20}
      - {series: 'regfast_member_exits_total{job="regfast",instance="b",group="web",reason="check_failed"}', values: 0+1x20}
      - {series: 'regfast_member_exits_total{job="regfast",instance="c",group="web",reason="check_failed"}', values: 0+1x20}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: []}
      - expr: *firing
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="RegfastMembersFlapping",group="web"}', value: 1}

  - name: a refused member
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_members_limited_total{job="regfast",instance="a",action="refused"}', values: 0 0 1}
    promql_expr_test:
      - {expr: *firing, eval_time: 1m, exp_samples: []}
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - {labels: '{alertname="RegfastMembersRefused"}', value: 1}

  - name: a drain that began two minutes less than a day ago
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_drain_timestamp_seconds{job="regfast",instance="a",group="web"}', values: -86280x5}
    promql_expr_test:
      - {expr: *firing, eval_time: 2m, exp_samples: []}
      - expr: *firing
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="RegfastDrainForgotten",group="web"}', value: 1}

  - name: uneven shares; unhealthy members do not count
    interval: 1m
    input_series:
      - *up
      - {series: 'regfast_group_largest_share_ratio{job="regfast",instance="a",group="web"}', values: 0.6x70}
      - {series: 'regfast_group_members{job="regfast",instance="a",group="web",state="alive"}', values: 4x70}
      - {series: 'regfast_group_unhealthy_members{job="regfast",instance="a",group="web"}', values: 0x70}
      - {series: 'regfast_group_largest_share_ratio{job="regfast",instance="a",group="db"}', values: 0.6x70}
      - {series: 'regfast_group_members{job="regfast",instance="a",group="db",state="alive"}', values: 4x70}
      - {series: 'regfast_group_unhealthy_members{job="regfast",instance="a",group="db"}', values: 2x70}
    promql_expr_test:
      - expr: *firing
        eval_time: 1h
        exp_samples:
          - {labels: '{alertname="RegfastSharesUneven",group="web"}', value: 1}
          - {labels: '{alertname="RegfastMembersUnhealthy",group="db"}', value: 1}
