metadata:
  name: elasticsearch_heap_pressure_relief
  version: "1.0.1"
  description: >
    The JVM heap of an Elasticsearch node is nearly full: heap used percent stays above 85 to 90,
    "[gc] overhead, spent" warnings repeat, requests fail with circuit_breaking_exception "Data too
    large", ElasticsearchHeapUsageTooHigh fires. Clears the field data, query and request caches of
    this node, and cancels searches that still run if the heap stays full.
  tags: [elasticsearch, heap, jvm, gc, circuit-breaker]
  impact: change
  idempotent: true
  services: [elasticsearch]
  aliases: [opensearch]
  not_when:
    - disk watermark
    - outofmemoryerror heap dump
    - node not responding
  signature:
    series:
      - { metric: "elasticsearch_jvm_memory_used_bytes", direction: above }
      - { metric: "elasticsearch_jvm_*", direction: above }
      - { metric: "elasticsearch_breakers_tripped", direction: above }
    logs:
      - "circuit_?breaking_?exception"
      - "\\[gc\\]\\[?.*overhead, spent"
      - "elasticsearchheapusage(toohigh|warning)"
  scope: service
  max_duration: 8m
  proof: linted
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/high-jvm-memory-pressure.html
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/indices-clearcache.html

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
  cancel_searches:
    type: boolean
    description: Whether running searches are cancelled if clearing caches was not enough.
    default: true

diagnose:
  - name: its_heap_is_nearly_full
    type: command
    when: "!has(service.url) || (service.?software.orValue('') + ' ' + service.?unit.orValue('') + ' ' + service.?name.orValue('')).matches('(?i)(elastic|opensearch)') || service.?port.orValue(0) == 9200"
    argv: [curl, "${params.curl}", --max-time, "4", "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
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
  - name: heap_is_nearly_full
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
    timeout_seconds: 25
    retries: 3
    retry_delay: 5s
    reason: Below that the collector does its work.

steps:
  - name: clear_caches
    type: command
    argv: [curl, "${params.curl}", -X, POST, "${params.url}/_cache/clear?fielddata=true&query=true&request=true"]
    timeout_seconds: 60
    fail_action: escalate
    reason: They fill again from the indices; searches are slower for a while.
  - name: let_it_collect
    type: wait
    duration: 20s
  - name: heap_afterwards
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    timeout_seconds: 25
    fail_action: escalate
  - name: cancel_searches
    type: command
    when: params.cancel_searches && steps.heap_afterwards.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
    argv: [curl, "${params.curl}", -X, POST, --output, /dev/null, "${params.url}/_tasks/_cancel?actions=*search&nodes=_local"]
    timeout_seconds: 60
    fail_action: warn

verification:
  - name: heap_has_room
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*([0-9]|[1-7][0-9]|8[0-4])[^0-9]')
    timeout_seconds: 25
    retries: 20
    retry_delay: 5s
    hold: 30s
    fail_action: escalate
    reason: If it stays full, the heap is too small or the mapping too large for it.

no_rollback_reason: Caches fill again by themselves; a cancelled search can be sent again.
