# SPDX-License-Identifier: MIT
# Prometheus alert rules for regfast. Each cluster is one job, whose name starts with "regfast".
# Without honor_labels, Prometheus renames our label NAME to exported_NAME if the target has a label NAME too.
# So each rule selects by both names, and label_replace restores the labels by which it groups.
# After a change: promtool test rules alerts_test.yml

groups:
  - name: regfast-cluster
    rules:
      - alert: RegfastClusterDown
        expr: max by (job) (up{job=~"regfast.*"}) == 0 or absent(up{job=~"regfast.*"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Prometheus reaches no registry.'
          runbook: docs/operations/runbook.md#regfastclusterdown

      # Service discovery drops a failed registry, so `up` alone would miss it.
      - alert: RegfastRegistryDown
        expr: |
          up{job=~"regfast.*"} == 0
          or (max by (job) (regfast_registries{count="size"} or regfast_registries{exported_count="size"})
              > max by (job) (regfast_registries{count="heard"} or regfast_registries{exported_count="heard"})
              unless on (job) up == 0)
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ or $labels.instance "A registry" }} is down or cut off; run regfast doctor.'
          runbook: docs/operations/runbook.md#regfastregistrydown

      - alert: RegfastNoMajority
        expr: |
          max without (scope, exported_scope, state, exported_state) (
            (regfast_cluster_state{scope="registry"} or regfast_cluster_state{exported_scope="registry"})
            and (regfast_cluster_state{state="current"} or regfast_cluster_state{exported_state="current"})) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} reaches no majority of the registries, so its answers may be wrong.'
          runbook: docs/operations/runbook.md#regfastnomajority

      - alert: RegfastSourceAway
        expr: label_replace(regfast_source_age_seconds, "source", "$1", "exported_source", "(.+)") > 60
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} has had no contact with {{ $labels.source }} for {{ $value | humanizeDuration }}.'
          runbook: docs/operations/runbook.md#regfastsourceaway

      - alert: RegfastEtcdFull
        expr: max by (job) (regfast_etcd_full) > 0
        labels: {severity: critical}
        annotations:
          summary: 'The database of etcd is full. Members cannot register, and their health no longer changes.'
          runbook: docs/operations/runbook.md#regfastetcdfull

      - alert: RegfastMembersSilent
        expr: max by (job) (regfast_registries{count="holding"} or regfast_registries{exported_count="holding"}) > 0
        labels: {severity: critical}
        annotations:
          summary: 'Nearly all members have stopped renewing their leases. They keep their keys for up to 15 minutes.'
          runbook: docs/operations/runbook.md#regfastmemberssilent

      # The registries compare their digests twice a second. Scraped digests would differ after every change.
      # The second line finds registries that have formed separate clusters.
      - alert: RegfastRegistriesDisagree
        expr: |
          max by (job) (regfast_registries{count="differing"} or regfast_registries{exported_count="differing"}) > 0
          or count by (job) (regfast_registries{count="size"} or regfast_registries{exported_count="size"})
             > max by (job) (regfast_registries{count="size"} or regfast_registries{exported_count="size"})
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: 'The registries name different owners for the same key.'
          runbook: docs/operations/runbook.md#regfastregistriesdisagree

      - alert: RegfastPeerStreamMissing
        expr: |
          (regfast_registries{count="connected"} or regfast_registries{exported_count="connected"})
          < ignoring (count, exported_count)
          (regfast_registries{count="heard"} or regfast_registries{exported_count="heard"})
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} reaches a registry only through another one.'
          runbook: docs/operations/runbook.md#regfastpeerstreammissing

      - alert: RegfastUdpBlocked
        expr: regfast_gossip_probes_without_udp >= 3
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} gets no gossip by UDP.'
          runbook: docs/operations/runbook.md#regfastudpblocked

      - alert: RegfastInvalidGossip
        expr: |
          rate(regfast_gossip_packets_dropped_total{reason="invalid"}[5m]) > 0
          or rate(regfast_gossip_packets_dropped_total{exported_reason="invalid"}[5m]) > 0
          or rate(regfast_gossip_stream_errors_total{reason="invalid"}[5m]) > 0
          or rate(regfast_gossip_stream_errors_total{exported_reason="invalid"}[5m]) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} gets gossip with another key or label.'
          runbook: docs/operations/runbook.md#regfastinvalidgossip

      - alert: RegfastClusterTooSmall
        expr: |
          max by (job) (regfast_registries{count="size"} or regfast_registries{exported_count="size"}) == 2
          or (max by (job) (regfast_registries{count="size"} or regfast_registries{exported_count="size"}) == 1
              and max by (job) (max_over_time(regfast_registries{count="size"}[1d])
                                or max_over_time(regfast_registries{exported_count="size"}[1d])) > 1)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'The cluster size is {{ $value }}, so no registry may fail.'
          runbook: docs/operations/runbook.md#regfastclustertoosmall

      - alert: RegfastTokensDiffer
        expr: min by (job) (regfast_tokens_digest) != max by (job) (regfast_tokens_digest)
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The registries have different tokens files.'
          runbook: docs/operations/runbook.md#regfasttokensdiffer

      - alert: RegfastVersionsDiffer
        expr: |
          count by (job) (count by (job, version) (
            label_replace(regfast_info, "version", "$1", "exported_version", "(.+)"))) > 1
        for: 4h
        labels: {severity: info}
        annotations:
          summary: 'The registries run {{ $value }} different versions.'
          runbook: docs/operations/runbook.md#regfastversionsdiffer

  - name: regfast-registry
    rules:
      - alert: RegfastRegistryRestarting
        expr: changes(process_start_time_seconds[30m]) > 2 and on (job, instance) regfast_info
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has restarted {{ $value }} times in 30 minutes.'
          runbook: docs/operations/runbook.md#regfastregistryrestarting

      - alert: RegfastRegistryPaused
        expr: increase(regfast_gossip_paused_seconds_total[10m]) > 10
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} was suspended or starved of CPU.'
          runbook: docs/operations/runbook.md#regfastregistrypaused

      - alert: RegfastRequestsFailing
        expr: |
          sum by (job, code) (label_replace(
            (rate(regfast_requests_total{
               code=~"not_found|unavailable|unauthenticated|permission_denied|resource_exhausted"}[5m])
             or rate(regfast_requests_total{
               exported_code=~"not_found|unavailable|unauthenticated|permission_denied|resource_exhausted"}[5m]))
            and (regfast_requests_total{method=~"match.*|owners|route|register|auth"}
                 or regfast_requests_total{exported_method=~"match.*|owners|route|register|auth"})
            and regfast_requests_total{protocol!="dns",exported_protocol!="dns"},
            "code", "$1", "exported_code", "(.+)"))
          / on (job) group_left
            sum by (job) (rate(regfast_requests_total{protocol!="dns",exported_protocol!="dns"}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the requests fail with {{ $labels.code }}.'
          runbook: docs/operations/runbook.md#regfastrequestsfailing

      - alert: RegfastConnectionsNearLimit
        expr: |
          regfast_connections_open / regfast_connections_max > 0.8
          or (process_open_fds / process_max_fds > 0.8 and on (job, instance) regfast_info)
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its connections or file descriptors.'
          runbook: docs/operations/runbook.md#regfastconnectionsnearlimit

      - alert: RegfastMemoryShortage
        expr: |
          increase(regfast_worker_events_total{event="memory_shortage"}[5m]) > 0
          or increase(regfast_worker_events_total{exported_event="memory_shortage"}[5m]) > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} is short of buffer memory, and sheds clients.'
          runbook: docs/operations/runbook.md#regfastmemoryshortage

      - alert: RegfastCertificateExpires
        expr: |
          min by (job, instance) (regfast_tls_certificate_timestamp_seconds{event="overdue"}
            or regfast_tls_certificate_timestamp_seconds{exported_event="overdue"}) < time()
        labels: {severity: warning}
        annotations:
          summary: 'The certificate of {{ $labels.instance }} is near the end of its lifetime.'
          runbook: docs/operations/runbook.md#regfastcertificateexpires

      - alert: RegfastReloadFailed
        expr: regfast_last_reload_failed == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} failed to reload a file, and keeps using its old contents.'
          runbook: docs/operations/runbook.md#regfastreloadfailed

      - alert: RegfastDataDirFailing
        expr: max by (job, instance) (regfast_data_dir_failing) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot write to its -data-dir.'
          runbook: docs/operations/runbook.md#regfastdatadirfailing

      - alert: RegfastFilesKept
        expr: regfast_data_dir_kept_files > 0
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} has started without a part of its saved state.'
          runbook: docs/operations/runbook.md#regfastfileskept

      - alert: RegfastPublicationOverdue
        expr: regfast_overdue_groups > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: '{{ $labels.instance }} cannot publish the changes of {{ $value }} groups.'
          runbook: docs/operations/runbook.md#regfastpublicationoverdue

      - alert: RegfastClockSkew
        expr: abs(regfast_time_seconds - timestamp(regfast_time_seconds)) > 5
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'The clock of {{ $labels.instance }} differs from that of Prometheus by {{ $value | humanizeDuration }}.'
          runbook: docs/operations/runbook.md#regfastclockskew

      - alert: RegfastRingsEvicted
        expr: |
          (rate(regfast_reply_cache_total{reply="ring"}[5m])
           or rate(regfast_reply_cache_total{exported_reply="ring"}[5m])) > 1
          and on (job, instance) (
            (regfast_ring_memory_bytes{kind="used"} or regfast_ring_memory_bytes{exported_kind="used"})
            / ignoring (kind, exported_kind)
            (regfast_ring_memory_bytes{kind="max"} or regfast_ring_memory_bytes{exported_kind="max"}) > 0.5)
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Lookups at {{ $labels.instance }} keep waiting for rings to be built again.'
          runbook: docs/operations/runbook.md#regfastringsevicted

  # Every registry reports every group. The median ignores one that is cut off or has just started.
  - name: regfast-groups
    rules:
      - alert: RegfastGroupDown
        expr: |
          quantile by (job, group) (0.5,
            label_replace(regfast_group_down, "group", "$1", "exported_group", "(.+)")) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'No member of {{ $labels.group }} owns keys, so its lookups fail.'
          runbook: docs/operations/runbook.md#regfastgroupdown

      - alert: RegfastGroupPanic
        expr: |
          quantile by (job, group) (0.5,
            label_replace(regfast_group_panic, "group", "$1", "exported_group", "(.+)")) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Unhealthy members of {{ $labels.group }} own keys, because too few are healthy.'
          runbook: docs/operations/runbook.md#regfastgrouppanic

      - alert: RegfastMoveStuck
        expr: |
          quantile by (job, group) (0.5, label_replace(
            regfast_group_handover_problems{kind="stuck_move"}
            or regfast_group_handover_problems{exported_kind="stuck_move"},
            "group", "$1", "exported_group", "(.+)")) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: 'Keys of {{ $labels.group }} cannot reach their new owner. Do not stop the member that holds them.'
          runbook: docs/operations/runbook.md#regfastmovestuck

      # A member often stops soon after its loss, so one sample of one registry is enough.
      - alert: RegfastKeysLost
        expr: |
          max by (job, group) (label_replace(
            max_over_time(regfast_group_handover_problems{kind="keys_lost"}[10m])
            or max_over_time(regfast_group_handover_problems{exported_kind="keys_lost"}[10m]),
            "group", "$1", "exported_group", "(.+)")) > 0
        labels: {severity: critical}
        annotations:
          summary: 'A member of {{ $labels.group }} has dropped keys that nobody received.'
          runbook: docs/operations/runbook.md#regfastkeyslost

      - alert: RegfastMemberCannotJoin
        expr: |
          quantile by (job, group) (0.5, label_replace(
            regfast_group_handover_problems{kind="cannot_receive"}
            or regfast_group_handover_problems{exported_kind="cannot_receive"},
            "group", "$1", "exported_group", "(.+)")) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'A new member of {{ $labels.group }} cannot receive keys.'
          runbook: docs/operations/runbook.md#regfastmembercannotjoin

      - alert: RegfastMemberCrashed
        expr: |
          quantile by (job, group, reason) (0.5, label_replace(label_replace(
            increase(regfast_member_exits_total{reason=~"crashed|expired"}[10m])
            or increase(regfast_member_exits_total{exported_reason=~"crashed|expired"}[10m]),
            "reason", "$1", "exported_reason", "(.+)"),
            "group", "$1", "exported_group", "(.+)")) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A member of {{ $labels.group }} has {{ $labels.reason }}.'
          runbook: docs/operations/runbook.md#regfastmembercrashed

      - alert: RegfastMembersFailed
        expr: |
          quantile by (job, group) (0.5, label_replace(
            regfast_group_members{state="failed"}
            or regfast_group_members{exported_state="failed"},
            "group", "$1", "exported_group", "(.+)")) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: 'Failed members of {{ $labels.group }} have not returned.'
          runbook: docs/operations/runbook.md#regfastmembersfailed

      - alert: RegfastMembersUnhealthy
        expr: |
          quantile by (job, group) (0.5,
            label_replace(regfast_group_unhealthy_members, "group", "$1", "exported_group", "(.+)")) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: 'Members of {{ $labels.group }} fail their health check.'
          runbook: docs/operations/runbook.md#regfastmembersunhealthy

      - alert: RegfastMembersFlapping
        expr: |
          quantile by (job, group) (0.5, sum without (reason, exported_reason) (label_replace(
            increase(regfast_member_exits_total{reason=~"crashed|expired|check_failed"}[15m])
            or increase(regfast_member_exits_total{exported_reason=~"crashed|expired|check_failed"}[15m]),
            "group", "$1", "exported_group", "(.+)"))) > 10
        labels: {severity: warning}
        annotations:
          summary: 'Members of {{ $labels.group }} have failed more than 10 times in 15 minutes.'
          runbook: docs/operations/runbook.md#regfastmembersflapping

      - alert: RegfastMembersRefused
        expr: |
          max by (job) (increase(regfast_members_limited_total{action!="capped",exported_action!="capped"}[15m])) > 0
        labels: {severity: warning}
        annotations:
          summary: 'A member is left out of the catalog.'
          runbook: docs/operations/runbook.md#regfastmembersrefused

      - alert: RegfastDrainForgotten
        expr: |
          time() - quantile by (job, group) (0.5,
            label_replace(regfast_group_drain_timestamp_seconds, "group", "$1", "exported_group", "(.+)")) > 86400
        labels: {severity: warning}
        annotations:
          summary: 'A member of {{ $labels.group }} has been drained for over a day.'
          runbook: docs/operations/runbook.md#regfastdrainforgotten

      - alert: RegfastSharesUneven
        expr: |
          max by (job, group) (label_replace(
            regfast_group_largest_share_ratio * on (job, instance, group, exported_group) (
              (regfast_group_members{state="alive"} or regfast_group_members{exported_state="alive"})
              - ignoring (state, exported_state) regfast_group_unhealthy_members),
            "group", "$1", "exported_group", "(.+)")) > 2
        for: 1h
        labels: {severity: info}
        annotations:
          summary: 'A member of {{ $labels.group }} owns over twice the mean share of the keys.'
          runbook: docs/operations/runbook.md#regfastsharesuneven
