metadata:
  name: tomcat_service_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Record a thread dump, and restart Tomcat after it crashed or stopped responding.
  description: >
    Tomcat is gone or hangs: its health check fails with "connection refused" or no answer in time,
    the systemd unit tomcat.service has failed, its process was killed by a signal or crashed. Or all
    request threads are busy, "All threads (200) are currently busy, waiting". Writes a thread dump,
    restarts Tomcat, and watches until its health check holds.
  tags: [tomcat, java, threads, hang, crash, down, restart]
  proof: proven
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
    events:
      - { kind: unit_failed, unit: "*tomcat*" }
      - { kind: health_check_failed, service: "*tomcat*", cause: [refused, reset, timeout] }
    logs:
      - "all threads \\([0-9<*>]+\\) are currently busy"
      - "Maximum number of threads \\([0-9<*>]+\\) created for connector"
      - "thread .* has been active for \\[?[0-9<*>,]+\\]? milliseconds .*may be stuck"
  max_duration: 10m
  references:
    - https://tomcat.apache.org/tomcat-10.1-doc/config/http.html
    - https://docs.oracle.com/en/java/javase/17/docs/specs/man/jcmd.html

parameters:
  causes: { default: [crashed, hung, stopped] }
  starts_slowly: { default: true }

pre_execution_checks:
  - use: service_is_product
    with: { names: "tomcat|catalina|jetty|jboss|wildfly" }
  - name: thread_dump
    type: command
    when: facts.service.is_running
    argv: [jcmd, org.apache.catalina.startup.Bootstrap, Thread.print]
    timeout: 20s
    fail_action: warn
    reason: The record then shows what the threads were waiting for.
