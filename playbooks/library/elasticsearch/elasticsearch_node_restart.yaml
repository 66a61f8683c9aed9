metadata:
  name: elasticsearch_node_restart
  version: "1.1.0"
  description: >
    An Elasticsearch node does not answer: its process is gone or its JVM ended with
    OutOfMemoryError, port 9200 refuses, the others log "node-left" and "master node changed", or
    this node says "master not discovered yet" for minutes while the cluster has one. Restarts the
    node and waits until it has joined and its shards have come back.
  tags: [elasticsearch, node, restart, jvm]
  impact: routine
  idempotent: true
  services: [elasticsearch]
  aliases: [opensearch]
  not_when:
    - no space left on device
    - failed to bind configuration
    - cluster has no master
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
      - { metric: "elasticsearch_cluster_health_number_of_nodes", direction: below }
      - { metric: process.instances, direction: below }
      - { metric: systemd.unit_active, direction: below }
    logs:
      - "fatal error in thread \\[.*exiting"
      - "node-left\\["
      - "master not discovered( or elected)? yet"
      - "unit elasticsearch.service failed"
  scope: service
  max_duration: 20m
  proof: linted
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/restart-cluster.html

parameters:
  unit:
    type: text
    description: The unit of Elasticsearch, where systemd runs the host.
    from: service.unit
    default: elasticsearch.service
    pattern: "[A-Za-z0-9_.@:-]+\\.service"
  url:
    type: text
    description: Where this node's HTTP interface is.
    from: service.url
    default: http://127.0.0.1:9200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: How curl reaches it; add `--netrc-file` and `--cacert` where security is on.
    from: service.curl_options
    default: ["--silent", "--show-error", "--fail", "--max-time", "20"]
  data:
    type: text
    description: Its data directory.
    from: service.data_dir
    default: /var/lib/elasticsearch
    pattern: "/[A-Za-z0-9_./-]+"

diagnose:
  - name: it_does_not_answer
    type: command
    when: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "1", "${params.url}/"]
    expect_exit: [7, 28, 52, 56]
    expect: "result.exit == 7 && !has(service.url) && has(service.unit) ? null : true"
    timeout: 3500ms
  - name: its_unit_is_down
    type: systemd_unit
    when: "has(service.unit) && !has(service.url) && (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)')"
    unit: ${service.unit}
    expect: "result.active_state != 'active' || result.sub_state == 'exited' ? true : null"
    reason: Where its address is only the usual one, a refusal there says little of it.
  - name: it_may_open_its_files
    type: command
    argv: [journalctl, --unit, "${params.unit}", --lines=50, --reverse, --since=-15min, --output=cat, --quiet, --no-pager]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') || incident.events.exists(e, e.message.matches('invalid permissions')) ? false : null"
    timeout: 3500ms
    reason: What may not open its files does not start, however often it is tried.
  - name: its_log_blames_no_permission
    type: command
    when: has(service.log_path)
    argv: [tail, "--lines=20", "${service.log_path}"]
    expect_exit: [0, 1]
    expect: "result.stdout.matches('(?i)(permission denied([^ ]| [^f]|$)|invalid permissions|(errno|errcode|error number):? 13|by owner only)') ? false : null"
    reason: Many write to a file of their own, and not to the journal, why they don't start.

pre_execution_checks:
  - name: not_in_maintenance
    type: tag_check
    tag: maintenance_mode
    expect_value: false
  - name: it_is_this_software
    type: condition
    condition: "(service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    reason: No other service is restarted for it. Configure `software` of this service if it is the one.
  - name: nothing_else_runs
    type: concurrency_check
    scope: host
    fail_action: wait
    max_wait_seconds: 60
  - name: grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: it_is_out_of_the_cluster
    type: command
    argv: [curl, --silent, --insecure, --output, /dev/null, --max-time, "10", --write-out, "%{http_code}", "${params.url}/_cluster/health?local=true&timeout=5s"]
    expect_exit: [0, 7, 28, 52, 56]
    expect: "!result.stdout.matches('^(200|401|403)$')"
    timeout_seconds: 15
    retries: 1
    retry_delay: 5s
    reason: A node that answers is left in peace. 503 is what one without a master says.
  - name: it_is_asked_where_it_listens
    type: systemd_unit
    when: has(service.unit) && !has(service.url) && checks.it_is_out_of_the_cluster.exit == 7
    unit: ${service.unit}
    expect: result.active_state != 'active' || result.sub_state == 'exited'
    timeout_seconds: 10
    fail_action: escalate
    reason: It runs, maybe elsewhere than usual. Configure `url` of this service.
  - name: its_disk_has_room
    type: file
    path: ${params.data}/*
    operation: stat
    expect: result.used_percent == null || result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk it would not start.
  - name: nobody_keeps_it_down
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: may_start
    timeout_seconds: 15
    fail_action: escalate
    reason: Whoever put it aside does not want it to run.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 90
    fail_action: escalate
  - name: restart_by_command
    type: command
    when: "!has(service.unit) && has(service.restart_command)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 90
    fail_action: escalate

verification:
  - name: it_answers
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status,number_of_nodes"]
    expect: result.stdout.contains('status')
    timeout_seconds: 25
    retries: 40
    retry_delay: 3s
    hold: 10s
  - name: no_primary_is_missing
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status"]
    expect: result.stdout.matches('"(green|yellow)"')
    timeout_seconds: 25
    retries: 50
    retry_delay: 10s
    hold: 10s
    reason: Replicas may still be filled up, primaries must be there.
  - name: its_unit_stays_active
    type: systemd_unit
    when: has(service.unit) || !has(service.restart_command)
    unit: ${params.unit}
    expect_state: active
    retries: 10
    retry_delay: 1s
    hold: 2s

no_rollback_reason: A restart can't be undone; the node's data is as it was.
