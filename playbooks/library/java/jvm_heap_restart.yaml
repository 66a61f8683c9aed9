metadata:
  name: jvm_heap_restart
  version: "1.1.0"
  description: >
    A Java service has no heap left: "java.lang.OutOfMemoryError: Java heap space" or "GC overhead
    limit exceeded" is logged, garbage collection takes nearly all CPU, old generation stays full
    after full collections, requests time out. Writes a class histogram for the developers, restarts
    the service, and watches until it answers and its heap has room.
  tags: [java, jvm, heap, OutOfMemoryError, gc, restart]
  impact: routine
  idempotent: true
  services: [java, jvm, tomcat, jetty, wildfly, jboss]
  not_when:
    - OutOfMemoryError Metaspace
    - unable to create native thread
    - direct buffer memory
  signature:
    series:
      - { metric: "jvm_memory_*used*", direction: above }
      - { metric: "jvm_gc_*", direction: above }
      - { metric: "java_lang_memory_*", direction: above }
      - { metric: "custom.jvm_*", direction: above }
      - { metric: health.latency_seconds, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "OutOfMemoryError: (Java heap space|GC overhead limit exceeded)"
      - "terminating due to java\\.lang\\.OutOfMemoryError"
      - "Pause Full .*(Allocation Failure|Ergonomics|G1 Compaction)"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://docs.oracle.com/en/java/javase/17/docs/specs/man/jcmd.html
    - https://docs.oracle.com/en/java/javase/17/troubleshoot/troubleshooting-memory-leaks.html

parameters:
  main_class:
    type: text
    description: A part of the main class or jar, by which jcmd finds the process.
    from: service.java_main
    default: none
    pattern: "[A-Za-z0-9_.$/-]+"

diagnose:
  - name: it_is_a_jvm_that_runs
    type: process
    match: { name: java, limit: 100 }
    operation: count
    expect: result.count > 0
  - name: it_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: [22, 28, 52, 55, 56]
    weight: weak
    timeout: 3500ms
  - name: probe_nobody_stopped_it_on_purpose
    type: command
    weight: weak
    when: has(service.unit)
    argv: [systemctl, show, "--property=ActiveState,UnitFileState", --, "${service.unit}"]
    expect: "!result.stdout.contains('ActiveState=inactive') ? true : result.stdout.contains('UnitFileState=masked') ? false : result.stdout.contains('UnitFileState=disabled') ? null : true"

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
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: how_it_answers
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "5", "${service.health_url}"]
    expect_exit: [0, 7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 10
    fail_action: warn
  - name: its_heap_ran_out_or_it_does_not_answer
    type: condition
    condition: >-
      incident.events.exists(e, e.message.contains('OutOfMemoryError'))
      || checks.?how_it_answers.?exit.orValue(0) != 0
    fail_action: escalate
    reason: A heap that is full and still serves is for its owners.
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
  - name: keep_what_filled_it
    type: command
    when: params.main_class != 'none'
    argv: [jcmd, "${params.main_class}", GC.class_histogram]
    timeout_seconds: 60
    fail_action: warn
    reason: The record of this run keeps its beginning, the classes that take the most.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 180
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 180
    fail_action: escalate

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 60
    retry_delay: 2s
    hold: 10s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    hold: 10s
  - name: heap_does_not_run_out_at_once
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "OutOfMemoryError"
    max_count: 0
    hold: 10s
    fail_action: warn

no_rollback_reason: A restart can't be undone; a leak comes back and has to be mended by developers.
