metadata:
  name: open_files_limit_low
  version: "2.0.0"
  summary: Raise the open files limit of a running application whose clients have outgrown it.
  description: >
    A service logs "Too many open files", accept fails with EMFILE and new clients hang or get no answer,
    since its clients have outgrown its unit's limit of open files (LimitNOFILE). Nothing has leaked, and after a
    restart they would use it up again. Raises the limit of the running process, so that nobody is cut off, and keeps
    it until the next boot; what its unit should say is for its owners.
  tags: [process, files, descriptors, nofile, limit, systemd]
  impact: change
  requires: [ss >= 5.8]
  idempotent: true
  proof: proven
  services: []
  not_when:
    - inotify watches or instances are used up
    - the whole system's file-max limit is reached
  signature:
    series:
      - { metric: systemd.unit_open_files_percent, direction: above }
      - { metric: process_open_fds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: log.errors, direction: above }
    events:
      - { kind: unit_open_files_exhausted }
    logs:
      - "too many open files"
      - "EMFILE"
      - "errno 24|\\(24:|accept.*failed.*24:"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/latest/systemd.exec.html#Process%20Properties
    - https://man7.org/linux/man-pages/man1/prlimit.1.html

parameters:
  unit: { type: text, from: service.unit, pattern: "[A-Za-z0-9_.@:-]+\\.service", description: The service's unit. }
  most: { type: integer, default: 65536, min: 1024, max: 1048576, description: The highest limit to set. }

target: { unit: "${params.unit}" }

diagnose:
  - name: clients_are_active
    type: condition
    condition: has(facts.process) && facts.process.active_clients >= 15
    reason: Without active clients, the descriptors have leaked.
  - name: is_application
    type: condition
    condition: facts.process.is_application && !facts.service.is_backend && !facts.service.is_proxy
    reason: Databases and proxies size their tables for the limit that they had at startup.
  - { name: limit_is_reached, type: condition, condition: facts.process.open_files_percent >= 90 }

pre_execution_checks:
  - use: severity_warrants_action
  - name: is_running_application
    type: condition
    condition: >-
      facts.unit.is_active && facts.process.is_application && !facts.service.is_backend && !facts.service.is_proxy
    fail_action: escalate
  - name: clients_exhaust_limit
    type: condition
    condition: facts.process.open_files_percent >= 90 && facts.process.active_clients >= 15
    retries: 3
    fail_action: escalate
    reason: A leak would exhaust any limit.
  - name: unit_has_no_pending_edit
    type: condition
    condition: "!facts.unit.needs_daemon_reload"
    fail_action: escalate
  - name: current
    type: inspect
    source: lines
    path: /proc/${facts.unit.main_pid}/limits
    pattern: '^Max open files +([0-9]+) +([0-9]+)'
    select: "{'soft': int(item.groups[0]), 'hard': int(item.groups[1])}"
  - name: ids
    type: inspect
    source: lines
    path: /proc/${facts.unit.main_pid}/status
    pattern: '^[UG]id:\s+([0-9]+)'
    select: item.groups[0]
  - name: epoll
    type: inspect
    source: files
    path: /proc/${facts.unit.main_pid}/fd/*
    where: item.type == 'link' && item.target == 'anon_inode:[eventpoll]'
    select: item.name
    reason: A program without epoll may use select(2), which cannot wait for descriptors above 1023.
  - name: capability
    type: inspect
    source: lines
    path: /proc/1/status
    pattern: '^CapEff:.*[13579bdf].{6}$'
    reason: Raising a hard limit needs CAP_SYS_RESOURCE (bit 24), which a container may lack.
  - name: limit
    type: value
    values:
      old: checks.current.items[0]
      wanted: "min([max([result.old.soft * 4, 1024]), checks.epoll.count > 0 ? params.most : 1024])"
      soft: "checks.capability.count > 0 ? result.wanted : min([result.wanted, result.old.hard])"
      text: string(result.soft) + ':' + string(max([result.soft, result.old.hard]))
    expect: result.soft * 2 >= result.old.soft * 3
    fail_action: escalate
    reason: The running process cannot get much more, and a restart would disconnect its clients.

steps:
  - use: override_unit_setting
    with: { unit: "${params.unit}", file: zz-hale-open-files.conf, setting: "LimitNOFILE=${checks.limit.text}" }
  - name: raise_limit
    type: command
    when: checks.capability.count > 0
    argv: [prlimit, --pid, "${facts.unit.main_pid}", "--nofile=${checks.limit.text}"]
  - name: raise_limit_as_owner
    type: command
    when: checks.capability.count == 0
    argv: [setpriv, --clear-groups, "--reuid=${checks.ids.items[0]}", "--regid=${checks.ids.items[1]}",
      prlimit, --pid, "${facts.unit.main_pid}", "--nofile=${checks.limit.text}"]

verification:
  - { use: service_is_healthy, with: { hold: 3s } }
  - { name: has_free_descriptors, type: condition, condition: facts.process.open_files_percent < 90, retries: 6 }

# The running process keeps its new limit, because it may be using the descriptors by now.
rollback:
  - { use: remove_unit_override, with: { unit: "${params.unit}", file: zz-hale-open-files.conf } }
