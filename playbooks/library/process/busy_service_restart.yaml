metadata:
  name: busy_service_restart
  version: "1.3.0"
  description: >
    A check of a service's CPU usage is critical: "CPU CRITICAL - the service takes 99% CPU", it has used a whole
    core for minutes while there is little for it to do, as when a worker is caught in an endless loop, and yet it
    is active. Where it has nothing to show for it, no data read or written, no memory taken, nothing logged and
    nobody served, the service is restarted, and the check has to be content.
  tags: [process, cpu, loop, restart]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the process belongs to no service
    - the load is spread over many processes
    - temperature above threshold
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "\\bcpu\\b.*\\b(WARNING|CRITICAL)\\b"
      - "\\b(takes|uses|at) +[0-9.]+ ?% +(of )?(a |the )?cpu\\b"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_stat.5.html

parameters:
  protected:
    type: text
    description: A regular expression over units whose load is that of those who ask them.
    default: >-
      (?i)^(postgres|pgb|pgpool|mysql|mariadb|percona|mongo|redis|valkey|keydb|memcached|elastic|opensearch|solr|cassandra|scylla|clickhouse|influx|prometheus|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|qemu|containerd|docker|podman|kube|crio|k3s|hale|ssh|systemd-|dbus|user@|nginx|haproxy|apache|httpd)
  progress:
    type: text
    description: An awk program over the processes of a control group that prints how many kilobytes they have read and
      written and how many they hold.
    default: >-
      { split("", of); while ((getline line < ("/proc/" $1 "/status")) > 0 || (getline line < ("/proc/" $1 "/io")) > 0) { split(line, word, " "); of[word[1]] = word[2] }
      moved += of["rchar:"] + of["wchar:"]; held += of["VmRSS:"] } END { printf "%d %d", moved / 1000, held }

diagnose:
  - name: a_check_tells_of_its_cpu
    type: condition
    condition: >-
      has(service.unit) && !service.unit.matches(params.protected) &&
      incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: .*\\bcpu\\b'))
  - name: a_process_of_it_is_at_work
    type: command
    when: has(service.unit)
    argv: [ps, -e, -L, -o, "stat=,unit:200="]
    expect: result.stdout.matches('(?m)^R[^ ]* +' + service.unit + ' *$')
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
  - name: it_may_be_restarted
    type: condition
    condition: has(service.unit) && !service.unit.matches(params.protected)
    fail_action: escalate
    reason: What serves others is as busy as they make it, and would be so again.
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: "incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails:.*[^a-z]cpu([^a-z]|$)'))"
    fail_action: escalate
  - name: it_fails_still
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails:.*[^a-z]cpu([^a-z]|$)'))[0].origin}"}
    condition: value > 0.0
    max_age: 10m
    reason: What it was at may be done.
  - name: its_process
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 10
    fail_action: escalate
  - name: it_is_no_job
    type: command
    argv: [systemctl, show, "--property=SubState,TriggeredBy,Transient", --, "${service.unit}"]
    expect: result.stdout.contains('SubState=running') && !result.stdout.matches('[.]timer|Transient=yes')
    timeout_seconds: 5
    fail_action: escalate
    reason: What was started to compute something is meant to be busy.
  - name: what_it_had_done
    type: command
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.unit}/cgroup.procs", -exec, awk, "${params.progress}", "{}", ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('^[0-9]+ [1-9][0-9]*$')
    timeout_seconds: 10
    fail_action: escalate
  - name: watch_it
    type: wait
    duration: 20s
  - name: what_it_has_done
    type: command
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.unit}/cgroup.procs", -exec, awk, "${params.progress}", "{}", ";", -quit]
    expect_exit: [0, 1]
    timeout_seconds: 10
    fail_action: escalate
  - name: it_has_nothing_to_show
    type: command
    argv: [awk, 'NR == 1 { moved = $1; held = $2 } END { exit NR != 2 || $1 - moved > 100 || ($2 - held) ^ 2 > 2000 ^ 2 || $2 > 200000 }']
    stdin: "${checks.what_it_had_done.stdout}\n${checks.what_it_has_done.stdout}"
    timeout_seconds: 5
    fail_action: escalate
    reason: What reads, writes, takes memory or holds much of it may compute something that is needed.
  - name: it_tells_of_no_progress
    type: command
    argv: [find, "${service.?log_path.orValue('/')}", /, -maxdepth, "0", -type, f, -newermt, "20 seconds ago", -exec, tail, --lines=20, "{}", ";",
      -o, -path, /, -exec, journalctl, --unit, "${service.unit}", --since=-20s, --lines=20, --output=cat, --quiet, --no-pager, ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('^([^\n]*(GET|HEAD) /[^\n]*\n?)*$')
    timeout_seconds: 10
    fail_action: escalate
    reason: What logs more than requests may be at work on something.
  - name: its_connections
    type: command
    argv: [ss, --tcp, --numeric, --cgroup, --info, --oneline, --no-header, state, established]
    timeout_seconds: 10
    fail_action: escalate
  - name: it_talked_to_nobody
    type: condition
    condition: >-
      checks.its_connections.dropped_bytes == 0 &&
      !checks.its_connections.stdout.matches('/' + service.unit + ' [^\n]* bytes_(sent|received):[0-9]{4,} [^\n]*last(snd|rcv):(1?[0-9]{1,4}) ')
    fail_action: escalate
    reason: What is sent and received does not count as written and read. One that works for a broker or a database is at work.
  - name: it_is_busy_still
    type: command
    argv: [ps, -e, -L, -o, "stat=,unit:200="]
    expect: result.stdout.matches('(?m)^R[^ ]* +' + service.unit + ' *$')
    timeout_seconds: 10
    retries: 2
    retry_delay: 200ms
    reason: What it was at is done.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    expect: result.client_bytes_per_second < 10000
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, its clients cut off, or it waits for the lock of another.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: its_unit_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails:.*[^a-z]cpu([^a-z]|$)'))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1s

no_rollback_reason: A restarted service can't be un-restarted; it runs as it did before it was so busy.
