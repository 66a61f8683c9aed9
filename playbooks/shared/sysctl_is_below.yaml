summary: A kernel parameter is below the value to which the playbook would raise it.
parameters:
  key: { type: text, description: The kernel parameter. }
  value: { type: integer, description: The new value. }
steps:
  - type: sysctl
    key: ${with.key}
    expect: int(result.value) < with.value
    fail_action: escalate
    reason: If a limit this high is exhausted, an operator must find out what uses it.
