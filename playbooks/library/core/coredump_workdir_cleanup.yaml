metadata:
  name: coredump_workdir_cleanup
  version: "2.0.0"
  summary: Delete core dumps older than a day from a program's working directory, except the newest.
  description: >
    Core dumps fill the disk in the working directory of a service, where the kernel leaves them by default: files
    called core or core.1234 take the space, disk usage is high and writes fail with "No space left on device".
    Deletes the dumps that are older than a day, but for the newest.
  tags: [disk, core, dump, crash, cleanup]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the disk is out of inodes
  signature:
    series:
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
      - { metric: disk.directory_bytes, direction: above }
    logs:
      - "no space left on device"
      - "^core( dumps|[.0-9]*) [0-9.]+ [kMGT]?B under "
  max_route: execute
  scope: host
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man5/core.5.html

parameters:
  directory:
    type: text
    description: The working directory. By default the largest directory on the disk.
    from: incident.top_consumers[0].name
    default: /
    pattern: "/[A-Za-z0-9_.@/-]*"

target: { path: "${params.directory}" }

diagnose:
  - name: dumps_take_the_space
    type: condition
    condition: facts.core_dumps.is_significant && facts.core_dumps.location == 'working_directory'
    weight: decisive

pre_execution_checks:
  - { name: disk_is_full, type: condition, condition: facts.disk.used_percent >= 80 }
  - name: dumps_are_from_this_host
    type: condition
    condition: facts.core_dumps.location == 'working_directory'
    fail_action: escalate
    reason: Dumps elsewhere may be reports from customers.
  - name: nobody_needs_them
    type: condition
    condition: "!has(facts.core_dumps.hold)"
    fail_action: escalate
    reason: A dump is being examined, or a note asks to keep them.
  - name: some_are_expendable
    type: condition
    condition: facts.core_dumps.files.exists(d, d.age_hours >= 24 && d.newer >= 1)
    fail_action: escalate
    reason: The newest dumps are kept for whoever investigates the crash.

steps:
  - name: delete_dumps
    type: file
    operation: delete
    path: ${facts.core_dumps.files.filter(d, d.age_hours >= 24 && d.newer >= 1).map(d, d.path)}
    timeout: 2m

verification:
  - use: disk_has_room

no_rollback_reason: The deleted dumps are gone. A crash that recurs leaves another.
