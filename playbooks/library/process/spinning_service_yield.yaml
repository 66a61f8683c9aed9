metadata:
  name: spinning_service_yield
  version: "2.0.0"
  summary: Lower the priority of a service in which one thread spins.
  description: >
    A thread of a service spins in an endless loop: process cpu percent stays high, it uses a whole core without a
    pause, moves no data and serves nobody, while the service still answers. Lowers the priority of its process until
    it is next started, so that everything else comes first; nothing is ended, and no work is lost.
  tags: [process, cpu, runaway, loop, thread, nice]
  impact: change
  idempotent: true
  proof: proven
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
    description: A regular expression for units to leave alone, besides known data stores and system services.
    default: (?i)^(nginx|haproxy|apache|httpd)
  patience:
    type: duration
    description: How long the thread must have been running or waiting for a CPU.
    default: 45s
    min: 10
    max: 86400
  spinning: { obsolete: true }

diagnose:
  - name: one_thread_is_busy
    type: inspect
    recheck: true
    when: has(facts.process)
    source: lines
    # The first two fields are the nanoseconds spent running and waiting to run.
    path: /proc/${facts.process.main_pid}/task/*/schedstat
    where: (int(item.text.words()[0]) + int(item.text.words()[1])) / 1000000000 >= int(params.patience)
    expect: result.count == 1
  - name: does_no_visible_work
    type: condition
    condition: >-
      has(facts.activity) && facts.activity.running_threads > 0 && facts.activity.io_bytes_per_second < 100000
      && facts.process.max_rss_bytes < 100000000 && size(facts.log.lines) == 0
  - name: only_cpu_is_anomalous
    type: condition
    condition: >-
      incident.anomalies.exists(a, a.metric == 'process.cpu_percent') && size(incident.events) == 0
      && !incident.anomalies.exists(a, a.metric in ['health.up', 'check.state'])
    reason: A lower priority does not fix a failing check.
  - name: is_not_a_job
    type: condition
    condition: >-
      has(facts.unit) && facts.unit.sub_state == 'running' && !facts.unit.triggered_by.exists(t, t.endsWith('.timer'))
      && (has(facts.port) || facts.unit.unit_file_state == 'enabled')

pre_execution_checks:
  - use: severity_warrants_action
  - { name: is_running, type: condition, condition: has(facts.unit) && has(facts.process) }
  - use: unit_is_not_infrastructure
    with: { unit: "${facts.unit.name}", protected: "${params.protected}" }
  - name: has_little_traffic
    type: systemd_unit
    unit: ${facts.unit.name}
    operation: may_restart
    expect: result.client_bytes_per_second < 10000 && facts.activity.io_bytes_per_second < 100000
    reason: Its clients would have to wait longer.
  - name: busy
    type: inspect
    source: lines
    path: /proc/${facts.process.main_pid}/task/*/schedstat
    where: (int(item.text.words()[0]) + int(item.text.words()[1])) / 1000000000 >= int(params.patience)
    select: >-
      {'id': item.path.dirname().basename(),
      'seconds': (int(item.text.words()[0]) + int(item.text.words()[1])) / 1000000000}
    expect: result.count == 1
  - name: thread_rarely_sleeps
    type: command
    argv: [grep, ^voluntary_ctxt_switches, "/proc/${facts.process.main_pid}/task/${checks.busy.items[0].id}/status"]
    expect: int(result.stdout.words()[1]) < 50 * checks.busy.items[0].seconds
  - name: threads
    type: command
    argv: [ps, -L, -o, "tid=,ni=,etimes=", -p, "${facts.process.main_pid}"]
    expect: result.stdout.matches('^( *[0-9]+ +0 +[0-9]+\n?)+$')
    reason: The rollback sets every thread's nice value to 0.
  - name: thread_was_busy_for_most_of_its_life
    type: condition
    condition: >-
      int(checks.threads.stdout.capture('(?m)^ *' + checks.busy.items[0].id + ' +0 +([0-9]+)'))
      < 2 * checks.busy.items[0].seconds

steps:
  - name: lower_priority
    type: command
    argv: [renice, --priority, "10", --pid, "${checks.threads.stdout.captures('(?m)^ *([0-9]+)')}"]
    expect_exit: [0, 1]
    reason: Each thread has its own priority, and one may have exited.

verification:
  - name: has_lower_priority
    type: command
    argv: [ps, -L, -o, "ni=", -p, "${facts.process.main_pid}"]
    expect: result.stdout.matches('^( *10\n?)+$')
    retries: 2
  - use: service_is_healthy

rollback:
  - name: restore_priority
    type: command
    argv: [renice, --priority, "0", --pid, "${checks.threads.stdout.captures('(?m)^ *([0-9]+)')}"]
    expect_exit: [0, 1]
    undoes: lower_priority
