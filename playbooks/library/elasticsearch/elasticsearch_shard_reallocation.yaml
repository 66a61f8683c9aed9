metadata:
  name: elasticsearch_shard_reallocation
  version: "2.0.0"
  summary: Enable Elasticsearch's shard allocation and retry the allocations that failed.
  description: >
    Elasticsearch shards stay unassigned: the cluster is yellow or red although all nodes are back, "shard has
    exceeded the maximum number of retries [5] on failed allocation attempts", ALLOCATION_FAILED, or allocation was
    switched off for a rolling restart and forgotten. Switches allocation on again and lets the cluster retry the
    shards that gave up.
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
  proof: proven
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/cluster-reroute.html
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/red-yellow-cluster-status.html

parameters:
  url:
    type: text
    description: The address of this node's HTTP API.
    from: service.url
    default: http://127.0.0.1:9200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: The options of curl. Add `--netrc-file` and `--cacert` if security is enabled.
    from: service.curl_options
    default: [--silent, --show-error, --fail, --max-time, "20"]
  switch_allocation_on:
    type: boolean
    description: Whether to enable allocation if a cluster setting restricts it.
    default: true

diagnose:
  - name: shards_are_unassigned
    type: command
    measures: true
    when: >-
      !has(service.url) || service.?port.orValue(0) == 9200 ||
      facts.service.names.exists(name, name.matches('(?i)elastic|opensearch'))
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.matches('^ *[1-9][0-9]*')
    timeout: 3500ms
  - name: retry_may_assign_them
    type: command
    weight: weak
    when: >-
      !has(service.url) || service.?port.orValue(0) == 9200 ||
      facts.service.names.exists(name, name.matches('(?i)elastic|opensearch'))
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_cat/shards?h=state,unassigned.reason"]
    expect: >-
      result.stdout.matches(
      'UNASSIGNED +(ALLOCATION_FAILED|NODE_LEFT|REPLICA_ADDED|INDEX_CREATED|CLUSTER_RECOVERED|MANUAL_ALLOCATION)')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: shards_are_still_unassigned
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.trim().matches('^[1-9][0-9]*$')
  - name: settings
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/settings?flat_settings=true"]
    fail_action: escalate
  - name: no_disk_is_full
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: "!result.stdout.matches('^ *(9[0-9]|100)')"
    fail_action: escalate
    reason: A node above the high watermark accepts no shards.

steps:
  - name: enable_allocation
    type: command
    when: >-
      params.switch_allocation_on && checks.settings.stdout.matches(
      'cluster\\.routing\\.allocation\\.enable"\\s*:\\s*"(none|primaries|new_primaries)"')
    reverses: shard allocation was restricted
    argv: [curl, "${params.curl}", -X, PUT, -H, "Content-Type: application/json", -d,
      '{"persistent":{"cluster.routing.allocation.enable":null},
      "transient":{"cluster.routing.allocation.enable":null}}', "${params.url}/_cluster/settings"]
  - name: retry_failed_allocations
    type: command
    argv: [curl, "${params.curl}", -X, POST, --output, /dev/null,
      "${params.url}/_cluster/reroute?retry_failed=true&metric=none"]
    timeout: 60s

verification:
  - name: all_shards_are_assigned
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/health?h=unassign"]
    expect: result.stdout.trim() == '0'
    retries: 60
    retry_delay: 15s
    hold: 10s
    reason: For a shard that stays unassigned, see `_cluster/allocation/explain`.

no_rollback_reason: >-
  An allocation cannot be undone, and restricting allocation again would keep the remaining shards from recovering.
  The record has the previous settings.
