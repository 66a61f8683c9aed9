metadata:
  name: thread_leak_restart
  version: "1.2.0"
  description: >
    A service leaks threads: "RuntimeError: can't start new thread", "OutOfMemoryError: unable to
    create native thread", "pthread_create failed: Resource temporarily unavailable", its number of
    threads has risen into the hundreds or thousands and never falls, requests are refused or hang
    while memory and descriptors are free. Restarts the service, which frees them; the leak itself is
    for its owners.
  tags: [process, threads, leak, restart]
  impact: routine
  idempotent: true
  proof: linted
  services: []
  not_when:
    - fork rejected by pids controller
    - too many open files
  signature:
    series:
      - { metric: process.threads, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
      - { metric: check.state, direction: above }
      - { metric: jvm_threads_*, direction: above }
      - { metric: "*process_num_threads", direction: above }
    logs:
      - "can't start new thread"
      - "unable to create (new )?(native )?thread"
      - "pthread_create.*(failed|resource temporarily unavailable)"
      - "(too many|number of|leaks?) threads|threads? (leak|CRITICAL|WARNING)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man3/pthread_create.3.html

diagnose:
  - name: it_has_hundreds_of_threads
    type: command
    recheck: true
    when: has(service.unit)
    argv: [ps, -e, -o, "nlwp=,unit:80="]
    expect: result.stdout.matches('(?m)^ *[0-9]{3,} +' + service.unit + ' *$')
  - name: its_log_says_so
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=200", "${service.log_path}"]
    expect: result.stdout.matches('(?i)(start new thread|create.*thread|pthread_create)')
  - name: its_journal_says_so
    type: command
    when: has(service.unit) && !has(service.log_path)
    argv: [journalctl, --unit, "${service.unit}", --lines=100, --reverse, --since=-10min, --output=cat, --quiet, --no-pager]
    expect: result.stdout.matches('(?i)(start new thread|create.*thread|pthread_create)')
    timeout: 3500ms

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_still_has_them
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "nlwp=,unit:80="]
    expect: result.stdout.matches('(?m)^ *[0-9]{3,} +' + service.unit + ' *$')
    timeout_seconds: 10
    reason: A service with few threads leaks none.
    fail_action: escalate
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_has_few_threads
    type: command
    when: has(service.unit)
    argv: [ps, -e, -o, "nlwp=,unit:80="]
    expect: "!result.stdout.matches('(?m)^ *[0-9]{3,} +' + service.unit + ' *$')"
    timeout_seconds: 10
    fail_action: warn
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1500ms

no_rollback_reason: A restarted service can't be un-restarted; it runs as it did before the leak.
