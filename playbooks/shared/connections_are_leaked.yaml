summary: Check that the target owns its port and that most of its clients are silent.
steps:
  - name: owns_port
    type: condition
    condition: has(facts.port) && facts.port.is_own && has(facts.process)
    fail_action: escalate
    reason: The port belongs to another server or host. Configure the service's `port`.
  - name: most_clients_are_silent
    type: condition
    condition: facts.process.clients > 0 && facts.process.active_clients * 5 <= facts.process.clients
    fail_action: wait
    max_wait: 20s
    reason: Active clients would lose their work and fill the server again at once.
