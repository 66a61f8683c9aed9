metadata:
  name: tmp_mode_repair
  version: "1.1.0"
  description: >
    Programs that do not run as root can't make temporary files any more, or can't read their own files:
    "Permission denied: '/tmp/upload-x1'", "[Errno 13] Permission denied", "mktemp: failed to create file via
    template", a health check answers with HTTP status 500, although the disk has room and is writable. An
    archive that was unpacked over / took the mode of /tmp or of / itself with it. Opens /tmp, /var/tmp and
    /dev/shm to everybody again, and lets everybody pass through /, /etc, /usr and /var, as on every host;
    nothing is deleted and nothing is restarted.
  tags: [permissions, tmp, temporary, mode, chmod]
  impact: change
  idempotent: true
  proof: proven
  services: []
  not_when:
    - read-only file system
    - no space left on device
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "permission denied.*/(var/tmp|tmp|dev/shm)\\b"
      - "/(var/tmp|tmp|dev/shm)\\b.*permission denied"
      - "(errno|errcode|error number):? 13\\b"
      - "\\[errno 13?\\b.*permission denied"
      - "mktemp: failed to create"
  max_route: execute
  scope: host
  max_duration: 3m
  references:
    - https://refspecs.linuxfoundation.org/FHS_3.0/fhs/ch03s18.html
    - https://man7.org/linux/man-pages/man7/inode.7.html

parameters:
  closed:
    type: text_list
    description: What `find` is asked for; the directories that are not open to all, as they are on every host.
    default: [/proc/1/root/., /proc/1/root/etc, /proc/1/root/usr, /proc/1/root/usr/bin, /proc/1/root/usr/lib,
      /proc/1/root/usr/share, /proc/1/root/usr/local, /proc/1/root/var, /proc/1/root/var/lib, /proc/1/root/run,
      /proc/1/root/tmp, /proc/1/root/var/tmp, /proc/1/root/dev/shm, -maxdepth, "0", -type, d,
      "(", "(", -name, tmp, -o, -name, shm, ")", "!", -perm, "1777", -o,
      "!", -name, tmp, "!", -name, shm, "!", -perm, "-001", ")"]

diagnose:
  # Through init's root, since this node's unit may have a /tmp of its own.
  - name: one_is_not_open_to_all
    measures: true
    type: command
    argv: [find, "${params.closed}", -print]
    expect: result.stdout != ''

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
  - name: one_is_still_not_open_to_all
    type: command
    argv: [find, "${params.closed}", -print]
    expect: result.stdout != ''
    timeout_seconds: 5
    reason: Where all of them are as they should be, something else is denied.

steps:
  - name: give_them_back_to_root
    type: command
    argv: [find, /proc/1/root/tmp, /proc/1/root/var/tmp, /proc/1/root/dev/shm, -maxdepth, "0", -type, d, "!", -perm, "1777", -exec, chown, "root:root", "{}", +]
    timeout_seconds: 10
    fail_action: escalate
    reason: The owner of a directory may delete everybody's files in it.
  - name: open_them_to_all
    type: command
    argv: [find, /proc/1/root/tmp, /proc/1/root/var/tmp, /proc/1/root/dev/shm, -maxdepth, "0", -type, d, "!", -perm, "1777", -exec, chmod, "1777", "{}", +]
    timeout_seconds: 10
    fail_action: escalate

  - name: let_everybody_pass
    type: command
    argv: [find, "${params.closed}", "!", -name, tmp, "!", -name, shm, -exec, chown, root, "{}", ";", -exec, chmod, "go+rx,go-w", "{}", ";"]
    timeout_seconds: 10
    fail_action: escalate
    reason: Only where nobody but root and its group came through. What lies behind keeps its own mode.

verification:
  - name: all_are_open
    type: command
    argv: [find, "${params.closed}", -print]
    expect: result.stdout == ''
    timeout_seconds: 5
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

no_rollback_reason: On every host these directories are open to all, and no file in them can be
  deleted by anybody but its owner.
