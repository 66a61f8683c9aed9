metadata:
  name: script_line_ends_repair
  version: "2.0.0"
  ranked: false
  summary: Convert the Windows line endings of a unit's script, and start the unit.
  description: >
    A service does not start since its script was edited or uploaded from Windows: "env: 'python3\\r': No such file or
    directory", "bad interpreter: No such file or directory", "$'\\r': command not found", "Failed at step EXEC
    spawning ...: No such file or directory" though the script is there, exit status 203 or 127. Each line of it ends
    with a carriage return. Takes those away, keeps the file as it was in /var/backups, and starts the unit.
  tags: [script, carriage return, crlf, windows, interpreter, deploy]
  impact: change
  idempotent: true
  services: []
  not_when: [the program is gone]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: [203, 127] }
      - { kind: health_check_failed, cause: refused }
    logs:
      - "\\\\r'?.{0,3}: (no such file|command not found)"
      - "bad interpreter"
      - "step EXEC.*no such file or directory"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/execve.2.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  from_windows: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - { name: script_could_not_run, type: condition, condition: "facts.unit.exit_status in [1, 2, 126, 127, 203]" }
  - name: log_shows_carriage_return
    type: journal
    when: facts.unit.exit_status != 203
    since: 15m
    pattern: '(\\r|\^M)\W{0,3}: (No such file|command not found|not found|bad interpreter)'
    expect: result.count > 0
  - name: script_exists
    type: command
    when: facts.unit.exit_status == 203
    argv: [systemd-analyze, verify, --man=no, "${params.unit}"]
    expect_exit: [0, 1]
    expect: "!facts.unit.needs_daemon_reload && !result.stderr.contains('is not executable')"
    timeout: 5s
    reason: systemd reports a missing interpreter as if the script were missing.

pre_execution_checks:
  - use: severity_warrants_action
  - use: may_start_after_repair
  - name: commands
    type: command
    argv: [systemctl, show, "--property=ExecStartPre,ExecStart", --value, --, "${params.unit}"]
  - name: script
    type: inspect
    source: files
    path: ${checks.commands.stdout.captures('argv..=(?:\\S*/(?:env \\w+|\\w*sh|python\\S*|perl|ruby|node) )?(/\\S+)')}
    follow: true
    where: item.type == 'file' && item.text.matches('^#!.*\\r\\n')
    select: item.real_path
    expect: size(result.items.distinct()) == 1
    fail_action: escalate
  - name: file
    type: inspect
    source: files
    path: ${checks.script.items[0]}
    where: item.links == 1 && item.mode.startsWith('0') && !item.permissions.matches('w.$')
    expect: result.count == 1
    fail_action: escalate
  - name: all_lines_end_in_crlf
    type: command
    argv: [grep, --text, --count, --invert-match, "\r$", "${checks.script.items[0]}"]
    expect_exit: [0, 1]
    expect: int(result.stdout.trim()) < 2
    fail_action: escalate
    reason: A file with mixed line endings may contain binary data. Only its last line may differ.
  - name: paths
    type: value
    values:
      script: checks.script.items[0]
      original: "'/var/backups/' + result.script.basename() + '.' + incident.id"
      converted: result.original + '.converted'

steps:
  - name: copy
    type: file
    operation: copy
    source: ${checks.paths.script}
    path: ${checks.paths.converted}
    mode: "0600"
  - name: keep_original
    type: command
    argv: [cp, --archive, --no-target-directory, --, "${checks.paths.converted}", "${checks.paths.original}"]
    reason: The automatic rollback would delete a copy made by a `file` step before `restore_original` reads it.
  - { name: convert, type: file, operation: replace, path: "${checks.paths.converted}", pattern: \r\n, replacement: \n }
  - name: install
    type: command
    argv: [runuser, -u, "${checks.file.items[0].owner}", --, cp, "${checks.paths.converted}", "${checks.paths.script}"]
    reason: The script's owner writes it, so that a link cannot redirect root to another file.
  - use: start_service_or_job

verification:
  - { use: service_is_healthy, when: "!facts.unit.is_job" }
  - { use: job_has_not_failed, when: facts.unit.is_job }

rollback:
  - name: restore_original
    type: command
    undoes: install
    argv: [runuser, -u, "${checks.file.items[0].owner}", --, cp, "${checks.paths.original}", "${checks.paths.script}"]
