# The reference is docs/playbook-reference.md. `hale facts --service __SERVICE__` prints the facts.
metadata:
  name: __NAME__
  version: "1.0.0"
  language: 2
  summary: Restart __SERVICE__ when it crashed or stopped responding.
  # Incidents are matched against this text: use the words of your alerts and logs.
  description: >
    The service __SERVICE__ crashed or hangs: its health check fails, and connections are refused or
    time out. Restarts it and checks that it responds.
  impact: routine # `change` if a step edits configuration, permissions or data
  idempotent: true # whether it is safe to run twice
  services: ["__SERVICE__"]
  scope: service
  signature:
    series: [{ metric: health.up, direction: below }]
    events: [{ kind: health_check_failed }, { kind: unit_failed }]

# Read-only probes that confirm the fault before Hale decides.
diagnose:
  - name: crashed_or_hung
    type: condition
    condition: facts.cause.kind in ['crashed', 'hung']
    measures: true

# Hale also checks for maintenance and for other runs.
pre_execution_checks:
  - use: may_restart

steps:
  - { name: restart, type: service, operation: restart }

verification:
  - use: service_is_healthy
    with: { hold: 3s }

no_rollback_reason: A restart cannot be undone.
