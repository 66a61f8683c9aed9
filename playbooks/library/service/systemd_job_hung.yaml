metadata:
  name: systemd_job_hung
  version: "1.2.0"
  description: >
    A scheduled job hangs and is not started any more: its result is stale, "AGE CRITICAL - the file
    is 900 s old", no new export, report or feed comes, its unit is activating for far longer than it
    ever took, and its timer waits for it to end. It waits for an answer that never comes. Ends the hung run and
    runs the job anew.
  tags: [systemd, timer, job, hang, stale, overdue]
  impact: routine
  idempotent: true
  proof: linted
  services: []
  not_when:
    - the job fails with an error
    - the timer is inactive or disabled
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: check.value, direction: above }
    logs:
      - "\\b(is|are|was) ([0-9.]+ ?)?(s|sec|seconds|m|min|minutes|h|hours|d|days) old"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
      - "\\bage\\b.*(critical|warning)"
      - "(last|latest|newest) (run|update|export|import|result) .*ago"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.timer.html

parameters:
  job:
    type: text
    description: The service that the timer starts.
    from: "has(service.unit) ? service.unit : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  members:
    type: text
    description: An awk program that prints the processes of a unit.
    default: 'BEGIN { n = split(ARGV[1], line, "\n"); for (i = 1; i <= n; i++) { split(line[i], word, " "); if (word[2] == ARGV[2]) printf "%s ", word[1] } }'
  progress:
    type: text
    description: An awk program that prints how much each of some processes has computed, read and written.
    default: >-
      BEGIN { n = split(ARGV[1], pid, /[ \n]+/); for (i = 1; i <= n; i++) { if (pid[i] == "") continue; at = "/proc/" pid[i];
      if ((getline line < (at "/stat")) > 0) { sub(/.*[)] /, "", line); split(line, word, " "); print pid[i], "ticks", word[12] + word[13] }
      while ((getline line < (at "/io")) > 0) if (line ~ /char|_bytes/) print pid[i], line } }
  traffic:
    type: text
    description: An awk program that prints the connections of some processes with how much was sent and received.
    default: >-
      BEGIN { n = split(ARGV[1], line, "\n"); k = split(ARGV[2], pid, /[ \n]+/); for (i = 1; i <= n; i++) for (p = 1; p <= k; p++) {
      if (pid[p] == "" || !index(line[i], "pid=" pid[p] ",")) continue; m = split(line[i], word, " "); out = word[3] " " word[4];
      for (j = 5; j <= m; j++) if (word[j] ~ /^(bytes_|segs_|data_segs_)/) out = out " " word[j]; print out; break } }

diagnose:
  - name: its_timer_waits_for_it_to_end
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,SubState,TriggeredBy", --, "${params.job}"]
    expect: >-
      result.stdout.contains('Type=oneshot') && result.stdout.contains('ActiveState=activating') &&
      !result.stdout.contains('SubState=auto-restart') &&
      result.stdout.matches('(?m)^TriggeredBy=.*[.]timer( |$)')
  - name: it_is_not_at_work
    type: command
    argv: [ps, -e, -L, -o, "stat=,unit:80="]
    expect: "!result.stdout.matches('(?m)^[^S][^ ]* +' + params.job + ' *$')"
    reason: What computes, reads or writes gets on.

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
  - name: its_timer_waits_for_it
    type: command
    argv: [systemctl, show, "--property=Type,ActiveState,TriggeredBy", --, "${params.job}"]
    expect: >-
      result.stdout.contains('Type=oneshot') && result.stdout.contains('ActiveState=activating') &&
      result.stdout.matches('(?m)^TriggeredBy=.*[.]timer( |$)')
    timeout_seconds: 10
    fail_action: escalate
  - name: its_process
    type: systemd_unit
    unit: ${params.job}
    expect: result.main_pid > 0
    fail_action: escalate
  - name: how_long_it_took_before
    type: command
    argv: [journalctl, --unit, "${params.job}", --boot, --lines=1000, --output=short-unix, --quiet, --no-pager]
    expect: result.stdout != ''
    timeout_seconds: 15
    fail_action: escalate
  - name: its_age
    type: command
    argv: [ps, -o, etimes=, -p, "${string(checks.its_process.main_pid)}"]
    expect: result.stdout.trim().matches('^[0-9]+$') && int(result.stdout.trim()) >= 10
    timeout_seconds: 5
    fail_action: wait
    max_wait: 15s
  # Runs within six hours, each ten times shorter: it may be run again, and this one is no long one.
  - name: it_never_took_so_long
    type: command
    argv:
      - awk
      - -v
      - ran=${checks.its_age.stdout.trim()}
      - >-
        BEGIN {
          lines = split(ARGV[1], line, "\n")
          for (i = 1; i <= lines; i++) {
            split(line[i], word, " ")
            if (word[1] < systime() - 21600 || word[3] !~ /^systemd\[[0-9]+\]:$/) continue
            if (word[4] == "Starting") began = word[1]
            if (word[4] == "Finished" && began) {
              runs++
              if (word[1] - began > longest) longest = word[1] - began
              began = 0
            }
          }
          print (runs < 2 || ran + 15 <= 10 * longest ? "may be at work" : runs >= 5 && ran > 10 * longest ? "hangs" : "hangs, if it stays so"), runs + 0, longest + 0
        }
      - "${checks.how_long_it_took_before.stdout}"
    expect: result.stdout.startsWith('hangs')
    timeout_seconds: 5
    fail_action: escalate
    reason: A job that runs seldom, or has taken long before, may be at work, and a person knows whether it may be run again.
  - name: all_its_processes
    type: command
    argv: [ps, -e, -o, "pid=,unit:80="]
    timeout_seconds: 5
    fail_action: escalate
  - name: who_they_are
    type: command
    argv: [awk, "${params.members}", "${checks.all_its_processes.stdout}", "${params.job}"]
    expect: result.stdout.trim() != ''
    timeout_seconds: 5
    fail_action: escalate
  - name: what_they_had_done
    type: command
    argv: [awk, "${params.progress}", "${checks.who_they_are.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: connections_before
    type: command
    argv: [ss, -t, -n, -H, -p, -i, -O, state, established]
    timeout_seconds: 10
    fail_action: escalate
  - name: what_had_come
    type: command
    argv: [awk, "${params.traffic}", "${checks.connections_before.stdout}", "${checks.who_they_are.stdout}"]
    timeout_seconds: 5
    fail_action: escalate
  - name: give_it_time
    type: wait
    duration: 2s
  - name: give_it_more_time
    type: wait
    when: checks.it_never_took_so_long.stdout.startsWith('hangs, if')
    duration: 15s
    reason: A few runs tell little of how long one may take, or it has not taken ten times as long yet.
  # curl and others look at the clock each second while they wait.
  - name: none_of_them_did_anything
    type: command
    argv: [awk, "${params.progress}", "${checks.who_they_are.stdout}"]
    expect: result.stdout.contains('rchar') && result.stdout == checks.what_they_had_done.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: What computes, reads or writes now and then gets on.
  - name: connections_since
    type: command
    argv: [ss, -t, -n, -H, -p, -i, -O, state, established]
    timeout_seconds: 10
    fail_action: escalate
  - name: nothing_came
    type: command
    argv: [awk, "${params.traffic}", "${checks.connections_since.stdout}", "${checks.who_they_are.stdout}"]
    expect: result.stdout == checks.what_had_come.stdout
    timeout_seconds: 5
    fail_action: escalate
    reason: They ask again, or get their answer bit by bit.
  - name: what_else_they_wait_for
    type: command
    when: checks.nothing_came.stdout == ''
    argv: [ps, -o, "wchan:32=,args=", -p, "${checks.who_they_are.stdout.trim()}"]
    expect: result.stdout.matches('(?m)^(wait_for_partner|fifo_open) |[ /]sleep (infinity|[0-9]+[hd]|(3[6-9]|[4-9][0-9]|[1-9][0-9]{2,})[0-9]{2})$')
    timeout_seconds: 5
    fail_action: escalate
    reason: A pipe that nobody opens, or a sleep of hours, has no end. For what else they wait on this host a person has to look.
  - name: connections_to_who_may_work_for_it
    type: command
    argv: [ss, -t, -n, -H, -p, state, established,
      "( dport = :22 or dport = :5432 or dport = :3306 or dport = :1433 or dport = :1521 or dport = :27017 )"]
    timeout_seconds: 10
    fail_action: escalate
  - name: nobody_elsewhere_is_at_work_for_it
    type: command
    argv: [awk, "${params.traffic}", "${checks.connections_to_who_may_work_for_it.stdout}", "${checks.who_they_are.stdout}"]
    expect: result.stdout == ''
    timeout_seconds: 5
    fail_action: escalate
    reason: A long statement or command is at work elsewhere, and would be cut off.

steps:
  - name: run_it_anew
    type: systemd_unit
    unit: ${params.job}
    operation: restart
    timeout: 5m
    fail_action: escalate

verification:
  - name: it_ended_well
    type: systemd_unit
    unit: ${params.job}
    expect: result.active_state != 'failed' && result.result == 'success'
    retries: 5
    retry_delay: 1s

no_rollback_reason: A run that waited in vain has nothing to go back to.
