metadata:
  name: app_latency_scale_out
  version: "1.0.1"
  description: >
    An application becomes slow under real load: latency and request queue rise with the number of
    requests, all workers are busy, timeouts begin, while its database and upstreams answer as fast
    as ever. Starts further instances with the configured command, up to a limit, and checks that
    latency goes down.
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
    description: A regular expression over the command lines of its instances on this host.
    from: service.instances_pattern
    default: none
  max_instances:
    type: integer
    description: So many instances this host has room for.
    from: service.max_instances
    default: 4
    min: 1
    max: 1000

diagnose:
  - name: probe_it_can_be_scaled_out
    type: condition
    condition: has(service.scale_out_command)
  - name: what_it_needs_answers
    type: command
    when: has(service.upstream_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "3", "${service.upstream_url}"]
    timeout: 3500ms
    reason: Where the service behind it is slow, more instances press on it even more.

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
  - name: it_can_be_scaled_out
    type: condition
    condition: has(service.scale_out_command) && params.instances_pattern != 'none'
    fail_action: escalate
    reason: Configure `scale_out_command` and `instances_pattern` of this service.
  - name: there_is_room
    type: process
    match: { cmdline: "${params.instances_pattern}", limit: 1000 }
    operation: count
    expect: result.count > 0 && result.count < params.max_instances
    fail_action: escalate
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url)
    fail_action: escalate
    reason: Configure `health_url` of this service; without it nothing tells whether it helped.

steps:
  - name: start_further_instances
    type: command
    argv: ["${service.scale_out_command}"]
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 1s
    hold: 30s
  - name: latency_goes_down
    type: metric_check
    series: health.latency_seconds*
    condition: value < 2.0
    retries: 10
    retry_delay: 10s
    fail_action: warn

no_rollback_reason: Instances more than needed do no harm; a person or the scaler takes them away again.
