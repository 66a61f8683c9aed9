metadata:
  name: app_5xx_rollback_release
  version: "2.0.0"
  summary: Roll back a recent release of an application that returns server errors.
  description: >
    An application answers with many 5xx errors since it was deployed: the error rate rises right after a release,
    exceptions that were never seen before are logged, health checks fail on the new version while the host and its
    dependencies are well. Goes back to the previous release with the configured command, restarts the service, and
    watches the error rate and the health check.
  tags: [application, 5xx, errors, release, deploy, rollback]
  impact: change
  idempotent: true
  services: []
  not_when:
    - database migration of the release has run
    - errors of an upstream or partner
    - feature flag
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: "http_requests_5xx*", direction: above }
      - { metric: "custom.http_5xx*", direction: above }
      - { metric: "nginx_*5xx*", direction: above }
      - { metric: haproxy_backend_http_responses_total, direction: above }
      - { metric: log.errors, direction: above }
    events:
      - { kind: health_check_failed, status: 500 }
    logs:
      - "(unhandled|uncaught) exception"
      - "internal server error"
      - "(deployed|released|rolled out) .*version"
  max_route: ask
  scope: service
  max_duration: 15m
  references:
    - https://sre.google/sre-book/release-engineering/

parameters:
  release_link:
    type: text
    description: The symbolic link to the current release. Its age is the age of the release.
    from: service.release_link
    default: none
    pattern: "none|/[A-Za-z0-9_./@-]+"
  within_minutes: { type: integer, default: 120, min: 1, max: 10080, description: An older release is not the cause. }

diagnose:
  - name: rollback_is_configured
    type: condition
    condition: has(service.rollback_command) && params.release_link != 'none'
  - name: release_is_recent
    type: command
    when: params.release_link != 'none'
    argv: [find, "${params.release_link}", -maxdepth, "0", -mmin, "-${params.within_minutes}", -print]
    expect: result.stdout != ''
  - name: returns_server_errors
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    expect_status: [500, 501, 502, 503, 504]
    timeout: 3500ms

pre_execution_checks:
  - use: severity_warrants_action
  - name: can_roll_back
    type: condition
    condition: has(service.rollback_command) && params.release_link != 'none'
    fail_action: escalate
    reason: Configure the service's `rollback_command` and `release_link`.
  - name: release_is_still_recent
    type: command
    argv: [find, "${params.release_link}", -maxdepth, "0", -mmin, "-${params.within_minutes}", -print]
    expect: result.stdout != ''
    fail_action: escalate
    reason: If the release has worked for long, the errors have another cause.
  - name: can_verify
    type: condition
    condition: has(service.health_url) || has(service.unit)
    fail_action: escalate
    reason: Configure the service's `health_url` or `unit`.
  - name: restart_loses_nothing
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    operation: may_restart
    fail_action: escalate
    reason: The guard before the restart would object only after the release has been switched.

steps:
  - { name: roll_back_release, type: command, argv: ["${service.rollback_command}"], timeout: 10m }
  - { name: restart, type: service, when: has(service.unit), operation: restart, timeout: 2m }

verification:
  - name: application_responds
    type: http_check
    when: has(service.health_url)
    url: ${service.health_url}
    timeout: 5s
    retries: 40
    hold: 30s
  - name: unit_stays_active
    type: systemd_unit
    when: has(service.unit)
    unit: ${service.unit}
    expect_state: active
    hold: 10s

no_rollback_reason: Hale has no command that deploys the newer release again.
