metadata:
  name: elasticsearch_disk_watermark_cleanup
  version: "1.0.1"
  description: >
    Elasticsearch has run into its disk watermarks: "flood stage disk watermark [95%] exceeded on",
    "high disk watermark exceeded", indices are blocked with "FORBIDDEN/12/index read-only / allow
    delete (api)" or cluster_block_exception, and writes are rejected. Deletes the indices that the
    operator has named as expendable, and takes the read-only block away once there is room.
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
  proof: linted
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/fix-watermark-errors.html
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/indices-delete-index.html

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
  expendable:
    type: text
    description: The indices that may go, by their full names and joined by commas. None, only the
      block is lifted.
    from: service.expendable_indices
    default: ""
    pattern: "|[a-z0-9][a-z0-9._-]*(,[a-z0-9][a-z0-9._-]*){0,49}"

diagnose:
  - name: an_index_is_blocked
    type: command
    when: "!has(service.url) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
    expect: result.stdout.contains('"true"')
    timeout: 3500ms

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
  - name: it_answers
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status,number_of_nodes"]
    expect: result.stdout.contains('status')
    timeout_seconds: 25
    fail_action: escalate
  - name: it_is_over_its_watermark
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: result.stdout.matches('^ *(8[5-9]|9[0-9]|100)')
    timeout_seconds: 25
    reason: The fullest node comes first; below 85 percent there is nothing to do.
  - name: blocks_before
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
    timeout_seconds: 25

steps:
  - name: look_at_what_goes
    type: command
    when: params.expendable != ''
    argv: [curl, "${params.curl}", "${params.url}/_cat/indices/${params.expendable}?h=index,docs.count,store.size&expand_wildcards=none"]
    timeout_seconds: 25
    fail_action: escalate
    reason: All of them must exist; what they held is kept in the record.
  - name: delete_what_is_expendable
    type: command
    when: params.expendable != ''
    argv: [curl, "${params.curl}", -X, DELETE, "${params.url}/${params.expendable}?expand_wildcards=none"]
    timeout: 2m
    fail_action: escalate
  - name: wait_for_room
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cat/allocation?h=disk.percent&s=disk.percent:desc"]
    expect: "!result.stdout.matches('^ *(9[0-9]|100)')"
    timeout_seconds: 25
    retries: 20
    retry_delay: 10s
    fail_action: escalate
    reason: A block that is lifted on a full disk comes back at once.
  - name: lift_the_block
    type: command
    argv: [curl, "${params.curl}", -X, PUT, -H, "Content-Type: application/json", -d, '{"index.blocks.read_only_allow_delete":null}', "${params.url}/_all/_settings?expand_wildcards=all"]
    timeout: 1m
    fail_action: escalate

verification:
  - name: no_index_is_blocked
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_all/_settings/index.blocks.read_only_allow_delete?flat_settings=true&expand_wildcards=all"]
    expect: "!result.stdout.contains('\"true\"')"
    timeout_seconds: 25
    retries: 5
    retry_delay: 5s
    hold: 40s
    reason: Elasticsearch looks at its disks every 30 seconds and would block again.
  - name: the_cluster_is_not_red
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status"]
    expect: "!result.stdout.contains('red')"
    timeout_seconds: 25
    retries: 10
    retry_delay: 5s

no_rollback_reason: A deleted index is gone, which is why it has to be named and approved.
