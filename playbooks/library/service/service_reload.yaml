metadata:
  name: service_reload
  version: "1.2.3"
  description: >
    A service works with something outdated that it would pick up on a reload: it still serves an
    expired or renewed TLS certificate, writes to a deleted or rotated log file, or has not read
    its changed configuration. Reloads the service without dropping connections, by its systemd
    unit or the configured reload command.
  tags: [service, reload, configuration, certificate, logrotate]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the service is down or hangs
    - the certificate on disk is expired or revoked
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "configuration (has )?changed.*(reload|restart)"
      - "stale file handle|deleted log file|log file .*\\(deleted\\)"
      - "(writes|writing|logs|logging) (in)?to (a|the|its) (deleted|removed|rotated|old) (log|file)"
  max_route: execute
  scope: service
  max_duration: 3m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html

parameters:
  config_test:
    type: text_list
    description: The software's own test of its configuration, without a shell.
    from: >-
      has(service.config_test) ? service.config_test : (
      (service.?unit.orValue('').startsWith('nginx') ? ['nginx', '-t', '-q', '-c', service.?nginx_conf.orValue('/etc/nginx/nginx.conf')] : []) +
      (service.?unit.orValue('').startsWith('haproxy') ? ['haproxy', '-c', '-q', '-f', service.?haproxy_conf.orValue('/etc/haproxy/haproxy.cfg')] : []) +
      (service.?unit.orValue('').startsWith('apache2') ? ['apachectl', 'configtest'] : []) +
      (service.?unit.orValue('').startsWith('httpd') ? ['httpd', '-t'] : []) +
      (service.?unit.orValue('').startsWith('postfix') ? ['postfix', 'check'] : []) +
      (service.?unit.orValue('').startsWith('ssh') ? ['sshd', '-t'] : []) +
      (service.?unit.orValue('').startsWith('named') ? ['named-checkconf'] : []) +
      (service.?unit.orValue('').startsWith('unbound') ? ['unbound-checkconf'] : []))
    default: []

diagnose:
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 3s
    reason: A service that is down needs more than a reload.
  - name: probe_its_unit_is_active
    type: systemd_unit
    weight: weak
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
  # nginx's own test gives its temporary directories back to its workers, which is a repair and no look.
  - name: its_configuration_is_sound
    type: command
    when: >-
      size(params.config_test) > 0 &&
      !incident.events.exists(e, e.message.matches('(?i)/(client_body|body|proxy|fastcgi|scgi|uwsgi|[a-z_]+_temp)/.*permission denied'))
    argv: [timeout, "3", nice, "${params.config_test}"]
    expect_exit: [0, 124, 126, 127]
    timeout: 3500ms
    reason: With files that are wrong it keeps what it has, or ends; a person has to correct them.
  - name: a_deleted_log_is_still_open
    type: command
    when: "incident.title.matches('(?i)deleted') || incident.events.exists(e, e.message.matches('(?i)deleted'))"
    argv: [find, /proc, -maxdepth, "3", -path, "/proc/[0-9]*/fd/*", -lname, "*log* (deleted)", -print, -quit]
    expect_exit: [0, 1]
    expect: result.stdout != ''
    reason: Only a process that still writes to the old file needs to be told.
  - name: a_reload_is_what_it_needs
    type: command
    argv: [systemctl, show, --property=CanReload, --value, --, "${service.?unit.orValue('none.service')}"]
    expect: >-
      incident.events.exists(e, e.message.matches('(?i)certificate')) || (!has(service.reload_command) &&
      result.stdout.trim() != 'yes') ? false : null
    reason: Some units know no reload, and another playbook looks whether a better certificate, which clients trust,
      waits to be read.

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
  - name: there_is_a_way_to_reload
    type: condition
    condition: has(service.unit) || has(service.reload_command)
    fail_action: escalate
    reason: Configure `unit` or `reload_command` of this service.
  - name: it_can_be_reloaded
    type: command
    when: "!has(service.reload_command)"
    argv: [systemctl, show, --property=CanReload, --value, --, "${service.unit}"]
    expect: result.stdout.trim() == 'yes'
    timeout_seconds: 5
    fail_action: escalate
    reason: Some software reads its files only as it starts, and its unit knows no reload.
  - name: its_configuration_passes_its_own_test
    type: command
    argv: [timeout, "20", nice, "${params.config_test}"]
    expect_exit: [0, 126, 127]
    timeout_seconds: 25
    fail_action: escalate
    reason: With files that are wrong it keeps what it has, or ends; a person has to correct them.
  - name: it_answers_now
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    fail_action: escalate
    reason: A reload does not bring back a service that is down.

steps:
  - name: reload_by_command
    type: command
    when: has(service.reload_command)
    argv: ["${service.reload_command}"]
    timeout_seconds: 60
    fail_action: escalate
  - name: reload_the_unit
    type: systemd_unit
    when: "!has(service.reload_command)"
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: it_still_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 10
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_is_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active

no_rollback_reason: A reload reads what is on disk already; what is wrong there has to be corrected
  there.
