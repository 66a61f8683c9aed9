metadata:
  name: cron_file_name_repair
  version: "2.0.0"
  summary: Remove the extension from a file that Debian's cron ignores because of it.
  description: >
    A job of cron does nothing any more, and cron says nothing of it, since its file was renamed or deployed with an
    ending: cron passes over every file of /etc/cron.d, /etc/cron.hourly or /etc/cron.daily that has a dot in its
    name, like report.cron or backup.sh. What the job writes is too old: "the export is 900 s old". Takes the ending
    away from the name, runs a script once whose time has passed, and leaves a table to cron.
  tags: [cron, crontab, run-parts, file name, extension, deploy]
  impact: change
  idempotent: true
  proof: proven
  services: [cron, crond]
  not_when: [the cron daemon is down, the job exits with an error]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "cron (writes|runs|makes) it every"
      - "older than [0-9]"
      - "\\b(s|secs?|seconds|m|mins?|minutes|h|hrs?|hours|d|days) old\\b"
      - "\\b(stale|outdated|out of date|too old|not (updated|refreshed|renewed)|overdue)\\b"
  max_route: execute
  scope: host
  max_duration: 75m
  references:
    - https://manpages.debian.org/cron.8
    - https://manpages.debian.org/run-parts.8

parameters:
  missed:
    type: text
    description: The report that a job's output is missing or too old. It must name that file.
    from: >-
      incident.events.filter(e, e.kind == 'check_failed' && e.message.matches('(?i)old|since|stale|missing|every'))[0]
      .message
    default: ""
  passed_over: { obsolete: true }
  makes_it: { obsolete: true }

diagnose:
  - { use: misnamed_cron_files, name: file_has_extension }
  - { name: report_names_a_file, type: condition, condition: "params.missed.matches('/[\\\\w.-]{5,}')" }
  - { name: cron_is_running, type: process, match: { name: cron }, expect: result.count > 0 }

pre_execution_checks:
  - use: severity_warrants_action
  - name: cron_ignores_extensions
    type: command
    argv: [run-parts, --version]
    expect: result.stdout.contains('Debian')
    fail_action: escalate
    reason: Cronie runs such files.
  - { use: misnamed_cron_files, name: misnamed }
  - name: file
    type: value
    values:
      path: checks.misnamed.items[0]
      new_path: result.path.capture('^(.*)[.]')
      missed_names: params.missed.captures('/[\\w./-]*\\w').map(path, path.basename()).filter(name, size(name) > 4)
    expect: checks.misnamed.count == 1
    fail_action: escalate
    reason: Of several files, one may have been disabled on purpose.
  - name: is_not_a_copy
    type: inspect
    source: files
    path: ${checks.file.new_path}
    expect: result.count == 0
    fail_action: escalate
  - name: programs
    type: inspect
    source: lines
    path: ${checks.file.path}
    pattern: '^\s*[^#\s]'
    select: item.text.captures('/(?:usr/local|opt|srv|root)/[\\w./-]*\\w')
  - name: job_writes_missed_file
    type: inspect
    source: files
    path: ["${checks.file.path}", "${checks.programs.items.flatten()}"]
    where: item.type == 'file' && checks.file.missed_names.exists(name, item.text.contains(name))
    select: item.path
    expect: result.count > 0
    fail_action: escalate
    reason: The job may have been disabled on purpose, and the report may concern another.

steps:
  - name: copy_to_new_name
    type: file
    operation: copy
    source: "${checks.file.path}"
    path: "${checks.file.new_path}"
  - { name: move_old_name_aside, type: file, operation: move_aside, path: "${checks.file.path}" }
  - name: run_script
    type: command
    when: checks.file.path.dirname() != '/etc/cron.d'
    argv: [run-parts, "--regex=^${checks.file.new_path.basename()}$", "${checks.file.path.dirname()}"]
    timeout: 1h
    reason: Its time has passed, so anacron would run it now too.

verification:
  - use: cron_check_passes

no_rollback_reason: Hale undoes the renaming, but a run of the job cannot be undone.
