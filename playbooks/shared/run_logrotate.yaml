summary: Run logrotate once, if it accepts its whole configuration.
parameters:
  config: { type: text, description: Its configuration file. }
  state: { type: text, description: Its state file. }
steps:
  - name: config_is_accepted
    type: command
    argv: [logrotate, --debug, --state, /dev/null, "${with.config}"]
    expect: "!result.stderr.contains('writable by group or others')"
  - name: rotate
    type: command
    argv: [logrotate, --state, "${with.state}", "${with.config}"]
    timeout: 5m
    retries: 1
    retry_delay: 3s
  - name: clear_failed_unit
    type: systemd_unit
    unit: logrotate.service
    operation: reset_failed
    fail_action: warn
    reason: Where cron runs logrotate, there is no such unit.
