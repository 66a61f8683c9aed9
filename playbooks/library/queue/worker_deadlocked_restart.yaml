metadata:
  name: worker_deadlocked_restart
  version: "1.4.0"
  description: >
    A worker or daemon works nothing off any more, and its process is alive: jobs, files, orders or
    messages wait in its spool, queue or backlog, "SPOOL CRITICAL - 34 jobs wait", the check of the
    queue fails, no error is logged. It is deadlocked: each of its threads waits for a lock
    that none gives back. Restarts its unit and checks that it is deadlocked no more.
  tags: [worker, daemon, deadlock, spool, queue, backlog]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - jobs fail again and again
    - consumers of a message broker are missing
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(jobs?|files?|orders?|messages?|mails?|tasks?|items?|entries|events?|documents?) (are |is )?(wait|pend|queue|left|unprocessed|not (worked|processed))"
      - "(spool|queue|backlog|inbox)\\b.*(critical|warning|full|long|grow|wait|pending|too (many|old))"
      - "\\b(messages|jobs) in (the )?queue"
      - "(deadlock|no (progress|heartbeat)|stuck|hangs|hung|stalled)"
  max_route: execute
  scope: service
  max_duration: 20m
  references:
    - https://man7.org/linux/man-pages/man2/futex.2.html
    - https://man7.org/linux/man-pages/man5/proc_pid_wchan.5.html

parameters:
  told:
    type: text
    description: What the check that failed says; it may name the directory where work waits.
    from: "incident.events.filter(e, e.message.matches('^check .* fails: .*[ :=]/[A-Za-z0-9_.@-]+/'))[0].message"
    default: ""
    pattern: "[^\\n]*"

# One that waits for work, a disk, a client or another service waits in other places of the kernel. Of one that may
# wait to be told of changes in a directory, the checks find out whether it watches another than that where work waits.
diagnose:
  - name: all_its_threads_wait_for_a_lock
    type: command
    argv: [ps, -e, -L, -o, "stat=,wchan:32=,unit:80="]
    expect: >-
      !has(service.unit) ? false : result.stdout.matches('(?m)^S[^ ]* +futex[^ ]* +' + service.unit + ' *$') &&
      !result.stdout.matches('(?m)^([^S][^ ]* +[^ ]+|S[^ ]* +([^f ]|f[^u ]|fu[^t ])[^ ]*) +' + service.unit + ' *$') ? true :
      result.stdout.matches('(?m)^S[^ ]* +(inotify_read|wait_woken|ep_poll|do_select|poll_schedule_timeout)[^ ]* +' + service.unit + ' *$') &&
      incident.events.exists(e, e.message.matches('^check .* fails: .*[ :=]/[A-Za-z0-9_.@-]+/')) ? null : false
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
  - name: its_unit_is_known
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_runs
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    fail_action: escalate
  - name: nobody_has_told_it_to_wait
    type: command
    argv: [journalctl, --unit, "${service.unit}", --lines=20, --reverse, --since=-1d, --output=cat, --quiet, --no-pager]
    expect: >-
      !result.stdout.matches('(?i)(^|[^a-z])(paus(e|ed|ing)|suspended|on hold|held (back|by)|drain(ed|ing)|maintenance)([^a-z]|$)')
    timeout_seconds: 10
    fail_action: escalate
    reason: One that is started anew knows nothing of it, and goes on with what somebody holds back.
  - name: how_often_it_was_awake
    type: command
    argv: [grep, -s, -h, ctxt_switches, -r, --include=status, "/proc/${string(checks.it_runs.main_pid)}/task"]
    expect_exit: [0, 2]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: give_it_time
    type: wait
    duration: 2s
  - name: it_was_not_awake_since
    type: command
    argv: [grep, -s, -h, ctxt_switches, -r, --include=status, "/proc/${string(checks.it_runs.main_pid)}/task"]
    expect_exit: [0, 2]
    expect: result.stdout == checks.how_often_it_was_awake.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: One that wakes now and then may only be slow, and would lose what it is at.
  - name: where_its_threads_wait
    type: command
    argv: [ps, -e, -L, -o, "stat=,wchan:32=,unit:80="]
    expect: "!result.stdout.matches('(?m)^[^S][^ ]* +[^ ]+ +' + service.unit + ' *$')"
    timeout_seconds: 10
    fail_action: escalate
    reason: What computes or reads is not deadlocked.
  - name: its_watches
    type: command
    when: >-
      !checks.where_its_threads_wait.stdout.matches('(?m)^S[^ ]* +futex[^ ]* +' + service.unit + ' *$') ||
      checks.where_its_threads_wait.stdout.matches('(?m)^S[^ ]* +([^f ]|f[^u ]|fu[^t ])[^ ]* +' + service.unit + ' *$')
    argv: [grep, -r, -s, -h, "^inotify wd:", "/proc/${string(checks.it_runs.main_pid)}/fdinfo"]
    expect_exit: [0, 2]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What waits for somebody else is not deadlocked.
  - name: directory_where_work_waits
    type: command
    when: has(checks.its_watches)
    argv: [expr, "${params.told}", ":", '[^/]*[ :=]\(/[A-Za-z0-9_./@-]*[A-Za-z0-9_@-]\)']
    timeout_seconds: 5
    fail_action: escalate
  - name: its_number
    type: command
    when: has(checks.its_watches)
    argv: [find, "${checks.directory_where_work_waits.stdout.trim()}", -maxdepth, "0", -type, d, -printf, "%i"]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: it_watches_another
    type: command
    when: has(checks.its_watches)
    argv: [awk, 'BEGIN { exit index(ARGV[2], sprintf(" ino:%x ", ARGV[1])) > 0 }', "${checks.its_number.stdout.trim()}", "${checks.its_watches.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
    reason: It is told of what is laid there, and does not take it for another reason.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_the_unit
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout: 3m
    fail_action: escalate

verification:
  - name: it_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_is_deadlocked_no_more
    type: command
    argv: [ps, -e, -L, -o, "stat=,wchan:32=,unit:80="]
    expect: "result.stdout.matches('(?m)^([^S][^ ]* +[^ ]+|S[^ ]* +([^f ]|f[^u ]|fu[^t ])[^ ]*) +' + service.unit + ' *$')"
    timeout_seconds: 10
    retries: 10
    retry_delay: 500ms
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
  - name: the_check_is_content
    type: metric_check
    when: "incident.events.exists(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: '))"
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('(?i)^check [a-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    timeout_seconds: 2
    retries: 60
    retry_delay: 5s
    fail_action: escalate

no_rollback_reason: A worker that did nothing has nothing to go back to.
