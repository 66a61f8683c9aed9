metadata:
  name: packages_dependencies_install
  version: "2.0.0"
  summary: Install missing dependencies, without removing or upgrading any package.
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
  - name: dependency_is_missing
    type: command
    measures: true
    argv: [apt-get, -o, "Debug::NoLocking=1", check]
    expect_exit: [0, 100]
    expect: result.stderr.contains('Unmet dependencies')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: plan_only_adds_packages
    type: command
    argv: [apt-get, -o, "Debug::NoLocking=1", --simulate, --no-remove, --fix-broken, install]
    expect: result.stdout.matches('(?m)^Inst ') && !result.stdout.matches('(?m)^(Remv |Inst [^ ]+ \\[)')
    timeout: 1m
    fail_action: escalate
    reason: An operator must decide whether another package may be removed or upgraded.
  - name: plan_is_small
    type: condition
    condition: size(checks.plan_only_adds_packages.stdout.captures('(?m)^Inst ')) <= 20
    fail_action: escalate
  - use: package_disk_has_room
    with: { below_percent: 95 }

steps:
  - name: install_dependencies
    type: command
    argv: [apt-get, --yes, --no-remove, --fix-broken, -o, "DPkg::Lock::Timeout=60",
      -o, "Dpkg::Options::=--force-confdef", -o, "Dpkg::Options::=--force-confold", install]
    env: { DEBIAN_FRONTEND: noninteractive, NEEDRESTART_MODE: l }
    timeout: 15m

verification:
  - { name: dependencies_are_met, type: command, argv: [apt-get, -o, "Debug::NoLocking=1", check], timeout: 1m }
  - { name: packages_are_configured, type: command, argv: [dpkg, --audit], expect: "result.stdout == ''" }

no_rollback_reason: Removing the dependencies would also remove or break the package that needs them.
