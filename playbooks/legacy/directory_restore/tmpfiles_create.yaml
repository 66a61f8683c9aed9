metadata:
  name: tmpfiles_create
  version: "2.0.0"
  ranked: false
  summary: Recreate a runtime directory as tmpfiles.d declares it, and restart the service.
  description: >
    A runtime directory is gone: a service can't create its socket or pid file below /run or /var/run, "bind() to
    unix:/run/shop/shop.sock failed (2: No such file or directory)", "could not open pid file /run/shop/shop.pid: No
    such file or directory", after a clean-up or a reboot with /run in memory. Lets systemd-tmpfiles make what
    tmpfiles.d declares, with owner and mode, and starts the service.
  tags: [systemd, tmpfiles, run, directory, socket]
  impact: change
  idempotent: true
  services: []
  not_when: [permission denied, no space left on device]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: health_check_failed, cause: refused }
      - { kind: health_check_failed, cause: no_socket }
    logs:
      - "/(var/)?run/[^ ]*.*no such file or directory"
      - "no such file or directory.*/(var/)?run/"
      - "(bind|socket|pid ?file|lock).*no such file or directory"
      - "no such file or directory$"
      - "runtime directory .*(missing|not found|gone|does not exist)"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd-tmpfiles.html
    - https://www.freedesktop.org/software/systemd/man/latest/tmpfiles.d.html

parameters:
  directory:
    type: text
    description: The runtime directory.
    from: "has(service.runtime_dir) ? service.runtime_dir : '/run/' + service.?software.orValue(service.name)"
    pattern: "/(run|var/run|var/lock|var/cache|var/spool|tmp)/[A-Za-z0-9_.@/-]+"

diagnose:
  - name: directory_is_gone
    type: inspect
    source: files
    path: ${params.directory}
    expect: result.count == 0
    measures: true
  - name: directory_is_declared
    type: inspect
    source: lines
    path: [/etc/tmpfiles.d/*.conf, /run/tmpfiles.d/*.conf, /usr/lib/tmpfiles.d/*.conf]
    follow: true
    pattern: '^[dDvqQ][!+]*\s+${params.directory.quoteRegex()}(\s|/|$)'
    expect: result.count > 0

pre_execution_checks:
  - use: severity_warrants_action
  - name: still_gone
    type: inspect
    source: files
    path: ${params.directory}
    expect: result.count == 0
    fail_action: escalate
  - name: still_declared
    type: inspect
    source: lines
    path: [/etc/tmpfiles.d/*.conf, /run/tmpfiles.d/*.conf, /usr/lib/tmpfiles.d/*.conf]
    follow: true
    pattern: '^[dDvqQ][!+]*\s+${params.directory.quoteRegex()}(\s|/|$)'
    expect: result.count > 0
    fail_action: escalate
    reason: Only the declaration gives its owner and mode.
  - { name: can_restart, type: condition, condition: facts.service.can_restart, fail_action: escalate }

steps:
  - { name: create_directory, type: command, argv: [systemd-tmpfiles, --create, "--prefix=${params.directory}"] }
  - { name: restart, type: service, operation: restart, timeout: 90s }

verification:
  - { name: directory_exists, type: inspect, source: files, path: "${params.directory}", expect: result.count == 1 }
  - use: service_is_healthy

no_rollback_reason: systemd creates the same directory at every boot, and a restart cannot be undone.
