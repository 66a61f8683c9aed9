metadata:
  name: borg_own_lock_break
  version: "2.0.0"
  alias_of: borg_stale_lock_break
  summary: Break a lock that this host left in a local Borg repository, and run the backup again.
  description: >
    Every borg backup fails since one of this host was killed or lost its power half way: "Failed to create/acquire
    the lock /backup/home/lock.exclusive (timeout)", and the systemd unit of the backup failed with result exit-code.
    The repository is on a disk of this host, the lock bears this host's own name, and no borg runs here any more.
    Breaks this lock, runs the backup again and checks that it ends well.
  tags: [backup, borg, lock, stale, crash, power cut]
  impact: change
  idempotent: true
  services: []
  not_when: [a borg process is running and making progress, another host works on the repository]
  signature:
    series:
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: unit_failed, type: service, result: exit-code }
    logs:
      - "failed to create/acquire the lock"
      - "lock\\.exclusive .*timeout"
  max_route: execute
  proof: proven
  scope: service
  max_duration: 5h
  references:
    - https://borgbackup.readthedocs.io/en/stable/usage/lock.html
    - https://borgbackup.readthedocs.io/en/stable/faq.html

parameters:
  repository: { default: "" }
  unit:
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
  locked_repository: { obsolete: true }

diagnose:
  - name: log_names_local_lock
    type: condition
    condition: facts.log.lines.exists(line, line.matches('create/acquire the lock /[\\w.@/-]+/lock[.]exclusive'))
  - { name: backup_failed, type: condition, condition: has(facts.unit) && facts.unit.is_failed }

pre_execution_checks:
  - { name: still_failed, type: condition, condition: facts.unit.is_failed }
  - { name: may_start, type: systemd_unit, unit: "${params.unit}", operation: may_start, fail_action: escalate }
  - name: is_a_repository_of_the_job
    type: inspect
    source: files
    path: ${checks.repository.path}/config
    where: item.owner == checks.repository.user && item.text.startsWith('[repository]')
    select: item.path
    expect: result.count == 1
    fail_action: escalate
  - name: is_on_a_local_disk
    type: command
    argv: [findmnt, --noheadings, --output=FSTYPE, --target, "${checks.repository.path}"]
    expect: result.stdout.trim().matches('^(ext[234]|xfs|btrfs|zfs|f2fs|bcachefs|overlay|tmpfs)$')
    fail_action: escalate
    reason: Other hosts may write to a network file system.
  - name: no_file_server_is_running
    type: command
    argv: [pgrep, --exact, nfsd|ganesha.nfsd|smbd|sftp-server]
    expect_exit: 1
    fail_action: escalate
    reason: Through a file server, another host could use the repository without a Borg process here.
  - { name: host_name, type: command, argv: [hostname] }
  - { name: full_host_name, type: command, argv: [hostname, --fqdn], fail_action: escalate }
  - name: lock_is_from_this_host
    type: inspect
    source: files
    path: ${checks.repository.path}/lock.exclusive/*
    select: >-
      item.name.capture('^(.+)@') in [checks.host_name.stdout.trim(), checks.full_host_name.stdout.trim()] ||
      item.age_seconds > 86400
    expect: result.items == [true]
    fail_action: escalate
    reason: Another host's lock may be in use. On an unshared disk, one that is a day old has this host's former name.
