summary: The incident is a warning or critical, not merely informational.
steps:
  - name: severity_warrants_action
    type: condition
    condition: incident.severity in ['warning', 'critical']
