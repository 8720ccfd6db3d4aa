# Each alert has a section in docs/operating/MONITORING.md, and a test in alerts.test.yml.
groups:
  - name: cartwheel
    rules:
      # Like `cartwheel health`, the alerts ignore a node without data: one that is decommissioned or has not joined.
      # Only peers with data are counted, so a node without data has one peer more than a node with data.
      - record: cartwheel:peers
        expr: sum without (state) (cartwheel_peers)

      # The number of nodes with data that don't answer scrapes.
      - record: cartwheel:unscraped_nodes
        expr: |
          min by (job) (cartwheel:peers) + 1
            - count by (job) (cartwheel:peers == on (job) group_left () min by (job) (cartwheel:peers))

      - alert: CartwheelNodeDown
        expr: |
          up{job=~"cartwheel.*"} == 0
            unless on (job) (cartwheel:unscraped_nodes == 0 and max by (job) (cartwheel_peers{state="down"}) == 0)
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} does not answer scrapes."
          runbook: docs/operating/MONITORING.md#cartwheelnodedown

      # With n = 3, two nodes may be a majority of the owners of a partition.
      # A pending pod is no target and has no series `up`, so the first line asks the surviving nodes.
      - alert: CartwheelSeveralNodesDown
        expr: |
          (cartwheel:unscraped_nodes > 1 and max by (job) (cartwheel_peers{state="down"}) > 1)
            or count by (job) (up{job=~"cartwheel.*"} == 0) > 1
              unless (cartwheel:unscraped_nodes <= 1 and max by (job) (cartwheel_peers{state="down"}) <= 1)
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} nodes of {{ $labels.job }} do not answer scrapes."
          runbook: docs/operating/MONITORING.md#cartwheelseveralnodesdown

      # Only an operator ends this state, so there is nothing to wait for.
      - alert: CartwheelLostMajority
        expr: max by (job) (cartwheel_lost_slices) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.job }} refuses the linearizable keys of {{ $value }} slices: most owners have lost their data."
          runbook: docs/operating/MONITORING.md#cartwheellostmajority

      # Beside other clusters, only its past samples tell of a cluster that has lost all its targets.
      - alert: CartwheelNotScraped
        expr: |
          absent(up{job=~"cartwheel.*"})
            or (group by (job) (last_over_time(up{job=~"cartwheel.*"}[1h])) unless on (job) up == 1)
              and on () up{job=~"cartwheel.*"}
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: 'Prometheus scrapes no node of {{ or $labels.job "any Cartwheel cluster" }}.'
          runbook: docs/operating/MONITORING.md#cartwheelnotscraped

      # Nodes that Prometheus can't reach either have their own alert.
      - alert: CartwheelPeerUnreachable
        expr: |
          cartwheel_peers{state="down"} > on (job) group_left () (count by (job) (up) - sum by (job) (up))
            or (cartwheel_peers{state="down"} > 0) > on (job) group_left () cartwheel:unscraped_nodes
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} can't reach {{ $value }} of its peers."
          runbook: docs/operating/MONITORING.md#cartwheelpeerunreachable

      - record: cartwheel:data_nodes
        expr: cartwheel:peers == on (job) group_left () min by (job) (cartwheel:peers)

      # As in `cartwheel health`, bad links are a node's own fault only if a majority is healthy without the node.
      - record: cartwheel:sick
        expr: |
          cartwheel_sick{cause=~"disk|cpu"}
            or cartwheel_sick and ignoring (cause) cartwheel:data_nodes and on (job) (
              2 * count by (job) (sum without (cause) (cartwheel_sick) == 0 and cartwheel:data_nodes)
                > min by (job) (cartwheel:peers) + 1
            )

      # A sickness may come and go, since requests avoid the node.
      - alert: CartwheelNodeSick
        expr: avg_over_time(cartwheel:sick[5m]) > 0.5
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} is sick; the cause is {{ $labels.cause }}."
          runbook: docs/operating/MONITORING.md#cartwheelnodesick

      # A restore and a sickness have their own alerts. A node with more peers than every ready node has no data.
      - alert: CartwheelNotReady
        expr: |
          cartwheel_ready == 0
            unless cartwheel_restoring == 1
            unless ignoring (cause) avg_over_time(cartwheel:sick[5m]) > 0.5
            unless cartwheel:peers > on (job) group_left () max by (job) (cartwheel:peers and cartwheel_ready == 1)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} runs, but is not ready."
          runbook: docs/operating/MONITORING.md#cartwheelnotready

      - alert: CartwheelRestarting
        expr: resets(cartwheel_uptime_seconds[30m]) >= 3
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has restarted {{ $value }} times in half an hour."
          runbook: docs/operating/MONITORING.md#cartwheelrestarting

      - alert: CartwheelRequestsFailing
        expr: |
          sum by (job) (rate(cartwheel_requests_total{kind!~"forwarded|watch",outcome=~"timed_out|unavailable"}[5m]))
            / sum by (job) (rate(cartwheel_requests_total{kind!~"forwarded|watch"}[5m])) > 0.01
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value | humanizePercentage }} of the requests to {{ $labels.job }} fail."
          runbook: docs/operating/MONITORING.md#cartwheelrequestsfailing

      - alert: CartwheelOverloaded
        expr: sum without (class) (rate(cartwheel_overloads_total{class!="background"}[5m])) > 1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} refuses {{ $value | humanize }} requests per second for load."
          runbook: docs/operating/MONITORING.md#cartwheeloverloaded

      - alert: CartwheelSlowRequests
        expr: histogram_quantile(0.99, rate(cartwheel_request_duration_seconds_bucket[5m])) > 0.5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The p99 of {{ $labels.kind }} on {{ $labels.node }} is {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelslowrequests

      - alert: CartwheelManySiblings
        expr: histogram_quantile(0.99, rate(cartwheel_read_siblings_bucket[15m])) > 8
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Reads on {{ $labels.node }} return many siblings."
          runbook: docs/operating/MONITORING.md#cartwheelmanysiblings

      # A restart preempts each slice once, so only a lasting rate is a fault.
      - alert: CartwheelProposersDuelling
        expr: rate(cartwheel_consensus_preemptions_total[5m]) > 0.5
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The proposer of {{ $labels.node }} is preempted {{ $value | humanize }} times per second."
          runbook: docs/operating/MONITORING.md#cartwheelproposersduelling

      # Several nodes may report the same transaction, so the counts must not be added up.
      - alert: CartwheelTransactionsStuck
        expr: cartwheel_transactions_stuck > 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} can't resolve {{ $value }} abandoned transactions, whose keys are blocked."
          runbook: docs/operating/MONITORING.md#cartwheeltransactionsstuck

      - alert: CartwheelIndexLagging
        expr: cartwheel_dynamodb_index_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The indexer of {{ $labels.node }} has been behind a table for {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelindexlagging

      - alert: CartwheelHistoryLagging
        expr: cartwheel_history_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has been behind with the history of a bucket for {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelhistorylagging

      - alert: CartwheelExtensionLagging
        expr: cartwheel_extension_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Extension {{ $labels.extension }} of {{ $labels.node }} has been behind its feed for {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelextensionlagging

      - alert: CartwheelDiskLow
        expr: |
          cartwheel_disk_free_bytes < 2 * cartwheel_disk_reserve_bytes
            or cartwheel_disk_free_bytes < 0.25 * cartwheel_data_bytes
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has {{ $value | humanize1024 }}B of free disk space."
          runbook: docs/operating/MONITORING.md#cartwheeldisklow

      - alert: CartwheelDiskFull
        expr: cartwheel_disk_free_bytes < cartwheel_disk_reserve_bytes
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} refuses puts: its disk is full."
          runbook: docs/operating/MONITORING.md#cartwheeldiskfull

      # Each node estimates the whole bucket, so the estimates must not be added up.
      - alert: CartwheelBucketNearQuota
        expr: max by (job, bucket) (cartwheel_bucket_bytes / (cartwheel_bucket_quota_bytes > 0)) > 0.9
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The bucket {{ $labels.bucket }} uses {{ $value | humanizePercentage }} of its quota."
          runbook: docs/operating/MONITORING.md#cartwheelbucketnearquota

      # Stalls come and go between two scrapes.
      - alert: CartwheelWritesStalled
        expr: avg_over_time(cartwheel_rocksdb_write_stalled[5m]) > 0.5
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "RocksDB on {{ $labels.node }} delays writes."
          runbook: docs/operating/MONITORING.md#cartwheelwritesstalled

      - alert: CartwheelCorruptRecords
        expr: increase(cartwheel_corrupt_records_total[1h]) > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} has read corrupt records."
          runbook: docs/operating/MONITORING.md#cartwheelcorruptrecords

      - alert: CartwheelHintsOld
        expr: cartwheel_hints_oldest_age_seconds > 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} has held hints for {{ $labels.owner }} for {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelhintsold

      - alert: CartwheelHintsRefused
        expr: increase(cartwheel_hints_refused_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} refuses hints."
          runbook: docs/operating/MONITORING.md#cartwheelhintsrefused

      - alert: CartwheelRepairStale
        expr: cartwheel_repair_proof_age_seconds > 3600
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Anti-entropy on {{ $labels.node }} is {{ $value | humanizeDuration }} behind."
          runbook: docs/operating/MONITORING.md#cartwheelrepairstale

      - alert: CartwheelRebuilding
        expr: cartwheel_rebuilding == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} is rebuilding its store."
          runbook: docs/operating/MONITORING.md#cartwheelrebuilding

      - alert: CartwheelLayoutChangeSlow
        expr: max by (job) (cartwheel_layout_changing) == 1
        for: 12h
        labels: { severity: warning }
        annotations:
          summary: "A layout change of {{ $labels.job }} has been open for 12 hours."
          runbook: docs/operating/MONITORING.md#cartwheellayoutchangeslow

      - alert: CartwheelRestoreUnfinished
        expr: max by (job) (cartwheel_restoring) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.job }} refuses requests for data: its restore has been unfinished for an hour."
          runbook: docs/operating/MONITORING.md#cartwheelrestoreunfinished

      # A day, and two hours for a slow backup. The gauge is 0 in a cluster that has never had a backup.
      - alert: CartwheelBackupOld
        expr: time() - max by (job) (cartwheel_last_backup_timestamp_seconds != 0) > 26 * 3600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The last complete backup of {{ $labels.job }} ended {{ $value | humanizeDuration }} ago."
          runbook: docs/operating/MONITORING.md#cartwheelbackupold

      # The gauge is refreshed about once a minute, so it reaches 90 s when all is well. It is 0 without a follower.
      - alert: CartwheelHistoryBackupOld
        expr: max by (job) (cartwheel_history_backup_age_seconds) > 180
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The newest instant that the backup of {{ $labels.job }} can restore is {{ $value | humanizeDuration }} old."
          runbook: docs/operating/MONITORING.md#cartwheelhistorybackupold

      - alert: CartwheelJobPaused
        expr: max by (job, task) (cartwheel_job_paused) == 1
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "The background job {{ $labels.task }} of {{ $labels.job }} is paused."
          runbook: docs/operating/MONITORING.md#cartwheeljobpaused

      # Half the limit, so that the alert comes before writes are refused.
      - alert: CartwheelClockOffset
        expr: abs(cartwheel_clock_offset_seconds) > cartwheel_clock_offset_limit_seconds / 2
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The clock of {{ $labels.node }} is off by {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelclockoffset

      - alert: CartwheelActorRestarted
        expr: increase(cartwheel_actor_restarts_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "The actor {{ $labels.actor }} of {{ $labels.node }} has panicked."
          runbook: docs/operating/MONITORING.md#cartwheelactorrestarted

      - alert: CartwheelCertificateExpiring
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.node }} expires in {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelcertificateexpiring

      - alert: CartwheelCertificateAboutToExpire
        expr: cartwheel_certificate_expiry_timestamp_seconds - time() < 3 * 86400
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.node }} expires in {{ $value | humanizeDuration }}."
          runbook: docs/operating/MONITORING.md#cartwheelcertificateabouttoexpire

      - alert: CartwheelCertificateReloadFailing
        expr: cartwheel_certificate_reload_failing == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node }} can't load its new certificate files."
          runbook: docs/operating/MONITORING.md#cartwheelcertificatereloadfailing

      - alert: CartwheelFailedLogins
        expr: rate(cartwheel_failed_logins_total[5m]) > 0.1
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Logins on {{ $labels.node }} keep failing."
          runbook: docs/operating/MONITORING.md#cartwheelfailedlogins
