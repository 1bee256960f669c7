# Which alerts fire, and no others: promtool test rules alerts_test.yaml
rule_files:
  - alerts.yaml

evaluation_interval: 15s

tests:
  - name: a cluster that is well, with a dead-letter queue that nobody looks at
    interval: 15s
    input_series:
      - {series: 'up{job="holdfast", instance="a"}', values: '1x480'}
      - {series: 'up{job="holdfast", instance="b"}', values: '1x480'}
      - {series: 'up{job="holdfast", instance="c"}', values: '1x480'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="a"}', values: '1x480'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="b"}', values: '0x480'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="c"}', values: '0x480'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="a"}', values: '2x480'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="b"}', values: '2x480'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="c"}', values: '2x480'}
      - {series: 'holdfast_cluster_applied_index{job="holdfast", instance="a"}', values: '0+30000x480'}
      - {series: 'holdfast_cluster_applied_index{job="holdfast", instance="b"}', values: '0+30000x480'}
      # Read a little earlier than the others.
      - {series: 'holdfast_cluster_applied_index{job="holdfast", instance="c"}', values: '0 5000+30000x479'}
      - {series: 'holdfast_cluster_term{job="holdfast", instance="a"}', values: '3x480'}
      - {series: 'holdfast_disk_available_bytes{job="holdfast", instance="a"}', values: '50000000000-1000000x480'}
      - {series: 'holdfast_disk_short{job="holdfast", instance="a"}', values: '0x480'}
      - {series: 'holdfast_requests_total{job="holdfast", instance="a", action="SendMessage", code="ok"}', values: '0+15000x480'}
      - {series: 'holdfast_requests_total{job="holdfast", instance="a", action="SendMessage", code="ServiceUnavailable"}', values: '0+10x480'}
      - {series: 'holdfast_backpressure_refusals_total{job="holdfast", instance="a", reason="inbox"}', values: '7x480'}
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '0+15000x480'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '2 1 0 3x477'}
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="000000000000", queue="orders-dlq"}', values: '0x480'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="000000000000", queue="orders-dlq"}', values: '9000+15x480'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 10m
      - expr: count by (alertname) (ALERTS)
        eval_time: 110m

  - name: a workflow has slept for 20 days, while other jobs arrive and run at once
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '0+60x60'}
      - {series: 'holdfast_queue_oldest_message_age_seconds{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '1728000+60x60'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '0x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS)
        eval_time: 40m

  - name: consumers have stopped, and messages die
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '0+60x60'}
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="b", tenant="000000000000", queue="orders"}', values: '0+60x60'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="000000000000", queue="orders"}', values: '0+60x60'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="b", tenant="000000000000", queue="orders"}', values: '0+60x60'}
      - {series: 'holdfast_queue_dead_lettered_total{job="holdfast", instance="a", tenant="000000000000", queue="mails"}', values: '0x30 1+1x30'}
      - {series: 'holdfast_queue_jobs{job="holdfast", instance="a", tenant="000000000000", queue="exports", state="quarantined"}', values: '0x30 1+1x30'}
      - {series: 'holdfast_queue_jobs{job="holdfast", instance="a", tenant="000000000000", queue="replayed", state="quarantined"}', values: '90-1x60'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="000000000000", queue="logs", code="messages_dropped", level="warning"}', values: '_x30 1x30'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="messages_dropped", level="warning", alert="HoldfastMessagesDropped"}', values: '_x30 1x30'}
    alert_rule_test:
      - eval_time: 15m
        alertname: HoldfastAgeRising
        exp_alerts:
          - exp_labels: {severity: warning, job: holdfast, tenant: '000000000000', queue: orders}
            exp_annotations:
              summary: Consumers of orders are falling behind
              description: The oldest due message of queue orders (account 000000000000) has waited 15m 0s. Its consumers are missing, too slow, or do not delete.
              runbook: docs/operations/runbooks.md#age-rising
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 5m
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 40m
        exp_samples:
          - {labels: '{alertname="HoldfastAgeRising", queue="orders"}', value: 1}
          - {labels: '{alertname="HoldfastDeadLetters", queue="mails"}', value: 1}
          - {labels: '{alertname="HoldfastMessagesDropped", queue="logs"}', value: 1}
          - {labels: '{alertname="HoldfastQuarantineGrows", queue="exports"}', value: 1}

  - name: the age rises in a batch that drains, and in a queue without consumers
    interval: 1m
    input_series:
      - {series: 'holdfast_findings_complete{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="1", queue="batch"}', values: '9000+1x30'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="1", queue="batch"}', values: '0+60x30'}
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="1", queue="forgotten"}', values: '9000x30'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="1", queue="forgotten"}', values: '0+60x30'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="forgotten", code="unread", level="warning"}', values: '_x5 1x25'}
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS)
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HoldfastAgeRising", queue="forgotten"}', value: 1}

  - name: a queue with an acceptable wait is judged by it alone, also while the findings are incomplete
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_sent_total{job="holdfast", instance="a", tenant="1", queue="batch"}', values: '0+60x70'}
      - {series: 'holdfast_queue_oldest_due_message_age_seconds{job="holdfast", instance="a", tenant="1", queue="batch"}', values: '0+60x70'}
      - {series: 'holdfast_queue_max_wait_seconds{job="holdfast", instance="a", tenant="1", queue="batch"}', values: '3600x70'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="resets", code="wait_exceeded", level="warning"}', values: '_x30 1x40'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="wait_exceeded", level="warning", alert="HoldfastWaitExceeded"}', values: '_x30 1x40'}
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS)
        eval_time: 29m
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 30m
        exp_samples:
          - {labels: '{alertname="HoldfastWaitExceeded", queue="resets"}', value: 1}
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 61m
        exp_samples:
          - {labels: '{alertname="HoldfastWaitExceeded", queue="batch"}', value: 1}
          - {labels: '{alertname="HoldfastWaitExceeded", queue="resets"}', value: 1}

  - name: two nodes report failing jobs, an unsupported kind, crashing workers and a blocked group
    interval: 1m
    input_series:
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="billing", code="retrying", level="warning"}', values: '1x20'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="b", tenant="1", queue="billing", code="retrying", level="warning"}', values: '1x20'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="retrying", level="warning", alert="HoldfastJobsRetrying"}', values: '1x20'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="mail", code="unsupported", level="warning"}', values: '1x20'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="photos", code="crash_loop", level="warning"}', values: '1x20'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="orders.fifo", code="group_blocked", level="warning"}', values: '1x20'}
      - {series: 'holdfast_queue_findings{job="holdfast", instance="a", tenant="1", queue="exports", code="stalled", level="warning"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, queue) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HoldfastCrashLoop", queue="photos"}', value: 1}
          - {labels: '{alertname="HoldfastGroupBlocked", queue="orders.fifo"}', value: 1}
          - {labels: '{alertname="HoldfastJobsRetrying", queue="billing"}', value: 1}
          - {labels: '{alertname="HoldfastJobsUnsupported", queue="mail"}', value: 1}
          - {labels: '{alertname="HoldfastWorkStalled", queue="exports"}', value: 1}

  - name: a job is dropped; one server refuses ticks for good, and another only once
    interval: 1m
    input_series:
      - {series: 'holdfast_jobs_dropped_total{job="holdfast", instance="a", reason="content_lost"}', values: '0x10 1x10'}
      - {series: 'holdfast_jobs_dropped_total{job="other", instance="b", reason="content_lost"}', values: '0x20'}
      - {series: 'holdfast_schedule_ticks_total{job="holdfast", instance="a", outcome="refused"}', values: '0+1x20'}
      - {series: 'holdfast_schedule_ticks_total{job="other", instance="b", outcome="refused"}', values: '0x3 1x17'}
      - {series: 'holdfast_schedule_ticks_total{job="other", instance="b", outcome="overlap"}', values: '0+1x20'}
    promql_expr_test:
      - expr: count by (alertname, job, reason) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HoldfastJobsDropped", job="holdfast", reason="content_lost"}', value: 1}
          - {labels: '{alertname="HoldfastScheduleRefused", job="holdfast"}', value: 1}

  - name: one server keeps the messages of a failed webhook, and another those of a removed one
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="messages_dropped", level="warning", alert="HoldfastMessagesDropped"}', values: '1x20'}
      - {series: 'holdfast_findings{job="other", instance="b", code="messages_dropped", level="held", alert="HoldfastMessagesDropped"}', values: '1x20'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HoldfastMessagesDropped", job="holdfast"}', value: 1}

  - name: webhook requests are blocked and messages dropped, while others are only retried
    interval: 1m
    input_series:
      - {series: 'holdfast_webhook_requests_total{job="holdfast", instance="a", result="blocked"}', values: '0+4x10'}
      - {series: 'holdfast_webhook_requests_total{job="holdfast", instance="a", result="rejected"}', values: '0+1x10'}
      - {series: 'holdfast_webhook_undelivered_total{job="holdfast", instance="a", result="dropped"}', values: '0+1x10'}
    promql_expr_test:
      - expr: count by (alertname, result) (ALERTS{alertstate="firing"})
        eval_time: 10m
        exp_samples:
          - {labels: '{alertname="HoldfastWebhooksFailing", result="blocked"}', value: 1}
          - {labels: '{alertname="HoldfastWebhooksFailing", result="dropped"}', value: 1}

  - name: the disk fills up by 1 GB in 5 minutes, and is full
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_available_bytes{job="holdfast", instance="a"}', values: '40000000000-200000000x190 1000000000x60'}
      - {series: 'holdfast_disk_short{job="holdfast", instance="a"}', values: '0x190 1x60'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskFullSoon"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing", severity="critical"})
        eval_time: 195m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskShort"}', value: 1}

  - name: two Redis servers of 1 GiB fill up, one by 100 bytes a minute, the other until its reserve is reached
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_available_bytes{job="holdfast", instance="slow"}', values: '1073741824-100x60'}
      - {series: 'holdfast_disk_reserve_bytes{job="holdfast", instance="slow"}', values: '161061270x60'}
      - {series: 'holdfast_disk_available_bytes{job="holdfast", instance="fast"}', values: '400000000-1000000x60'}
      - {series: 'holdfast_disk_reserve_bytes{job="holdfast", instance="fast"}', values: '161061270x60'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 60m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskFullSoon", instance="fast"}', value: 1}

  - name: the largest account is refused before the disk is full
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_refuses_account{job="holdfast", instance="a"}', values: '0x5 1x5'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskRefusesAccount"}', value: 1}

  - name: one Redis loses its replica, and another never had one
    interval: 1m
    input_series:
      - {series: 'holdfast_redis_replicas{job="holdfast", instance="a"}', values: '1x5 0x5'}
      - {series: 'holdfast_redis_replicas{job="other", instance="b"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HoldfastRedisNoReplica"}', value: 1}

  - name: partition 2 is lost, partition 1 only to one instance, and partition 0 for a moment
    interval: 1m
    input_series:
      - {series: 'holdfast_partitions{job="holdfast", instance="a"}', values: '3x10'}
      - {series: 'holdfast_partitions{job="holdfast", instance="b"}', values: '3x10'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="a", partition="0"}', values: '1x8 0 1'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="b", partition="0"}', values: '1x8 0 1'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="a", partition="1"}', values: '1x5 0x5'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="b", partition="1"}', values: '1x10'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="a", partition="2"}', values: '1x5 0x5'}
      - {series: 'holdfast_partition_available{job="holdfast", instance="b", partition="2"}', values: '1x5 0x5'}
      - {series: 'holdfast_partitions{job="other", instance="c"}', values: '1x10'}
      - {series: 'holdfast_partition_available{job="other", instance="c", partition="0"}', values: '0x10'}
    promql_expr_test:
      - expr: count by (alertname, job, partition) (ALERTS{alertstate="firing"})
        eval_time: 9m30s
        exp_samples:
          - {labels: '{alertname="HoldfastPartitionUnavailable", job="holdfast", partition="2"}', value: 1}

  - name: a server starts with another seal key
    interval: 1m
    input_series:
      - {series: 'holdfast_access_keys_rejected{job="holdfast", instance="a"}', values: '0x5 11x5'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 9m
        exp_samples:
          - {labels: '{alertname="HoldfastKeysRejected"}', value: 1}

  - name: a nightly batch runs with an expired key
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="key_expired", level="critical", alert="HoldfastKeyExpired"}', values: '1x4 stale'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 3m
        exp_samples:
          - {labels: '{alertname="HoldfastKeyExpired", severity="critical"}', value: 1}

  - name: an issuer fails, another is missing, and a node has another seal key
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="issuer_failing", level="critical", alert="HoldfastIssuerFailing"}', values: '1x30'}
      - {series: 'holdfast_findings{job="other", instance="b", code="issuer_failing", level="warning", alert="HoldfastIssuerFailing"}', values: '1x30'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="issuer_missing", level="critical", alert="HoldfastIssuerMissing"}', values: '1x30'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="sessions_refused", level="critical", alert="HoldfastSessionsRefused"}', values: '1x30'}
    promql_expr_test:
      - expr: count by (alertname, severity) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HoldfastFinding", severity="warning"}', value: 1}
          - {labels: '{alertname="HoldfastIssuerFailing", severity="critical"}', value: 1}
          - {labels: '{alertname="HoldfastIssuerMissing", severity="critical"}', value: 1}
          - {labels: '{alertname="HoldfastSessionsRefused", severity="critical"}', value: 1}

  - name: one of three nodes is lost, then the second
    interval: 15s
    input_series:
      - {series: 'up{job="holdfast", instance="a"}', values: '1x160'}
      - {series: 'up{job="holdfast", instance="b"}', values: '1x80 0x80'}
      - {series: 'up{job="holdfast", instance="c"}', values: '1x40 0x120'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="a"}', values: '0x40 1x39 0x80'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="b"}', values: '0x80 stale'}
      - {series: 'holdfast_cluster_is_leader{job="holdfast", instance="c"}', values: '1x40 stale'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="a"}', values: '2x40 1x39 0x80'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="b"}', values: '2x40 1x39 stale'}
      - {series: 'holdfast_cluster_peers_reachable{job="holdfast", instance="c"}', values: '2x40 stale'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 18m
        exp_samples:
          - {labels: '{alertname="HoldfastNodeGone"}', value: 1}
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="HoldfastMajorityLost"}', value: 1}
          - {labels: '{alertname="HoldfastNoLeader"}', value: 1}
          - {labels: '{alertname="HoldfastNodeGone"}', value: 2}

  - name: a node hangs, and elections follow each other
    interval: 15s
    input_series:
      - {series: 'holdfast_cluster_term{job="holdfast", instance="b"}', values: '3x20 4+1x60'}
      - {series: 'holdfast_cluster_applied_index{job="holdfast", instance="b"}', values: '0+100x80'}
      - {series: 'holdfast_cluster_applied_index{job="holdfast", instance="c"}', values: '0+100x20 2000x60'}
    promql_expr_test:
      - expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        eval_time: 15m
        exp_samples:
          - {labels: '{alertname="HoldfastElections"}', value: 1}
          - {labels: '{alertname="HoldfastNodeBehind", instance="c"}', value: 1}

  - name: requests fail, are refused, and come from another time; contents are damaged; the disk is slow
    interval: 1m
    input_series:
      - {series: 'holdfast_requests_total{job="holdfast", instance="a", action="SendMessage", code="ok"}', values: '0+900x30'}
      - {series: 'holdfast_requests_total{job="holdfast", instance="a", action="SendMessage", code="ServiceUnavailable"}', values: '0+100x30'}
      - {series: 'holdfast_requests_total{job="holdfast", instance="a", action="unknown", code="RequestExpired"}', values: '0+1x30'}
      - {series: 'holdfast_throttled_requests_total{job="holdfast", instance="a", tenant="111122223333"}', values: '0+100x30'}
      - {series: 'holdfast_backpressure_refusals_total{job="holdfast", instance="a", reason="inbox"}', values: '0+100x30'}
      - {series: 'holdfast_resource_refusals_total{job="holdfast", instance="a", resource="queues"}', values: '0+100x30'}
      - {series: 'holdfast_store_damaged_contents_total{job="holdfast", instance="a"}', values: '0x20 1x10'}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="a", le="0.1"}', values: '0+90x30'}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="a", le="0.2"}', values: '0+100x30'}
      - {series: 'holdfast_wal_fsync_seconds_bucket{job="holdfast", instance="a", le="+Inf"}', values: '0+100x30'}
      - {series: 'holdfast_cluster_insecure{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_tls_certificate_stale{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_redis_up{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_redis_is_owner{job="holdfast", instance="a"}', values: '0x30'}
      - {series: 'holdfast_redis_log_lost{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_redis_entries_dropped_total{job="holdfast", instance="a"}', values: '0x10 4x19'}
      - {series: 'holdfast_redis_shard_risk{job="holdfast", instance="a", shard="r:6379", risk="no_majority"}', values: '1x30'}
      - {series: 'holdfast_second_copies{job="holdfast", instance="a"}', values: '1x30'}
      - {series: 'holdfast_redis_orphan_logs{job="holdfast", instance="a"}', values: '2x30'}
      - {series: 'holdfast_clock_skew_seconds{job="holdfast", instance="a", clock="instance"}', values: '300x30'}
      - {series: 'holdfast_metrics_series_dropped{job="holdfast", instance="a"}', values: '7x30'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 25m
        exp_samples:
          - {labels: '{alertname="HoldfastBackpressure"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateStale"}', value: 1}
          - {labels: '{alertname="HoldfastClockSkew"}', value: 1}
          - {labels: '{alertname="HoldfastContentsDamaged"}', value: 1}
          - {labels: '{alertname="HoldfastErrors"}', value: 1}
          - {labels: '{alertname="HoldfastLinksInsecure"}', value: 1}
          - {labels: '{alertname="HoldfastQueuesUnwatched"}', value: 1}
          - {labels: '{alertname="HoldfastResourceShort"}', value: 1}
          - {labels: '{alertname="HoldfastSyncSlow"}', value: 1}
          - {labels: '{alertname="HoldfastThrottled"}', value: 1}
          - {labels: '{alertname="HoldfastRedisDown"}', value: 1}
          - {labels: '{alertname="HoldfastRedisLogLost"}', value: 1}
          - {labels: '{alertname="HoldfastRedisEntriesDropped"}', value: 1}
          - {labels: '{alertname="HoldfastRedisNoMajority"}', value: 1}
          - {labels: '{alertname="HoldfastSecondCopy"}', value: 1}
          - {labels: '{alertname="HoldfastRedisOrphanLog"}', value: 1}
          - {labels: '{alertname="HoldfastClockWrong"}', value: 1}
          - {labels: '{alertname="HoldfastRedisNoOwner"}', value: 1}

  - name: backups stop, a node gets no vote, and the certificates of links are not renewed
    interval: 1m
    input_series:
      - {series: 'holdfast_backup_overdue{job="holdfast", instance="a"}', values: '0x60 1x60'}
      - {series: 'holdfast_cluster_nodes_without_vote{job="holdfast", instance="a"}', values: '0x50 2x70'}
      - {series: 'holdfast_certificate_stale{job="holdfast", instance="a", setting="cluster.tls_ca"}', values: '0x60 1x60'}
      - {series: 'holdfast_certificate_not_before_seconds{job="holdfast", instance="a", setting="cluster.tls_cert"}', values: '0x120'}
      - {series: 'holdfast_certificate_not_after_seconds{job="holdfast", instance="a", setting="cluster.tls_cert"}', values: '7200x120'}
    promql_expr_test:
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 60m
      - expr: count by (alertname) (ALERTS{alertstate="firing"})
        eval_time: 110m
        exp_samples:
          - {labels: '{alertname="HoldfastBackupOverdue"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateExpiring"}', value: 1}
          - {labels: '{alertname="HoldfastCertificateStale"}', value: 1}
          - {labels: '{alertname="HoldfastNodeWithoutVote"}', value: 1}

  - name: every finding alerts once, unless it was chosen
    interval: 1m
    input_series:
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="missing_queue", level="warning"}', values: '1x60'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="unread", level="critical", alert="HoldfastAgeRising"}', values: '1x60'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="paused", level="held"}', values: '1x60'}
      - {series: 'holdfast_findings{job="holdfast", instance="a", code="keys_rejected", level="critical", alert="HoldfastKeysRejected"}', values: '1x60'}
      - {series: 'holdfast_access_keys_rejected{job="holdfast", instance="a"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname, code) (ALERTS{alertstate="firing"})
        eval_time: 20m
        exp_samples:
          - {labels: '{alertname="HoldfastFinding", code="missing_queue"}', value: 1}
          - {labels: '{alertname="HoldfastCriticalFinding", code="unread"}', value: 1}
          - {labels: '{alertname="HoldfastKeysRejected"}', value: 1}

  - name: one disk is filled by its server, and one by other programs
    interval: 1m
    input_series:
      - {series: 'holdfast_disk_available_bytes{job="own", instance="a"}', values: '40000000000-200000000x60'}
      - {series: 'holdfast_findings_complete{job="own", instance="a"}', values: '1x60'}
      - {series: 'holdfast_disk_available_bytes{job="others", instance="a"}', values: '40000000000-200000000x60'}
      - {series: 'holdfast_findings_complete{job="others", instance="a"}', values: '1x60'}
      - {series: 'holdfast_findings{job="own", instance="a", code="disk_low", level="warning", alert="HoldfastDiskFullSoon"}', values: '1x60'}
    promql_expr_test:
      - expr: count by (alertname, job) (ALERTS{alertstate="firing"})
        eval_time: 50m
        exp_samples:
          - {labels: '{alertname="HoldfastDiskFullSoon", job="own"}', value: 1}

  - name: the first jobs of a queue are quarantined between two scrapes, beside an old quarantine
    interval: 1m
    input_series:
      - {series: 'holdfast_build_info{job="holdfast", instance="a", version="1"}', values: '1x60'}
      - {series: 'holdfast_queue_jobs{job="holdfast", instance="a", tenant="000000000000", queue="new", state="quarantined"}', values: '_x20 3x40'}
      - {series: 'holdfast_queue_jobs{job="holdfast", instance="a", tenant="000000000000", queue="old", state="quarantined"}', values: '3x60'}
    promql_expr_test:
      - expr: count by (queue) (count_over_time(ALERTS{alertstate="firing", alertname="HoldfastQuarantineGrows"}[1h]))
        eval_time: 27m
        exp_samples:
          - {labels: '{queue="new"}', value: 1}
      - expr: ALERTS{alertname="HoldfastQuarantineGrows"}
        eval_time: 40m
        exp_samples: []
