# Prometheus alerts for Hale, which cannot remediate its own failures.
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
      - alert: HaleNoLeader
        expr: max by (instance) (hale_raft_leader) == 0 and max(hale_raft_leader) == 0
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
      - alert: HaleSensorsStandStill
        expr: increase(hale_rounds_total[5m]) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Hale on {{ $labels.instance }} has stopped collecting telemetry"
      - alert: HaleDropsData
        expr: sum by (instance, reason) (increase(hale_dropped_total[15m])) > 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Hale on {{ $labels.instance }} is dropping data: {{ $labels.reason }}"
          description: "A limit was reached. Raise it in [telemetry.limits] or send less data."
      - alert: HaleGrantStaysOpen
        expr: hale_leases_open > 0
        for: 1h
        labels: { severity: warning }
        annotations:
          summary: "Leases have been open for more than 1 hour"
          description: "Run `hale leases` to list them."
      - alert: HalePlaybookFails
        expr: sum by (playbook) (increase(hale_executions_total{outcome="failed"}[1d])) >= 2
        labels: { severity: warning }
        annotations:
          summary: "Playbook {{ $labels.playbook }} failed at least twice in 24 hours"
          description: "Run `hale incidents --state all` to list the incidents, and `hale why ID` for details."
      - alert: HaleLedgerDiskSlow
        expr: hale_ledger_sync_p99_seconds > 0.25
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Raft log syncs on {{ $labels.instance }} take {{ $value }} s (p99)"
      - alert: HaleNotificationsStuck
        expr: max by (notifier) (min_over_time(hale_notifications_queued[5m])) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "Notifications for {{ $labels.notifier }} have been queued for 5 minutes"
          description: "Run `hale notify test` for the cause. They are retried for 24 hours."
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
