metadata:
  name: elasticsearch_shard_reallocation
  version: "1.0.1"
  description: >
    Elasticsearch shards stay unassigned: the cluster is yellow or red although all nodes are back,
    "shard has exceeded the maximum number of retries [5] on failed allocation attempts",
    ALLOCATION_FAILED, or allocation was switched off for a rolling restart and forgotten. Switches
    allocation on again and lets the cluster retry the shards that gave up.
  tags: [elasticsearch, shards, allocation, yellow, red]
  impact: change
  idempotent: true
  services: [elasticsearch]
  aliases: [opensearch]
  not_when:
    - flood stage disk watermark
    - node left cluster
    - no valid shard copy
  signature:
    series:
      - { metric: "elasticsearch_cluster_health_unassigned_shards", direction: above }
      - { metric: "elasticsearch_cluster_health_status" }
      - { metric: "elasticsearch_cluster_health_active_shards_percent*", direction: below }
    logs:
      - "exceeded the maximum number of retries .*failed allocation"
      - "cluster health status changed from \\[?[a-z]+\\]? to \\[?(yellow|red)"
      - "no allocations are allowed due to cluster setting"
  scope: custom:elasticsearch
  max_duration: 25m
  proof: linted
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/cluster-reroute.html
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/red-yellow-cluster-status.html

parameters:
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
  switch_allocation_on:
    type: boolean
    description: Whether allocation is switched on again where a setting keeps it off.
    default: true

diagnose:
  - name: shards_are_unassigned
    type: command
    when: "!has(service.url) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.matches('^ *[1-9][0-9]*')
    timeout: 3500ms
  - name: they_gave_up_or_may_not
    type: command
    when: "!has(service.url) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_cat/shards?h=state,unassigned.reason"]
    expect: result.stdout.matches('UNASSIGNED +(ALLOCATION_FAILED|NODE_LEFT|REPLICA_ADDED|INDEX_CREATED|CLUSTER_RECOVERED|MANUAL_ALLOCATION)')
    timeout: 3500ms
    weight: weak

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
  - name: shards_before
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.matches('^ *[1-9][0-9]* *$')
    timeout_seconds: 25
    reason: With all shards in their places there is nothing to do.
  - name: settings_before
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/settings?flat_settings=true"]
    timeout_seconds: 25
    fail_action: escalate
  - name: no_disk_is_full
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: "!result.stdout.matches('^ *(9[0-9]|100)')"
    timeout_seconds: 25
    fail_action: escalate
    reason: Over the high watermark no shard is placed, however often it is tried.

steps:
  - name: switch_allocation_on_again
    type: command
    when: params.switch_allocation_on && checks.settings_before.stdout.matches('cluster\\.routing\\.allocation\\.enable"\\s*:\\s*"(none|primaries|new_primaries)"')
    argv: [curl, "${params.curl}", -X, PUT, -H, "Content-Type: application/json", -d, '{"persistent":{"cluster.routing.allocation.enable":null},"transient":{"cluster.routing.allocation.enable":null}}', "${params.url}/_cluster/settings"]
    timeout_seconds: 30
    fail_action: escalate
  - name: try_again
    type: command
    argv: [curl, "${params.curl}", -X, POST, --output, /dev/null, "${params.url}/_cluster/reroute?retry_failed=true&metric=none"]
    timeout_seconds: 60
    fail_action: escalate

verification:
  - name: all_shards_are_assigned
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.matches('^ *0 *$')
    timeout_seconds: 25
    retries: 60
    retry_delay: 15s
    hold: 10s
    fail_action: escalate
    reason: Large shards take their time; what stays is explained by _cluster/allocation/explain.

no_rollback_reason: Shards are where the cluster wants them; nothing was removed.
