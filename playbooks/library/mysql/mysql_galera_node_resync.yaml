metadata:
  name: mysql_galera_node_resync
  version: "1.0.1"
  description: >
    A Galera node of MariaDB, Percona XtraDB Cluster or MySQL has fallen out of its cluster while
    the others go on: wsrep_ready is OFF, wsrep_cluster_status is non-Primary or Disconnected,
    "WSREP has not yet prepared node for application use" (1047), wsrep_local_state_comment is not
    Synced, cluster size dropped by one. After a person agreed it restarts this node alone, so
    that it joins and catches up by a state transfer, and waits until it is Synced.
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
  connect:
    type: text_list
    description: How the client reaches the server, as a user that may see and end all sessions.
    from: >-
      has(service.mysql_connect) ? service.mysql_connect : ['--connect-timeout=3'] + (service.?port.orValue(3306) != 3306 &&
      (service.?software.orValue('') + ' ' + service.?unit.orValue('')).matches('(?i)(mysql|mariadb|percona)') ?
      ['--protocol=TCP', '--host=' + service.?host.orValue('127.0.0.1'), '--port=' + string(service.port)] : [])
    default: ["--connect-timeout=3"]
  peer:
    type: text_list
    description: How another node of the cluster is reached, to see that it is Primary.
    from: service.galera_peer_connect
    default: ["--host=localhost", "--protocol=tcp", "--connect-timeout=3"]

diagnose:
  - name: it_is_not_synced
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SHOW GLOBAL STATUS LIKE 'wsrep_local_state_comment'"]
    expect: result.stdout.contains('wsrep_local_state_comment') && !result.stdout.matches('(Synced|Donor|Join)')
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
  - name: incident_is_grave_enough
    type: condition
    condition: incident.severity in ['warning', 'critical']
  - name: there_is_a_unit
    type: condition
    condition: has(service.unit) || has(service.restart_command)
    fail_action: escalate
    reason: Configure `unit` or `restart_command` of this service.
  - name: another_node_is_primary
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.peer}", --batch, --skip-column-names, --execute, "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_status'"]
    expect: result.stdout.matches('\\sPrimary')
    timeout_seconds: 10
    fail_action: escalate
    reason: A node that is restarted without a Primary component can't join anything.

steps:
  - name: restart_the_unit
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: restart
    timeout_seconds: 3600
    fail_action: escalate
    reason: A full state transfer may take long; systemd waits for it.
  - name: restart_by_command
    type: command
    when: "!has(service.unit)"
    argv: ["${service.restart_command}"]
    timeout_seconds: 3600
    fail_action: escalate

verification:
  - name: it_is_synced
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SHOW GLOBAL STATUS LIKE 'wsrep_local_state_comment'"]
    expect: result.stdout.contains('Synced')
    timeout_seconds: 10
    retries: 60
    retry_delay: 30s
    hold: 30s
    fail_action: escalate
  - name: it_is_primary
    type: command
    argv: ["${service.?mysql_client.orValue('mysql')}", "${params.connect}", "--batch", "--skip-column-names", "--execute", "SHOW GLOBAL STATUS LIKE 'wsrep_cluster_status'"]
    expect: result.stdout.matches('\\sPrimary')
    timeout_seconds: 10
    retries: 5

no_rollback_reason: A node that left its cluster has nothing to go back to; if it does not join, a
  person is told.
