metadata:
  name: service_program_readable
  version: "2.0.0"
  ranked: false
  summary: Let a service's group read a release that root unpacked with a strict umask, and start it.
  description: >
    A service that has a user of its own does not start since the last deployment, as it may not enter or read the
    directory of its own program: "can't open file '/opt/shop/app.py': [Errno 13] Permission denied", "Failed at step
    CHDIR spawning", "Changing to the requested working directory failed: Permission denied", "Unable to access
    jarfile", "EACCES: permission denied, open", "Failed at step EXEC spawning: Permission denied" though the program
    has its execute bit. Root unpacked the release with a strict umask (077, 027). Lets the group of the service read
    what is closed there, and starts it; nobody else gets in.
  tags: [systemd, deploy, permissions, umask, chmod, read]
  impact: change
  idempotent: true
  services: []
  not_when:
    - the program lost its execute bit
    - permission denied for a key, a log or data
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, exit_status: [200, 203] }
      - { kind: health_check_failed, cause: refused }
      - { kind: unit_failed, result: [exit-code, start-limit-hit] }
    logs:
      - "can.t open (file|perl script|input file) .*permission denied"
      - "requested working directory failed: permission denied"
      - "failed at step (EXEC|CHDIR).*permission denied"
      - "unable to access jarfile"
      - "(opt|srv|usr/local)/.*permission denied"
      - "permission denied.*/(opt|srv|usr/local)/"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://man7.org/linux/man-pages/man2/umask.2.html
    - https://man7.org/linux/man-pages/man7/path_resolution.7.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "service.?unit.orValue(service.name.contains('.') ? service.name : service.name + '.service')"
    pattern: '[A-Za-z0-9_.@:-]+\.service'
  tree: { obsolete: true }

target: { unit: "${params.unit}" }

diagnose:
  - name: program_is_denied
    type: journal
    since: 15m
    pattern: "(?i)(can.t open .*/(opt|srv)/|working directory failed|step (CHDIR|EXEC)|to execute|locate executable)\
      .*permission denied|unable to access jarfile|permission denied.{0,20}/(opt|srv)/"
    expect: result.count > 0
    timeout: 3500ms
  - { name: not_run_by_root, type: condition, condition: facts.unit.user != 'root' }
  - name: installed_file_is_closed
    type: inspect
    source: files
    path: [/opt/*, /srv/*]
    depth: 3
    where: item.uid == 0 && item.gid == 0 && item.mode.endsWith('0')
    first: 1
    expect: result.count > 0
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - use: unit_failed_to_run
  - use: may_restart
  - { use: service_account, with: { user: "${facts.unit.user}" } }
  - name: has_private_group
    type: command
    argv: [systemctl, show, --property=Group, --value, --, "${params.unit}"]
    expect: result.stdout.trim() in ['', checks.account.group] && !checks.account.group_is_shared
    fail_action: escalate
    reason: The other members of a shared group would gain access too.
  - use: unit_command_line
  - name: installation
    type: value
    values:
      paths: checks.command.paths + [checks.command.directory]
      roots: result.paths.map(p, p.capture('^/(?:opt|srv)/\\w[\\w.@-]*')).filter(p, p != '').distinct()
    expect: size(result.roots) == 1
    fail_action: escalate
  - { use: only_root_controls_path, with: { path: "${checks.installation.roots[0]}" } }
  - name: closed
    type: inspect
    source: files
    path: ${checks.installation.roots}
    depth: 24
    # Keys, archives, dumps and directories that other users can write to stay as they are.
    skip: >-
      item.uid != 0 || !item.mode.matches('^0.[0145]{2}$') ||
      item.name.matches('(?i)^[.](git|ssh)$|^id_|backup|secret|[.](key|pem|p12|sql|dump|bak|gz|tar|zip|zst|xz|gpg)\\b')
    where: >-
      (item.type == 'directory' || item.type == 'file' && item.links == 1) &&
      item.gid == 0 && item.mode.endsWith('0') && item.changed_seconds < 14 * 86400
    select: item.path
    limit: 2500
    expect: result.count > 0
    fail_action: escalate
  - name: times
    type: command
    argv: [stat, "--format=%Z %W", --, "${checks.closed.items}"]
    fail_action: escalate
  - name: closed_since_creation
    type: inspect
    source: list
    items: ${checks.times.stdout.lines()}
    where: int(item.words()[0]) - int(item.words()[1]) > 3600
    expect: result.count == 0
    fail_action: escalate
    reason: A umask closes a file when it is created. A later change was deliberate.

steps:
  - name: set_group
    type: file
    operation: owner
    path: ${checks.closed.items}
    owner: ":${checks.account.group}"
    limit: 2500
  - { name: allow_reading, type: file, operation: mode, path: "${checks.closed.items}", mode: g+rX, limit: 2500 }
  - use: start_service_or_job

verification:
  - { use: job_has_not_failed, when: facts.unit.is_job }
  - { use: service_is_healthy, when: "!facts.unit.is_job" }

no_rollback_reason: The start cannot be undone. The changes of group and mode roll themselves back.
