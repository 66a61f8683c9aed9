metadata:
  name: user_session_limit
  version: "2.0.0"
  summary: End all login sessions of a user who has reached the session limit.
  description: >
    A user holds too many login sessions: "Too many logins for 'deploy'", "Maximum number of sessions
    reached, refusing further sessions", abandoned ssh sessions pile up in `loginctl` and new logins
    are refused. After a person agreed, the named user's sessions are ended.
  tags: [login, session, user, limit]
  impact: change
  idempotent: true
  services: []
  not_when:
    - logind does not answer
    - passwords are guessed
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: node_logind_sessions, direction: above }
    logs:
      - "too many logins (\\(max \\S+\\) )?for"
      - "maximum number of sessions reached"
      - "refusing further sessions"
  max_route: ask
  proof: proven
  scope: host
  max_duration: 4m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/loginctl.html
    - https://man7.org/linux/man-pages/man5/limits.conf.5.html

parameters:
  user:
    type: text
    description: The user whose sessions to end. By default, the last one whom pam_limits refused.
    default: ""
    pattern: "[a-z_][a-z0-9_-]{0,31}|"

# Any user can log any text, so only root's messages count.
diagnose:
  - name: a_login_was_refused
    type: command
    argv: [journalctl, _UID=0, --since=-15min, --grep, '^pam_limits\(\S+\): Too many logins', --lines=1, --reverse,
      --output=cat, --quiet]
    expect_exit: [0, 1]
    expect: "result.stdout != '' ? true : null"
    timeout: 3500ms
    measures: true
  - name: several_sessions_are_open
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: size(result.stdout.lines()) > 1
    timeout: 3500ms
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: refusal
    type: command
    argv: [journalctl, _UID=0, --since=-6h, --grep, '^pam_limits\(\S+\): Too many logins', --lines=1, --reverse,
      --output=cat, --quiet]
    expect_exit: [0, 1]
  - name: user
    type: value
    values:
      name: "params.user != '' ? params.user : checks.refusal.stdout.capture(' for ([a-z_][a-z0-9_-]*)$')"
    expect: result.name != '' && result.name != 'root'
    fail_action: escalate
    reason: >-
      The log names no user other than root, whose sessions are never ended. Choose one with
      `hale playbook run user_session_limit --param user=NAME`.
  - { name: all_sessions, type: command, argv: [loginctl, list-sessions, --no-legend, --no-pager], timeout: 10s }
  # Since systemd 256, the user's service manager is listed as a session too.
  - name: sessions
    type: inspect
    source: list
    items: ${checks.all_sessions.stdout.lines()}
    pattern: '^ *c?[0-9]+ +[0-9]+ +${checks.user.name.quoteRegex()}( |$)'
    where: "!item.matches(' [0-9]+ +manager ')"
    select: item.words()[0]
    expect: result.count > 0
    fail_action: escalate
    reason: The user has no session.

steps:
  - name: end_sessions
    type: command
    argv: [loginctl, terminate-session, "${checks.sessions.items}"]
    timeout: 30s
    fail_action: escalate

verification:
  - name: sessions_are_gone
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: "!result.stdout.captures('(?m)^ *(c?[0-9]+) ').exists(id, id in checks.sessions.items)"
    timeout: 10s
    retries: 10
  - name: new_session_opens
    type: command
    argv: [runuser, -u, "${checks.user.name}", --, "true"]
    retries: 10
    reason: runuser is subject to the same limits as a login.
  - use: check_passes

no_rollback_reason: Ended sessions cannot be restored. The user can log in again.
