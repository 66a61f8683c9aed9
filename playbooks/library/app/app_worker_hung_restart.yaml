metadata:
  name: app_worker_hung_restart
  version: "1.0.1"
  description: >
    Workers of a prefork application server (gunicorn, uWSGI, Unicorn, Puma, Passenger and the like)
    hang: requests and the health check time out with no answer, "WORKER TIMEOUT" or "harakiri" is
    logged, while the master process is alive and its port accepts connections. Ends the hung
    workers only; the master starts new ones, sessions of the rest and the unit itself are kept.
  tags: [application, workers, hang, timeout, prefork, gunicorn, uwsgi]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - connection refused
    - database behind the application is slow
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "gunicorn_*", direction: above }
      - { metric: "uwsgi_worker_*" }
    logs:
      - "health check .*fails: no answer within"
      - "worker timeout"
      - "harakiri"
      - "worker .*(stuck|hung|hangs|unresponsive|not responding)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://docs.gunicorn.org/en/stable/settings.html#timeout
    - https://uwsgi-docs.readthedocs.io/en/latest/Glossary.html

parameters:
  worker_pattern:
    type: text
    description: A regular expression over the command lines of the workers, never of the master.
    from: service.worker_pattern
    default: none
  max_workers:
    type: integer
    description: More processes than this are not touched.
    from: service.workers
    default: 64
    min: 1
    max: 64

diagnose:
  - name: workers_are_there
    type: process
    match: { cmdline: "${params.worker_pattern}", limit: 64 }
    operation: count
    expect: params.worker_pattern != 'none' && result.count > 0
  - name: it_accepts_but_does_not_answer
    measures: true
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: 28
    timeout: 3500ms
    reason: Connection refused would mean that the master is gone.
  - name: probe_its_unit_is_active
    type: systemd_unit
    weight: weak
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active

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
  - name: workers_are_known
    type: condition
    condition: params.worker_pattern != 'none'
    fail_action: escalate
    reason: Configure `worker_pattern` of this service.
  - name: there_are_workers
    type: process
    match: { cmdline: "${params.worker_pattern}", limit: 64 }
    operation: count
    expect: result.count > 0 && result.count <= params.max_workers
    fail_action: escalate
    reason: Without workers the master itself has a problem; too many mean that the pattern is wrong.
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    fail_action: escalate
  - name: it_still_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "3", "${service.health_url}"]
    expect_exit: 28
    timeout_seconds: 5

steps:
  - name: end_hung_workers
    type: process
    match: { cmdline: "${params.worker_pattern}", min_age: 5s, limit: 64 }
    operation: signal
    signal: TERM
    grace: 5s
    kill_after: true
    timeout_seconds: 30
    fail_action: escalate
    reason: Those that the master has just started are left alone.

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 500ms
    hold: 2s
  - name: there_are_new_workers
    type: process
    match: { cmdline: "${params.worker_pattern}", limit: 64 }
    operation: count
    expect: result.count > 0
    retries: 10
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: A worker that was ended is replaced by its master; its request was lost already.
