# For `promtool test rules`. In each case, no alert fires at the first time and exactly one at the
# second. A series has one value per minute: `1x9` is 10 times 1, and `0+5x9` rises by 5.
rule_files: [../../deploy/prometheus/hale.rules.yml]
evaluation_interval: 1m
tests:
  - name: a node that stays down
    interval: 1m
    input_series:
      - { series: 'up{job="hale", instance="a"}', values: 1 0x9 }
      - { series: 'up{job="hale", instance="b"}', values: 1 0 1x9 }
      - { series: 'up{job="other", instance="c"}', values: 0x9 }
    promql_expr_test:
      - expr: &firing sum without (alertstate) (ALERTS{alertstate="firing"})
        eval_time: 1m
      - expr: *firing
        eval_time: 4m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNodeDown", severity="critical", instance="a", job="hale"}' }]
  - name: a node that stays unready
    interval: 1m
    input_series:
      - { series: 'hale_ready{instance="a"}', values: 0x9 }
      - { series: 'hale_ready{instance="b"}', values: 0 0 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNotReady", severity="critical", instance="a"}' }]
  - name: followers alone have no leader
    interval: 1m
    input_series:
      - { series: 'hale_raft_leader{instance="a"}', values: 1x4 0x9 }
      - { series: 'hale_raft_leader{instance="b"}', values: 0x14 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 7m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNoLeader", severity="critical"}' }]
  - name: a member that stays down
    interval: 1m
    input_series:
      - { series: 'hale_members{state="down"}', values: 1x9 }
      - { series: 'hale_members{state="alive"}', values: 2x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ value: 1, labels: '{alertname="HaleMemberDown", severity="warning"}' }]
  - name: only a cluster of 3 needs 3 voters
    interval: 1m
    input_series:
      - { series: 'hale_raft_voters', values: 1x20 }
      - { series: 'hale_roster', values: 2x9 3x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ value: 1, labels: '{alertname="HaleFewVoters", severity="warning"}' }]
  - name: a node without updates
    interval: 1m
    input_series:
      - { series: 'hale_ledger_age_seconds{instance="a"}', values: 0+60x9 }
      - { series: 'hale_ledger_age_seconds{instance="b"}', values: 1x9 }
    promql_expr_test:
      - expr: *firing
        eval_time: 2m
      - expr: *firing
        eval_time: 4m
        exp_samples: [{ value: 1, labels: '{alertname="HaleLedgerStale", severity="warning", instance="a"}' }]
  - name: unknown keys, but not address checks
    interval: 1m
    input_series:
      - { series: 'hale_transport_refused_total{instance="a", reason="key"}', values: 0+5x30 }
      - { series: 'hale_transport_refused_total{instance="a", reason="unproven_address"}', values: 0+5x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{ value: 1, labels: '{alertname="HaleRefuses", severity="warning", instance="a", reason="key"}' }]
  - name: collection that stops
    interval: 1m
    input_series:
      - { series: 'hale_rounds_total{instance="a"}', values: 0+2x5 10x15 }
      - { series: 'hale_rounds_total{instance="b"}', values: 0+2x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 17m
        exp_samples: [{ value: 1, labels: '{alertname="HaleSensorsStandStill", severity="critical", instance="a"}' }]
  - name: a source that keeps failing
    interval: 1m
    input_series:
      - { series: 'hale_source_up{source="syslog"}', values: 0x15 }
      - { series: 'hale_source_up{source="otlp"}', values: 0x5 1x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ value: 1, labels: '{alertname="HaleSourceFailing", severity="warning", source="syslog"}' }]
  - name: signals for no member
    interval: 1m
    input_series:
      - { series: 'hale_signals_firing{source="alertmanager", routed="false"}', values: 1x70 }
      - { series: 'hale_signals_firing{source="aws", routed="true"}', values: 1x70 }
    promql_expr_test:
      - expr: *firing
        eval_time: 59m
      - expr: *firing
        eval_time: 61m
        exp_samples: [{ value: 1, labels: '{alertname="HaleSignalsUnrouted", severity="warning", source="alertmanager"}' }]
  - name: drops that go on, but not old ones
    interval: 1m
    input_series:
      - { series: 'hale_dropped_total{instance="a", reason="rate"}', values: 0+1x30 }
      - { series: 'hale_dropped_total{instance="b", reason="rate"}', values: 7x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 20m
        exp_samples: [{ value: 1, labels: '{alertname="HaleDropsData", severity="warning", instance="a", reason="rate"}' }]
  - name: leases that never close
    interval: 1m
    input_series:
      - { series: 'hale_leases_open{instance="a"}', values: 1x70 }
      - { series: 'hale_leases_open{instance="b"}', values: 1x30 0 1x40 }
    promql_expr_test:
      - expr: *firing
        eval_time: 59m
      - expr: *firing
        eval_time: 61m
        exp_samples: [{ value: 1, labels: '{alertname="HaleGrantStaysOpen", severity="warning", instance="a"}' }]
  - name: a failure counts once, although every node reports it
    interval: 1m
    input_series:
      - { series: 'hale_executions_total{instance="a", playbook="p", service="s", outcome="failed"}', values: 0x9 1x9 2x9 }
      - { series: 'hale_executions_total{instance="b", playbook="p", service="s", outcome="failed"}', values: 0x9 1x9 2x9 }
      - { series: 'hale_executions_total{instance="a", playbook="q", service="s", outcome="succeeded"}', values: 0+1x30 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 25m
        exp_samples: [{ value: 1, labels: '{alertname="HalePlaybookFails", severity="warning", playbook="p"}' }]
  - name: a playbook file with errors
    interval: 1m
    input_series:
      - { series: 'hale_playbooks_problems{instance="a"}', values: 1x15 }
      - { series: 'hale_playbooks_problems{instance="b"}', values: 0x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ value: 1, labels: '{alertname="HalePlaybooksNotLoaded", severity="warning", instance="a"}' }]
  - name: a node that misses a publication
    interval: 1m
    input_series:
      - { series: 'hale_playbooks_published_version{instance="a"}', values: 1x20 }
      - { series: 'hale_playbooks_published_version{instance="b"}', values: 1x4 2x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ value: 1, labels: '{alertname="HalePlaybooksOutdated", severity="warning", instance="a"}' }]
  - name: a request without an answer
    interval: 1m
    input_series:
      - { series: 'hale_approvals_oldest_age_seconds', values: 0+60x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 15m
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ value: 1, labels: '{alertname="HaleApprovalWaiting", severity="warning"}' }]
  - name: only critical alerts that nobody took
    interval: 1m
    input_series:
      - { series: 'hale_alerts_open{severity="critical", acknowledged="false"}', values: 0x9 1x40 }
      - { series: 'hale_alerts_open{severity="critical", acknowledged="true"}', values: 1x50 }
      - { series: 'hale_alerts_open{severity="warning", acknowledged="false"}', values: 1x50 }
    promql_expr_test:
      - expr: *firing
        eval_time: 39m
      - expr: *firing
        eval_time: 41m
        exp_samples: [{ value: 1, labels: '{alertname="HaleAlertUnacknowledged", severity="warning"}' }]
  - name: a record that stays open
    interval: 1m
    input_series:
      - { series: 'hale_notes_open', values: 1x250 }
    promql_expr_test:
      - expr: *firing
        eval_time: 239m
      - expr: *firing
        eval_time: 241m
        exp_samples: [{ value: 1, labels: '{alertname="HaleProblemRecordOpen", severity="warning"}' }]
  - name: a budget at its limit
    interval: 1m
    input_series:
      - { series: 'hale_budget_used{budget="web"}', values: 2x40 }
      - { series: 'hale_budget_allowed{budget="web"}', values: 2x40 }
      - { series: 'hale_budget_used{budget="db"}', values: 2x40 }
      - { series: 'hale_budget_allowed{budget="db"}', values: 3x40 }
    promql_expr_test:
      - expr: *firing
        eval_time: 29m
      - expr: *firing
        eval_time: 31m
        exp_samples: [{ value: 1, labels: '{alertname="HaleBudgetSpent", severity="warning", budget="web"}' }]
  - name: slow syncs
    interval: 1m
    input_series:
      - { series: 'hale_ledger_sync_p99_seconds{instance="a"}', values: 0.3x15 }
      - { series: 'hale_ledger_sync_p99_seconds{instance="b"}', values: 0.01x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ value: 1, labels: '{alertname="HaleLedgerDiskSlow", severity="warning", instance="a"}' }]
  - name: a queue that never empties
    interval: 1m
    input_series:
      - { series: 'hale_notifications_queued{notifier="slack"}', values: 1x15 }
      - { series: 'hale_notifications_queued{notifier="hook"}', values: 1 0 1 0 1 0 1 0 1 0 1 0 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNotificationsStuck", severity="critical", notifier="slack"}' }]
  - name: repeated failures
    interval: 1m
    input_series:
      - { series: 'hale_notifications_failed_total{notifier="slack"}', values: 0+1x15 }
      - { series: 'hale_notifications_failed_total{notifier="hook"}', values: 0 1x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 3m
      - expr: *firing
        eval_time: 10m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNotificationsFailing", severity="warning", notifier="slack"}' }]
  - name: one dropped notification
    interval: 1m
    input_series:
      - { series: 'hale_notifications_dropped_total{reason="expired"}', values: 0x4 1x5 }
      - { series: 'hale_notifications_dropped_total{reason="overflow"}', values: 3x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 4m
      - expr: *firing
        eval_time: 6m
        exp_samples: [{ value: 1, labels: '{alertname="HaleNotificationsDropped", severity="warning", reason="expired"}' }]
  - name: a forgotten freeze
    interval: 1m
    input_series:
      - { series: 'hale_frozen', values: 1x250 }
    promql_expr_test:
      - expr: *firing
        eval_time: 239m
      - expr: *firing
        eval_time: 241m
        exp_samples: [{ value: 1, labels: '{alertname="HaleFrozen", severity="warning"}' }]
  - name: a conflict, at once
    interval: 1m
    input_series:
      - { series: 'hale_audit_checkpoint_conflict{instance="a"}', values: 0 0 1 }
      - { series: 'hale_audit_checkpoint_conflict{instance="b"}', values: 0 0 0 }
    promql_expr_test:
      - expr: *firing
        eval_time: 1m
      - expr: *firing
        eval_time: 2m
        exp_samples: [{ value: 1, labels: '{alertname="HaleAuditCheckpointConflict", severity="critical", instance="a"}' }]
  - name: checkpoints that stop, but not those that trail a busy log
    interval: 1m
    input_series:
      - { series: 'hale_chain_entries', values: 10+10x40 }
      - { series: 'hale_audit_cosigned_entries', values: 8+10x20 208x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 20m
      - expr: *firing
        eval_time: 32m
        exp_samples: [{ value: 1, labels: '{alertname="HaleAuditNotCosigned", severity="warning"}' }]
  - name: a witness that keeps failing
    interval: 1m
    input_series:
      - { series: 'hale_audit_witnesses_failing{instance="a"}', values: 1x20 }
      - { series: 'hale_audit_witnesses_failing{instance="b"}', values: 0x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 14m
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ value: 1, labels: '{alertname="HaleAuditWitnessFailing", severity="warning"}' }]
  - name: uploads that stop
    interval: 1m
    input_series:
      - { series: 'hale_audit_archive_lag_seconds{instance="a"}', values: 0+60x10 }
      - { series: 'hale_audit_archive_lag_seconds{instance="b"}', values: 5x10 }
    promql_expr_test:
      - expr: *firing
        eval_time: 6m
      - expr: *firing
        eval_time: 8m
        exp_samples: [{ value: 1, labels: '{alertname="HaleAuditArchiveBehind", severity="warning", instance="a"}' }]
  - name: a rejected file that nobody corrects
    interval: 1m
    input_series:
      - { series: 'hale_config_last_reload_successful{instance="a"}', values: 0x15 }
      - { series: 'hale_config_last_reload_successful{instance="b"}', values: 0 1x15 }
    promql_expr_test:
      - expr: *firing
        eval_time: 9m
      - expr: *firing
        eval_time: 11m
        exp_samples: [{ value: 1, labels: '{alertname="HaleConfigReloadFailed", severity="warning", instance="a"}' }]
  - name: a forgotten restart
    interval: 1m
    input_series:
      - { series: 'hale_config_keys_needing_restart{instance="a"}', values: 2x70 }
      - { series: 'hale_config_keys_needing_restart{instance="b"}', values: 2x9 0x60 }
    promql_expr_test:
      - expr: *firing
        eval_time: 59m
      - expr: *firing
        eval_time: 61m
        exp_samples: [{ value: 1, labels: '{alertname="HaleConfigNeedsRestart", severity="warning", instance="a"}' }]
  - name: many rejected tokens, but not other errors
    interval: 1m
    input_series:
      - { series: 'hale_http_requests_total{instance="a", status="401"}', values: 0+10x20 }
      - { series: 'hale_http_requests_total{instance="b", status="401"}', values: 0+1x20 }
      - { series: 'hale_http_requests_total{instance="b", status="404"}', values: 0+10x20 }
    promql_expr_test:
      - expr: *firing
        eval_time: 10m
      - expr: *firing
        eval_time: 16m
        exp_samples: [{ value: 1, labels: '{alertname="HaleLoginsFailing", severity="warning", instance="a"}' }]
