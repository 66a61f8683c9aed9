metadata:
  name: package_lists_renew
  version: "2.0.0"
  summary: Delete apt's damaged package lists and download them again.
  description: >
    A unit that asks apt fails, "systemd unit apt-daily.service failed: result exit-code, exit status 100", since apt
    can't read its package lists any more: "The package cache file is corrupted", "Unable to parse package file
    /var/lib/apt/lists/...", "Encountered a section with no Package: header", "Problem with MergeList", "The package
    lists or status file could not be parsed or opened". A power cut or a full disk tore a list, and `apt-get update`
    takes it for current. Deletes the lists, which are copies of the mirror's, and fetches them anew.
  tags: [apt, packages, lists, corrupt, update]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - dpkg was interrupted
    - the mirror can't be reached
    - the disk is full
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: unit_failed, result: exit-code, exit_status: 100 }
    logs:
      - "package cache file is corrupted"
      - "unable to parse package file"
      - "section with no package: header"
      - "problem with MergeList"
      - "package lists or status file could not be"
  max_route: execute
  scope: host
  max_duration: 10m
  references:
    - https://manpages.debian.org/apt-get.8

parameters:
  unit:
    type: text
    description: The unit that failed.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    default: apt-daily.service
    pattern: "[A-Za-z0-9_.@:-]+\\.(service|timer)"

diagnose:
  - name: a_list_is_unreadable
    type: command
    measures: true
    # Without cache files, apt parses every list and writes nothing.
    argv: [apt-cache, -o, "Dir::Cache::pkgcache=", -o, "Dir::Cache::srcpkgcache=", stats]
    expect_exit: [0, 100]
    expect: result.exit == 100 && result.stderr.contains('/var/lib/apt/lists/')
    timeout: 5s
  - name: unit_logged_the_error
    type: journal
    unit: ${params.unit}
    since: 1h
    pattern: (?i)cache file is corrupted|unable to parse package file|no package. header|MergeList|lists or status file
    limit: 1
    expect: "result.count > 0 ? true : null"
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: a_list_is_still_unreadable
    type: command
    argv: [apt-cache, -o, "Dir::Cache::pkgcache=", -o, "Dir::Cache::srcpkgcache=", stats]
    expect_exit: [0, 100]
    expect: result.exit == 100 && result.stderr.contains('/var/lib/apt/lists/')
  - name: dpkg_database_is_readable
    type: command
    argv: [dpkg-query, --show, dpkg]
    fail_action: escalate
    reason: The record of installed packages cannot be downloaded again.
  - use: package_disk_has_room
  - name: lists
    type: inspect
    source: files
    path: [/var/lib/apt/lists/*, /var/cache/apt/*pkgcache.bin*]
    where: item.type == 'file' && item.name != 'lock'
    select: item.path
    fail_action: escalate

steps:
  - { name: delete_lists, type: file, operation: delete, path: "${checks.lists.items}" }
  - { name: download_lists, type: command, argv: [apt-get, --quiet, update], timeout: 5m, retries: 2, retry_delay: 3s }
  - name: reset_failed
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    fail_action: warn
    reason: Its timer starts it again in either case.

verification:
  - { name: lists_exist, type: file, path: /var/lib/apt/lists/*_Packages*, expect: result.count > 0 }
  - { name: lists_are_readable, type: command, argv: [apt-cache, stats] }

no_rollback_reason: The deleted lists were copies of the mirror's, and apt could not read them.
