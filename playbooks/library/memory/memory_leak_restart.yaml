metadata:
  name: memory_leak_restart
  version: "1.4.0"
  description: >
    A service leaks memory: the resident memory of its process rises without end and never falls,
    memory is used up by that one process, allocation may soon fail or the OOM killer come, "memory
    usage above limit", "RSS CRITICAL". Restarts the service gracefully before it is killed; the leak
    itself is for its owners.
  tags: [memory, leak, rss, restart]
  impact: routine
  idempotent: true
  services: []
  not_when:
    - a database that fills its configured cache
    - the kernel's slab or page cache
    - a process was killed by the OOM killer
  signature:
    series:
      - { metric: process.memory_bytes, direction: above }
      - { metric: process_resident_memory_bytes, direction: above }
      - { metric: namedprocess_namegroup_memory_bytes, direction: above }
      - { metric: system.memory_percent, direction: above }
      - { metric: check.state, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "(memory|rss|resident|heap).*(leak|grow|above|over|exceed|high)"
      - "CRITICAL.*\\b(uses|holds|takes)\\b.*\\b(memory|rss|resident)\\b"
      - "RSS (WARNING|CRITICAL)"
      - "MemoryError|cannot allocate memory|allocation failed|(error|fatal).{0,20} out of memory"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/proc_pid_status.5.html

parameters:
  least_digits:
    type: integer
    description: How many digits its resident memory in kilobytes has to have; 7 means 1 GB or more. Where a check
      of an application calls its memory critical, its owner has said what is too much; so has one that is ill and says that it is out of it.
    from: >-
      !service.unit.matches('(?i)^(pg|percona|valkey|keydb|solr|cassandra|scylla|influx|prometheus|victoria|squid|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|containerd|docker|kube|k3s)') &&
      incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: .*CRITICAL') &&
      e.message.matches('(?i)[ _](mem|memory|rss|resident)([^a-z]|$)') &&
      !e.message.matches('(?i)\\b(free|available|swap|host|system|shared|cannot|queued?|unsaved|pending|wait(s|ing)?)\\b')) ? 5 :
      incident.events.exists(e, e.message.startsWith('health check ')) && incident.events.exists(e, e.message.matches('(?i)out of memory|MemoryError')) ? 6 : 7
    default: 7
    min: 4
    max: 10
  refused:
    type: text
    description: A regular expression over what a service says when it is refused memory.
    default: "(?i)(MemoryError|std::bad_alloc|(cannot|can't|could not|failed to|unable to) allocate (any )?(more )?memory|out of memory|allocation failed|ENOMEM)"

diagnose:
  - name: its_unit_holds_much_memory
    type: command
    when: has(service.unit) && params.least_digits >= 7
    argv: [ps, -e, -o, "rss=,unit:80="]
    expect: >-
      result.stdout.matches('(?m)^ *[0-9]{' + string(params.least_digits) + ',} +' + service.unit + ' *$') ? true :
      incident.events.exists(e, e.message.matches(params.refused)) ? null : false
  - name: its_unit_holds_more_than_it_should
    type: command
    recheck: true
    when: has(service.unit) && params.least_digits < 7
    argv: [ps, -e, -o, "rss=,unit:80="]
    expect: >-
      result.stdout.matches('(?m)^ *[0-9]{' + string(params.least_digits) + ',} +' + service.unit + ' *$') ? true :
      incident.events.exists(e, e.message.matches(params.refused)) ? null : false
    reason: Growth is waited for only where somebody has said what is too much; a healthy service may grow to a gigabyte.
  - name: it_is_refused_memory_and_has_a_limit_of_its_own
    type: command
    when: has(service.unit) && incident.events.exists(e, e.message.matches(params.refused))
    argv: [systemctl, show, "--property=LimitAS,LimitDATA", --, "${service.unit}"]
    expect: "result.stdout.matches('=[0-9]') ? true : null"
    reason: What it is allowed may be little, and still be used up.
  - name: its_memory_grew
    type: metric_check
    when: has(incident.labels.name)
    series: "process.memory_bytes{name=\"${incident.labels.name}\"}"
    condition: sigma > 3.0
  - name: nothing_was_killed
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=Result, --value, "${service.unit}"]
    expect: result.stdout == 'success'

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
  - name: there_is_a_way_to_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: it_is_no_cache
    type: condition
    condition: "!has(service.unit) || !service.unit.matches('(?i)^(postgresql|mysql|mariadb|mongod|redis|memcached|elasticsearch|opensearch|varnish|clickhouse|pg|percona|valkey|keydb|solr|cassandra|scylla|influx|prometheus|victoria|squid|etcd|consul|vault|kafka|zookeeper|rabbitmq|nats|ceph|minio|libvirt|containerd|docker|kube|k3s|patroni|dragonfly|confluent|redpanda|pulsar|activemq|artemis|mosquitto|beanstalkd|couch|cockroach|neo4j)')"
    fail_action: escalate
    reason: These use the memory they were given; restarting them empties their caches.
  - name: it_is_no_job
    type: command
    when: has(service.unit)
    argv: [systemctl, show, --property=Type, --value, --, "${service.unit}"]
    expect: "!result.stdout.contains('oneshot')"
    timeout_seconds: 5
    fail_action: escalate
    reason: A job would begin anew.
  - name: its_process
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect: "true"
    timeout_seconds: 10
    fail_action: warn
  - name: its_workers
    type: command
    when: checks.?its_process.?main_pid.orValue(0) > 0
    argv: [ps, -o, "pid=", --ppid, "${checks.its_process.main_pid}"]
    expect_exit: [0, 1]
    timeout_seconds: 5
    fail_action: warn
  - name: how_near_its_own_limit
    type: command
    when: checks.?its_process.?main_pid.orValue(0) > 0
    argv:
      - awk
      - >-
        function look(pid,   file, line, word, size, data) {
        file = "/proc/" pid "/status";
        while ((getline line < file) > 0) {
        split(line, word, " ");
        if (word[1] == "VmSize:") size = word[2] * 1024;
        if (word[1] == "VmData:") data = word[2] * 1024 };
        close(file);
        file = "/proc/" pid "/limits";
        while ((getline line < file) > 0) {
        split(line, word, " ");
        if (line ~ /^Max address space +[0-9]/ && size > 0.75 * word[4]) print "near";
        if (line ~ /^Max data size +[0-9]/ && data > 0.75 * word[4]) print "near" };
        close(file) }
        BEGIN { n = split(ARGV[1] " " ARGV[2], pids, " "); for (i = 1; i <= n; i++) look(pids[i]) }
      - "${checks.its_process.main_pid}"
      - "${checks.?its_workers.?stdout.orValue('')}"
    timeout_seconds: 5
    fail_action: warn
    reason: Where a master keeps workers, it is one of them that leaks.
  - name: it_still_holds_much
    type: command
    when: has(service.unit) && !checks.?how_near_its_own_limit.?stdout.orValue('').contains('near')
    argv: [ps, -e, -o, "rss=,unit:80="]
    expect: result.stdout.matches('(?m)^ *[0-9]{' + string(params.least_digits) + ',} +' + service.unit + ' *$')
    timeout_seconds: 10
    reason: Memory that was given back needs no restart.
  - name: it_is_at_rest
    type: process
    when: params.least_digits < 7 && checks.?its_process.?main_pid.orValue(0) > 0 && !incident.events.exists(e, e.message.matches(params.refused))
    match: { pid: "${checks.its_process.main_pid}", min_cpu_percent: 20 }
    operation: count
    expect: result.count == 0
    retries: 8
    fail_action: escalate
    reason: What computes may be in the middle of what needs the memory.
  - name: none_of_it_waits_for_a_processor
    type: command
    when: checks.?it_is_at_rest.?count.orValue(1) == 0
    argv: [ps, axHr, -o, "stat=,unit:80="]
    expect: "!result.stdout.matches('(?m)^[RD][^ ]* +' + service.unit + ' *$')"
    timeout_seconds: 10
    retries: 3
    fail_action: escalate
    reason: On a busy host, or in a worker, it computes without its main process using much.
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    expect: result.blocked_on == []
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.
      What waits for another host may keep in its memory what it has to deliver there.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 40
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: its_memory_is_small_again
    type: command
    when: has(service.unit) && params.least_digits > 5
    argv: [ps, -e, -o, "rss=,unit:80="]
    expect: "!result.stdout.matches('(?m)^ *[0-9]{' + string(params.least_digits) + ',} +' + service.unit + ' *$')"
    timeout_seconds: 10
    retries: 2
    fail_action: warn
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 1500ms

no_rollback_reason: A restarted service can't be un-restarted; it runs as it did before it leaked.
