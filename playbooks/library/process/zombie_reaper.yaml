metadata:
  name: zombie_reaper
  version: "1.5.0"
  description: >
    Zombie processes pile up: a parent does not wait for its children, defunct entries fill the
    process table, zombies rise and forks may soon fail with "Resource temporarily unavailable".
    Reminds the parent with SIGCHLD to reap its children and, where many zombies stay, ends the
    parent so that init adopts and reaps them; a parent that is a service itself is left to its
    owners.
  tags: [process, zombie, defunct]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - processes hang in uninterruptible sleep
  signature:
    series:
      - { metric: process.zombies, direction: above }
      - { metric: node_processes_state, direction: above }
    logs:
      - "fork.*resource temporarily unavailable"
      - "defunct"
      - "zombie|STATE = Z"
  max_route: execute
  scope: host
  max_duration: 2m
  references:
    - https://man7.org/linux/man-pages/man2/wait.2.html

parameters:
  many:
    type: integer
    description: From so many zombies on, parents that do not reap are ended.
    default: 5
    min: 1
    max: 100000
  many_of_a_server:
    type: integer
    description: From so many zombies on, a service that others connect to is restarted for them.
    default: 20
    min: 1
    max: 100000
  long_work:
    type: text
    description: A regular expression over names of services that go through a long piece of work and would begin
      anew. Unless others connect to it, such a one is at work as soon as it wakes now and then.
    default: "(?i)(import|export|migrat|backup|batch|report|render|transcod|encod|training|index|convert|simulat|crawl)"
  protected:
    type: text
    description: A regular expression over names of parents that are never ended.
    default: "systemd.*|init|hale|sshd|dbus-daemon|dbus-broker|containerd.*|conmon|dockerd|kubelet|tini|dumb-init|s6-svscan|runsvdir|supervisord|postgres|mysqld|mariadbd|mongod|redis-server|etcd|nginx|haproxy|beam.smp|java|qemu.*|libvirtd"

diagnose:
  - name: there_are_many_zombies
    measures: true
    type: process
    recheck: true
    match: { cmdline: "^$", state: Z, limit: 1000 }
    operation: count
    expect: result.count >= params.many
  - name: few_parents_have_them
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: count
    expect: result.count >= 1 && result.count <= 20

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
  - name: count_zombies
    type: process
    match: { cmdline: "^$", state: Z, limit: 1000 }
    operation: count
    expect: result.count > 0
    reason: Zombies that are gone need nothing.
  - name: who_are_the_parents
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: count
    expect: result.count > 0
  - name: they_may_be_ended
    type: command
    argv: [ps, -o, comm=, -p, "${checks.who_are_the_parents.pids}"]
    expect: "!result.stdout.matches('(?m)^(' + params.protected + ')$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: Too much depends on them; their owners mend and restart them.
  - name: whose_they_are
    type: command
    argv: [ps, -o, "unit:200=", -p, "${checks.who_are_the_parents.pids}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: which_service
    type: command
    when: checks.whose_they_are.stdout.matches('(?m)[.]service *$')
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], unit, "\n"); for (i = 1; i <= n; i++) { gsub(/ /, "", unit[i]);
        if (unit[i] != "") seen[unit[i]] } for (u in seen) printf "%s%s", several++ ? " " : "", u }
      - ${checks.whose_they_are.stdout}
    expect: "!result.stdout.contains(' ')"
    timeout_seconds: 5
    fail_action: escalate
    reason: More than one at a time is more than a restart for some entries in a table is worth.
  - name: its_main_process
    type: systemd_unit
    when: checks.?which_service.?stdout.orValue('') != ''
    unit: ${checks.which_service.stdout}
    expect: result.active_state == 'active' && checks.who_are_the_parents.pids.exists(p, p == result.main_pid)
    timeout_seconds: 10
    fail_action: escalate
    reason: What a service has started, as cron its jobs, does not end with its restart.
  - name: how_it_was_started
    type: command
    when: checks.?which_service.?stdout.orValue('') != ''
    argv: [systemctl, show, "--property=Type,Transient", --, "${checks.which_service.stdout}"]
    expect: "!result.stdout.contains('Type=oneshot')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A job would begin anew.
  - name: whom_it_serves
    type: command
    when: checks.?which_service.?stdout.orValue('') != ''
    argv: [ss, --tcp, --udp, --all, --numeric, --processes, --no-header]
    expect: "!result.stdout.matches('(?m)^tcp +ESTAB.*[^0-9]pid=' + string(checks.its_main_process.main_pid) + ',')"
    timeout_seconds: 5
    retries: 4
    retry_delay: 500ms
    fail_action: escalate
    reason: A restart would cut off whoever is connected.
  - name: a_service_has_more_than_a_few
    type: condition
    condition: >-
      !checks.?whom_it_serves.?stdout.orValue('').matches('[^0-9]pid=' +
      string(checks.?its_main_process.?main_pid.orValue(0)) + ',') || checks.count_zombies.count >= params.many_of_a_server
    fail_action: escalate
    reason: A service that serves is not restarted for a few entries in a table; its owners mend it.
  # A script that forgets its helpers may be in the middle of its work; the zombies go when it ends.
  - name: none_has_a_helper_at_work
    type: command
    argv: [ps, -o, stat=, "${checks.who_are_the_parents.pids.map(p, '--ppid=' + string(p))}"]
    expect: "!result.stdout.matches('(?m)^ *[^Z ]')"
    timeout_seconds: 10
    fail_action: escalate
    reason: A parent waits for what it has started.
  - name: nobody_waits_for_what_they_write
    type: command
    when: checks.?which_service.?stdout.orValue('') == ''
    argv: [find, "${checks.who_are_the_parents.pids.map(p, '/proc/' + string(p) + '/fd')}", -type, l, -perm, "-200",
      -name, "[0-9]*", "!", -name, "2", -lname, "/*", "!", -lname, "/dev/*", "!", -lname, "/run/*",
      "!", -lname, "*.log", "!", -lname, "*.out", "!", -lname, "*.lock", "!", -lname, "*.pid", -printf, "%l\n"]
    expect: result.stdout == ''
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
    reason: Who has a file open to write is in the middle of its work, also while it waits, and would leave half of it.
  - name: nobody_waits_for_an_answer
    type: command
    when: checks.?which_service.?stdout.orValue('') == ''
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established]
    expect: "!checks.who_are_the_parents.pids.exists(p, result.stdout.contains(',pid=' + string(p) + ','))"
    timeout_seconds: 5
    fail_action: escalate
    reason: Who is connected to a server, as to a database, or has clients, may be in the middle of its work.
  - name: their_cpu_time
    type: command
    argv: [awk, "{ sum += $1 } END { printf \"%.0f\", sum / 1000 }", "${checks.who_are_the_parents.pids.map(p, '/proc/' + string(p) + '/schedstat')}"]
    expect_exit: [0, 1, 2]
    timeout_seconds: 5
  - name: let_them_work
    type: wait
    duration: 1s
  - name: they_do_nothing
    type: command
    when: checks.their_cpu_time.exit == 0
    argv: [awk, "{ sum += $1 } END { printf \"%.0f\", sum / 1000 }", "${checks.who_are_the_parents.pids.map(p, '/proc/' + string(p) + '/schedstat')}"]
    expect: >-
      int(result.stdout.trim()) - int(checks.their_cpu_time.stdout.trim()) <
      (checks.?whom_it_serves.?stdout.orValue('').matches('[^0-9]pid=' +
      string(checks.?its_main_process.?main_pid.orValue(0)) + ',') ? 50000 :
      checks.?which_service.?stdout.orValue('').matches(params.long_work) ? 100 : 1000)
    timeout_seconds: 5
    fail_action: escalate
    reason: What computes, reads or writes is at work, and zombies take nothing but an entry in a table.

steps:
  - name: remind_parents
    type: process
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: signal
    signal: CHLD
    grace: 1s
    fail_action: escalate
  - name: give_them_time
    type: wait
    duration: 400ms
  - name: count_those_left
    type: process
    match: { cmdline: "^$", state: Z, limit: 1000 }
    operation: count
    fail_action: escalate
  - name: end_parents_that_do_not_reap
    type: process
    when: >-
      steps.count_those_left.count >= params.many && (checks.?which_service.?stdout.orValue('') == '' ||
      checks.how_it_was_started.stdout.contains('Transient=yes') &&
      !checks.whom_it_serves.stdout.matches('[^0-9]pid=' + string(checks.its_main_process.main_pid) + ','))
    match: { cmdline: "^$", state: Z, parent: true, limit: 1000 }
    operation: signal
    signal: TERM
    grace: 5s
    kill_after: true
    timeout_seconds: 20
    fail_action: escalate
  - name: restart_the_service_that_does_not_reap
    type: systemd_unit
    when: >-
      steps.count_those_left.count >= params.many && checks.?which_service.?stdout.orValue('') != '' &&
      steps.?end_parents_that_do_not_reap.?count.orValue(0) == 0
    unit: ${checks.which_service.stdout}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: zombies_are_reaped
    type: process
    match: { cmdline: "^$", state: Z, limit: 1000 }
    operation: count
    expect: result.count < params.many
    retries: 5
    retry_delay: 1s
    hold: 1s
  - name: its_service_is_active
    type: systemd_unit
    when: steps.?restart_the_service_that_does_not_reap.?active_state.orValue('') != ''
    unit: ${checks.which_service.stdout}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 1s

no_rollback_reason: A zombie holds nothing but its entry in the process table; a service runs again, and a
  script that was ended can be run again by whoever ran it.
