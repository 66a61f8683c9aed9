# Prometheus alerts for Hale, which cannot remediate its own failures.
# They assume that Prometheus scrapes every node of one cluster, in a job named `hale`.
# Every node reports the cluster's figures, so the rules take their maximum, not their sum.
# docs/troubleshooting.md has a runbook for each alert.
groups:
  - name: hale
    rules:
      - alert: HaleNodeDown
        expr: up{job="hale"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Hale on {{ $labels.instance }} is down"
          description: "Incidents on this host are not remediated. Run `systemctl status hale`, then `hale status`."
      - alert: HaleNotReady
        expr: hale_ready == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Hale on {{ $labels.instance }} runs but cannot remediate"
          description: "Run `hale status` for the reasons."
      - alert: HaleNoLeader
        expr: max(hale_raft_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The Hale cluster has no Raft leader"
          description: "No playbook can run and nothing can be recorded. Run `hale voters` on any node. If the quorum is lost permanently, see `hale recover --help`."
      - alert: HaleMemberDown
        expr: max(hale_members{state="down"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} Hale cluster members are down"
          description: "Run `hale members` to list them, and `hale remove HOST` for a host that will not return."
      - alert: HaleFewVoters
        expr: max(hale_raft_voters) < 3 and max(hale_roster) >= 3
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The Hale cluster has fewer than 3 Raft voters"
          description: "Run `hale voters` to see why no voter is being added."
      - alert: HaleLedgerStale
        expr: hale_ledger_age_seconds > 30
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} has had no update from the Raft group for {{ $value }} s"
          description: "The node detects incidents but cannot run playbooks. Check that UDP port 7118 is open."
      - alert: HaleRefuses
        expr: sum by (instance, reason) (increase(hale_transport_refused_total{reason=~"key|join|foreign_cluster"}[15m])) > 20
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} is rejecting cluster connections: {{ $labels.reason }}"
          description: "A removed node, a node of another cluster or a node with a bad join token keeps connecting. Stop it or join it again."
      - alert: HaleSensorsStandStill
        expr: increase(hale_rounds_total[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Hale on {{ $labels.instance }} has stopped collecting telemetry"
          description: "New faults on this host go unnoticed. Run `hale status`, then restart the node."
      - alert: HaleSourceFailing
        expr: hale_source_up == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} gets no data from {{ $labels.source }} {{ $labels.target }}"
          description: "Incidents that only this source shows go unnoticed. Run `hale status` for the cause."
      - alert: HaleSignalsUnrouted
        expr: max by (source) (hale_signals_firing{routed="false"}) > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} signals from {{ $labels.source }} name no member of the cluster"
          description: "No playbook runs for them. Correct their host labels, or install Hale on those hosts."
      - alert: HaleDropsData
        expr: sum by (instance, reason) (increase(hale_dropped_total[15m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} is dropping data: {{ $labels.reason }}"
          description: "A limit was reached, or a receiver refuses requests. `hale status` shows the latest refusal; the limits are in [telemetry.limits]."
      - alert: HaleGrantStaysOpen
        expr: hale_leases_open > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Leases have been open for more than 1 hour"
          description: "Run `hale leases` to list them."
      - alert: HalePlaybookFails
        expr: sum by (playbook) (max by (playbook, service) (increase(hale_executions_total{outcome="failed"}[1d]))) >= 2
        labels: { severity: warning }
        annotations:
          summary: "Playbook {{ $labels.playbook }} failed at least twice in 24 hours"
          description: "Run `hale incidents --state all` to list the incidents, and `hale why ID` for details."
      - alert: HalePlaybooksNotLoaded
        expr: hale_playbooks_problems > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} could not load all playbooks"
          description: "Run `hale status` for the cause."
      - alert: HalePlaybooksOutdated
        expr: hale_playbooks_published_version < scalar(max(hale_playbooks_published_version))
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} has not loaded the latest published playbooks"
          description: "Run `hale status` on that host."
      - alert: HaleApprovalWaiting
        expr: max(hale_approvals_oldest_age_seconds) > 900
        labels: { severity: warning }
        annotations:
          summary: "An approval request has waited for more than 15 minutes"
          description: "Run `hale approve` to list the requests before they expire."
      - alert: HaleAlertUnacknowledged
        expr: max(hale_alerts_open{severity="critical", acknowledged="false"}) > 0
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Critical alerts have been open for 30 minutes without an acknowledgment"
          description: "Run `hale ack` to list them."
      - alert: HaleProblemRecordOpen
        expr: max(hale_notes_open) > 0
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "A recurring incident has waited for its root cause for 4 hours"
          description: "Record the cause with `hale note close`."
      - alert: HaleBudgetSpent
        expr: max by (budget) (hale_budget_used >= hale_budget_allowed)
        for: 30m
        labels: { severity: warning }
        annotations:
          summary: "Budget {{ $labels.budget }} has been used up for 30 minutes"
          description: "Further runs must wait. Run `hale budget ls`."
      - alert: HaleLedgerDiskSlow
        expr: hale_ledger_sync_p99_seconds > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Raft log syncs on {{ $labels.instance }} take {{ $value }} s (p99)"
          description: "Leases and audit records are delayed. Move the data directory to a faster disk, or set `voter` to `never` on this node."
      - alert: HaleNotificationsStuck
        expr: max by (notifier) (min_over_time(hale_notifications_queued[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Notifications for {{ $labels.notifier }} have been queued for 5 minutes"
          description: "Run `hale notify test` for the cause. They are retried for at least 24 hours."
      - alert: HaleNotificationsFailing
        expr: sum by (notifier) (increase(hale_notifications_failed_total[15m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "Attempts to notify {{ $labels.notifier }} are failing"
          description: "`hale notify ls` on the leader shows the latest error."
      - alert: HaleNotificationsDropped
        expr: max by (reason) (increase(hale_notifications_dropped_total[1h])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Notifications were dropped ({{ $labels.reason }})"
          description: "Run `hale ack` to list the open alerts."
      - alert: HaleFrozen
        expr: max(hale_frozen) == 1
        for: 4h
        labels: { severity: warning }
        annotations:
          summary: "Remediation has been frozen for 4 hours; run `hale thaw` to resume it"
      - alert: HaleAuditCheckpointConflict
        expr: hale_audit_checkpoint_conflict == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} saw audit log checkpoints that disagree"
          description: "A voter may be compromised. `hale status` names the file with the evidence."
      - alert: HaleAuditNotCosigned
        expr: max(hale_chain_entries offset 5m) > max(hale_audit_cosigned_entries)
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The voters have stopped cosigning the audit log"
          description: "New entries cannot be verified against a trust file. Run `hale status` on the leader for the cause."
      - alert: HaleAuditWitnessFailing
        expr: max(hale_audit_witnesses_failing) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} outside witnesses do not cosign the audit log"
          description: "Run `hale status` on the leader for the cause."
      - alert: HaleAuditArchiveBehind
        expr: hale_audit_archive_lag_seconds > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Audit log entries have waited {{ $value }} s for the archive"
          description: "Run `hale audit archive status` for the cause."
      - alert: HaleConfigReloadFailed
        expr: hale_config_last_reload_successful == 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} rejected its configuration file and would not restart"
          description: "Run `hale status` for the cause."
      - alert: HaleConfigNeedsRestart
        expr: hale_config_keys_needing_restart > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} changed settings on {{ $labels.instance }} wait for a restart"
          description: "`hale status` lists them."
      - alert: HaleLoginsFailing
        expr: sum by (instance) (rate(hale_http_requests_total{status=~"401|429"}[5m])) * 60 > 5
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} rejects more than 5 tokens or logins per minute"
          description: "A client has an outdated token, or someone is guessing. The node logs the addresses that it limits."
