summary: Let logrotate report errors in `stderr` without changing anything.
parameters:
  config: { type: text, description: Its configuration file. }
steps:
  - type: command
    argv: [logrotate, --debug, --state, /dev/null, "${with.config}"]
    expect_exit: 1
    reason: Without an error there is nothing to repair.
