summary: Verify that a kernel parameter keeps at least its new value.
parameters:
  key: { type: text, description: The kernel parameter. }
  value: { type: integer, description: The new value. }
steps:
  - { type: sysctl, key: "${with.key}", expect: int(result.value) >= with.value, hold: 2s }
