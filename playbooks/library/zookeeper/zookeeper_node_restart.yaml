metadata:
  name: zookeeper_node_restart
  version: "2.0.0"
  alias_of: service_restart
  remedy: other
  summary: Start a ZooKeeper server that is down, and wait until it has joined the ensemble.
  description: >
    A ZooKeeper server is down: its Java process was killed or crashed, connection refused on
    port 2181, ruok gets no imok, "It is probably not running", zk_up is 0 and the ensemble has
    one member less. Starts this server again by its unit or command and waits until it is
    leader, follower or standalone and serves requests.
  tags: [zookeeper, ensemble, restart, down]
  services: [zookeeper]
  not_when:
    - transaction log is damaged
    - majority of the ensemble is down
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: systemd.unit_active, direction: below }
      - { metric: check.state, direction: above }
      - { metric: zk_up, direction: below }
      - { metric: zk_synced_followers, direction: below }
    events:
      - { kind: health_check_failed, service: "*zookeeper*",
          cause: [refused, timeout, process_gone, process_zombie, process_stopped] }
      - { kind: unit_failed, unit: "*zookeeper*", result: [signal, exit-code, core-dump] }
    logs:
      - "it is probably not running"
      - "unable to read additional data from server"
  proof: proven
  max_duration: 5m
  references:
    - https://zookeeper.apache.org/doc/current/zookeeperAdmin.html

parameters:
  causes: { default: [crashed, stopped] }
  host:
    type: text
    description: The address on which the server listens for clients.
    from: service.host
    default: "127.0.0.1"
    pattern: "[A-Za-z0-9.:_-]+"
  port:
    type: integer
    description: The port for clients.
    from: service.port
    default: 2181
    min: 1
    max: 65535

target:
  host: ${params.host}
  port: ${params.port}

pre_execution_checks:
  - use: service_is_product
    with: { names: "zookeeper|zk" }
  - name: port_is_known
    type: condition
    condition: has(service.unit) || has(service.port)
    fail_action: escalate
    reason: Configure the service's `port`. The default port alone does not show that it is down.
  - name: nothing_listens
    type: condition
    when: has(facts.port)
    condition: "!facts.port.is_listening"
    reason: A server that accepts connections may still hold replicas that the cluster needs.

verification:
  - name: has_a_role
    type: command
    argv: ["${service.?zookeeper_bin.orValue('/usr/share/zookeeper/bin')}/zkServer.sh", status]
    expect: "result.stdout.matches('Mode: (leader|follower|standalone|observer)')"
    retries: 30
    retry_delay: 2s
    hold: 6s
