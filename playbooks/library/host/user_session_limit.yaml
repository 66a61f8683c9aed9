metadata:
  name: user_session_limit
  version: "1.0.1"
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
    description: Whose sessions are ended. It must be given by hand.
    default: ""
    pattern: "[a-z_][a-z0-9_-]{0,31}|"

diagnose:
  - name: logind_has_many_sessions
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: result.stdout.size() > 800
    timeout: 3500ms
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
  - name: the_user_is_given
    type: condition
    condition: params.user != '' && params.user != 'root'
    fail_action: escalate
    reason: Approve with `--param user=…`; root's own sessions are never ended this way.
  - name: the_user_has_sessions
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: "result.stdout.matches('(?m)^ *c?[0-9]+ +[0-9]+ +' + params.user + ' ')"
    timeout_seconds: 10
    fail_action: escalate

steps:
  - name: end_the_sessions
    type: command
    argv: [loginctl, terminate-user, "${params.user}"]
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: none_is_left
    type: command
    argv: [loginctl, list-sessions, --no-legend, --no-pager]
    expect: "!result.stdout.matches('(?m)^ *c?[0-9]+ +[0-9]+ +' + params.user + ' ')"
    timeout_seconds: 10
    retries: 10
    hold: 2s

no_rollback_reason: A session that was ended can be opened again.
