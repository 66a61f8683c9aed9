metadata:
  name: configuration_copy_restore
  version: "1.1.0"
  description: >
    nginx, HAProxy, Apache or unbound is down and does not start since its configuration was edited: "systemd unit
    nginx.service failed: result exit-code", its health check fails with "connection refused"; "Error(s) found in
    configuration file", "unknown keyword", "unknown directive", "configuration file test failed", "syntax error". The copy
    that was made before the edit lies beside the file. Sets the edited file aside, puts the copy in its place where the
    software's own test accepts it, and starts the service.
  tags: [configuration, edit, typo, backup, rollback, proxy, web server]
  impact: change
  requires: [systemctl >= 251]
  idempotent: true
  services: []
  not_when:
    - address already in use
    - cannot assign requested address
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: check.state, direction: above }
    events:
      - { kind: unit_failed, unit: [nginx.service, haproxy.service, apache2.service, unbound.service], result: exit-code }
    logs:
      - "errors?(\\(s\\))? found in configuration"
      - "configuration file .*test failed"
      - "\\[emerg\\].* in /etc/nginx/"
      - "unknown (keyword|directive)"
      - "syntax error.* in /etc/|/etc/.*syntax error"
  max_route: ask
  scope: service
  max_duration: 5m
  references:
    - https://docs.haproxy.org/2.6/management.html
    - https://nginx.org/en/docs/switches.html

parameters:
  unit:
    type: text
    description: The unit that does not start.
    from: "has(service.unit) ? service.unit : service.name.contains('.') ? service.name : service.name + '.service'"
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  places:
    type: text_list
    description: Where the configuration of a known server is.
    from: >-
      service.?unit.orValue(service.name).startsWith('haproxy') ? ['/etc/haproxy'] :
      service.?unit.orValue(service.name).startsWith('nginx') ? ['/etc/nginx'] :
      service.?unit.orValue(service.name).startsWith('apache2') ? ['/etc/apache2'] :
      service.?unit.orValue(service.name).startsWith('unbound') ? ['/etc/unbound'] : []
    default: []
  config_test:
    type: text_list
    description: The software's own test of its configuration, without a shell.
    from: >-
      service.?unit.orValue(service.name).startsWith('haproxy') ? ['haproxy', '-c', '-q', '-f', service.?haproxy_conf.orValue('/etc/haproxy/haproxy.cfg')] :
      service.?unit.orValue(service.name).startsWith('nginx') ? ['nginx', '-t', '-q', '-c', service.?nginx_conf.orValue('/etc/nginx/nginx.conf')] :
      service.?unit.orValue(service.name).startsWith('apache2') ? ['apachectl', 'configtest'] :
      service.?unit.orValue(service.name).startsWith('unbound') ? ['unbound-checkconf'] : []
    default: []
  copies:
    type: text_list
    description: What find is told to find copies that somebody makes before he edits a file. Those in directories of
      which every file is read, whatever its name, are not meant.
    default: [-type, f, -user, root, -links, "1", "!", -perm, /022, "!", -path, "*-enabled/*",
      "(", -name, "*.bak", -o, -name, "*.bak[.-][0-9]*", -o, -name, "*.orig", -o, -name, "*.old", -o, -name, "*.save", -o, -name, "*.backup", -o, -name, "*?~", ")"]
  # nginx_semicolon_add mends these, and has it too.
  unended:
    type: text
    description: >-
      An awk program that prints each file and line with a directive that is not ended before the next one begins or its
      block ends. What has quotes or a comment is passed over.
    default: >-
      FNR == 1 { open = 0 } /^[ \t]*(#|$)/ { next }
      open && /^[ \t]*(}|(listen|server_name|root|alias|index|autoindex|location|return|rewrite|try_files|include|set|if|allow|deny|expires|add_header|error_page|access_log|error_log|charset|default_type|sendfile|resolver|(proxy|fastcgi|uwsgi|ssl|client|auth|limit|keepalive|gzip|send|tcp|real_ip|server|types)_[a-z_]+|gzip)[ \t])/ { print FILENAME ":" open }
      { open = $0 ~ /^[ \t]*[a-z_]+[ \t]+[^;}{"\047#]*[^;}{"\047# \t][ \t]*$/ ? FNR : 0 }

diagnose:
  - name: its_configuration_fails_its_own_test
    type: command
    when: params.config_test != []
    argv: [timeout, "3", "${params.config_test}"]
    expect_exit: 1
    timeout: 3500ms
  - name: a_copy_from_before_lies_beside_it
    type: command
    when: params.places != []
    argv: [find, "${params.places}", -maxdepth, "3", "${params.copies}", -ctime, "-30", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    timeout: 3500ms
  - name: no_semicolon_is_missing
    type: command
    when: params.places == ['/etc/nginx']
    argv: [find, /etc/nginx, -maxdepth, "3", -type, f, "(", -name, "*.conf", -o, -path, "*/sites-available/*", -o, -path, "*/sites-enabled/*", ")",
      "!", -name, "*.bak*", "!", -name, "*.orig", "!", -name, "*.old", "!", -name, "*~", -exec, awk, "${params.unended}", "{}", +]
    expect: result.stdout == ''
    timeout: 3500ms
  - name: it_is_a_server_of_which_this_is_known
    type: condition
    condition: params.places != [] && params.config_test != []
  - name: it_does_not_run
    type: command
    argv: [systemctl, show, --property=ActiveState, --value, --, "${params.unit}"]
    expect: result.stdout.trim() != 'active'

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
  - name: it_is_a_known_server
    type: condition
    condition: params.places != [] && params.config_test != []
    fail_action: escalate
  - name: nobody_keeps_it_down
    type: systemd_unit
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.
  - name: when_it_last_ran
    type: command
    argv: [systemctl, show, "--property=ActiveState,ActiveEnterTimestamp", --timestamp=unix, --, "${params.unit}"]
    expect: "!result.stdout.contains('ActiveState=active') && result.stdout.matches('(?m)^ActiveEnterTimestamp=@[0-9]+$')"
    timeout_seconds: 5
    fail_action: escalate
    reason: One that runs needs nothing, and of one that never ran with it nobody knows which configuration is good.
  - name: its_configuration_still_fails
    type: command
    argv: [timeout, "20", "${params.config_test}"]
    expect_exit: 1
    timeout_seconds: 25
    reason: A configuration that its software accepts is not taken away.
  - name: since
    type: command
    argv: [expr, "${checks.when_it_last_ran.stdout.trim()}", ":", '.*ActiveEnterTimestamp=\(@[0-9]*\)']
    timeout_seconds: 5
    fail_action: escalate
  - name: copies_made_while_it_ran
    type: command
    argv: [find, "${params.places}", -maxdepth, "3", "${params.copies}", -newerct, "${checks.since.stdout.trim()}", -printf, "%C@ %p\n"]
    expect: result.stdout != ''
    timeout_seconds: 10
    fail_action: escalate
    reason: An older copy is not what it ran with.
  - name: the_newest
    type: command
    argv: [awk, '{ n++ } $1 + 0 > at { at = $1 + 0; when = $1; copy = $2 } NF != 2 { bad = 1 } END { if (!bad) print copy }']
    stdin: ${checks.copies_made_while_it_ran.stdout}
    expect: result.stdout.trim().matches('^/etc/[A-Za-z0-9_./@:-]+~?$')
    timeout_seconds: 5
    fail_action: escalate
  - name: the_edited_file
    type: command
    argv: [awk, 'BEGIN { f = ARGV[1]; sub(/(\.(bak([.-][0-9][0-9T:_.-]*)?|orig|old|save|backup)|(\.[0-9]+\.[0-9-]+@[0-9:]+)?~)$/, "", f); print f }',
      "${checks.the_newest.stdout.trim()}"]
    expect: result.stdout.trim() != checks.the_newest.stdout.trim() && result.stdout.trim().matches('^/etc/[A-Za-z0-9_./@-]*[A-Za-z0-9_]$')
    timeout_seconds: 5
    fail_action: escalate
  - name: it_was_edited_after_the_copy
    type: command
    argv: [find, "${checks.the_edited_file.stdout.trim()}", -maxdepth, "0", -type, f, -user, root, -links, "1", "!", -perm, /022,
      -newermc, "${checks.the_newest.stdout.trim()}", -print]
    expect: result.stdout != ''
    timeout_seconds: 5
    fail_action: escalate
    reason: What was not changed since is not what broke it.
  - name: nothing_else_was_changed_since
    type: command
    argv: [find, -L, "${params.places}", -maxdepth, "3", -type, f, "!", -path, "${checks.the_edited_file.stdout.trim()}",
      "!", -path, "${checks.the_newest.stdout.trim()}", "!", -samefile, "${checks.the_edited_file.stdout.trim()}",
      -newerct, "${checks.since.stdout.trim()}", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: One file of a change that spans several would leave a mixture that nobody ever tried.
  - name: it_was_not_reloaded_since
    type: command
    argv: [journalctl, --unit, "${params.unit}", "--since=${checks.since.stdout.trim()}", --grep=^Reload, --lines=1, --output=cat, --quiet, --no-pager]
    expect_exit: [0, 1]
    expect: result.stdout == ''
    timeout_seconds: 10
    fail_action: escalate
    reason: Then it may have run with a later edit that is good, and the copy would take that back as well.

steps:
  - name: keep_the_edited_one
    type: command
    argv: [cp, --archive, --no-target-directory, "${checks.the_edited_file.stdout.trim()}", "${checks.the_edited_file.stdout.trim()}.${incident.id}"]
    timeout_seconds: 10
    fail_action: escalate
    reason: For whoever made the change.
  - name: put_the_copy_in_place
    type: command
    argv: [cp, --no-target-directory, "${checks.the_newest.stdout.trim()}", "${checks.the_edited_file.stdout.trim()}"]
    timeout_seconds: 10
    reason: Owner and mode stay as they were.
  - name: its_own_test_accepts_it
    type: command
    argv: [timeout, "20", "${params.config_test}"]
    timeout_seconds: 25
  - name: forget_its_failures
    type: systemd_unit
    unit: ${params.unit}
    operation: reset_failed
    timeout_seconds: 20
    fail_action: warn
  - name: start_it
    type: systemd_unit
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 60

verification:
  - name: it_stays_up
    type: systemd_unit
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s

rollback:
  - name: the_edited_one_again
    type: command
    argv: [cp, --no-target-directory, "${checks.the_edited_file.stdout.trim()}.${incident.id}", "${checks.the_edited_file.stdout.trim()}"]
    undoes: put_the_copy_in_place
    timeout_seconds: 10
