metadata:
  name: disk_io_saturation_throttle
  version: "1.0.0"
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
  max_duration: 3m
  references:
    - https://man7.org/linux/man-pages/man1/ionice.1.html

parameters:
  pattern:
    type: text
    description: A regular expression over the command lines of jobs that may wait.
    default: "^(\\S*/)?(rsync|restic|borg|tar|pg_dump|mariadb-dump|mysqldump|updatedb|plocate|rdiff-backup|duplicity|bacula-fd)( |$)"

diagnose:
  - name: such_a_job_runs
    type: process
    match: { cmdline: "${params.pattern}" }
    operation: count
    expect: result.count > 0
  - name: io_stalls
    type: command
    argv: [cat, /proc/pressure/io]
    expect: "result.stdout.matches('some avg10=([2-9][0-9]|100)')"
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
    condition: "incident.severity in ['warning', 'critical']"
  - name: find_the_jobs
    type: process
    match: { cmdline: "${params.pattern}" }
    operation: count
    expect: result.count > 0 && result.count <= 10
    fail_action: escalate
    reason: Without such a job the load is somebody else's.

steps:
  - name: give_way_on_the_disk
    type: command
    argv: [ionice, --class, "3", --ignore, --pid, "${checks.find_the_jobs.pids}"]
    timeout_seconds: 10
    fail_action: escalate
  - name: give_way_on_the_cpu
    type: process
    match: { cmdline: "${params.pattern}" }
    operation: renice
    nice: 19
    fail_action: warn

verification:
  - name: they_give_way
    type: command
    argv: [ionice, --ignore, --pid, "${checks.find_the_jobs.pids}"]
    expect: "!result.stdout.contains('best-effort') && !result.stdout.contains('realtime')"
    timeout_seconds: 10
  - name: the_service_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    retries: 10
    hold: 2s

rollback:
  - name: normal_class_again
    type: command
    argv: [ionice, --class, "2", --classdata, "4", --ignore, --pid, "${checks.find_the_jobs.pids}"]
    undoes: give_way_on_the_disk
    timeout_seconds: 10
