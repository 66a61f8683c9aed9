metadata:
  name: worker_stands_still_restart
  version: "2.1.0"
  summary: Restart a worker that has work waiting and makes no progress.
  description: >
    A worker or consumer is stuck and processes nothing, though its process is alive and logs no error: messages,
    jobs or files pile up in its queue, spool or backlog, and the check of the queue fails. It computes, reads and
    writes nothing and waits for no other service. Watches it for half a minute, and restarts its unit.
  tags: [worker, consumer, stuck, queue, spool, backlog]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - jobs fail again and again
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(jobs?|files?|orders?|messages?|mails?|tasks?|items?|entries|events?|documents?) (are |is )?(wait|pend|queue|ready|unprocessed|not (worked|processed))"
      - "(spool|queue|backlog|inbox)\\b.*(critical|warning|full|long|grow|wait|pending|messages|too (many|old))"
      - "(no (progress|heartbeat)|stuck|stalled)"
  scope: service
  max_duration: 45m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_io.5.html

parameters:
  states:
    type: text_list
    description: The values of `facts.worker.state` that count as stuck.
    default: [sleeping]
  longest_wait:
    type: duration
    description: How long the worker must make no progress before it is restarted.
    default: 30s
    min: 0
    max: 1800
  keeps_data:
    type: text
    description: A regular expression for units to leave alone, besides known data stores and infrastructure.
    default: ^$
  since: { obsolete: true }
  progress: { obsolete: true }
  traffic: { obsolete: true }

diagnose:
  - name: work_is_waiting
    type: condition
    condition: >-
      incident.events.exists(e, e.kind == 'check_failed' && e.fields.?output.orValue('')
      .matches('(?i)queue|spool|backlog|wait|pending|unprocessed|stuck|stalled|progress|heartbeat'))
  - name: worker_is_stuck
    type: condition
    recheck: true
    condition: has(facts.worker) && facts.worker.state in params.states && facts.process.is_application

pre_execution_checks:
  - use: is_application
    with: { protected: "${params.keeps_data}" }
  - use: worker_is_not_paused
  - name: period
    type: value
    values:
      elapsed: "facts.worker.state == 'awaiting_response' ? facts.worker.request.seconds : 0"
      seconds: max([int(params.longest_wait) - int(result.elapsed), int(params.longest_wait) / 2])
    reason: The age of an unanswered request counts, but the worker is watched for at least half of the time.
  - use: makes_no_progress
    when: params.longest_wait > 0
    with: { seconds: "${checks.period.seconds}" }
  - { name: still_stuck, type: condition, condition: facts.worker.state in params.states, fail_action: escalate }
  - use: check_still_fails
  - name: waits_for_no_failed_peer
    type: systemd_unit
    unit: ${target.unit}
    operation: may_restart
    expect: result.blocked_on == [] || facts.worker.?request.?peer_is_available.orValue(false)
    fail_action: escalate

steps:
  - { name: restart, type: service, operation: restart, timeout: 3m }

verification:
  - use: service_is_healthy
  - { use: check_passes, retry_delay: 5s }

no_rollback_reason: A restart cannot be undone. The broker redelivers messages that were not acknowledged.
