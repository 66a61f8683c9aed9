summary: The check that reported a cron job passes again. A failure escalates and keeps the repair.
steps:
  - type: metric_check
    when: incident.events.exists(e, e.kind == 'check_failed')
    series: check.state{check="${incident.events.filter(e, e.kind == 'check_failed')[0].fields.check}"}
    condition: value == 0.0
    max_age: 10m
    retries: 60
    retry_delay: 2500ms
    fail_action: escalate
    reason: The job may not be due yet, and it needs the repair then. An operator decides whether its work can wait.
