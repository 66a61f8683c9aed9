metadata:
  name: fork_runaway_stop
  version: "1.1.0"
  description: >
    One program forks without end: hundreds of processes of the same name, "fork: retry: Resource
    temporarily unavailable", "cannot fork", the process table or the user's limit is nearly used up
    and load rises. Stops all of that name first, so that none forks anew, then ends them.
  tags: [process, fork, runaway, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - zombie or defunct processes
    - threads of one process
  signature:
    series:
      - { metric: process.total, direction: above }
      - { metric: node_procs_running, direction: above }
      - { metric: node_processes_pids, direction: above }
      - { metric: "system.load_average_*", direction: above }
      - { metric: check.state, direction: above }
    logs:
      - "(cannot|can't|unable to) fork"
      - "fork.*resource temporarily unavailable"
      - "fork (bomb|failed)"
      - "PROCS (WARNING|CRITICAL)"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man2/fork.2.html

parameters:
  process:
    type: text
    description: The name of the processes, as in /proc/PID/comm. There is no safe guess.
    from: "has(service.process) ? service.process : incident.labels.name"
    default: ""
    pattern: "[A-Za-z0-9_.:@+-]{0,15}"
  many:
    type: integer
    description: From so many on it is a runaway.
    default: 100
    min: 10
    max: 100000
  protected:
    type: text_list
    description: Processes that may be many.
    default: [systemd, init, hale, sshd, postgres, nginx, apache2, httpd, php-fpm, haproxy, master, smbd, containerd-shim, bash, sh]

diagnose:
  - name: there_are_hundreds_of_one_name
    type: process
    recheck: true
    match: { name: "${params.process}", limit: 1000 }
    operation: count
    expect: params.process != '' && result.count >= params.many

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
  - name: the_culprit_is_known
    type: condition
    condition: params.process != '' && !(params.process in params.protected)
    fail_action: escalate
    reason: Without a name, or if many are usual, a person decides.
  - name: there_are_many
    type: process
    match: { name: "${params.process}", limit: 1000 }
    operation: count
    expect: result.count >= params.many

steps:
  - name: stop_them_all
    type: process
    match: { name: "${params.process}", limit: 1000 }
    operation: signal
    signal: STOP
    fail_action: escalate
    reason: What is stopped can't fork while the others are ended.
  - name: end_them_all
    type: process
    match: { name: "${params.process}", limit: 1000 }
    operation: signal
    signal: TERM
    grace: 1s
    kill_after: true
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: few_are_left
    type: process
    match: { name: "${params.process}", limit: 1000 }
    operation: count
    expect: result.count < params.many
    retries: 5
    hold: 2s
  - name: a_process_can_be_started
    type: command
    argv: ["true"]
    timeout_seconds: 5

no_rollback_reason: Ended processes can't be brought back; their service manager starts those that
  are meant to run.
