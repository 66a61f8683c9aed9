metadata:
  name: runaway_process_limit
  version: "2.0.0"
  summary: Give a process that uses a whole CPU the lowest priority.
  description: >
    A runaway process burns the CPU: one program uses a whole core or several for minutes, load
    average and CPU pressure rise, cpu percent is near 100, and the services on the host become
    slow. Lowers the process's priority so that everything else comes first, and leaves it running
    for whoever looks into it.
  tags: [process, cpu, runaway, nice]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the load is spread over many processes or comes from the service itself
    - time is spent waiting for disks
  signature:
    series:
      - { metric: "process.cpu_percent", direction: above }
      - { metric: system.cpu_percent, direction: above }
      - { metric: "system.load_average_*", direction: above }
      - { metric: "system.psi_cpu_*", direction: above }
    logs:
      - "soft lockup"
      - "(high|runaway) cpu"
      - "runaway|CPU (WARNING|CRITICAL)"
  max_route: execute
  scope: host
  max_duration: 4m
  references:
    - https://man7.org/linux/man-pages/man2/setpriority.2.html

parameters:
  process:
    type: text
    description: The name of the process, as in /proc/PID/comm.
    from: >-
      incident.metric == 'process.cpu_percent' ? incident.labels.name :
      incident.anomalies.filter(a, a.metric == 'process.cpu_percent')[0].labels.name
    default: ""
    pattern: "[A-Za-z0-9_.:@+-]{0,15}"
  protected:
    type: text_list
    description: The names of processes that keep their priority.
    default: [systemd, init, hale, sshd, dbus-daemon, journald, postgres, mysqld, mariadbd, redis-server, nginx,
      haproxy, etcd, kubelet, containerd, dockerd]
  idle: { obsolete: true }
  in_use: { obsolete: true }

diagnose:
  - name: one_program_uses_the_cpu
    type: process
    recheck: true
    match: { name: "${params.process}", min_cpu_percent: 50, min_age: 30s, limit: 64 }
    expect: params.process != '' && result.count > 0 && result.count <= 4
    timeout: 3500ms
  - name: is_small_and_has_full_priority
    type: command
    argv: [ps, -C, "${params.process}", -o, "ni=,rss=,stat="]
    expect: result.stdout.matches('(?m)^ *(-[0-9]+|0) +[0-9]{1,5} +R')
    reason: A process with 100 MB or more in memory is probably working on that data.

pre_execution_checks:
  - use: severity_warrants_action
  - name: process_may_be_slowed
    type: condition
    condition: >-
      params.process != '' && !(params.process in params.protected) && !has(service.unit) && !has(service.pid_file)
    fail_action: escalate
    reason: The process is unknown or protected, or it belongs to a configured service.
  - name: units
    type: command
    argv: [ps, --sort=-pcpu, -C, "${params.process}", -o, "unit:100="]
    expect_exit: [0, 1]
  - name: is_not_a_daemon
    type: command
    when: checks.units.stdout.matches('^\\S+[.]service')
    argv: [systemctl, show, --property=Restart, --value, --, "${checks.units.stdout.words()[0]}"]
    expect: result.stdout.trim() in ['no', '']
    fail_action: escalate
    reason: A process that systemd keeps running serves clients, and would stay slow after the peak.
  - name: runaway
    type: process
    match: { name: "${params.process}", min_cpu_percent: 50, min_age: 30s, limit: 64 }
    expect: result.count > 0
  - name: has_no_sockets
    type: inspect
    source: files
    path: ${checks.runaway.pids.map(p, '/proc/' + string(p) + '/fd')}
    depth: 1
    where: item.type == 'link' && item.target.startsWith('socket:') && !(item.name in ['1', '2'])
    select: item.path
    expect: result.count == 0
    fail_action: escalate
    reason: It may be working for others. Its standard output and error may be sockets of the journal.
  - name: io_before
    type: inspect
    source: lines
    path: ${checks.runaway.pids.map(p, '/proc/' + string(p) + '/io')}
    pattern: "^[rw]char:"
    select: int(item.text.words()[1])
    fail_action: escalate
  - { name: watch, type: wait, duration: 1s }
  - name: moves_little_data
    type: inspect
    source: lines
    path: ${checks.runaway.pids.map(p, '/proc/' + string(p) + '/io')}
    pattern: "^[rw]char:"
    select: int(item.text.words()[1])
    expect: sum(result.items) - sum(checks.io_before.items) < 1000000
    fail_action: escalate
    reason: It may be a backup or an import that has a deadline.
  - name: threads
    type: command
    argv: [ps, -L, -o, "tid=,ni=", -C, "${params.process}"]
    expect: checks.runaway.pids.all(p, result.stdout.matches('(?m)^ *' + string(p) + ' +0$'))
    fail_action: escalate
    reason: Another nice value was set on purpose, and the rollback would not restore it.

steps:
  - name: lower_priority
    type: process
    match: { name: "${params.process}", min_cpu_percent: 25, min_age: 30s, limit: 64 }
    operation: renice
    nice: 19

verification:
  - name: has_lowest_priority
    type: command
    argv: [ps, -L, -o, "ni=", -p, "${steps.lower_priority.pids}"]
    expect: result.stdout.words().distinct() == ['19']
    hold: 2s
  # A priority only ranks the processes of one scheduling group, so it may not relieve the others.
  - { use: health_check_recovers, fail_action: escalate }
  - { use: check_passes, fail_action: escalate }

rollback:
  - name: restore_priority
    type: command
    argv: [renice, --priority, "0", --pid, "${checks.threads.stdout.captures('(?m)^ *([0-9]+) +0$')}"]
    expect_exit: [0, 1]
    undoes: lower_priority
