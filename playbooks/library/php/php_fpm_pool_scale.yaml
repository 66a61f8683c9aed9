metadata:
  name: php_fpm_pool_scale
  version: "1.0.1"
  description: >
    PHP-FPM has no free child for requests: "[pool www] server reached pm.max_children setting (5),
    consider raising it", "seems busy (you may need to increase pm.start_servers", the listen queue
    grows, the web server before it logs "upstream timed out" or 504 while memory suffices. Sets
    pm.max_children of the pool to a bounded number, tests it, and reloads FPM gracefully.
  tags: [php-fpm, pool, children, max_children, capacity]
  impact: change
  idempotent: true
  services: [php-fpm, php]
  not_when:
    - memory of the host is exhausted
    - script or database is slow
    - slow log
  signature:
    series:
      - { metric: health.latency_seconds, direction: above }
      - { metric: health.up, direction: below }
      - { metric: phpfpm_listen_queue, direction: above }
      - { metric: phpfpm_max_children_reached, direction: above }
      - { metric: phpfpm_active_processes, direction: above }
    logs:
      - "server reached (pm\\.)?max_children"
      - "seems busy \\(you may need to increase"
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.php.net/manual/en/install.fpm.configuration.php

parameters:
  configuration:
    type: text
    description: The pool's file.
    from: service.php_fpm_pool
    default: /etc/php/8.2/fpm/pool.d/www.conf
    pattern: "/[A-Za-z0-9_./@-]+"
  children:
    type: integer
    description: What pm.max_children is set to; each child may take as much memory as the largest does now.
    from: service.php_fpm_children
    default: 50
    min: 2
    max: 5000

diagnose:
  - name: probe_configuration_is_valid
    type: command
    weight: weak
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
    timeout: 3500ms
  - name: probe_the_setting_is_there_once
    type: command
    argv: [grep, -E, -c, "^[[:space:]]*pm\\.max_children[[:space:]]*=", "${params.configuration}"]
    expect: "result.stdout == '1'"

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
  - name: it_can_be_tested_and_reloaded
    type: condition
    condition: (has(service.unit) || has(service.reload_command)) && has(service.php_fpm_test)
    fail_action: escalate
    reason: Configure `unit` or `reload_command`, and `php_fpm_test` such as [php-fpm8.2, -t], of this service.
  - name: configuration_is_valid
    type: command
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
    timeout_seconds: 20
    fail_action: escalate
  - name: the_setting_is_there_once
    type: command
    argv: [grep, -E, -c, "^[[:space:]]*pm\\.max_children[[:space:]]*=", "${params.configuration}"]
    expect: "result.stdout == '1'"
    fail_action: escalate
  - name: it_is_lower_now
    type: command
    argv: [sed, -n, -E, "s/^[[:space:]]*pm\\.max_children[[:space:]]*=[[:space:]]*([0-9]+).*/\\1/p", "${params.configuration}"]
    expect: result.stdout.matches('^[0-9]+$') && int(result.stdout) < params.children
    fail_action: escalate
    reason: What is not enough after it was raised needs a person, or more hosts.
  - name: it_can_be_verified
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure `health_url` or `unit` of this service; without them nothing tells whether it helped.

steps:
  - name: keep_a_copy
    type: command
    argv: [cp, -p, --, "${params.configuration}", "${params.configuration}.hale"]
    timeout_seconds: 10
    fail_action: escalate
    reason: Its name does not end in .conf, so FPM does not read it.
  - name: raise_it
    type: command
    argv: [sed, -i, -E, "s/^([[:space:]]*pm\\.max_children[[:space:]]*=[[:space:]]*)[0-9]+/\\1${params.children}/", "${params.configuration}"]
    timeout_seconds: 10
  - name: test_the_configuration
    type: command
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
    timeout_seconds: 20
  - name: reload_by_command
    type: command
    when: has(service.reload_command)
    argv: ["${service.reload_command}"]
    timeout_seconds: 60
  - name: reload_the_unit
    type: systemd_unit
    when: "!has(service.reload_command)"
    unit: ${service.unit}
    operation: reload
    timeout_seconds: 60

verification:
  - name: requests_are_served
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    hold: 2s
  - name: configuration_is_still_valid
    type: command
    when: has(service.php_fpm_test)
    argv: ["${service.php_fpm_test}"]
    timeout_seconds: 20

rollback:
  - name: put_the_copy_back
    type: command
    argv: [cp, -p, --, "${params.configuration}.hale", "${params.configuration}"]
    undoes: raise_it
    timeout_seconds: 10
  - name: load_what_was_before
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: reload
    undoes: raise_it
