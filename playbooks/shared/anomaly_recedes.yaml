summary: The incident's series returns at least halfway to its baseline. A failure keeps the change.
steps:
  - name: anomaly_recedes
    type: metric_check
    when: incident.series != null
    series: ${incident.series}
    condition: >-
      (value - incident.expected) * (value - incident.expected) * 4.0 <=
      (incident.value - incident.expected) * (incident.value - incident.expected)
    retries: 60
    retry_delay: 2s
    fail_action: escalate
    reason: The change was made, but it has not relieved the host.
