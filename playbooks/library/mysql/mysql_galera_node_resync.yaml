metadata:
  name: mysql_galera_node_resync
  version: "2.0.0"
  summary: Restart a Galera node that has left its cluster, and wait until it is synced.
  description: >
    A Galera node of MariaDB, Percona XtraDB Cluster or MySQL has fallen out of its cluster while the others go on:
    wsrep_ready is OFF, wsrep_cluster_status is non-Primary or Disconnected, "WSREP has not yet prepared node for
    application use" (1047), wsrep_local_state_comment is not Synced, cluster size dropped by one. After a person
    agreed it restarts this node alone, so that it joins and catches up by a state transfer, and waits until it is
    Synced.
  tags: [mysql, mariadb, galera, cluster, wsrep]
  impact: change
  idempotent: true
  services: [mysql, mariadb, galera]
  aliases: [percona]
  not_when:
    - no other node is Primary, so that the cluster has to be bootstrapped by a person
    - the node is Donor or Joining and will be Synced by itself
  signature:
    series:
      - { metric: "mysql_global_status_wsrep_ready*", direction: below }
      - { metric: "mysql_global_status_wsrep_cluster_size*", direction: below }
      - { metric: "mysql_global_status_wsrep_local_state*", direction: below }
      - { metric: check.state, direction: above }
    logs:
      - "WSREP has not yet prepared node"
      - "wsrep_cluster_status.*(non-Primary|Disconnected)"
      - "WSREP: .*(non-primary|evicted|inconsisten|node consistency compromised)"
      - "WSREP: (Failed to prepare for|SST|IST).*fail"
  max_route: ask
  scope: service
  max_duration: 2h
  references:
    - https://galeracluster.com/library/documentation/node-failure.html
    - https://mariadb.com/kb/en/galera-cluster-status-variables/

parameters:
  connect: { type: text_list, from: service.mysql_connect, default: [], description: The client's options. }
  peer:
    type: text_list
    description: The client's options for another node of the cluster.
    from: service.galera_peer_connect
    default: [--host=localhost, --protocol=tcp, --connect-timeout=3]

target:
  mysql_connect: ${params.connect}

diagnose:
  - name: node_is_not_synced
    type: mysql_query
    query: SHOW GLOBAL STATUS LIKE 'wsrep_local_state_comment'
    expect: result.rows.exists(r, !r.Value.matches('Synced|Donor|Join'))
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_restart
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure the service's `unit` or `restart_command`.
  - name: another_node_is_primary
    type: command
    argv:
      - ${service.?mysql_client.orValue('mysql')}
      - ${params.peer}
      - --batch
      - --skip-column-names
      - --execute=SHOW GLOBAL STATUS LIKE 'wsrep_cluster_status'
    expect: result.stdout.matches('\\sPrimary')
    timeout: 10s
    fail_action: escalate
    reason: Without a primary component, the restarted node would have nothing to join.

steps:
  - { name: restart, type: service, operation: restart, timeout: 1h, reason: A full state transfer can take long. }

verification:
  - name: node_is_synced
    type: mysql_query
    query: SHOW GLOBAL STATUS LIKE 'wsrep_local_state_comment'
    expect: result.rows.exists(r, r.Value.contains('Synced'))
    timeout: 10s
    retries: 60
    retry_delay: 30s
    hold: 30s
  - name: node_is_in_primary_component
    type: mysql_query
    query: SHOW GLOBAL STATUS LIKE 'wsrep_cluster_status'
    expect: result.rows.exists(r, r.Value == 'Primary')
    timeout: 10s
    retries: 5

no_rollback_reason: A restart and a state transfer cannot be undone.
