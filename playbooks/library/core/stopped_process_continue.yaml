metadata:
  name: stopped_process_continue
  version: "2.0.0"
  summary: Resume a service whose processes were stopped by a signal.
  description: >
    A service hangs because its process was stopped by a signal and never continued: "health check of shop fails: no
    answer within 2s" or "its process is stopped", latency is high, state T in ps, SIGSTOP or SIGTSTP was sent by a
    debugger, a terminal or a backup script; the kernel accepts connections and nobody answers. Sends SIGCONT;
    nothing is restarted, no work is lost.
  tags: [process, stopped, signal, hang]
  impact: routine
  remedy: partial_restart
  idempotent: true
  services: []
  not_when:
    - the control group is frozen
    - the process crashed or is gone
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_suspended }
      - { kind: health_check_failed, cause: process_stopped }
      - { kind: health_check_failed, cause: timeout }
    logs:
      - "(process|PROCS).*(stopped|state (=|is)? ?T\\b)"
      - "SIGSTOP|SIGTSTP"
      - "(no (answer|reply|response)|timed out|(does|did) not (answer|reply|respond|react)|took (more|longer) than)"
      - "can ?not (talk to|reach) (the )?(daemon|server)"
  proof: proven
  scope: service
  max_duration: 6m
  references:
    - https://man7.org/linux/man-pages/man7/signal.7.html

diagnose:
  - name: is_stopped
    type: condition
    measures: true
    condition: has(facts.process) && size(facts.process.stopped) > 0
  - name: only_a_child_is_stopped
    type: condition
    weight: decisive
    when: incident.events.exists(e, e.kind in ['check_failed', 'health_check_failed'])
    condition: >-
      has(facts.process) && size(facts.process.stopped) > 0 && !(facts.process.main_pid in facts.process.stopped)
      ? true : null
    reason: A service that waits for its own stopped child can show almost any symptom.
  - name: was_reported_as_stopped
    type: condition
    condition: >-
      incident.events.exists(e, e.kind == 'unit_suspended' || e.fields.?cause.orValue('') == 'process_stopped')
      ? true : null

pre_execution_checks:
  - name: processes_are_known
    type: condition
    condition: has(service.unit) || has(service.pid_file)
    fail_action: escalate
    reason: Configure the service's `unit` or `pid_file`.
  - { name: is_still_stopped, type: condition, condition: has(facts.process) && size(facts.process.stopped) > 0 }
  - use: no_copy_is_running

steps:
  - name: resume_unit
    type: command
    when: has(service.unit)
    argv: [systemctl, kill, --signal=CONT, --kill-who=all, --, "${service.unit}"]
  - name: resume_process
    type: process
    when: "!has(service.unit)"
    match: { pid_file: "${service.pid_file}", state: T }
    operation: signal
    signal: CONT

verification:
  - { name: nothing_is_stopped, type: condition, condition: "facts.process.stopped == []", hold: 2s }
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: Resuming a process loses nothing.
