metadata:
  name: shop_repair
  version: "1.0.0"
  description: >-
    shop health check down: the health check of shop fails and shop responds with 503.
    Calls the repair endpoint of shop.
  idempotent: true
  services: [shop]
  signature:
    series: [{ metric: health.up, direction: below }]
    logs: ["health check .* of shop fails"]
  scope: service
  max_duration: 5m

parameters:
  url:
    type: text
    description: The base URL of the service.
    default: http://127.0.0.1:7400
  max_recurrence:
    type: integer
    description: The most recurrences for which the playbook runs.
    default: 100
    min: 1

pre_execution_checks:
  - { name: not_in_maintenance, type: tag_check, tag: maintenance_mode, expect_value: false }
  - { name: nothing_else_runs, type: concurrency_check, scope: host, fail_action: wait, max_wait: 60s }
  - name: below_recurrence_limit
    type: condition
    condition: incident.recurrence <= params.max_recurrence

steps:
  - name: announce
    type: command
    argv: [echo, "repairing ${params.url}"]
  - name: repair
    type: http_check
    method: POST
    url: ${params.url}/repair
    timeout: 2m

verification:
  - name: healthy
    type: http_check
    url: ${params.url}/health
    retries: 3

no_rollback_reason: The repair has no effect on a healthy service.
