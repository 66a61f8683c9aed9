metadata:
  name: spinning_service_yield
  version: "1.1.0"
  description: >
    A thread of a service spins in an endless loop: process cpu percent stays high, it uses a whole core without a
    pause, moves no data and serves nobody, while the service still answers. Lowers the priority of its process until
    it is next started, so that everything else comes first; nothing is ended, and no work is lost.
  tags: [process, cpu, runaway, loop, thread, nice]
  impact: change
  idempotent: true
  proof: linted
  services: []
  not_when:
    - the load is spread over many processes
    - time is spent waiting for disks
  signature:
    series:
      - { metric: process.cpu_percent, direction: above }
  max_route: execute
  scope: service
  max_duration: 2m
  references:
    - https://docs.kernel.org/scheduler/sched-stats.html
    - https://man7.org/linux/man-pages/man2/setpriority.2.html

parameters:
  protected:
    type: text
    description: A regular expression over units whose load is that of those who ask them.
    default: >-
      (?i)^(postgres|pgb|pgpool|mysql|mariadb|percona|mongo|redis|valkey|keydb|memcached|elastic|opensearch|solr|cassandra|scylla|clickhouse|influx|prometheus|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|qemu|containerd|docker|podman|kube|crio|k3s|hale|ssh|systemd-|dbus|user@|nginx|haproxy|apache|httpd)
  patience:
    type: duration
    description: How long a thread must have wanted a processor.
    default: 45s
    min: 10
    max: 86400
  spinning:
    type: text
    description: An awk program over the threads of a control group that prints the process of each that has wanted a
      processor for most of its life, at full priority, and has seldom slept, moved few bytes and little in memory.
    default: >-
      { at = "/proc/" $1 "/task/" $1; if ((getline line < (at "/stat")) <= 0) next; close(at "/stat");
      sub(/.*[)] /, "", line); split(line, stat, " "); if (stat[1] != "R" || stat[17] != 0) next;
      busy = (stat[12] + stat[13]) / 100; if ((getline line < (at "/schedstat")) > 0) { split(line, word, " "); busy += word[2] / 1e9 }
      while ((getline line < (at "/status")) > 0 || (getline line < (at "/io")) > 0) { split(line, word, " "); of[word[1]] = word[2] }
      getline up < "/proc/uptime";
      if (busy >= patience && 2 * busy > up - stat[20] / 100 && of["voluntary_ctxt_switches:"] < 50 * busy &&
      of["rchar:"] + of["wchar:"] < 100000 * busy && of["VmRSS:"] < 100000) print of["Tgid:"] }

diagnose:
  - name: one_thread_spins
    type: command
    recheck: true
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.?unit.orValue('-')}/*", "(", -name, cgroup.threads, -o, -name, tasks, ")",
      -exec, awk, -v, "patience=${params.patience}", "${params.spinning}", "{}", ";", -quit]
    expect_exit: [0, 1]
    expect: incident.anomalies.exists(a, a.metric == 'process.cpu_percent') && result.stdout.trim().matches('^[0-9]+$')
  - name: nothing_else_is_wrong_with_it
    type: condition
    condition: size(incident.events) == 0 && !incident.anomalies.exists(a, a.metric in ['health.up', 'check.state'])
    reason: A lower priority mends no check that fails.
  - name: it_is_no_job
    type: command
    when: has(service.unit)
    argv: [systemctl, show, "--property=SubState,TriggeredBy,UnitFileState", --, "${service.unit}"]
    expect: >-
      result.stdout.contains('SubState=running') && !result.stdout.contains('.timer') &&
      (has(service.health_url) || has(service.port) || result.stdout.contains('UnitFileState=enabled'))
  - name: it_tells_of_no_progress
    type: command
    when: has(service.unit)
    argv: [find, "${service.?log_path.orValue('/')}", /, -maxdepth, "0", -type, f, -newermt, "20 seconds ago", -exec, tail, --lines=20, "{}", ";",
      -o, -path, /, -exec, journalctl, --unit, "${service.unit}", --since=-20s, --lines=20, --output=cat, --quiet, --no-pager, ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('^([^\n]*(GET|HEAD) /[^\n]*\n?)*$')
    reason: What logs more than requests may be at work on something.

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
  - name: it_is_an_application
    type: condition
    condition: has(service.unit) && !service.unit.matches(params.protected)
    reason: What serves others is as busy as they make it.
  - name: it_serves_no_crowd
    type: systemd_unit
    unit: ${service.unit}
    operation: may_restart
    expect: result.client_bytes_per_second < 10000
    timeout_seconds: 15
    reason: Its clients would wait longer.
  - name: its_process
    type: command
    argv: [find, /sys/fs/cgroup, -maxdepth, "5", "!", -path, "*/user.slice/*", -path, "*/${service.?unit.orValue('-')}/*", "(", -name, cgroup.threads, -o, -name, tasks, ")",
      -exec, awk, -v, "patience=${params.patience}", "${params.spinning}", "{}", ";", -quit]
    expect_exit: [0, 1]
    expect: result.stdout.trim().matches('^[0-9]+$')
    timeout_seconds: 5
    retries: 2
  - name: its_threads
    type: command
    argv: [find, "/proc/${checks.its_process.stdout.trim()}/task", -mindepth, "1", -maxdepth, "1", -printf, "%f "]
    timeout_seconds: 5

steps:
  - name: lower_its_priority
    type: command
    argv: [xargs, renice, --priority, "10", --pid]
    stdin: ${checks.its_threads.stdout}
    expect_exit: [0, 123]
    timeout_seconds: 10
    reason: Each thread has a priority of its own, and one may have ended meanwhile.

verification:
  - name: it_yields
    type: command
    argv: [ps, -L, -o, "ni=", -p, "${checks.its_process.stdout.trim()}"]
    expect: result.stdout.matches('^( *10\n?)+$')
    timeout_seconds: 5
    retries: 2
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 5
    hold: 2s

rollback:
  - name: give_it_its_priority_back
    type: command
    argv: [xargs, renice, --priority, "0", --pid]
    stdin: ${checks.its_threads.stdout}
    expect_exit: [0, 123]
    undoes: lower_its_priority
