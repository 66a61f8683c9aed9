metadata:
  name: app_latency_scale_out
  version: "2.0.0"
  summary: Start more instances of an application that is slow under load.
  description: >
    An application becomes slow under real load: latency and request queue rise with the number of requests, all
    workers are busy, timeouts begin, while its database and upstreams answer as fast as ever. Starts further
    instances with the configured command, up to a limit, and checks that latency goes down.
  tags: [application, latency, slow, load, scale out, capacity]
  impact: change
  idempotent: false
  services: []
  not_when:
    - database or upstream is slow
    - lock contention
    - latency after a release
  signature:
    series:
      - { metric: health.latency_seconds, direction: above }
      - { metric: "http_request_duration_seconds*", direction: above }
      - { metric: "custom.*latency*", direction: above }
      - { metric: "custom.*queue*", direction: above }
    logs:
      - "(request|listen|accept) queue .*(full|grows|length)"
      - "all workers (are )?busy"
      - "request took [0-9<*>]+ ?m?s"
  max_route: ask
  scope: service
  max_duration: 15m
  references:
    - https://sre.google/sre-book/handling-overload/

parameters:
  instances_pattern:
    type: text
    description: A regular expression for the command lines of its instances on this host.
    from: service.instances_pattern
    default: none
  max_instances:
    type: integer
    description: How many instances this host can run.
    from: service.max_instances
    default: 4
    min: 1
    max: 1000

diagnose:
  - { name: scaling_is_configured, type: condition, condition: has(service.scale_out_command) }
  - name: upstream_responds
    type: command
    when: has(service.upstream_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "3", "${service.upstream_url}"]
    timeout: 3500ms
    reason: More instances would add load to a slow upstream.

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_scale_and_verify
    type: condition
    condition: has(service.scale_out_command) && params.instances_pattern != 'none' && has(service.health_url)
    fail_action: escalate
    reason: Configure the service's `scale_out_command`, `instances_pattern` and `health_url`.
  - name: below_instance_limit
    type: process
    match: { cmdline: "${params.instances_pattern}", limit: 1000 }
    expect: result.count > 0 && result.count < params.max_instances
    fail_action: escalate

steps:
  - { name: scale_out, type: command, argv: ["${service.scale_out_command}"], timeout: 5m }

verification:
  - { name: application_responds, type: http_check, url: "${service.health_url}", timeout: 5s, retries: 30, hold: 30s }
  - name: latency_is_low
    type: metric_check
    series: health.latency_seconds*
    condition: value < 2.0
    retries: 10
    retry_delay: 10s

no_rollback_reason: Hale has no command that removes instances. An operator or the autoscaler removes them.
