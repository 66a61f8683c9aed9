metadata:
  name: elasticsearch_node_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Restart an Elasticsearch node that is down, and wait until every primary shard is assigned.
  description: >
    An Elasticsearch node does not answer: its process is gone or its JVM ended with
    OutOfMemoryError, port 9200 refuses, the others log "node-left" and "master node changed", or
    this node says "master not discovered yet" for minutes while the cluster has one. Restarts the
    node and waits until it has joined and its shards have come back.
  tags: [elasticsearch, node, restart, jvm]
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
    events:
      - { kind: unit_failed, unit: [elasticsearch.service, opensearch.service] }
    logs:
      - "fatal error in thread \\[.*exiting"
      - "node-left\\["
      - "master not discovered( or elected)? yet"
  max_duration: 20m
  proof: linted
  references:
    - https://www.elastic.co/guide/en/elasticsearch/reference/current/restart-cluster.html

parameters:
  starts_slowly: { default: true }
  unit:
    type: text
    description: The unit. If it is empty, the service's `restart_command` is used.
    from: "has(service.restart_command) && !has(service.unit) ? '' : service.unit"
    default: elasticsearch.service
    pattern: "([A-Za-z0-9_.@:-]+\\.service)?"
  url:
    type: text
    description: This node's HTTP interface.
    from: service.url
    default: http://127.0.0.1:9200
    pattern: "https?://[A-Za-z0-9.:_-]+"
  curl:
    type: text_list
    description: The options of curl. Add `--netrc-file` and `--cacert` if security is enabled.
    from: service.curl_options
    default: [--silent, --show-error, --fail, --max-time, "20"]
  data:
    type: text
    description: The data directory. A full disk there prevents the restart.
    from: service.data_dir
    default: /var/lib/elasticsearch
    pattern: "/[A-Za-z0-9_./-]+"

target:
  unit: ${params.unit}
  data_dir: ${params.data}

pre_execution_checks:
  - use: service_is_product
    with: { names: "elastic|opensearch" }
  - name: is_out_of_the_cluster
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?local=true&timeout=5s"]
    expect_exit: [7, 22, 28, 52, 56]
    expect: result.exit != 22 || result.stderr.contains('503')
    reason: A node without a master responds with 503. Any other response shows that it is a member.

verification:
  - name: primaries_are_assigned
    type: command
    argv: [curl, "${params.curl}", "${params.url}/_cluster/health?filter_path=status"]
    expect: result.stdout.matches('green|yellow')
    retries: 60
    retry_delay: 10s
    hold: 10s
