metadata:
  name: elasticsearch_disk_watermark_cleanup
  version: "2.0.0"
  summary: Delete expendable Elasticsearch indices and remove the read-only block.
  description: >
    Elasticsearch has run into its disk watermarks: "flood stage disk watermark [95%] exceeded on", "high disk
    watermark exceeded", indices are blocked with "FORBIDDEN/12/index read-only / allow delete (api)" or
    cluster_block_exception, and writes are rejected. Deletes the indices that the operator has named as expendable,
    and takes the read-only block away once there is room.
  tags: [elasticsearch, disk, watermark, read-only, indices]
  impact: change
  idempotent: true
  services: [elasticsearch]
  aliases: [opensearch]
  not_when:
    - heap pressure circuit breaker
    - unassigned shards corrupt
  signature:
    series:
      - { metric: "elasticsearch_filesystem_data_available_bytes", direction: below }
      - { metric: "elasticsearch_filesystem_data_*", direction: below }
      - { metric: system.disk_usage_percent, direction: above }
      - { metric: system.disk_free_bytes, direction: below }
    logs:
      - "(flood stage|high) disk watermark \\[?.*exceeded"
      - "forbidden/12/index read-only"
      - "index \\[?.*blocked by: .*read-only"
  max_route: ask
  scope: custom:elasticsearch
  max_duration: 15m
  proof: proven
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/fix-watermark-errors.html
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/indices-delete-index.html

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
  expendable:
    type: text
    description: The full names of the indices to delete, separated by commas. Without any, only the block is removed.
    from: service.expendable_indices
    default: ""
    pattern: "|[a-z0-9][a-z0-9._-]*(,[a-z0-9][a-z0-9._-]*){0,49}"

diagnose:
  - name: index_is_blocked
    type: command
    when: >-
      !has(service.url) || service.?port.orValue(0) == 9200 ||
      facts.service.names.exists(name, name.matches('(?i)elastic|opensearch'))
    argv: [curl, "${params.curl}", --max-time, "4",
      "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
    expect: result.stdout.contains('"true"')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: cluster_responds
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status,number_of_nodes"]
    expect: result.stdout.contains('status')
    fail_action: escalate
  - name: fullest_node_exceeds_watermark
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: result.stdout.matches('^ *(8[5-9]|9[0-9]|100)')
  - name: record_blocks
    type: command
    argv: [curl, "${params.curl}",
      "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
  - name: expendable_indices_exist
    type: command
    when: params.expendable != ''
    argv: [curl, "${params.curl}",
      "${params.url}/_cat/indices/${params.expendable}?h=index,docs.count,store.size&expand_wildcards=none"]
    fail_action: escalate
    reason: The audit record keeps their sizes.

steps:
  - name: delete_expendable_indices
    type: command
    when: params.expendable != ''
    argv: [curl, "${params.curl}", -X, DELETE, "${params.url}/${params.expendable}?expand_wildcards=none"]
    timeout: 2m
  - name: wait_for_free_space
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: "!result.stdout.matches('^ *(9[0-9]|100)')"
    retries: 20
    retry_delay: 10s
    reason: On a full disk, the block would return at once.
  - name: remove_block
    type: command
    argv: [curl, "${params.curl}", -X, PUT, -H, "Content-Type: application/json",
      -d, '{"index.blocks.read_only_allow_delete":null}', "${params.url}/_all/_settings?expand_wildcards=all"]
    timeout: 1m

verification:
  - name: no_index_is_blocked
    type: command
    argv: [curl, "${params.curl}",
      "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
    expect: "!result.stdout.contains('\"true\"')"
    retries: 5
    retry_delay: 5s
    hold: 40s
    reason: Elasticsearch checks its disks every 30 s.
  - name: cluster_is_not_red
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status"]
    expect: "!result.stdout.contains('red')"
    retries: 10
    retry_delay: 5s

no_rollback_reason: A deleted index cannot be restored. Elasticsearch sets the block again if a disk fills up.
