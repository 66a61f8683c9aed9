metadata:
  name: connection_leaker_restart
  version: "1.0.0"
  description: >
    A server turns new clients away again right after its idle connections were closed: one service of this host
    goes on leaking them and holds most of them once more, maximum connections exceeded, too many connections.
    Restarts that client, and leaves the server alone.
  tags: [connections, leak, client]
  impact: change
  idempotent: true
  services: []
  not_when:
    - many clients are at work
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: "*.connections_*", direction: above }
    logs:
      - "maximum connections exceeded|too many (open )?(connections|clients)|max number of clients|connection slots are reserved"
  max_route: execute
  proof: proven
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man8/ss.8.html

parameters:
  port:
    type: integer
    description: Where the server listens for clients.
    from: service.port
    default: 0
    min: 0
    max: 65535
  leaker:
    type: text
    description: An awk program over connections that prints the installed service which holds twenty or more and three
      quarters of all, and has sent nothing for a second on most of them.
    default: >-
      BEGIN { list = "ss -t -n -H -p -i -O state established dport = :" ARGV[1]; while ((list | getline line) > 0) {
      if (!match(line, /pid=[0-9]+/)) continue; pid = substr(line, RSTART + 4, RLENGTH - 4); all++;
      if (!(pid in of)) { of[pid] = ""; while ((getline group < ("/proc/" pid "/cgroup")) > 0)
      if (group ~ /:\/system[.]slice\/([^\/]+[.]slice\/)?[A-Za-z0-9_.@-]+[.]service$/) { sub(/.*\//, "", group); of[pid] = group } }
      held[of[pid]]++; if (line ~ /lastsnd:[0-9][0-9][0-9][0-9]/) silent[of[pid]]++ }
      for (unit in held) if (unit != "" && held[unit] >= 20 && 4 * held[unit] >= 3 * all && 2 * silent[unit] > held[unit] &&
      (getline none < ("/run/systemd/transient/" unit)) < 0) printf "%s", unit }
  no_clients:
    type: text
    description: A regular expression over the units that hold connections for others, or start what does.
    default: "(?i)^(hale|cron|crond|atd|ssh|sshd|docker|containerd|pgbouncer|pgpool|proxysql|haproxy|nginx|stunnel|envoy|postgres|mysql|mariadb|redis|rabbitmq|nats-server)"

diagnose:
  - name: closing_them_did_not_help
    type: condition
    condition: >-
      params.port != 0 &&
      incident.?failed_playbooks.orValue('').matches('_(connection_limit|client_limit|connection_pool_reset|connection_leak_close)( |$)')
  - name: one_service_holds_them_again
    measures: true
    type: command
    when: params.port != 0 && incident.?failed_playbooks.orValue('') != ''
    argv: [awk, "${params.leaker}", "${params.port}"]
    expect: result.stdout.endsWith('.service') && !result.stdout.matches(params.no_clients)
    timeout: 3500ms
    weight: decisive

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
  - name: who_leaks
    type: command
    argv: [awk, "${params.leaker}", "${params.port}"]
    expect: >-
      result.stdout.endsWith('.service') && !result.stdout.matches(params.no_clients) && result.stdout != service.?unit.orValue('')
    timeout_seconds: 10
  - name: it_is_no_job
    type: command
    argv: [systemctl, show, --property=Type, --value, --, "${checks.who_leaks.stdout}"]
    expect: result.stdout != 'oneshot'
    timeout_seconds: 10
    fail_action: escalate
    reason: A job would begin its work all over.
  - name: it_loses_nothing
    type: systemd_unit
    unit: ${checks.who_leaks.stdout}
    operation: may_restart
    expect: result.migrating_file == '' && result.client_bytes_per_second < 65536
    timeout_seconds: 15
    fail_action: escalate

steps:
  - name: restart_the_client
    type: systemd_unit
    unit: ${checks.who_leaks.stdout}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: it_runs
    type: systemd_unit
    unit: ${checks.who_leaks.stdout}
    expect_state: active
    hold: 6s
  - name: nobody_hoards_them
    type: command
    argv: [awk, "${params.leaker}", "${params.port}"]
    expect: result.stdout == ''
    timeout_seconds: 10
    retries: 2
    hold: 6s
    reason: A leak that begins anew with the program shows within seconds.

no_rollback_reason: A restart can't be taken back; the client opens the connections that it needs.
