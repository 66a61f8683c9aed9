metadata:
  name: packages_configure
  version: "1.0.2"
  description: >
    The installation of packages was cut off by a power cut, a kill or a lost connection: "dpkg was
    interrupted, you must manually run 'dpkg --configure -a' to correct the problem", apt refuses every
    further update, packages are unpacked or half configured. Lets dpkg finish what it began; changed
    configuration files stay as they are.
  tags: [apt, dpkg, packages, upgrade, interrupted]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is full
    - a package has unmet dependencies
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "dpkg was interrupted"
      - "dpkg --configure -a"
      - "packages? .*(half|not (yet )?(fully )?)[ -]?(installed|configured)"
  max_route: execute
  scope: host
  max_duration: 20m
  references:
    - https://manpages.debian.org/dpkg.1

diagnose:
  - name: some_are_not_configured
    measures: true
    type: command
    argv: [dpkg, --audit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('(unpacked but not yet|half) configured')
  - name: nobody_is_at_it
    type: process
    match: { cmdline: "^([^ ]*/)?((apt|apt-get|aptitude)( |$)|dpkg .*(-i|-A|-r|-P|--(install|unpack|record-avail|configure|triggers-only|remove|purge))( |$))" }
    operation: count
    expect: "result.count == 0 ? null : false"
    reason: An upgrade may only wait for the answer to its question.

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
  - name: all_are_unpacked
    type: command
    argv: [dpkg, --audit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('(unpacked but not yet|half) configured') && !result.stdout.matches('half installed|reinstalled')
    timeout_seconds: 20
    fail_action: escalate
    reason: One that was not unpacked to its end has to be fetched and installed again.
  - name: there_is_room
    type: file
    path: /var/lib/dpkg/*
    operation: stat
    expect: result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk it would be cut off again.

steps:
  - name: finish_them
    type: command
    argv: [dpkg, --force-confdef, --force-confold, --configure, --pending]
    env: { DEBIAN_FRONTEND: noninteractive }
    timeout: 15m
    fail_action: escalate

verification:
  - name: all_are_configured
    type: command
    argv: [dpkg, --audit]
    expect: result.stdout == ''
    timeout_seconds: 20

no_rollback_reason: A package that is half configured serves nobody; what was installed before is
  gone since it was unpacked.
