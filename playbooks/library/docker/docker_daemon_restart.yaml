metadata:
  name: docker_daemon_restart
  version: "1.0.2"
  description: >
    The Docker daemon hangs or is down: "Cannot connect to the Docker daemon at
    unix:///var/run/docker.sock. Is the docker daemon running?", docker ps never comes back, dockerd
    has failed or does not answer on its socket, containers can be neither started nor stopped.
    Restarts dockerd; with live-restore the containers go on running, without it those with a
    restart policy come back with it.
  tags: [docker, dockerd, daemon]
  impact: routine
  idempotent: true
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
    logs:
      - "cannot connect to the docker daemon"
      - "unit docker.service failed"
      - "docker[.]sock: connect: (connection refused|no such file)"
  scope: service
  max_duration: 6m
  proof: linted
  references:
    - https://docs.docker.com/engine/daemon/troubleshoot/
    - https://docs.docker.com/engine/daemon/live-restore/

parameters:
  unit:
    type: text
    description: The unit of the Docker daemon, where systemd runs the host.
    from: service.unit
    default: docker.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"

diagnose:
  - name: it_does_not_answer
    type: command
    argv: [timeout, "3", docker, version, --format, "{{.Server.Version}}"]
    expect_exit: [1, 124]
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
  - name: it_really_does_not_answer
    type: command
    argv: [timeout, "10", docker, version, --format, "{{.Server.Version}}"]
    expect_exit: [1, 124]
    timeout_seconds: 15
    retries: 1
    retry_delay: 3s
    reason: A daemon that answers is not restarted, since that may end containers.
  - name: its_disk_has_room
    type: file
    path: /var/lib/docker/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 98.0
    fail_action: escalate
    reason: On a full disk it would not start.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: forget_its_failures
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
    reason: A unit that failed too often is not started again before that.
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_answers
    type: command
    argv: [docker, version, --format, "{{.Server.Version}}"]
    expect: result.stdout != ''
    timeout_seconds: 10
    retries: 30
    retry_delay: 2s
    hold: 10s
  - name: containers_can_be_listed
    type: command
    argv: [docker, ps, --quiet]
    timeout_seconds: 15
    retries: 5
    retry_delay: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A daemon that did not answer has nothing to go back to.
