metadata:
  name: certificate_reload
  version: "1.1.0"
  summary: Reload a service whose certificate is about to expire, although its file was renewed.
  description: >
    A certificate was renewed, and the service still presents the previous one, which is about to expire. The new one
    has its key, the same names and a trusted issuer, and no other change waits for a reload. Reloads the service.
  tags: [tls, certificate, reload]
  ranked: false
  impact: routine
  idempotent: true
  proof: proven
  max_route: execute
  scope: service
  max_duration: 5m
  references:
    - https://www.freedesktop.org/software/systemd/man/systemctl.html

diagnose:
  - name: is_outdated
    type: condition
    measures: true
    timeout: 7s
    condition: >-
      has(facts.renewal) && facts.renewal.is_reload_due && facts.renewal.can_reload && !has(facts.renewal.hazard)
    reason: It presents its file or one with time left, has no reload, or a reload would do more.

pre_execution_checks:
  - name: is_still_outdated
    type: condition
    condition: >-
      has(facts.renewal) && facts.renewal.is_reload_due && facts.renewal.can_reload && !has(facts.renewal.hazard)
    reason: It was reloaded or edited meanwhile.

steps:
  - { name: reload, type: service, operation: reload, timeout: 60s }

verification:
  - { name: is_presented, type: condition, condition: "!has(facts.renewal.unloaded)", retries: 10, retry_delay: 1s }
  - use: service_is_healthy

no_rollback_reason: The previous certificate may no longer be on disk.
