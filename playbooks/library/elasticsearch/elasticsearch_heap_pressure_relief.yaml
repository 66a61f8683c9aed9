metadata:
  name: elasticsearch_heap_pressure_relief
  version: "2.0.0"
  summary: Clear Elasticsearch's caches when its heap is full, then cancel searches if needed.
  description: >
    The JVM heap of an Elasticsearch node is nearly full: heap used percent stays above 85 to 90, "[gc] overhead,
    spent" warnings repeat, requests fail with circuit_breaking_exception "Data too large",
    ElasticsearchHeapUsageTooHigh fires. Clears the field data, query and request caches of this node, and cancels
    searches that still run if the heap stays full.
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
    description: The address of this node's HTTP API.
    from: service.url
    default: http://127.0.0.1:9200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: The options of curl. Add `--netrc-file` and `--cacert` if security is enabled.
    from: service.curl_options
    default: [--silent, --show-error, --fail, --max-time, "20"]
  cancel_searches:
    type: boolean
    description: Whether to cancel running searches if clearing the caches is not enough.
    default: true

diagnose:
  - name: heap_is_nearly_full
    type: command
    when: >-
      !has(service.url) || service.?port.orValue(0) == 9200 ||
      facts.service.names.exists(name, name.matches('(?i)elastic|opensearch'))
    argv: [curl, "${params.curl}", --max-time, "4",
      "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: heap_is_still_nearly_full
    type: command
    argv: [curl, "${params.curl}",
      "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
    retries: 3
    retry_delay: 5s

steps:
  - name: clear_caches
    type: command
    argv: [curl, "${params.curl}", -X, POST, "${params.url}/_cache/clear?fielddata=true&query=true&request=true"]
    timeout: 60s
    reason: Searches are slower until the caches have filled again.
  - { name: wait_for_garbage_collection, type: wait, duration: 20s }
  - name: heap
    type: command
    argv: [curl, "${params.curl}",
      "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
  - name: cancel_searches
    type: command
    when: params.cancel_searches && steps.heap.stdout.matches('heap_used_percent"\\s*:\\s*(8[5-9]|9[0-9]|100)')
    argv: [curl, "${params.curl}", -X, POST, --output, /dev/null,
      "${params.url}/_tasks/_cancel?actions=*search&nodes=_local"]
    timeout: 60s

verification:
  - name: heap_has_room
    type: command
    argv: [curl, "${params.curl}",
      "${params.url}/_nodes/_local/stats/jvm?filter_path=nodes.*.jvm.mem.heap_used_percent"]
    expect: result.stdout.matches('heap_used_percent"\\s*:\\s*([0-9]|[1-7][0-9]|8[0-4])[^0-9]')
    retries: 20
    retry_delay: 5s
    hold: 30s
    reason: A heap that stays full is too small for the node's data.

no_rollback_reason: Cleared caches and canceled searches cannot be restored. The caches fill again by themselves.
