metadata:
  name: memory_used_up_restart
  version: "1.3.0"
  description: >
    The host's memory and swap are used up by one service that grows without end: memory percent is high,
    available memory is nearly gone, swap fills, and one process holds more than all others together, so that
    the OOM killer may soon choose a victim. Restarts the service that holds the memory, where it is one that
    may be restarted.
  tags: [memory, swap, leak, restart]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - a database that fills its configured cache
    - the kernel's slab or page cache
    - many processes share the memory
  signature:
    series:
      - { metric: system.memory_percent, direction: above }
      - { metric: system.memory_available_bytes, direction: below }
      - { metric: system.swap_percent, direction: above }
      - { metric: node_memory_MemAvailable_bytes, direction: below }
    logs:
      - "(memory|swap) (is )?(low|short|exhausted|used up|nearly gone)"
      - "(memory|swap) (WARNING|CRITICAL)"
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.resource-control.html
    - https://man7.org/linux/man-pages/man5/proc_pid_status.5.html

parameters:
  protected:
    type: text
    description: A regular expression over units that are not restarted for the memory they hold, since it was given to
      them, or since others live in them.
    default: >-
      (?i)^(postgres|pgb|pgpool|mysql|mariadb|percona|mongo|redis|valkey|keydb|memcached|elastic|opensearch|solr|cassandra|scylla|clickhouse|influx|prometheus|victoria|varnish|squid|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|qemu|kvm|containerd|docker|podman|kube|crio|k3s|slurm|hale|ssh|systemd-|dbus|user@|getty|display-manager|gdm|cron)
  most_sockets:
    type: integer
    description: A process with more open sockets than this may need its memory for those whom it serves.
    default: 100
    min: 1
    max: 1000000

diagnose:
  - name: memory_is_short
    measures: true
    type: metric_check
    recheck: true
    series: system.memory_percent
    condition: value > 80.0
  - name: a_service_holds_the_most
    type: command
    argv: [ps, -e, -o, "rss=,unit:200=", --sort=-rss]
    expect: >-
      result.stdout.matches('^ *[0-9]+ +[A-Za-z0-9_.@:-]+[.]service *\n')
    timeout: 3500ms
  - name: it_holds_more_than_the_others
    type: condition
    condition: >-
      incident.top_consumers[0].resource == 'memory' && (size(incident.top_consumers) < 2 ||
      incident.top_consumers[0].amount > 2.0 * incident.top_consumers[1].amount)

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
  - name: it_is_nearly_gone
    type: metric_check
    series: system.memory_percent
    condition: value > 90.0
    max_age: 1m
    fail_action: wait
    max_wait_seconds: 30
    reason: What stops growing before that has enough.
  - name: who_holds_how_much
    type: command
    argv: [ps, -e, -o, "rss=,unit:200=", --sort=-rss]
    timeout_seconds: 10
  - name: who_holds_most_of_it
    type: command
    argv:
      - awk
      - >-
        BEGIN { n = split(ARGV[1], line, "\n"); ARGV[1] = "";
        for (i = 1; i <= n; i++) { split(line[i], f, " "); held[f[2]] += f[1] } }
        /^MemTotal:/ { for (unit in held) if (held[unit] * 2 > $2) print unit }
      - ${checks.who_holds_how_much.stdout}
      - /proc/meminfo
    expect: >-
      result.stdout.trim().matches('^[A-Za-z0-9_.@:-]+[.]service$') && !result.stdout.matches(params.protected)
    timeout_seconds: 5
    fail_action: escalate
    reason: Where no single service holds most of the memory, or one that was given it, a person decides who has to go.
  - name: what_it_is
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,Transient,RefuseManualStop,Restart", --, "${checks.who_holds_most_of_it.stdout.trim()}"]
    expect: >-
      result.stdout.contains('ActiveState=active') && result.stdout.contains('Transient=no') &&
      result.stdout.contains('RefuseManualStop=no') && !result.stdout.contains('Type=oneshot')
    timeout_seconds: 5
    fail_action: escalate
    reason: A job would lose its work; it ends by itself.
  - name: its_process
    type: systemd_unit
    unit: ${checks.who_holds_most_of_it.stdout.trim()}
    expect: result.main_pid > 0
    fail_action: escalate
  - name: it_serves_others_or_has_no_end
    type: command
    argv: [ss, -H, -l, -n, -p]
    expect: >-
      result.stdout.contains('pid=' + string(checks.its_process.main_pid) + ',') ||
      checks.what_it_is.stdout.contains('Restart=always')
    timeout_seconds: 5
    fail_action: escalate
    reason: What listens nowhere works on something of its own, and would lose it, unless systemd is to start it again
      even when it ended well.
  - name: no_crowd_is_served
    type: command
    argv: [find, "/proc/${checks.its_process.main_pid}/fd", -lname, "socket:*", -printf, "."]
    expect_exit: [0, 1]
    expect: size(result.stdout) <= params.most_sockets
    timeout_seconds: 5
    fail_action: escalate
    reason: It would need as much again as soon as they are back.
  - name: what_it_holds
    type: command
    argv: [awk, "/^Vm(RSS|Swap):/ { sum += $2 } END { print sum }", "/proc/${checks.its_process.main_pid}/status"]
    timeout_seconds: 5
  - name: it_is_at_rest
    type: command
    when: "!checks.it_serves_others_or_has_no_end.stdout.contains('pid=' + string(checks.its_process.main_pid) + ',')"
    argv: [top, -b, -n, "2", -d, "0.5", -p, "${string(checks.its_process.main_pid)}"]
    env: { LC_ALL: C }
    expect: >-
      result.stdout.matches('\n *' + string(checks.its_process.main_pid) + '( +[^ \n]+){6} +[A-Z] +[1-3]?[0-9][.][0-9] [^\n]*\n?$')
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    fail_action: escalate
    reason: What listens nowhere and computes may be in the middle of what needs the memory.
  - name: let_it_give_back
    type: wait
    duration: 1500ms
  - name: it_gives_nothing_back
    type: command
    argv: [awk, "/^Vm(RSS|Swap):/ { sum += $2 } END { print sum }", "/proc/${checks.its_process.main_pid}/status"]
    expect: int(result.stdout.trim()) * 100 >= int(checks.what_it_holds.stdout.trim()) * 99
    timeout_seconds: 5
    fail_action: escalate
    reason: A peak that is passing needs no restart.
  - name: memory_is_still_short
    type: metric_check
    series: system.memory_percent
    condition: value > 90.0
    max_age: 1m
  - name: a_restart_loses_nothing
    type: systemd_unit
    unit: ${checks.who_holds_most_of_it.stdout.trim()}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${checks.who_holds_most_of_it.stdout.trim()}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_is_active
    type: systemd_unit
    unit: ${checks.who_holds_most_of_it.stdout.trim()}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: memory_is_available
    type: metric_check
    series: system.memory_percent
    condition: value < 90.0
    max_age: 1m
    retries: 20
    retry_delay: 500ms

no_rollback_reason: A restarted service can't be un-restarted; it runs as it did before it grew.
