summary: Find the only process that listens on the port that the target cannot bind.
steps:
  - name: port_is_taken
    type: condition
    condition: facts.cause.kind == 'port_in_use' && (has(facts.cause.port) || has(facts.port))
    fail_action: escalate
    reason: If its log does not name the port, configure the service's `port`.
  - name: port
    type: value
    values: { number: "has(facts.cause.port) ? facts.cause.port : facts.port.number" }
    fail_action: escalate
  - name: listeners
    type: command
    argv: [ss, --tcp, --listening, --numeric, --processes, --no-header, "sport = :${checks.port.number}"]
    expect: size(result.stdout.captures('pid=(\\d+),').distinct()) == 1
    fail_action: escalate
  - name: holder
    type: inspect
    source: processes
    where: item.pid == int(checks.listeners.stdout.capture('pid=(\\d+),'))
    expect: result.count == 1
    fail_action: escalate
