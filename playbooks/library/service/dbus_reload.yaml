metadata:
  name: dbus_reload
  version: "1.0.0"
  description: >
    The system bus refuses its clients: "The maximum number of active connections for UID 0 has been
    reached", "The maximum number of pending replies per connection has been reached",
    "org.freedesktop.DBus.Error.LimitsExceeded", "Access denied: rejected send message" after a new
    policy was installed. Lets dbus read its configuration again; the bus is never restarted, since
    everything on the host hangs on it.
  tags: [dbus, bus, limits]
  impact: routine
  idempotent: true
  services: [dbus, dbus-daemon, dbus-broker]
  signature:
    series:
      - { metric: check.state, direction: above }
      - { metric: log.errors, direction: above }
    logs:
      - "maximum number of (active connections|pending replies|match rules)"
      - "DBus\\.Error\\.LimitsExceeded"
      - "rejected send message"
  max_route: ask
  proof: linted
  scope: host
  max_duration: 2m
  references:
    - https://dbus.freedesktop.org/doc/dbus-daemon.1.html

diagnose:
  - name: the_bus_still_answers
    type: command
    argv: [busctl, --system, --timeout=3, call, org.freedesktop.DBus, /org/freedesktop/DBus, org.freedesktop.DBus, GetId]
    expect: result.stdout.startsWith('s ')
    timeout: 3500ms
    weight: weak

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
  - name: it_runs
    type: systemd_unit
    unit: dbus.service
    expect_state: active
    fail_action: escalate
    reason: A bus that is down takes a person, and most likely a reboot.

steps:
  - name: read_the_configuration
    type: systemd_unit
    unit: dbus.service
    operation: reload
    timeout_seconds: 30
    fail_action: escalate

verification:
  - name: a_client_is_served
    type: command
    argv: [busctl, --system, --timeout=5, call, org.freedesktop.DBus, /org/freedesktop/DBus, org.freedesktop.DBus, GetId]
    expect: result.stdout.startsWith('s ')
    timeout_seconds: 10
    retries: 5
    hold: 2s

no_rollback_reason: A reload takes what is on disk; wrong limits or policies are corrected there.
