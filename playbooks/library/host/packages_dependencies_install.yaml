metadata:
  name: packages_dependencies_install
  version: "1.0.0"
  description: >
    apt refuses every installation and update since an installed package lacks another that it depends
    on: "Unmet dependencies. Try 'apt --fix-broken install'", "dependency problems - leaving unconfigured",
    after somebody installed it with dpkg alone. Installs what is missing; nothing is removed or upgraded.
  tags: [apt, dpkg, packages, dependencies, broken]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - packages are held back or conflict
    - the disk is full
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "unmet dependencies"
      - "fix-broken install"
      - "dependency problems"
      - "depends: .* but it is not (going to be )?install(ed|able)"
  max_route: execute
  scope: host
  max_duration: 20m
  references:
    - https://manpages.debian.org/apt-get.8

diagnose:
  - name: a_dependency_is_missing
    measures: true
    type: command
    argv: [apt-get, -o, "Debug::NoLocking=1", check]
    expect_exit: [0, 100]
    expect: result.stderr.contains('Unmet dependencies')
    timeout: 3500ms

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
  - name: some_new_packages_are_all_it_takes
    type: command
    argv: [apt-get, -o, "Debug::NoLocking=1", --simulate, --no-remove, --fix-broken, install]
    expect: >-
      result.stdout.matches('(?m)^Inst ') && !result.stdout.matches('(?m)^(Remv |Inst [^ ]+ \\[)') &&
      !result.stdout.matches('(?s)(\nInst .*){21}')
    timeout_seconds: 60
    fail_action: escalate
    reason: Whether another package may go or change for it is for people to say.
  - name: there_is_room
    type: file
    path: /var/lib/dpkg/*
    operation: stat
    expect: result.used_percent < 95.0
    fail_action: escalate
    reason: On a full disk it would be cut off halfway.

steps:
  - name: install_what_is_missing
    type: command
    argv: [apt-get, --yes, --no-remove, --fix-broken, -o, "DPkg::Lock::Timeout=60", -o, "Dpkg::Options::=--force-confdef", -o, "Dpkg::Options::=--force-confold", install]
    env: { DEBIAN_FRONTEND: noninteractive, NEEDRESTART_MODE: l }
    timeout: 15m
    fail_action: escalate

verification:
  - name: nothing_is_missing
    type: command
    argv: [apt-get, -o, "Debug::NoLocking=1", check]
    timeout_seconds: 60
  - name: all_are_configured
    type: command
    argv: [dpkg, --audit]
    expect: result.stdout == ''
    timeout_seconds: 20

no_rollback_reason: The packages are needed by one that was installed on purpose.
