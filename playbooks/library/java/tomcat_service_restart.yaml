metadata:
  name: tomcat_service_restart
  version: "1.1.0"
  description: >
    Tomcat hangs or is gone: all request threads are busy, "All threads (200) are currently busy,
    waiting" is logged, a deployment ended in "startup failed due to previous errors", the connector
    times out or refuses connections. Writes a thread dump for the developers, restarts Tomcat, and
    watches until its application answers.
  tags: [tomcat, java, threads, hang, restart]
  impact: routine
  idempotent: true
  services: [tomcat]
  aliases: [jetty, jboss, wildfly]
  not_when:
    - Java heap space
    - database connection pool exhausted
    - startup failed after a deployment
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: health.latency_seconds, direction: above }
      - { metric: "tomcat_threads_busy*", direction: above }
      - { metric: tomcat_threadpool_currentthreadsbusy, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "all threads \\([0-9<*>]+\\) are currently busy"
      - "Maximum number of threads \\([0-9<*>]+\\) created for connector"
      - "health check .*tomcat.*fails: (connection refused|connection reset|no answer within)"
      - "thread .* has been active for \\[?[0-9<*>,]+\\]? milliseconds .*may be stuck"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://tomcat.apache.org/tomcat-10.1-doc/config/http.html
    - https://docs.oracle.com/en/java/javase/17/docs/specs/man/jcmd.html

diagnose:
  - name: it_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -o, /dev/null, -m, "1", "${service.health_url}"]
    expect_exit: [7, 28, 52, 55, 56]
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
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.
  - name: it_still_does_not_answer
    type: command
    when: has(service.health_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "4", "${service.health_url}"]
    expect_exit: [7, 18, 22, 28, 35, 52, 55, 56]
    timeout_seconds: 10
    reason: One that answers again needs nothing.
  - name: its_unit_is_down
    type: systemd_unit
    when: "!has(service.health_url) && has(service.unit)"
    unit: ${service.unit}
    expect: result.active_state != 'active'
    fail_action: escalate
    reason: Without a `health_url` nothing tells one that hangs from one that is well.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: thread_dump
    type: command
    argv: [jcmd, org.apache.catalina.startup.Bootstrap, Thread.print]
    timeout_seconds: 30
    fail_action: warn
    reason: It shows what the threads wait for; after the restart nobody knows any more.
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

no_rollback_reason: A restart can't be undone; if Tomcat does not come back, a person is told.
