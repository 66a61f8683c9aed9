metadata:
  name: rabbitmq_vhost_restart
  version: "1.0.0"
  description: >
    One virtual host of RabbitMQ is down while the broker runs and others work: "access to vhost
    refused for user: vhost is down", INTERNAL_ERROR on connection.open, its message store or
    supervisor has crashed, and its queues can't be reached. Starts the virtual hosts that are down
    on this node again; the others and their connections are left alone, and messages are kept.
  tags: [rabbitmq, vhost, virtual-host, down, restart]
  impact: routine
  idempotent: true
  services: [rabbitmq]
  not_when:
    - connection limit is reached
    - memory resource limit alarm
    - no space left on device
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
      - { metric: health.up, direction: below }
    logs:
      - "(vhost|virtual host) \\S+ is (down|stopped|not running)"
      - "unable to recover vhost"
      - "(vhost|virtual host) .*(supervisor|message store).*(crash|terminat|shut ?down)"
  max_route: execute
  scope: service
  max_duration: 8m
  proof: proven
  references:
    - https://www.rabbitmq.com/docs/vhosts
    - https://www.rabbitmq.com/docs/man/rabbitmqctl.8#restart_vhost

diagnose:
  - name: one_is_said_to_be_down
    type: condition
    condition: incident.events.exists(e, e.message.matches('(?i)(vhost|virtual host) \\S+ is (down|stopped|not running)'))
    reason: Its own command line takes too long for a quick look.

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
    condition: "incident.severity in ['warning', 'critical']"
  - name: the_broker_runs
    type: command
    argv: [rabbitmq-diagnostics, -q, check_running]
    timeout_seconds: 30
    retries: 1
    retry_delay: 2s
    fail_action: escalate
    reason: Where the whole node is down, or still boots, it is the node that needs help.
  - name: one_is_down
    type: command
    argv: [rabbitmqctl, -q, eval, "[V || V <- rabbit_vhost:list_names(), not rabbit_vhost_sup_sup:is_vhost_alive(V)]."]
    expect: "result.stdout.trim().startsWith('[<<')"
    timeout_seconds: 30
    reason: Where all are up, nothing has to be started.
  - name: its_disk_has_room
    type: file
    path: "${service.?data_dir.orValue('/var/lib/rabbitmq')}/*"
    operation: stat
    expect: result.used_percent == null || result.used_percent < 97.0
    fail_action: escalate
    reason: On a full disk its message store would crash again.

steps:
  - name: start_those_that_are_down
    type: command
    argv:
      - rabbitmqctl
      - -q
      - eval
      - >-
        [{V, element(1, rabbit_vhost_sup_sup:start_vhost(V))}
        || V <- rabbit_vhost:list_names(), not rabbit_vhost_sup_sup:is_vhost_alive(V)].
    expect: "!result.stdout.contains(',error}')"
    timeout: 3m
    fail_action: escalate
    reason: It is what `rabbitmqctl restart_vhost` does, for each that is down. One that can't recover its messages is
      for a person; nothing is deleted.

verification:
  - name: all_are_up
    type: command
    argv: [rabbitmqctl, -q, eval, "[V || V <- rabbit_vhost:list_names(), not rabbit_vhost_sup_sup:is_vhost_alive(V)]."]
    expect: result.stdout.trim() == '[]'
    timeout_seconds: 30
    retries: 5
    retry_delay: 1s
    hold: 8s
    fail_action: escalate
    reason: One whose store crashes again needs a person.
  - name: it_takes_connections
    type: command
    argv: [rabbitmq-diagnostics, -q, check_port_connectivity]
    timeout_seconds: 30
    retries: 3
    retry_delay: 1s

no_rollback_reason: A virtual host that is up again needs nothing undone.
