summary: No operator has used a terminal on this host in the last 10 minutes.
steps:
  - name: terminals_are_idle
    type: command
    argv: [who, --users]
    expect: "!result.stdout.matches(' ([.]|00:0[0-9]) +[0-9]+')"
    timeout: 5s
    fail_action: escalate
    reason: An operator who is working here may have made the change on purpose.
  - name: logind_lists_no_terminal
    type: command
    when: checks.terminals_are_idle.stdout.trim() == ''
    argv: [timeout, "3", loginctl, list-sessions, --no-legend]
    expect_exit: [0, 1, 127]
    expect: "!result.stdout.matches('(^|[^A-Za-z0-9_-])(pts/|tty)[A-Za-z0-9]')"
    timeout: 5s
    fail_action: escalate
    reason: Without utmp, `who` prints nothing and the idle time of a terminal is unknown.
