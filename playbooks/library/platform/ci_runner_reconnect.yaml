metadata:
  name: ci_runner_reconnect
  version: "1.0.2"
  description: >
    A CI runner on this host is offline: GitLab, GitHub Actions or Jenkins show it as offline or stale
    and jobs stay queued, "Checking for jobs... failed", "runner listener exited", "Agent is
    disconnected", "dial tcp: connection refused" to the CI server although that answers again.
    Restarts the runner once it is idle and checks that it is connected.
  tags: [ci, runner, gitlab, github, jenkins]
  impact: routine
  idempotent: true
  services: [gitlab-runner, github-runner, jenkins-agent, buildkite-agent]
  not_when:
    - runner registration token revoked
    - no space left on device
    - job script failed
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: "gitlab_runner_errors_total", direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: process.instances, direction: below }
    logs:
      - "checking for jobs\\.\\.\\. ?(error|failed)"
      - "runner ?(listener|agent).*(exit|disconnect|offline)"
      - "unit (gitlab-runner|actions.runner[^ ]*|jenkins-agent|buildkite-agent)(.service)? failed"
  scope: service
  max_duration: 15m
  proof: linted
  references:
    - https://docs.gitlab.com/runner/commands/#gitlab-runner-verify
    - https://docs.github.com/en/actions/how-tos/manage-runners/self-hosted-runners/configure-the-application

parameters:
  unit:
    type: text
    description: The unit of the runner, where systemd runs the host.
    from: service.unit
    default: gitlab-runner.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  worker:
    type: text
    description: A regular expression over the command lines of processes that run a job.
    from: service.worker_cmdline
    default: "Runner[.]Worker|gitlab-runner-helper|gitlab-runner artifacts"
    pattern: "[A-Za-z0-9_.|\\[\\] /-]+"

diagnose:
  - name: its_unit_is_not_well
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state != 'active'
    timeout: 3s
    weight: weak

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
  - name: gitlab_says_that_it_is_cut_off
    type: command
    when: params.unit == 'gitlab-runner.service'
    argv: [gitlab-runner, verify]
    expect_exit: [0, 1]
    expect: result.exit != 0 || !(result.stdout + result.stderr).contains('is alive') || incident.events.size() > 0
    timeout_seconds: 60
    reason: One that is alive for GitLab and complains of nothing is left alone.
  - name: it_runs_no_job
    type: process
    match: { cmdline: "${params.worker}", limit: 100 }
    operation: count
    expect: result.count == 0
    retries: 20
    retry_delay: 15s
    fail_action: escalate
    reason: A job under way is not cut off; one that hangs for so long is looked at by a person.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: it_can_be_verified
    type: condition
    condition: has(service.unit) || !has(service.restart_command) || params.unit == 'gitlab-runner.service' || has(service.log_path)
    fail_action: escalate
    reason: Configure `unit` or `log_path` of this service; without them nothing tells whether it helped.

steps:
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
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s
  - name: gitlab_knows_it
    type: command
    when: params.unit == 'gitlab-runner.service'
    argv: [gitlab-runner, verify]
    expect: (result.stdout + result.stderr).contains('is alive')
    timeout_seconds: 60
    retries: 10
    retry_delay: 5s
  - name: its_log_is_quiet
    type: log_check
    when: has(service.log_path)
    path: ${service.log_path}
    pattern: "checking for jobs\\.\\.\\. ?(error|failed)|connection refused|unauthorized"
    max_count: 0
    retries: 2
    retry_delay: 10s

no_rollback_reason: A restart can't be undone; the CI server hands queued jobs to it again.
