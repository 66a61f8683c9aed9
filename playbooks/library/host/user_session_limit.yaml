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
      - "too many logins for"
      - "maximum number of sessions reached"
      - "refusing further sessions"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 2m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/loginctl.html
    - https://man7.org/linux/man-pages/man5/limits.conf.5.html

parameters:
  user:
    type: text
    description: The user whose sessions to end. An operator must set it.
    default: ""
    pattern: "[a-z_][a-z0-9_-]{0,31}|"

diagnose:
  - name: many_sessions_are_open
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: result.stdout.size() > 800
    timeout: 3500ms
    weight: weak

pre_execution_checks:
  - use: severity_warrants_action
  - name: user_is_set
    type: condition
    condition: params.user != '' && params.user != 'root'
    fail_action: escalate
    reason: Approve with `--param user=NAME`. The sessions of root are never ended.
  - name: user_has_sessions
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: "result.stdout.matches('(?m)^ *c?[0-9]+ +[0-9]+ +' + params.user + ' ')"
    timeout: 10s
    fail_action: escalate

steps:
  - name: end_sessions
    type: command
    argv: [loginctl, terminate-user, "${params.user}"]
    timeout: 30s
    fail_action: escalate

verification:
  - name: no_sessions_remain
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: "!result.stdout.matches('(?m)^ *c?[0-9]+ +[0-9]+ +' + params.user + ' ')"
    timeout: 10s
    retries: 10
    hold: 2s

no_rollback_reason: Ended sessions cannot be restored. The user can log in again.
