summary: End the process from `find_port_holder` with SIGTERM, and start the target.
steps:
  - { name: end_holder, type: process, operation: signal, match: { pid: "${checks.holder.items[0].pid}" } }
  - { name: start, type: service, operation: start, timeout: 90s }
