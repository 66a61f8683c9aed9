summary: Raise a kernel parameter until the next boot. A higher value is left alone.
parameters:
  key: { type: text, description: The kernel parameter. }
  value: { type: integer, description: The new value. }
steps:
  - { name: read, type: sysctl, key: "${with.key}" }
  - { name: raise, type: sysctl, when: int(steps.read.value) < with.value, key: "${with.key}", value: "${with.value}" }
