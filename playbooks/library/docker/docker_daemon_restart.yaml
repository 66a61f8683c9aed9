metadata:
  name: docker_daemon_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  replace_diagnose: true
  summary: Restart the Docker daemon after it crashed or stopped responding.
  description: >
    The Docker daemon hangs or is down: "Cannot connect to the Docker daemon at
    unix:///var/run/docker.sock. Is the docker daemon running?", docker ps never comes back, dockerd
    has failed or does not answer on its socket, containers can be neither started nor stopped.
    Restarts dockerd; with live-restore the containers go on running, without it those with a
    restart policy come back with it.
  tags: [docker, dockerd, daemon, restart]
  services: [docker]
  not_when:
    - no space left on device
    - daemon.json configuration
    - container unhealthy
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    events:
      - { kind: unit_failed, unit: docker.service }
    logs:
      - "cannot connect to the docker daemon"
      - "docker[.]sock: connect: (connection refused|no such file)"
  max_duration: 6m
  proof: linted
  references:
    - https://docs.docker.com/engine/daemon/troubleshoot/
    - https://docs.docker.com/engine/daemon/live-restore/

parameters:
  # Without a health check, only the probe below shows that it hangs.
  causes: { default: [crashed, hung, stopped, none] }
  unit:
    type: text
    description: The unit. If it is empty, the service's `restart_command` is used.
    from: "has(service.restart_command) && !has(service.unit) ? '' : service.unit"
    default: docker.service
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"

target:
  unit: ${params.unit}
  data_dir: /var/lib/docker

diagnose:
  - { name: is_not_a_container, type: condition, when: has(service.container), condition: "false" }
  - name: does_not_respond
    type: command
    when: "!has(service.container)"
    measures: true
    argv: [timeout, "3", docker, version]
    expect_exit: [1, 124]
    timeout: 4s
  # This can only contradict the playbook, because `causes` includes states that are no fault.
  - name: cause_is_treatable
    type: condition
    when: "!(facts.cause.kind in params.causes) && facts.cause.kind != 'starting'"
    condition: facts.cause.kind in params.causes

pre_execution_checks:
  - use: service_is_product
    with: { names: "^docker(d|[.]service)?$|dockerd" }
  - name: service_is_not_a_container
    type: condition
    condition: "!has(service.container)"
    reason: The fault of one container does not call for a restart of its engine.
  - name: still_does_not_respond
    type: command
    argv: [timeout, "10", docker, version]
    expect_exit: [1, 124]
    reason: Without live-restore, a restart ends every container.

verification:
  - name: lists_containers
    type: command
    argv: [docker, ps, --quiet]
    retries: 30
    retry_delay: 2s
    hold: 10s
