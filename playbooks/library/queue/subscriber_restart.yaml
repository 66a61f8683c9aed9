metadata:
  name: subscriber_restart
  version: "1.3.0"
  description: >
    A worker is alive, its unit is active and its health check is fine, and yet nobody takes what is sent to it over
    a message broker (NATS, Redis, RabbitMQ, MQTT): "no responders available for request", "no subscribers", "nobody
    is subscribed", "no consumers". The broker was restarted, and the worker came back to it without its
    subscription; or it lost its connection to the broker and never connected again. Restarts the worker, which subscribes as it starts, and waits until the check that told of it is
    content. The broker and its other clients are not touched.
  tags: [subscription, subscriber, responder, consumer, worker, broker, nats, redis, mqtt, reconnect]
  impact: routine
  idempotent: true
  proof: proven
  services: []
  not_when:
    - the broker itself is down
    - maximum connections exceeded
    - slow consumer
  signature:
    series:
      - { metric: check.state, direction: above }
    logs:
      - "no responders?( (is|are))?( available)?\\b"
      - "(^|[^a-z0-9.,])(no|0|without) (active )?(subscribers?|subscriptions?|consumers?|listeners?)\\b"
      - "(nobody|no one|not) (is )?(subscribed|listening)"
  max_route: execute
  scope: service
  max_duration: 10m
  references:
    - https://docs.nats.io/nats-concepts/core-nats/reqreply
    - https://redis.io/docs/latest/develop/pubsub/

parameters:
  broker:
    type: text
    description: A regular expression over the broker's unit on this host.
    from: service.broker_unit
    default: (nats|nats-server|redis|redis-server|valkey|valkey-server|rabbitmq-server|mosquitto|emqx|activemq|artemis)(@[^ ]+)?[.]service
  ports:
    type: text
    description: A regular expression over the ports where brokers listen.
    default: (4222|6379|5672|5671|1883|8883|6161[346])

diagnose:
  - name: the_broker_is_younger_than_it
    type: command
    argv: [ps, -e, --sort=start_time, -o, "unit:200="]
    expect: >-
      !has(service.unit) || service.unit.matches('^' + params.broker + '$') ? false : result.stdout.matches('(?m)^' +
      service.unit + ' *\\n(.*\\n)*' + params.broker + ' *$') ? true : null
    reason: One that was started after the broker subscribed to this broker.
  - name: it_has_lost_its_connection
    type: command
    argv: [ss, --tcp, --all, --numeric, --cgroup, --no-header]
    expect: >-
      has(service.unit) && result.stdout.matches('(?m)^LISTEN .*:' + params.ports + ' .*cgroup:') &&
      !result.stdout.matches('(?m)^(ESTAB .*:' + params.ports + '|LISTEN) .*/' + service.unit + '( |/|$)') ? true : null
    reason: A broker listens here, and nothing of its unit is connected to one. Who listens itself may be one that only publishes.
  - name: it_runs
    type: systemd_unit
    weight: weak
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
  - name: a_check_of_it_tells_so
    type: condition
    weight: weak
    condition: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    reason: A log that complains of it is that of somebody who asks, not of who should answer.
  - name: it_says_that_it_is_well
    type: http_check
    weight: weak
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 3s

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
  - name: it_has_a_unit
    type: condition
    condition: has(service.unit)
    fail_action: escalate
    reason: Configure `unit` of this service.
  - name: a_check_will_tell_whether_it_helped
    type: condition
    condition: "incident.events.exists(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))"
    fail_action: escalate
    reason: Who complains in a log may be the one that asks, not the one that should answer.
  - name: it_fails_still
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value > 0.0
    max_age: 10m
    reason: It may have subscribed meanwhile.
  - name: its_process
    type: systemd_unit
    unit: ${service.unit}
    expect: result.active_state == 'active' && result.main_pid > 0
    timeout_seconds: 10
    fail_action: escalate
  - name: its_connections
    type: command
    argv: [ss, --tcp, --all, --numeric, --cgroup, --no-header]
    expect: result.stdout.matches('(?m)^LISTEN .*:' + params.ports + ' .*cgroup:')
    timeout_seconds: 5
    fail_action: escalate
    reason: No broker listens on this host.
  # All that it has had to do with others is over, and it computes nothing: it is not at a last piece of work.
  - name: it_is_at_no_work
    type: command
    when: "!checks.its_connections.stdout.matches('(?m)^ESTAB .*:' + params.ports + ' .*/' + service.unit + '( |/|$)')"
    argv: [ps, -e, -L, -o, "stat=,unit:200="]
    expect: >-
      !result.stdout.matches('(?m)^[^S][^ ]* +' + service.unit + ' *$') &&
      !checks.its_connections.stdout.matches('(?m)^(ESTAB|LISTEN) .*/' + service.unit + '( |/|$)')
    timeout_seconds: 5
    fail_action: escalate
    reason: It has lost its broker, and may still be at work on what it got last.
  - name: the_broker_was_started_after_it
    type: command
    when: "!has(checks.it_is_at_no_work)"
    argv: [ps, -e, --sort=start_time, -o, "unit:200="]
    expect: >-
      !service.unit.matches('^' + params.broker + '$') && result.stdout.matches('(?m)^' + service.unit +
      ' *\\n(.*\\n)*' + params.broker + ' *$')
    timeout_seconds: 10
    fail_action: escalate
    reason: It subscribed to this very broker as it started; something else is wrong.
  - name: it_is_connected_to_a_broker_here
    type: command
    when: "!has(checks.it_is_at_no_work)"
    argv: [ss, --tcp, --numeric, --processes, --no-header, state, established]
    expect: >-
      result.stdout.matches('(?m):' + params.ports + ' +[^ ]*pid=' + string(checks.its_process.main_pid) + ',') ||
      result.stdout.matches('(?m):' + params.ports + ' +users:.*pid=' + string(checks.its_process.main_pid) + ',')
    timeout_seconds: 5
    fail_action: escalate
    reason: Where it talks to another broker, the one here has nothing to do with it.
  - name: a_restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    timeout_seconds: 15
    fail_action: escalate
    reason: What it holds in a deleted file would be gone, a copy of its files torn, or it waits for the lock of another.

steps:
  - name: restart_it
    type: systemd_unit
    unit: ${service.unit}
    operation: restart
    expect_state: active
    timeout_seconds: 100
    fail_action: escalate

verification:
  - name: its_unit_stays_active
    type: systemd_unit
    unit: ${service.unit}
    expect_state: active
    hold: 2s
  - name: it_answers
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout_seconds: 5
    retries: 20
    retry_delay: 500ms
    hold: 2s
  - name: the_check_is_content
    type: metric_check
    series: >-
      check.state{check="${incident.events.filter(e, e.message.matches('^check [A-Za-z0-9_.-]+ fails: '))[0].origin}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 5s

no_rollback_reason: A worker that nobody reached has nothing to go back to.
