metadata:
  name: runaway_process_limit
  version: "1.6.0"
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
  max_duration: 2m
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
    description: Processes that keep their priority.
    default: [systemd, init, hale, sshd, dbus-daemon, journald, postgres, mysqld, mariadbd, redis-server, nginx, haproxy, etcd, kubelet, containerd, dockerd]
  idle:
    type: text
    description: Command lines that read or write much and have no work to do.
    default: '^((/usr)?/bin/)?(yes( [a-z])?|dd if=/dev/(zero|u?random) of=/dev/null( [a-z]+=[^ ]+)*|(cat|cksum|b2sum|md5sum|sha[0-9]+sum) /dev/(zero|u?random))\s*$'
    pattern: ".{1,1000}"
  in_use:
    type: text
    description: An awk program over the kernel's lists of sockets that names one of those given which listens, or is
      connected by TCP.
    default: >-
      BEGIN { n = split(ARGV[1], s, /[^0-9]+/); for (i = 1; i <= n; i++) if (s[i] != "") mine[s[i]]; ARGV[1] = "";
      for (i = 2; i < ARGC; i++) { if ((getline line < ARGV[i]) < 0) { ARGV[i] = "" } else close(ARGV[i]) } }
      FILENAME ~ /unix$/ { if ($4 == "00010000" && $7 in mine) { print $7; exit } next }
      ($4 == "01" || $4 == "0A") && $10 in mine { print $10; exit }

diagnose:
  - name: one_process_burns_it
    type: process
    recheck: true
    match: { name: "${params.process}", min_cpu_percent: 50, min_age: 30s, limit: 64 }
    operation: count
    expect: params.process != '' && result.count > 0 && result.count <= 4
    timeout: 3500ms
  - name: it_has_full_priority
    type: command
    argv: [ps, -C, "${params.process}", -o, "ni=,rss=,stat="]
    expect: "result.stdout.matches('(?m)^ *(-[0-9]+|0) +[0-9]{1,5} +R')"
    reason: Whoever began it with a lower priority has seen to it that it is in nobody's way. A report or a model that
      has a hundred megabytes and more in memory is at work on them.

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
    reason: Without a single process to blame, or if it is the service itself, a person decides.
  - name: it_belongs_to_no_service
    type: condition
    condition: "!has(service.unit) && !has(service.pid_file)"
    fail_action: escalate
    reason: A configured service that is busy does its work; what it needs is for its owners to say.
  - name: where_it_runs
    type: command
    argv: [ps, --sort=-pcpu, -C, "${params.process}", -o, "unit:100="]
    expect_exit: [0, 1]
    timeout_seconds: 5
  - name: its_unit
    type: command
    argv: [expr, "${checks.where_it_runs.stdout}", ":", '\([^ ]*[.]service\)']
    expect_exit: [0, 1]
    timeout_seconds: 5
  - name: it_is_no_server_at_work
    type: command
    when: checks.its_unit.stdout.trim() != ''
    argv: [systemctl, show, --property=Restart, --value, --, "${checks.its_unit.stdout.trim()}"]
    expect: result.stdout.trim() in ['no', '']
    timeout_seconds: 5
    fail_action: escalate
    reason: What systemd keeps running serves somebody. Many may ask for it just now, and it would be slow for good.
  - name: it_still_runs_away
    type: process
    match: { name: "${params.process}", min_cpu_percent: 50, min_age: 30s, limit: 64 }
    operation: count
    expect: result.count > 0
    timeout_seconds: 10
    reason: A peak that is over, or a job of seconds, needs nothing.
  - name: its_sockets
    type: command
    argv: [find, "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/fd')}", -lname, "socket:*", -printf, "%l "]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
  - name: nobody_is_served_by_it
    type: command
    when: checks.its_sockets.stdout != ''
    argv: [awk, "${params.in_use}", "${checks.its_sockets.stdout}",
      "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/net/tcp')}",
      "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/net/tcp6')}",
      "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/net/unix')}"]
    expect_exit: [0, 2]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What listens or has connections open is at work for others, however its unit is written. Many visitors
      are no fault of it.
  - name: it_has_no_data
    type: process
    match: { name: "${params.process}", cmdline: "${params.idle}", limit: 64 }
    operation: count
    timeout_seconds: 5
    fail_action: warn
  - name: what_it_read_and_wrote
    type: command
    when: checks.?it_has_no_data.?count.orValue(0) == 0
    argv: [awk, '/^[rw]char:/ { n += $2 } END { printf "%.0f", n }', "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/io')}"]
    timeout_seconds: 5
    fail_action: warn
  - name: let_it_go_on
    type: wait
    when: checks.?what_it_read_and_wrote.?stdout.orValue('').matches('^[0-9]+$')
    duration: 1s
  - name: it_moves_no_data
    type: command
    when: checks.?what_it_read_and_wrote.?stdout.orValue('').matches('^[0-9]+$')
    argv: [awk, '/^[rw]char:/ { n += $2 } END { printf "%.0f", n }', "${checks.it_still_runs_away.pids.map(p, '/proc/' + string(p) + '/io')}"]
    expect_exit: [0, 2]
    expect: int('0' + result.stdout) - int(checks.what_it_read_and_wrote.stdout) < 1000000
    timeout_seconds: 5
    fail_action: escalate
    reason: What reads or writes so much is at work, a backup or an import, and its owner knows how soon it has to be done.

steps:
  - name: lower_its_priority
    type: process
    match: { name: "${params.process}", min_cpu_percent: 25, limit: 64 }
    operation: renice
    nice: 19
    timeout_seconds: 10

verification:
  - name: it_has_the_lowest_priority
    type: command
    argv: [ps, -o, "ni=", -C, "${params.process}"]
    expect: result.stdout.contains('19')
    timeout_seconds: 5
    hold: 2s
  - name: others_are_not_starved
    type: metric_check
    series: system.psi_cpu_some_avg10
    condition: value < 60.0
    max_age: 1m
    retries: 1
    retry_delay: 5s
    fail_action: warn

rollback:
  - name: give_it_its_priority_back
    type: process
    match: { name: "${params.process}", limit: 64 }
    operation: renice
    nice: 0
    undoes: lower_its_priority
