metadata:
  name: packages_configure
  version: "2.0.0"
  summary: Let dpkg finish configuring packages after an interrupted installation.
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
  - name: packages_are_unconfigured
    type: command
    measures: true
    argv: [dpkg, --audit]
    expect_exit: [0, 1]
    expect: result.stdout.matches('(unpacked but not yet|half) configured')
  # A query does not count. Monitoring and the probes of other playbooks run `apt-get check`.
  - name: no_installation_is_running
    type: process
    match:
      cmdline: >-
        (?x) ^(\S*/)? ( aptitude | apt(-get)?\s.*(install|upgrade|remove|purge|build-dep|satisfy)
        | dpkg\s.*(-i|-A|-r|-P|--(install|unpack|record-avail|configure|triggers-only|remove|purge)) ) (\s|$)
    expect: "result.count == 0 ? null : false"
    reason: An upgrade may be waiting for an answer to a prompt.

pre_execution_checks:
  - use: severity_warrants_action
  - name: packages_are_fully_unpacked
    type: command
    argv: [dpkg, --audit]
    expect_exit: [0, 1]
    expect: >-
      result.stdout.matches('(unpacked but not yet|half) configured')
      && !result.stdout.matches('half installed|reinstalled')
    fail_action: escalate
    reason: A partly unpacked package must be installed again.
  - use: package_disk_has_room

steps:
  - name: configure
    type: command
    argv: [dpkg, --force-confdef, --force-confold, --configure, --pending]
    env: { DEBIAN_FRONTEND: noninteractive }
    timeout: 15m

verification:
  - { name: packages_are_configured, type: command, argv: [dpkg, --audit], expect: "result.stdout == ''" }

no_rollback_reason: dpkg cannot undo a configuration, and unpacking has already replaced the previous version.
