metadata:
  name: open_files_limit_low
  version: "1.2.0"
  description: >
    A service logs "Too many open files", accept fails with EMFILE and new clients hang or get no answer,
    since its clients have outgrown its unit's limit of open files (LimitNOFILE). Nothing has leaked, and after a
    restart they would use it up again. Raises the limit of the running process, so that nobody is cut off, and keeps
    it until the next boot; what its unit should say is for its owners.
  tags: [process, files, descriptors, nofile, limit, systemd]
  impact: change
  requires: [ss >= 5.8]
  idempotent: true
  proof: proven
  services: []
  not_when:
    - inotify watches or instances are used up
    - the whole system's file-max limit is reached
  signature:
    series:
      - { metric: systemd.unit_open_files_percent, direction: above }
      - { metric: process_open_fds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    events:
      - { kind: unit_open_files_exhausted }
    logs:
      - "too many open files"
      - "EMFILE"
      - "errno 24|\\(24:|accept.*failed.*24:"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Properties
    - https://man7.org/linux/man-pages/man1/prlimit.1.html

parameters:
  unit:
    type: text
    description: The service's unit.
    from: service.unit
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  most:
    type: integer
    description: No limit is raised beyond this.
    default: 65536
    min: 1024
    max: 1048576

diagnose:
  - name: its_usual_clients_are_allowed_too_little
    type: command
    when: has(service.unit)
    argv: [ss, -t, -n, -H, --cgroup, -i, -O, state, established, sport, lt, ":32768"]
    expect: "result.stdout.matches('(?s)(/' + service.unit + ' [^\\n]*(bytes_received:[^\\n]*lastrcv|bytes_sent:[^\\n]*lastsnd):[0-9]{1,4} .*?){15}')"
    timeout: 3500ms
    reason: Without clients at work it leaks.
  - name: its_software_has_no_limit_of_its_own
    type: condition
    condition: >-
      !(service.?software.orValue('') + ' ' + params.unit).matches('(?i)(nginx|openresty|haproxy|postgres|mysql|mariadb|percona|mongo|redis|valkey|memcached|rabbitmq|nats|elastic|opensearch|kafka|etcd|cassandra)')
    reason: These reckon with the limit that they had as they started.
  - name: it_complains_of_it
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=100, --reverse, --since=-10min, --output=cat, --quiet, --no-pager]
    expect: >-
      result.stdout.matches('(?i)(too many open files|EMFILE|errno 24)') ||
      incident.events.exists(e, e.kind == 'unit_open_files_exhausted' || e.message.matches('(?i)too many open files'))
    timeout: 3500ms
  - name: its_unit_runs
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'active'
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
  - name: it_reckons_with_no_limit
    type: condition
    condition: >-
      !(service.?software.orValue('') + ' ' + params.unit).matches('(?i)(nginx|openresty|haproxy|postgres|mysql|mariadb|percona|mongo|redis|valkey|memcached|rabbitmq|nats|elastic|opensearch|kafka|etcd|cassandra)')
    fail_action: escalate
  - name: it_runs
    type: systemd_unit
    unit: ${params.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    fail_action: escalate
  - name: it_waits_by_epoll
    type: command
    argv: [find, "/proc/${checks.it_runs.main_pid}/fd", -ignore_readdir_race, -lname, "anon_inode:?eventpoll?", -print, -quit]
    timeout_seconds: 10
    fail_action: escalate
  # select(2) can't wait for a descriptor from 1024 on. The hard limit is raised with CAP_SYS_RESOURCE alone, which a
  # container may lack.
  - name: new_limit
    type: command
    argv:
      - awk
      - -v
      - "most=${checks.it_waits_by_epoll.stdout == '' ? 1024 : params.most}"
      - >-
        /^CapEff:/ { may = $2 ~ /[13579bdf]......$/ } /^Max open files/ { soft = $4; hard = $5 }
        END { new = 4 * soft; if (new < 1024) new = 1024; if (new > most) new = most; if (new > hard) { if (may) hard = new; else new = hard }
        if (2 * new >= 3 * soft) printf "%d:%d", new, hard }
      - /proc/self/status
      - /proc/${checks.it_runs.main_pid}/limits
    expect: result.stdout.matches('^[1-9][0-9]*:[1-9][0-9]*$')
    timeout_seconds: 5
    fail_action: escalate
    reason: It has nearly all that it can be given while it runs. A restart with another limit would cut everybody off.
  - name: whose_it_is
    type: command
    argv: [awk, '/^Uid:/ { printf "--reuid=%s", $2 } /^Gid:/ { printf " --regid=%s", $2 }', "/proc/${checks.it_runs.main_pid}/status"]
    expect: result.stdout.matches('^--reuid=[0-9]+ --regid=[0-9]+$')
    timeout_seconds: 5
    fail_action: escalate
  - name: it_still_complains
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=100, --reverse, --since=-10min, --output=cat, --quiet, --no-pager]
    expect: >-
      result.stdout.matches('(?i)(too many open files|EMFILE|errno 24)') ||
      incident.events.exists(e, e.kind == 'unit_open_files_exhausted' || e.message.matches('(?i)too many open files'))
    timeout_seconds: 10
    fail_action: escalate
  - name: its_clients_are_at_work
    type: command
    argv: [ss, -t, -n, -H, --cgroup, -i, -O, state, established, sport, lt, ":32768"]
    expect: "result.stdout.matches('(?s)(/' + service.unit + ' [^\\n]*(bytes_received:[^\\n]*lastrcv|bytes_sent:[^\\n]*lastsnd):[0-9]{1,4} .*?){15}')"
    timeout_seconds: 10
    retries: 3
    fail_action: escalate
    reason: What is leaked uses up any limit.
  - name: nobody_edits_its_unit
    type: command
    argv: [systemctl, show, --property=NeedDaemonReload, --value, --, "${params.unit}"]
    expect: result.stdout.trim() == 'no'
    timeout_seconds: 5
    fail_action: escalate
    reason: Settings that nobody has loaded yet may be half written.

steps:
  - name: give_it_to_the_process
    type: command
    argv: [prlimit, --pid, "${checks.it_runs.main_pid}", "--nofile=${checks.new_limit.stdout}"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: escalate
    reason: At once, and nobody is cut off.
  - name: give_it_as_its_own_user
    type: command
    when: steps.give_it_to_the_process.exit != 0
    argv: [env, "--split-string=setpriv --clear-groups ${checks.whose_it_is.stdout}", prlimit, --pid, "${checks.it_runs.main_pid}", "--nofile=${checks.new_limit.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: Without CAP_SYS_RESOURCE only a process of the same user may.
  - name: keep_it_until_the_next_boot
    type: command
    argv: [install, -D, --mode=644, /dev/stdin, "/run/systemd/system/${params.unit}.d/zz-hale-open-files.conf"]
    stdin: "[Service]\nLimitNOFILE=${checks.new_limit.stdout}\n"
    timeout_seconds: 10
  - name: load_it
    type: command
    argv: [systemctl, daemon-reload]
    timeout_seconds: 60

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 3s
  - name: its_unit_is_active
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 3s
  - name: it_complains_no_more
    type: command
    argv: [journalctl, --unit, "${params.unit}", --since=-2s, --output=cat, --quiet, --no-pager]
    expect: "!result.stdout.matches('(?i)too many open files')"
    timeout_seconds: 10
    retries: 12
    retry_delay: 500ms

rollback:
  - name: the_unit_as_it_was
    type: command
    argv: [rm, -f, "/run/systemd/system/${params.unit}.d/zz-hale-open-files.conf"]
    undoes: keep_it_until_the_next_boot
    timeout_seconds: 10
    reason: The process keeps what it was given; it may use the files by now.
  - name: load_what_was_before
    type: command
    argv: [systemctl, daemon-reload]
    undoes: keep_it_until_the_next_boot
    timeout_seconds: 60
