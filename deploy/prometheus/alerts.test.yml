# promtool test rules alerts.test.yml
# Each test lists all firing alerts, so an alert that fires without a cause fails it too.
# Where a test has two nodes, node-2 is on the good side of the threshold. Samples are a minute apart.
rule_files: [alerts.yml]
evaluation_interval: 1m

tests:
  - name: "one node is down, and its peers know it"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 0x9 }
      - { series: 'up{job="other",instance="db-3:7402"}', values: 0x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 1x9 }
    promql_expr_test:
      - expr: &firing count by (alertname, node, task) (ALERTS{alertstate="firing"})
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="CartwheelNodeDown"}', value: 1 }]

  - name: "a restart of under a minute is no alert"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1 1 0 1 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: []

  - name: "two nodes are down"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-3:7402"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="CartwheelNodeDown"}', value: 2 }
          - { labels: '{alertname="CartwheelSeveralNodesDown"}', value: 1 }

  - name: "no target"
    interval: 1m
    input_series:
      - { series: 'up{job="other",instance="db-1:7402"}', values: 1x9 }
    promql_expr_test:
      - expr: &critical count by (alertname, job) (ALERTS{alertstate="firing",severity="critical"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelNotScraped"}', value: 1 }]

  - name: "lost slices are one critical alert for all nodes, until the loss is accepted"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_lost_slices{job="cartwheel",node="node-1"}', values: 0 256 256 0 }
      - { series: 'cartwheel_lost_slices{job="cartwheel",node="node-2"}', values: 0 256 256 0 }
      - { series: 'cartwheel_lost_slices{job="cartwheel-other",node="node-1"}', values: 0x9 }
    promql_expr_test:
      - expr: *critical
        eval_time: 1m
        exp_samples: [{ labels: '{alertname="CartwheelLostMajority",job="cartwheel"}', value: 1 }]
      - expr: *firing
        eval_time: 3m
        exp_samples: []

  - name: "one pod of three is pending, and so is no target"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 1x9 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="up"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="down"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="CartwheelPeerUnreachable",node="node-1"}', value: 1 }
          - { labels: '{alertname="CartwheelPeerUnreachable",node="node-2"}', value: 1 }

  - name: "two pods of three are pending, or one is pending and one is down"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel/a",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel/a",node="node-1",state="down"}', values: 2x9 }
      - { series: 'up{job="cartwheel/b",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel/b",node="node-1",state="down"}', values: 2x9 }
      - { series: 'up{job="cartwheel/b",instance="db-2:7402"}', values: 0x9 }
    promql_expr_test:
      - expr: *critical
        eval_time: 2m
        exp_samples:
          - { labels: '{alertname="CartwheelSeveralNodesDown",job="cartwheel/a"}', value: 1 }
          - { labels: '{alertname="CartwheelSeveralNodesDown",job="cartwheel/b"}', value: 1 }

  - name: "two running nodes that are no targets are not down"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 2x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []

  - name: "one isolated node is not several nodes"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 2x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="up"}', values: 2x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-3",state="up"}', values: 2x9 }
    promql_expr_test:
      - expr: *critical
        eval_time: 6m
        exp_samples: []

  - name: "beside a healthy cluster, one cluster loses all its targets, and the only target of another is down"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel/a",instance="db-1:7402"}', values: 1x9 }
      - { series: 'up{job="cartwheel/b",instance="db-1:7402"}', values: 1 1 stale }
      - { series: 'up{job="cartwheel/c",instance="db-1:7402"}', values: 0x9 }
    promql_expr_test:
      - expr: *critical
        eval_time: 4m
        exp_samples:
          - { labels: '{alertname="CartwheelNotScraped",job="cartwheel/b"}', value: 1 }
          - { labels: '{alertname="CartwheelNotScraped",job="cartwheel/c"}', value: 1 }

  - name: "a network partition that Prometheus does not see"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="down"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="CartwheelPeerUnreachable",node="node-1"}', value: 1 }]

  - name: "a disk that is sick most of the time raises one alert"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-1",cause="disk"}', values: 1 1 1 1 1 1 0 1 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-2",cause="disk"}', values: 0 0 0 0 0 0 1 1 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-1"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="CartwheelNodeSick",node="node-1"}', value: 1 }]

  - name: "a member has bad links beside a healthy majority, and so has the decommissioned node-4"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-1",cause="no_quorum"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 2x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-2",cause="no_quorum"}', values: 0x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="up"}', values: 2x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-3",cause="no_quorum"}', values: 0x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-3",state="up"}', values: 2x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-4",cause="no_quorum"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-4",state="up"}', values: 3x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="CartwheelNodeSick",node="node-1"}', value: 1 }]

  - name: "a survivor is not sick"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-1",cause="no_quorum"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 2x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: []

  - name: "bad links without a healthy majority are not blamed on a node"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-1",cause="network"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 2x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-2",cause="network"}', values: 0x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="up"}', values: 2x9 }
      - { series: 'cartwheel_sick{job="cartwheel",node="node-3",cause="cpu"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-3",state="up"}', values: 2x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 7m
        exp_samples: [{ labels: '{alertname="CartwheelNodeSick",node="node-3"}', value: 1 }]

  - name: "not ready"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-1"}', values: 0x9 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-2"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelNotReady",node="node-1"}', value: 1 }]

  - name: "a member is not ready, and neither is the decommissioned node-3"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 1x9 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-1"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-2",state="up"}', values: 1x9 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-2"}', values: 1x9 }
      - { series: 'up{job="cartwheel",instance="db-3:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-3",state="up"}', values: 2x9 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-3"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelNotReady",node="node-1"}', value: 1 }]

  - name: "a restore of some minutes is no alert"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_ready{job="cartwheel",node="node-1"}', values: 0x9 }
      - { series: 'cartwheel_restoring{job="cartwheel",node="node-1"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []

  - name: "stopped nodes without data are no alert"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-3:7402"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: []

  - name: "a member and a node without data are not several nodes"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 1x9 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-3:7402"}', values: 0x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelNodeDown"}', value: 2 }]

  - name: "a running node without data does not hide a member that fails only its scrapes"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="up"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-1",state="down"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-2:7402"}', values: 0x9 }
      - { series: 'up{job="cartwheel",instance="db-3:7402"}', values: 1x9 }
      - { series: 'cartwheel_peers{job="cartwheel",node="node-3",state="up"}', values: 2x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelNodeDown"}', value: 1 }]

  - name: "three restarts, but not one"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_uptime_seconds{job="cartwheel",node="node-1"}', values: 50 5 50 5 50 5 }
      - { series: 'cartwheel_uptime_seconds{job="cartwheel",node="node-2"}', values: 50 110 5 65 125 185 }
    promql_expr_test:
      - expr: *firing
        eval_time: 5m
        exp_samples: [{ labels: '{alertname="CartwheelRestarting",node="node-1"}', value: 1 }]

  - name: "2% of the requests time out"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_requests_total{job="cartwheel",node="node-1",kind="put",outcome="ok"}', values: 0+98x20 }
      - { series: 'cartwheel_requests_total{job="cartwheel",node="node-1",kind="put",outcome="timed_out"}', values: 0+2x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: [{ labels: '{alertname="CartwheelRequestsFailing"}', value: 1 }]

  - name: "wrong requests are not failures of the cluster"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_requests_total{job="cartwheel",node="node-1",kind="put",outcome="refused"}', values: 0+50x20 }
      - { series: 'cartwheel_requests_total{job="cartwheel",node="node-1",kind="put",outcome="timed_out"}', values: 0+0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
        exp_samples: []

  - name: "clients are refused, not only background jobs"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_overloads_total{job="cartwheel",node="node-1",class="client"}', values: 0+120x20 }
      - { series: 'cartwheel_overloads_total{job="cartwheel",node="node-2",class="background"}', values: 0+120x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="CartwheelOverloaded",node="node-1"}', value: 1 }]

  - name: "slow requests"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-1",le="0.5"}', values: 0+90x20 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-1",le="1"}', values: 0+100x20 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-1",le="+Inf"}', values: 0+100x20 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-2",le="0.5"}', values: 0+100x20 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-2",le="1"}', values: 0+100x20 }
      - { series: 'cartwheel_request_duration_seconds_bucket{job="cartwheel",node="node-2",le="+Inf"}', values: 0+100x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="CartwheelSlowRequests",node="node-1"}', value: 1 }]

  - name: "many siblings"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-1",le="8"}', values: 0+90x50 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-1",le="16"}', values: 0+100x50 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-1",le="+Inf"}', values: 0+100x50 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-2",le="8"}', values: 0+100x50 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-2",le="16"}', values: 0+100x50 }
      - { series: 'cartwheel_read_siblings_bucket{job="cartwheel",node="node-2",le="+Inf"}', values: 0+100x50 }
    promql_expr_test:
      - expr: *firing
        eval_time: 50m
        exp_samples: [{ labels: '{alertname="CartwheelManySiblings",node="node-1"}', value: 1 }]

  - name: "less than twice the reserve is free"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-1"}', values: 150x20 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-2"}', values: 250x20 }
      - { series: 'cartwheel_disk_reserve_bytes{job="cartwheel",node="node-1"}', values: 100x20 }
      - { series: 'cartwheel_disk_reserve_bytes{job="cartwheel",node="node-2"}', values: 100x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="CartwheelDiskLow",node="node-1"}', value: 1 }]

  - name: "less than a quarter of the data is free"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-1"}', values: 200x20 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-2"}', values: 300x20 }
      - { series: 'cartwheel_data_bytes{job="cartwheel",node="node-1"}', values: 1000x20 }
      - { series: 'cartwheel_data_bytes{job="cartwheel",node="node-2"}', values: 1000x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ labels: '{alertname="CartwheelDiskLow",node="node-1"}', value: 1 }]

  - name: "less than the reserve is free"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-1"}', values: 50x9 }
      - { series: 'cartwheel_disk_free_bytes{job="cartwheel",node="node-2"}', values: 150x9 }
      - { series: 'cartwheel_disk_reserve_bytes{job="cartwheel",node="node-1"}', values: 100x9 }
      - { series: 'cartwheel_disk_reserve_bytes{job="cartwheel",node="node-2"}', values: 100x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
        exp_samples: [{ labels: '{alertname="CartwheelDiskFull",node="node-1"}', value: 1 }]

  - name: "frequent stalls, but not rare ones"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_rocksdb_write_stalled{job="cartwheel",node="node-1"}', values: 1 1 1 0 1 1 1 0 1 1 1 }
      - { series: 'cartwheel_rocksdb_write_stalled{job="cartwheel",node="node-2"}', values: 0 0 0 1 0 0 0 1 0 0 0 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ labels: '{alertname="CartwheelWritesStalled",node="node-1"}', value: 1 }]

  - name: "a new corrupt record"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_corrupt_records_total{job="cartwheel",node="node-1"}', values: 0 0 1 1 }
      - { series: 'cartwheel_corrupt_records_total{job="cartwheel",node="node-2"}', values: 3x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="CartwheelCorruptRecords",node="node-1"}', value: 1 }]

  - name: "old hints"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_hints_oldest_age_seconds{job="cartwheel",node="node-1",owner="node-3"}', values: 3700+60x9 }
      - { series: 'cartwheel_hints_oldest_age_seconds{job="cartwheel",node="node-2",owner="node-3"}', values: 0+60x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelHintsOld",node="node-1"}', value: 1 }]

  - name: "refused hints"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_hints_refused_total{job="cartwheel",node="node-1"}', values: 0 0 9 9 }
      - { series: 'cartwheel_hints_refused_total{job="cartwheel",node="node-2"}', values: 9x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="CartwheelHintsRefused",node="node-1"}', value: 1 }]

  - name: "no recent proof of equal replicas"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_repair_proof_age_seconds{job="cartwheel",node="node-1"}', values: 3700+60x20 }
      - { series: 'cartwheel_repair_proof_age_seconds{job="cartwheel",node="node-2"}', values: 30x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ labels: '{alertname="CartwheelRepairStale",node="node-1"}', value: 1 }]

  - name: "a long rebuild"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_rebuilding{job="cartwheel",node="node-1"}', values: 1x9 }
      - { series: 'cartwheel_rebuilding{job="cartwheel",node="node-2"}', values: 1 1 0x7 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelRebuilding",node="node-1"}', value: 1 }]

  - name: "a layout change of 11 hours"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x800 }
      - { series: 'cartwheel_layout_changing{job="cartwheel",node="node-1"}', values: 1x800 }
    promql_expr_test:
      - expr: *firing
        eval_time: 660m
        exp_samples: []

  - name: "a layout change of 13 hours"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x800 }
      - { series: 'cartwheel_layout_changing{job="cartwheel",node="node-1"}', values: 1x800 }
    promql_expr_test:
      - expr: *firing
        eval_time: 780m
        exp_samples: [{ labels: '{alertname="CartwheelLayoutChangeSlow"}', value: 1 }]

  - name: "an unfinished restore is one alert for all nodes, after an hour"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_restoring{job="cartwheel",node="node-1"}', values: 1x70 }
      - { series: 'cartwheel_restoring{job="cartwheel",node="node-2"}', values: 1x70 }
      - { series: 'cartwheel_restoring{job="cartwheel-other",node="node-1"}', values: 0x70 }
    promql_expr_test:
      - expr: *firing
        eval_time: 59m
        exp_samples: []
      - expr: *firing
        eval_time: 61m
        exp_samples: [{ labels: '{alertname="CartwheelRestoreUnfinished"}', value: 1 }]

  # A test begins at the time 0, so -93000 is 25 hours and 50 minutes ago.
  - name: "a backup gets old, until any node knows of a newer one"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_last_backup_timestamp_seconds{job="cartwheel",node="node-1"}', values: -93000+0x20 1200x9 }
      - { series: 'cartwheel_last_backup_timestamp_seconds{job="cartwheel",node="node-2"}', values: -93000+0x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
        exp_samples: []
      - expr: *firing
        eval_time: 18m
        exp_samples: [{ labels: '{alertname="CartwheelBackupOld"}', value: 1 }]
      - expr: *firing
        eval_time: 25m
        exp_samples: []

  - name: "a cluster that has never had a backup raises no alert"
    interval: 5m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x320 }
      - { series: 'cartwheel_last_backup_timestamp_seconds{job="cartwheel",node="node-1"}', values: 0x320 }
    promql_expr_test:
      - expr: *firing
        eval_time: 26h20m
        exp_samples: []

  - name: "a follower stops, which is one alert even if another node takes the history over, and then it returns"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x20 }
      - { series: 'cartwheel_history_backup_age_seconds{job="cartwheel",node="node-1"}', values: 90x9 120+60x2 0x7 }
      - { series: 'cartwheel_history_backup_age_seconds{job="cartwheel",node="node-2"}', values: 0x12 300+60x2 20x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 13m
        exp_samples: []
      - expr: *firing
        eval_time: 14m
        exp_samples: [{ labels: '{alertname="CartwheelHistoryBackupOld"}', value: 1 }]
      - expr: *firing
        eval_time: 17m
        exp_samples: []

  - name: "a pause is one alert for all nodes"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_job_paused{job="cartwheel",node="node-1",task="gc"}', values: 1x70 }
      - { series: 'cartwheel_job_paused{job="cartwheel",node="node-2",task="gc"}', values: 1x70 }
      - { series: 'cartwheel_job_paused{job="cartwheel",node="node-1",task="scrub"}', values: 0x70 }
    promql_expr_test:
      - expr: *firing
        eval_time: 61m
        exp_samples: [{ labels: '{alertname="CartwheelJobPaused",task="gc"}', value: 1 }]

  - name: "a clock is behind"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_clock_offset_seconds{job="cartwheel",node="node-1"}', values: -0.3+0x9 }
      - { series: 'cartwheel_clock_offset_seconds{job="cartwheel",node="node-2"}', values: 0.2x9 }
      - { series: 'cartwheel_clock_offset_limit_seconds{job="cartwheel",node="node-1"}', values: 0.5x9 }
      - { series: 'cartwheel_clock_offset_limit_seconds{job="cartwheel",node="node-2"}', values: 0.5x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelClockOffset",node="node-1"}', value: 1 }]

  - name: "a panic"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_actor_restarts_total{job="cartwheel",node="node-1",actor="replica"}', values: 0 0 1 1 }
      - { series: 'cartwheel_actor_restarts_total{job="cartwheel",node="node-2",actor="replica"}', values: 1x3 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
        exp_samples: [{ labels: '{alertname="CartwheelActorRestarted",node="node-1"}', value: 1 }]

  - name: "certificates for 20 and for 40 days"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{job="cartwheel",node="node-1",certificate="node"}', values: 1728000x9 }
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{job="cartwheel",node="node-2",certificate="node"}', values: 3456000x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelCertificateExpiring",node="node-1"}', value: 1 }]

  - name: "a certificate for 2 days"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_certificate_expiry_timestamp_seconds{job="cartwheel",node="node-1",certificate="ca"}', values: 172800x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples:
          - { labels: '{alertname="CartwheelCertificateExpiring",node="node-1"}', value: 1 }
          - { labels: '{alertname="CartwheelCertificateAboutToExpire",node="node-1"}', value: 1 }

  - name: "a reload keeps failing"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_certificate_reload_failing{job="cartwheel",node="node-1"}', values: 1x9 }
      - { series: 'cartwheel_certificate_reload_failing{job="cartwheel",node="node-2"}', values: 0 1 0x7 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelCertificateReloadFailing",node="node-1"}', value: 1 }]

  - name: "lasting preemptions, but not those of a restart"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_consensus_preemptions_total{job="cartwheel",node="node-1"}', values: 0+120x20 }
      - { series: 'cartwheel_consensus_preemptions_total{job="cartwheel",node="node-2"}', values: 0x17 256x2 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="CartwheelProposersDuelling",node="node-1"}', value: 1 }]

  - name: "a transaction stays stuck, but not one that is resolved after a minute"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_transactions_stuck{job="cartwheel",node="node-1"}', values: 0 1 1 1 1 }
      - { series: 'cartwheel_transactions_stuck{job="cartwheel",node="node-2"}', values: 0 1 0 1 1 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
        exp_samples: [{ labels: '{alertname="CartwheelTransactionsStuck",node="node-1"}', value: 1 }]

  - name: "an indexer stays behind, but not one that catches up in between"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_dynamodb_index_lag_seconds{job="cartwheel",node="node-1"}', values: 0+60x8 }
      - { series: 'cartwheel_dynamodb_index_lag_seconds{job="cartwheel",node="node-2"}', values: 1+60x3 1+60x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="CartwheelIndexLagging",node="node-1"}', value: 1 }]

  - name: "a history stays behind, but not one that catches up in between"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_history_lag_seconds{job="cartwheel",node="node-1"}', values: 0+60x8 }
      - { series: 'cartwheel_history_lag_seconds{job="cartwheel",node="node-2"}', values: 1+60x3 1+60x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="CartwheelHistoryLagging",node="node-1"}', value: 1 }]

  - name: "an extension stays behind, but not one that catches up in between"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x9 }
      - { series: 'cartwheel_extension_lag_seconds{job="cartwheel",node="node-1",extension="totals"}', values: 0+60x8 }
      - { series: 'cartwheel_extension_lag_seconds{job="cartwheel",node="node-2",extension="totals"}', values: 1+60x3 1+60x4 }
    promql_expr_test:
      - expr: *firing
        eval_time: 8m
        exp_samples: [{ labels: '{alertname="CartwheelExtensionLagging",node="node-1"}', value: 1 }]

  - name: "guessed passwords, but not typing errors"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_failed_logins_total{job="cartwheel",node="node-1"}', values: 0+30x20 }
      - { series: 'cartwheel_failed_logins_total{job="cartwheel",node="node-2"}', values: 0+1x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ labels: '{alertname="CartwheelFailedLogins",node="node-1"}', value: 1 }]

  - name: "a bucket near its quota, but not one with room or without a quota"
    interval: 1m
    input_series:
      - { series: 'up{job="cartwheel",instance="db-1:7402"}', values: 1x70 }
      - { series: 'cartwheel_bucket_bytes{job="cartwheel",node="node-1",bucket="full"}', values: 95x9 }
      - { series: 'cartwheel_bucket_quota_bytes{job="cartwheel",node="node-1",bucket="full"}', values: 100x9 }
      - { series: 'cartwheel_bucket_bytes{job="cartwheel",node="node-1",bucket="roomy"}', values: 60x9 }
      - { series: 'cartwheel_bucket_quota_bytes{job="cartwheel",node="node-1",bucket="roomy"}', values: 100x9 }
      - { series: 'cartwheel_bucket_bytes{job="cartwheel",node="node-2",bucket="roomy"}', values: 60x9 }
      - { series: 'cartwheel_bucket_quota_bytes{job="cartwheel",node="node-2",bucket="roomy"}', values: 100x9 }
      - { series: 'cartwheel_bucket_bytes{job="cartwheel",node="node-1",bucket="free"}', values: 95x9 }
      - { series: 'cartwheel_bucket_quota_bytes{job="cartwheel",node="node-1",bucket="free"}', values: 0x9 }
    promql_expr_test:
      - expr: count by (alertname, bucket) (ALERTS{alertstate="firing"})
        eval_time: 6m
        exp_samples: [{ labels: '{alertname="CartwheelBucketNearQuota",bucket="full"}', value: 1 }]
