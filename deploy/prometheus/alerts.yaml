# Alerts for servers of Holdfast. They take whatever job has these metrics: one job is one server, or one cluster.
# `up` says nothing of what it belongs to, so HoldfastNodeGone wants a job whose name begins with "holdfast".
# The job must send the servers' HOLDFAST_VIEWER_TOKEN: see docs/operations/monitoring.md.
# Check with: promtool check rules alerts.yaml && promtool test rules alerts_test.yaml
groups:
  - name: holdfast-queues
    rules:
      # Every node of a cluster has the series of all queues, hence max and not sum.
      # The queue's owner has stated how long work may wait, so this alert adds no delay. The metrics stand in while the findings are
      # incomplete, and the last line covers queues without series of their own.
      - alert: HoldfastWaitExceeded
        expr: |
          max by (job, tenant, queue) (holdfast_queue_findings{code="wait_exceeded"}) > 0
          or max by (job, tenant, queue) (
            holdfast_queue_oldest_due_message_age_seconds > holdfast_queue_max_wait_seconds
            unless on (job) holdfast_findings_complete == 1
          )
          or on (job) max by (job) (holdfast_findings{code="wait_exceeded"}) > 0
        for: 0m
        labels:
          severity: warning
        annotations:
          summary: "Messages of {{ or $labels.queue $labels.job }} wait too long"
          description: "A due message has waited longer than its queue's acceptable wait. `holdfast status` shows how long, and any worker that holds it up."
          runbook: docs/operations/runbooks.md#wait-exceeded

      # The age also rises in a batch that drains and in a paused queue, so the findings decide. The trend stands in while they are incomplete,
      # unless the queue has an acceptable wait.
      # Messages that nobody deletes are mostly in flight, where they are not due, so that finding needs no age.
      - alert: HoldfastAgeRising
        expr: |
          max by (job, tenant, queue) (holdfast_queue_oldest_due_message_age_seconds) > 300
          and (
            max by (job, tenant, queue) (holdfast_queue_findings{code=~"unread|growing"})
            or (
              max by (job, tenant, queue) (deriv(holdfast_queue_oldest_due_message_age_seconds[10m])) > 0.1
              and max by (job, tenant, queue) (rate(holdfast_queue_sent_total[10m])) > 0
              unless on (job) holdfast_findings_complete == 1
              unless on (job, tenant, queue) holdfast_queue_max_wait_seconds
            )
          )
          or max by (job, tenant, queue) (holdfast_queue_oldest_due_message_age_seconds)
          and max by (job, tenant, queue) (holdfast_queue_findings{code="undeleted"})
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Consumers of {{ $labels.queue }} are falling behind"
          description: "The oldest due message of queue {{ $labels.queue }} (account {{ $labels.tenant }}) has waited {{ $value | humanizeDuration }}. Its consumers are missing, too slow, or do not delete."
          runbook: docs/operations/runbooks.md#age-rising

      # The server has already waited before it reports these five findings. Metrics name no kind, error code or group.
      - alert: HoldfastJobsRetrying
        expr: max by (job, tenant, queue) (holdfast_queue_findings{code="retrying"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Jobs of {{ $labels.queue }} keep failing"
          description: "Jobs of queue {{ $labels.queue }} (account {{ $labels.tenant }}) fail and wait for a retry. `holdfast status` names their kind and error."
          runbook: docs/operations/runbooks.md#jobs-retrying

      - alert: HoldfastJobsUnsupported
        expr: max by (job, tenant, queue) (holdfast_queue_findings{code="unsupported"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "No worker supports some jobs of {{ $labels.queue }}"
          description: "Workers of queue {{ $labels.queue }} (account {{ $labels.tenant }}) have refused a kind of job for 15 minutes. `holdfast status` names it."
          runbook: docs/operations/runbooks.md#unsupported-jobs

      - alert: HoldfastCrashLoop
        expr: max by (job, tenant, queue) (holdfast_queue_findings{code="crash_loop"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Workers of {{ $labels.queue }} are crashing or blocked"
          description: "Leases in queue {{ $labels.queue }} (account {{ $labels.tenant }}) expire again and again."
          runbook: docs/operations/runbooks.md#crash-loop

      - alert: HoldfastWorkStalled
        expr: max by (job, tenant, queue) (holdfast_queue_findings{code="stalled"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Work in {{ $labels.queue }} is not getting done"
          description: "In queue {{ $labels.queue }} (account {{ $labels.tenant }}), nothing finishes, jobs keep snoozing, or consumers stay behind. `holdfast status` says which, and names the worker and its jobs. If handlers hang, give them a timeout."
          runbook: docs/operations/runbooks.md#work-stalled

      - alert: HoldfastGroupBlocked
        expr: max by (job, tenant, queue) (holdfast_queue_findings{code="group_blocked"}) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "A message group of {{ $labels.queue }} is blocked"
          description: "One message holds up its group in the FIFO queue {{ $labels.queue }} (account {{ $labels.tenant }}). `holdfast status` names the group."
          runbook: docs/operations/runbooks.md#group-blocked

      - alert: HoldfastMessagesDropped
        # The findings of a webhook or a missing queue have no series by queue.
        expr: |
          max by (job, tenant, queue) (holdfast_queue_findings{code="messages_dropped", level="warning"}) > 0
          or on (job) max by (job) (holdfast_findings{code="messages_dropped", level="warning"}) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Messages of {{ or $labels.queue $labels.job }} were dropped"
          description: "They expired, or could not be delivered. `holdfast status` names their source and the cause, and shows the command that returns those that are kept."
          runbook: docs/operations/runbooks.md#messages-dropped

      - alert: HoldfastDeadLetters
        expr: max by (job, tenant, queue) (increase(holdfast_queue_dead_lettered_total[15m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Messages of {{ $labels.queue }} go to its dead-letter queue"
          description: "About {{ $value | humanize }} messages of queue {{ $labels.queue }} (account {{ $labels.tenant }}) were received too often without being deleted in the last 15 minutes."
          runbook: docs/operations/runbooks.md#dead-letters

      - alert: HoldfastWebhooksFailing
        expr: >
          sum by (job, result) (increase(holdfast_webhook_undelivered_total[15m])) > 0
          or sum by (job, result) (increase(holdfast_webhook_requests_total{result="blocked"}[15m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Messages are not reaching a webhook"
          description: "About {{ $value | humanize }} webhook deliveries were {{ $labels.result }} in the last 15 minutes. The leader's log names the topic and the reason."
          runbook: docs/operations/runbooks.md#webhooks-failing

      - alert: HoldfastQuarantineGrows
        # A queue has no such series before its first job, so a new series has grown from 0.
        expr: |
          max by (job, tenant, queue) (holdfast_queue_jobs{state="quarantined"} - min_over_time(holdfast_queue_jobs{state="quarantined"}[15m])) > 0
          or (
            max by (job, tenant, queue) (holdfast_queue_jobs{state="quarantined"}) > 0
            unless on (job, tenant, queue) max_over_time(holdfast_queue_jobs{state="quarantined"}[15m] offset 15m)
          ) and on (job) holdfast_build_info offset 15m
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Jobs of {{ $labels.queue }} are being quarantined"
          description: "The quarantine of queue {{ $labels.queue }} (account {{ $labels.tenant }}) grew by {{ $value | humanize }} jobs in the last 15 minutes."
          runbook: docs/operations/runbooks.md#quarantine-grows

      - alert: HoldfastJobsDropped
        expr: sum by (job, reason) (increase(holdfast_jobs_dropped_total[15m])) > 0
        for: 1m
        labels:
          severity: warning
        annotations:
          summary: "Jobs of {{ $labels.job }} were dropped"
          description: "About {{ $value | humanize }} jobs were discarded as {{ $labels.reason }} in the last 15 minutes. The leader's log names each one."
          runbook: docs/operations/runbooks.md#jobs-dropped

      - alert: HoldfastScheduleRefused
        expr: sum by (job) (increase(holdfast_schedule_ticks_total{outcome="refused"}[5m])) > 0
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "A schedule of {{ $labels.job }} cannot submit its job"
          description: "Ticks have been refused for 10 minutes. They stay due, and are tried again at least once a minute."
          runbook: docs/operations/runbooks.md#schedule-refused

      - alert: HoldfastQueuesUnwatched
        expr: max by (job) (holdfast_metrics_series_dropped) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $value }} queues have no metrics of their own"
          description: "There are more queues than /metrics shows, so no alert watches {{ $value }} of them."
          runbook: docs/operations/runbooks.md#queues-without-metrics

  - name: holdfast-requests
    rules:
      - alert: HoldfastErrors
        expr: |
          sum by (job) (rate(holdfast_requests_total{code=~"InternalFailure|ServiceUnavailable"}[5m]))
          / sum by (job) (rate(holdfast_requests_total[5m])) > 0.01
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $value | humanizePercentage }} of requests to {{ $labels.job }} fail"
          description: "Requests fail with 500 or 503. SDKs retry them."
          runbook: docs/operations/runbooks.md#errors

      - alert: HoldfastBackpressure
        expr: sum by (job, instance, reason) (rate(holdfast_backpressure_refusals_total[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses work: {{ $labels.reason }}"
          description: "{{ $value | humanize }} requests or connections a second are refused because the limit {{ $labels.reason }} is reached. One account often causes it."
          runbook: docs/operations/runbooks.md#hot-tenant

      - alert: HoldfastThrottled
        expr: sum by (job, tenant) (rate(holdfast_throttled_requests_total[5m])) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "Account {{ $labels.tenant }} of {{ $labels.job }} is at its limits"
          description: "{{ $value | humanize }} requests a second are refused because the account has reached a limit."
          runbook: docs/operations/runbooks.md#hot-tenant

      - alert: HoldfastResourceShort
        expr: sum by (job, instance, resource) (rate(holdfast_resource_refusals_total[5m])) > 1
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is short of the resource {{ $labels.resource }}"
          description: "{{ $value | humanize }} requests a second are refused because an account has reached its share, or the resource is used up. holdfast doctor names the option that raises it."
          runbook: docs/operations/runbooks.md#hot-tenant

      - alert: HoldfastBackupOverdue
        expr: max by (job) (holdfast_backup_overdue) == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "A backup of {{ $labels.job }} is overdue"
          description: "No complete backup was reported within backup.expect_every."
          runbook: docs/operations/runbooks.md#backup-overdue

      - alert: HoldfastKeysRejected
        expr: holdfast_access_keys_rejected > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} rejects access keys"
          description: "The server cannot read {{ $value }} access keys, so their clients get 403. Usually its auth.seal_key has changed."
          runbook: docs/operations/runbooks.md#keys-rejected

      # Every node exports the findings of all nodes, hence max by job.
      - alert: HoldfastSessionsRefused
        expr: max by (job) (holdfast_findings{code="sessions_refused"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Nodes of {{ $labels.job }} refuse each other's role sessions"
          description: "Their seal keys differ, so workloads get 403 from some nodes. `holdfast seal status` shows the key of each."
          runbook: docs/operations/runbooks.md#role-sessions-refused

      # HoldfastFinding reports these two while they are warnings.
      - alert: HoldfastIssuerMissing
        expr: max by (job) (holdfast_findings{code="issuer_missing", level="critical"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A node of {{ $labels.job }} lacks the issuer of some roles"
          description: "Workloads cannot assume those roles there. `holdfast status` names the node and the issuer."
          runbook: docs/operations/runbooks.md#issuer-missing

      - alert: HoldfastIssuerFailing
        expr: max by (job) (holdfast_findings{code="issuer_failing", level="critical"}) > 0
        for: 2m
        labels:
          severity: critical
        annotations:
          summary: "A node of {{ $labels.job }} cannot fetch the keys of an issuer"
          description: "It has none of them, so it refuses every token of that issuer. `holdfast status` names the node and the issuer."
          runbook: docs/operations/runbooks.md#issuer-failing

      - alert: HoldfastKeyExpired
        expr: max by (job) (holdfast_findings{code="key_expired"}) > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "A client of {{ $labels.job }} uses an expired access key"
          description: "All its requests are rejected. `holdfast status` names the key, and the command that renews it."
          runbook: docs/operations/runbooks.md#expiring-credentials

      - alert: HoldfastClockSkew
        expr: sum by (job, instance) (rate(holdfast_requests_total{code="RequestExpired"}[5m])) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Clocks of {{ $labels.instance }} and its clients differ"
          description: "{{ $value | humanize }} requests a second are refused because their signature is from another time, 15 minutes or more away."
          runbook: docs/operations/runbooks.md#clock-skew

  - name: holdfast-disk
    rules:
      - alert: HoldfastDiskShort
        expr: holdfast_disk_short == 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The disk of {{ $labels.instance }} is almost full"
          description: "Less than store.reserve_bytes is free. A single server refuses sends now; a cluster does when most of its nodes have no room."
          runbook: docs/operations/runbooks.md#disk-full

      - alert: HoldfastDiskRefusesAccount
        expr: avg_over_time(holdfast_disk_refuses_account[5m]) > 0.2
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} refuses the sends of an account for lack of space"
          description: "The account holds more than is left, and the rest is kept for the others. The server's log names it."
          runbook: docs/operations/runbooks.md#disk-full

      # Sends are refused when the reserve is reached. An older server does not report its reserve, which then counts as 0.
      # A server that exports findings must agree: it can tell its own growth from other programs' writes.
      - alert: HoldfastDiskFullSoon
        expr: |
          predict_linear(holdfast_disk_available_bytes[1h], 4 * 3600)
            < (holdfast_disk_reserve_bytes or 0 * holdfast_disk_available_bytes)
          and deriv(holdfast_disk_available_bytes[1h]) < 0
          unless on (job) (holdfast_findings_complete == 1 unless on (job) holdfast_findings{code=~"disk_low|disk_full"})
        for: 30m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} will be full within 4 hours"
          description: "At the pace of the last hour sends are refused within 4 hours."
          runbook: docs/operations/runbooks.md#disk-full

      - alert: HoldfastSyncSlow
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(holdfast_wal_fsync_seconds_bucket[5m]))) > 0.1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "The disk of {{ $labels.instance }} is slow"
          description: "One sync in a hundred takes {{ $value | humanizeDuration }} or more, and every answer waits for one. In a cluster it can cause an election."
          runbook: docs/operations/runbooks.md#slow-disk

      - alert: HoldfastContentsDamaged
        expr: increase(holdfast_store_damaged_contents_total[1h]) > 0
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has read damaged messages"
          description: "Contents that were read are not what had been stored. Those messages are left out of answers; the log names them."
          runbook: docs/operations/runbooks.md#damaged-contents

  - name: holdfast-cluster
    rules:
      - alert: HoldfastNoLeader
        expr: max by (job) (holdfast_cluster_is_leader) == 0
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} has no leader"
          description: "Calls are answered 503 until a majority of the nodes hears each other; what was answered before is safe. If the metrics of a node cannot be read, that one may lead."
          runbook: docs/operations/runbooks.md#no-leader

      # How many nodes there are is what was in reach at some time of the day before.
      - alert: HoldfastMajorityLost
        expr: |
          2 * (max_over_time(holdfast_cluster_peers_reachable[1m]) + 1)
          <= max_over_time(holdfast_cluster_peers_reachable[1d]) + 1
        for: 30s
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot reach a majority of its cluster"
          description: "With three nodes, both others are gone or cut off from it. It answers every call 503."
          runbook: docs/operations/runbooks.md#no-leader

      - alert: HoldfastElections
        expr: max by (job) (changes(holdfast_cluster_term[15m])) > 3
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} keeps electing leaders"
          description: "{{ $value | humanize }} elections in 15 minutes. Each one costs clients a second or two; a slow disk or network is the usual cause."
          runbook: docs/operations/runbooks.md#no-leader

      - alert: HoldfastNodeGone
        expr: up{job=~"holdfast.*"} == 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          description: "Its metrics cannot be read. A cluster of three serves on without one node, and stops with the next loss; a single server is down."
          runbook: docs/operations/runbooks.md#a-node-is-gone-or-behind

      # Compared with where the cluster was a minute ago, it does not matter how fast the log grows.
      - alert: HoldfastNodeWithoutVote
        expr: max by (job) (holdfast_cluster_nodes_without_vote) > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} lacks a voter"
          description: "A node is missing or has no vote, so the cluster survives fewer failures than it should."
          runbook: docs/operations/runbooks.md#a-node-has-no-vote

      - alert: HoldfastNodeBehind
        expr: |
          holdfast_cluster_applied_index
          < on (job) group_left max by (job) (holdfast_cluster_applied_index offset 1m)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} is behind its cluster"
          description: "It has not applied what the others had a minute before. If another node is lost, the cluster may have to wait for it."
          runbook: docs/operations/runbooks.md#a-node-is-gone-or-behind

      - alert: HoldfastLinksInsecure
        expr: holdfast_cluster_insecure == 1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Links of {{ $labels.instance }} have neither a secret nor certificates"
          description: "Whoever reaches its cluster port can read and change everything."
          runbook: docs/operations/runbooks.md#insecure-links

  - name: holdfast-redis
    rules:
      - alert: HoldfastRedisDown
        expr: holdfast_redis_up == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} cannot use Redis"
          description: "It serves no requests. Its /ready says why."
          runbook: docs/operations/runbooks.md#redis

      - alert: HoldfastRedisNoOwner
        expr: max by (job) (holdfast_redis_is_owner) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No instance of {{ $labels.job }} owns the log in Redis"
          description: "No requests are served. /ready of any instance says why."
          runbook: docs/operations/runbooks.md#no-leader

      - alert: HoldfastRedisLogLost
        expr: holdfast_redis_log_lost == 1
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "Redis has lost the log of {{ $labels.instance }}"
          description: "Do not restart the instances: they hold what is left."
          runbook: docs/operations/runbooks.md#redis

      # With one partition, the alerts above say the same.
      - alert: HoldfastPartitionUnavailable
        expr: max by (job, partition) (holdfast_partition_available) == 0 and on (job) max by (job) (holdfast_partitions) > 1
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "No instance of {{ $labels.job }} can serve partition {{ $labels.partition }}"
          description: "Its accounts are answered 503. Without partition 0, all others follow after 10 minutes. `holdfast partition list` says why."
          runbook: docs/operations/runbooks.md#partition-unavailable

      - alert: HoldfastRedisEntriesDropped
        expr: increase(holdfast_redis_entries_dropped_total[1h]) > 0
        for: 0m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has dropped entries that Redis lost"
          description: "They may have been acknowledged. `holdfast status` names the file that has them."
          runbook: docs/operations/runbooks.md#entries-dropped

      - alert: HoldfastRedisNoMajority
        expr: max by (job, shard) (holdfast_redis_shard_risk{risk="no_majority"}) == 1
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "Writes to the shard {{ $labels.shard }} of {{ $labels.job }} reach no majority of its copies"
          description: "Bring its replicas back, and do not fail over until they have caught up."
          runbook: docs/operations/runbooks.md#no-majority

      - alert: HoldfastSecondCopy
        expr: sum by (job) (holdfast_second_copies) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "An account of {{ $labels.job }} has a second copy"
          description: "It may hold messages that are not delivered. `holdfast status` names the account."
          runbook: docs/operations/runbooks.md#stray-data

      - alert: HoldfastRedisOrphanLog
        expr: max by (job) (holdfast_redis_orphan_logs) > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The Redis of {{ $labels.job }} has logs that belong to no partition"
          description: "Their accounts are not served. `holdfast status` lists them."
          runbook: docs/operations/runbooks.md#stray-data

      - alert: HoldfastClockWrong
        expr: holdfast_clock_skew_seconds > 3
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} sees a wrong clock: {{ $labels.clock }}"
          description: "It is {{ $value }} s from the date of the deployment. `holdfast status` names the instance or shard."
          runbook: docs/operations/runbooks.md#clock-skew

      - alert: HoldfastRedisNoReplica
        expr: max by (job) (holdfast_redis_replicas) == 0 and max by (job) (max_over_time(holdfast_redis_replicas[1d])) > 0
        for: 2m
        labels:
          severity: warning
        annotations:
          summary: "The Redis of {{ $labels.job }} has lost its last replica"
          description: "A failover now can lose acknowledged messages. Check INFO replication on the replica."
          runbook: docs/operations/runbooks.md#redis

  - name: holdfast-tls
    rules:
      - alert: HoldfastCertificateExpiring
        expr: |
          holdfast_certificate_not_after_seconds - time()
          < clamp_max((holdfast_certificate_not_after_seconds - holdfast_certificate_not_before_seconds) / 6, 14 * 86400)
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The certificate in {{ $labels.setting }} of {{ $labels.instance }} expires soon"
          description: "It has {{ $value | humanizeDuration }} left. After that, new connections fail."
          runbook: docs/operations/runbooks.md#certificate

      - alert: HoldfastCertificateStale
        expr: holdfast_tls_certificate_stale == 1 or holdfast_certificate_stale{setting!="server.tls_cert"} == 1
        for: 10m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} cannot use its new certificate"
          description: "The files of the certificate cannot be used, and the one before is served until it expires."
          runbook: docs/operations/runbooks.md#certificate

  # Whatever the console and `holdfast status` show, unless an operator chose it or its own alert above is firing.
  - name: holdfast-findings
    rules:
      - alert: HoldfastCriticalFinding
        expr: |
          max by (job, code, runbook, alert) (holdfast_findings{level="critical"}) > 0
          unless on (job, alert) label_replace(ALERTS{alertstate="firing", severity="critical"}, "alert", "$1", "alertname", "(.+)")
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }}"
          description: "`holdfast status` shows where, and what to try. Details: `holdfast docs runbooks {{ $labels.runbook }}`."
          runbook: docs/operations/runbooks.md#any-finding

      - alert: HoldfastFinding
        expr: |
          max by (job, code, runbook, alert) (holdfast_findings{level="warning"}) > 0
          unless on (job, alert) label_replace(ALERTS{alertstate="firing"}, "alert", "$1", "alertname", "(.+)")
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.job }} reports {{ $labels.code }}"
          description: "`holdfast status` shows where, and what to try. Details: `holdfast docs runbooks {{ $labels.runbook }}`."
          runbook: docs/operations/runbooks.md#any-finding
