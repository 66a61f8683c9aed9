metadata:
  name: fork_runaway_stop
  version: "2.0.0"
  summary: Pause and then end all processes of a program that forks without limit.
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
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/fork.2.html

parameters:
  process:
    type: text
    description: The name of the processes, as in /proc/PID/comm.
    from: "has(service.process) ? service.process : incident.labels.name"
    default: ""
    pattern: "[A-Za-z0-9_.:@+-]{0,15}"
  many:
    type: integer
    description: The number of processes from which the program counts as a runaway.
    default: 100
    min: 10
    max: 100000
  protected:
    type: text_list
    description: The names of processes that are never ended.
    default: [systemd, init, hale, sshd, postgres, nginx, apache2, httpd, php-fpm, haproxy, master, smbd,
      containerd-shim, bash, sh]

diagnose:
  - name: many_processes_share_the_name
    type: process
    recheck: true
    match: { name: "${params.process}" }
    expect: params.process != '' && result.count >= params.many

pre_execution_checks:
  - use: severity_warrants_action
  - name: process_may_be_ended
    type: condition
    condition: params.process != '' && !(params.process in params.protected)
    fail_action: escalate
    reason: The name is unknown, or it is normal for this program to have many processes.
  - name: still_many_processes
    type: process
    match: { name: "${params.process}" }
    expect: result.count >= params.many

steps:
  - name: pause_processes
    type: process
    match: { name: "${params.process}", limit: 50000 }
    operation: signal
    signal: STOP
    fail_action: escalate
    reason: Paused processes cannot fork while the others are ended.
  - name: pause_new_processes
    type: process
    match: { name: "${params.process}", limit: 50000 }
    operation: signal
    signal: STOP
    fail_action: escalate
    reason: Some were forked between the listing and the signal.
  - name: end_processes
    type: process
    match: { name: "${params.process}", limit: 50000 }
    operation: signal
    signal: TERM
    grace: 1s
    kill_after: true
    timeout: 30s
    fail_action: escalate

verification:
  - name: few_processes_remain
    type: process
    match: { name: "${params.process}" }
    expect: result.count < params.many
    retries: 5
    hold: 10s
    reason: A process that was missed, or a restarted unit, soon multiplies again.
  - { name: fork_succeeds, type: command, argv: ["true"], timeout: 5s }
  - use: health_check_recovers
  - use: check_passes

no_rollback_reason: Ended processes cannot be restored. Any that are left stay paused, so that they cannot fork.
