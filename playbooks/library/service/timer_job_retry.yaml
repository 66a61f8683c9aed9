metadata:
  name: timer_job_retry
  version: "1.0.1"
  description: >
    The job of a timer failed since somebody whom it asks was away for a while, and systemd has given up on it: "Connection
    refused", "timed out", "Start request repeated too quickly", "systemd unit prices.service failed: result exit-code after
    each new start", and what it fetches or writes is old. Its unit says that it may be tried again. Resets the count and
    runs the job once more.
  tags: [systemd, timer, job, oneshot, retry, start-limit]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the timer is inactive or disabled
    - a repository is already locked
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "systemd unit .* failed: result (exit-code|start-limit-hit)"
      - "start request repeated too quickly"
      - "\\b(is|are|was) ([0-9.]+ ?)?(s|sec|seconds|m|min|minutes|h|hours|d|days) old"
      - "connection (refused|reset|timed out)|timed out|temporary failure in name resolution"
  max_route: execute
  scope: service
  max_duration: 30m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.unit.html#StartLimitIntervalSec=interval

parameters:
  unit:
    type: text
    description: The job's unit, that of the service or the one that systemd told of.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  away:
    type: text
    description: A regular expression over what a job says that did not reach somebody.
    default: >-
      (?i)(connection (refused|reset|timed out|closed|aborted)|can.?(no)?t connect to|(could ?n.t|could not|unable to|failed to) connect|no
      route to host|network is unreachable|timed out|temporary failure in name resolution|(service|temporarily) unavailable|bad gateway)
  lasting:
    type: text
    description: A regular expression over what a job says that would fail again in the same way.
    default: >-
      (?i)(permission denied|access ?denied|authentication fail|unauthorized|forbidden|already (locked|running)|no space left|read-only
      file system|command not found|(unknown|unrecognized) (option|flag|argument)|duplicate key|corrupt)

diagnose:
  - name: systemd_gave_up_on_a_job_that_may_be_tried_again
    measures: true
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,Restart,TriggeredBy", --, "${params.unit}"]
    expect: >-
      result.stdout.contains('Type=oneshot') && result.stdout.contains('ActiveState=failed') &&
      result.stdout.matches('(?m)^Restart=on-') && result.stdout.matches('(?m)^TriggeredBy=.*[.]timer( |$)')
  - name: somebody_was_away
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1d, --output=cat, --quiet, --no-pager]
    expect: result.stdout.contains('Start request repeated too quickly') && result.stdout.matches(params.away) && !result.stdout.matches(params.lasting)
  - name: it_has_no_playbook_of_its_own
    type: condition
    condition: "!params.unit.matches('(?i).*(back-?up|dump|snapshot|restic|borg|cert|acme|renew).*')"
    reason: Backups and renewals are looked after with more care.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_is_not_a_loop
    type: condition
    condition: incident.recurrence < 4
    fail_action: escalate
    reason: Who waits minutes for an answer seems to be at work, and systemd's own limit is reset each time.
  - name: its_owner_lets_it_be_tried_again
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,Restart,TriggeredBy", --, "${params.unit}"]
    expect: >-
      result.stdout.contains('Type=oneshot') && result.stdout.contains('ActiveState=failed') &&
      result.stdout.matches('(?m)^Restart=on-') && result.stdout.matches('(?m)^TriggeredBy=[A-Za-z0-9_.@:-]+[.]timer$')
    timeout_seconds: 10
    fail_action: escalate
    reason: Whether another job may do half of its work twice is for its owner to say.
  - name: its_timer
    type: command
    argv: [systemctl, show, --property=TriggeredBy, --value, --, "${params.unit}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: its_timer_ticks
    type: systemd_unit
    unit: ${checks.its_timer.stdout.trim()}
    expect_state: active
    timeout_seconds: 10
    fail_action: escalate
    reason: Whoever stopped the timer does not want the job to run.
  - name: its_words
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=40, --reverse, --since=-1d, --output=cat, --quiet, --no-pager]
    expect: result.stdout.contains('Start request repeated too quickly') && result.stdout.matches(params.away) && !result.stdout.matches(params.lasting)
    timeout_seconds: 10
    fail_action: escalate
    reason: It would fail again in the same way.
  - name: its_settings_are_those_with_which_it_ran
    type: systemd_unit
    unit: ${params.unit}
    expect: result.?changed_config_file.orValue('') == ''
    timeout_seconds: 10
    fail_action: escalate

steps:
  - name: forget_its_failures
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 30
    fail_action: escalate
  - name: run_it
    type: command
    argv: [systemctl, start, --no-block, --, "${params.unit}"]
    timeout_seconds: 15
    fail_action: escalate
  - name: let_it_end
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state in ['inactive', 'failed']
    retries: 60
    retry_delay: 1s
    fail_action: warn
    reason: It may take hours; if it fails later, that is told anew.

verification:
  - name: it_ended_well_or_is_at_work
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state != 'failed' && !result.sub_state.startsWith('auto-restart') && result.result == 'success'
    retries: 5
    retry_delay: 1s
    hold: 2s

no_rollback_reason: The job ran as its timer would have run it.
