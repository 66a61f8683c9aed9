metadata:
  name: docker_container_restart
  version: "3.1.0"
  summary: Restart a container that has exited or is unhealthy.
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
    events:
      - { kind: container_failed }
    logs:
      - "health_status: unhealthy"
      - "container .* is unhealthy"
      - "container(killed|absent)"
  scope: service
  max_duration: 45m
  proof: proven
  references:
    - https://docs.docker.com/reference/cli/docker/container/restart/
    - https://docs.docker.com/reference/dockerfile/#healthcheck

parameters:
  container:
    type: text
    description: The container's name.
    from: "has(service.container) ? service.container : incident.labels.name"
    pattern: "[A-Za-z0-9][A-Za-z0-9_.-]*"

target:
  container: ${params.container}
  # The unit of another service, such as the engine's, does not own the container.
  unit: "${has(service.container) ? service.?unit.orValue('') : ''}"

diagnose:
  - name: is_down_or_unhealthy
    type: condition
    measures: true
    condition: >-
      has(facts.container) && !has(facts.container.owner) && !facts.container.is_job
      && facts.cause.kind in ['crashed', 'hung', 'erroring', 'stopped', 'starting']

pre_execution_checks:
  - name: state
    type: condition
    condition: has(facts.container) && facts.container.state != 'paused'
    fail_action: escalate
    reason: The container was removed or paused, or its engine does not run.
  - name: has_no_owner
    type: condition
    condition: "!has(facts.container.owner) && !facts.container.is_job"
    fail_action: escalate
    reason: An orchestrator or a unit restarts its own containers, and a job must not run twice.
  - name: not_starting
    type: condition
    condition: facts.cause.kind != 'starting' && facts.container.state != 'stopping'
    fail_action: wait
    max_wait: 60s
    reason: Its restart policy or an operator may be restarting it already.
  - name: needs_restart
    type: condition
    condition: facts.cause.kind != 'none'
  - name: restart_treats_cause
    type: condition
    condition: facts.cause.kind in ['crashed', 'hung', 'erroring', 'stopped']
    fail_action: escalate
  - { name: before, type: facts }
  - name: service
    type: value
    values:
      hangs: >-
        facts.cause.kind == 'hung' && service.?container.orValue('') == params.container &&
        facts.container.sidecars == [] && !has(service.restart_command)

steps:
  # This step does not wait for the whole timeout of a stop that makes no progress.
  - name: restart_hung
    type: services
    when: checks.service.hangs
    operation: restart
    names: ${service.name}
    timeout: 10m
  - name: restart
    type: command
    when: checks.before.facts.container.engine == 'docker' && !checks.service.hangs
    argv: [docker, container, restart, -t, "${facts.container.?stop_timeout_seconds.orValue(30)}", "${params.container}"]
    timeout: 10m
  - name: restart_with_podman
    type: command
    when: checks.before.facts.container.engine == 'podman' && !checks.service.hangs
    # Podman would otherwise leave the container's monitor in the step's unit.
    argv: [env, --unset=INVOCATION_ID, podman, container, restart, -t, "${facts.container.?stop_timeout_seconds.orValue(30)}",
      "${params.container}"]
    timeout: 10m
  - name: restart_sidecars
    type: command
    when: facts.container.?sidecars.orValue([]) != []
    argv: [env, --unset=INVOCATION_ID, "${facts.container.engine}", container, restart, "${facts.container.sidecars}"]
    timeout: 10m

verification:
  - name: runs_and_is_healthy
    type: condition
    # A container in a crash loop runs for a moment after each automatic restart.
    condition: >-
      facts.container.state == 'running' && facts.container.health in ['none', 'healthy']
      && facts.container.uptime_seconds >= 10
    retries: 60
    retry_delay: 3s
  - use: service_is_healthy
  - use: check_passes

no_rollback_reason: The same container was started again, with its own file system.
