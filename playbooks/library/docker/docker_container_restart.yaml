metadata:
  name: docker_container_restart
  version: "1.0.0"
  description: >
    A Docker container is unhealthy, has exited or hangs: docker ps shows "(unhealthy)", "Exited" or
    "Restarting", its health check failed several times in a row, ContainerKilled or ContainerAbsent
    fires, while the Docker daemon itself answers. Restarts this one container and watches until it
    runs and is healthy.
  tags: [docker, container, unhealthy, restart]
  impact: routine
  idempotent: true
  services: [docker]
  aliases: [podman]
  not_when:
    - cannot connect to the docker daemon
    - no space left on device
    - oomkilled
  signature:
    series:
      - { metric: "container_last_seen", direction: below }
      - { metric: "engine_daemon_health_checks_failed_total", direction: above }
      - { metric: "*container_health*" }
      - { metric: health.up, direction: below }
    logs:
      - "health_status: unhealthy"
      - "container .* is unhealthy"
      - "container(killed|absent)"
  scope: service
  max_duration: 8m
  proof: linted
  references:
    - https://docs.docker.com/reference/cli/docker/container/restart/
    - https://docs.docker.com/reference/dockerfile/#healthcheck

parameters:
  container:
    type: text
    description: Its name.
    from: "has(service.container) ? service.container : incident.labels.name"
    pattern: "[A-Za-z0-9][A-Za-z0-9_.-]*"

diagnose:
  - name: it_is_ill
    type: command
    argv: [docker, container, inspect, --format, "{{.State.Status}} {{if .State.Health}}{{.State.Health.Status}}{{end}}", "${params.container}"]
    expect: "!result.stdout.startsWith('running') || result.stdout.contains('unhealthy')"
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
  - name: the_daemon_answers
    type: command
    argv: [docker, version, --format, "{{.Server.Version}}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: If it does not, the trouble is the daemon's.
  - name: how_it_is
    type: command
    argv: [docker, container, inspect, --format, "{{.State.Status}} {{if .State.Health}}{{.State.Health.Status}}{{end}} oom={{.State.OOMKilled}}", "${params.container}"]
    expect: "!result.stdout.contains('paused') && !result.stdout.contains('oom=true')"
    timeout_seconds: 10
    fail_action: escalate
    reason: One that somebody paused is left to them; one that memory ended needs more of it.
  - name: it_needs_help
    type: condition
    condition: >-
      !checks.how_it_is.stdout.startsWith('running') || checks.how_it_is.stdout.contains('unhealthy')
      || incident.anomalies.exists(a, a.metric == 'health.up')
    reason: A container that runs and is healthy needs nothing.

steps:
  - name: restart_it
    type: command
    argv: [docker, container, restart, -t, "30", "${params.container}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_runs_and_is_healthy
    type: command
    argv: [docker, container, inspect, --format, "{{.State.Status}} {{if .State.Health}}{{.State.Health.Status}}{{else}}unwatched{{end}}", "${params.container}"]
    expect: result.stdout in ['running healthy', 'running unwatched']
    timeout_seconds: 10
    retries: 60
    retry_delay: 3s
    hold: 20s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 30
    retry_delay: 1s
    hold: 2s

no_rollback_reason: The same container was started again with its own file system.
