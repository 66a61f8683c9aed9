metadata:
  name: disk_io_saturation_throttle
  version: "2.0.0"
  summary: Give a backup or copy job the idle I/O class and the lowest CPU priority.
  description: >
    A disk is busy all the time and everything that needs it is slow: await and queue length are
    high, processes wait in state D, I/O pressure stalls services, and the load comes from a backup,
    an archiver, an index run or a copy such as rsync, restic, borg, tar, pg_dump or updatedb. Sets
    that job to the idle I/O class and a high nice value; it goes on, but yields to everybody else.
  tags: [disk, io, saturation, backup, ionice]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the device reports I/O errors
    - a database writes a checkpoint or vacuums
  signature:
    series:
      - { metric: system.disk_busy_percent, direction: above }
      - { metric: system.disk_await_seconds, direction: above }
      - { metric: "system.psi_io_*", direction: above }
      - { metric: "node_disk_io_time_*", direction: above }
      - { metric: "node_pressure_io_*", direction: above }
    logs:
      - "blocked for more than [0-9]+ seconds"
      - "(rsync|restic|borg|tar|pg_dump|updatedb) .*(MB|kB|GB)/s"
  max_route: execute
  scope: host
  max_duration: 8m
  references:
    - https://man7.org/linux/man-pages/man1/ionice.1.html

parameters:
  pattern:
    type: text
    description: A regular expression for the command lines of jobs that may be slowed down.
    default: "^(\\S*/)?(rsync|restic|borg|tar|pg_dump|mariadb-dump|mysqldump|\
      updatedb|plocate|rdiff-backup|duplicity|bacula-fd)( |$)"

diagnose:
  - name: job_is_running
    type: process
    match: { cmdline: "${params.pattern}" }
    expect: result.count > 0
  - name: io_is_stalled
    type: command
    argv: [cat, /proc/pressure/io]
    expect: "result.stdout.matches('some avg10=([2-9][0-9]|100)')"
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: jobs
    type: process
    match: { cmdline: "${params.pattern}" }
    expect: result.count > 0 && result.count <= 10
    fail_action: escalate
    reason: Without such a job, the load has another source.
  - name: jobs_have_default_class
    type: command
    argv: [ionice, --pid, "${checks.jobs.pids}"]
    expect: "result.stdout.lines().all(line, line.startsWith('none') || line == 'best-effort: prio 4')"
    fail_action: escalate
    reason: Another class was set on purpose, and the rollback would not restore it.
  - { name: threads, type: command, argv: [ps, -L, -o, "tid=,ni=", -p, "${checks.jobs.pids}"] }
  - { name: default_nice, type: value, values: { ids: "checks.threads.stdout.captures('(?m)^ *([0-9]+) +0$')" } }

steps:
  - name: set_idle_io_class
    type: command
    argv: [ionice, --class, "3", --ignore, --pid, "${checks.jobs.pids}"]
    timeout: 10s
  - name: lower_cpu_priority
    type: command
    when: size(checks.default_nice.ids) > 0
    argv: [renice, --priority, "19", --pid, "${checks.default_nice.ids}"]
    fail_action: warn
    reason: The disk is the bottleneck, so this step is optional.

verification:
  - name: jobs_have_idle_class
    type: command
    argv: [ionice, --ignore, --pid, "${checks.jobs.pids}"]
    expect: "!result.stdout.contains('best-effort') && !result.stdout.contains('realtime')"
    timeout: 10s
  - name: service_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 10
    hold: 2s
  - use: anomaly_recedes
  - { use: check_passes, fail_action: escalate }

rollback:
  - name: restore_cpu_priority
    type: command
    when: size(checks.default_nice.ids) > 0
    argv: [renice, --priority, "0", --pid, "${checks.default_nice.ids}"]
    expect_exit: [0, 1]
    undoes: lower_cpu_priority
    reason: A thread may have exited.
  - name: restore_io_class
    type: command
    argv: [ionice, --class, "0", --ignore, --pid, "${checks.jobs.pids}"]
    undoes: set_idle_io_class
    timeout: 10s
