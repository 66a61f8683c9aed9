summary: Check that the process from `find_port_holder` exchanges no data with a client.
steps:
  - name: holder_serves_nobody
    type: command
    argv: [ss, --tcp, --numeric, --info, --no-header, state, established, "sport = :${checks.port.number}"]
    expect: "!result.stdout.matches('bytes_sent:|bytes_received:[0-9]{5}')"
    retries: 4
    retry_delay: 300ms
    fail_action: escalate
    reason: Its clients would be cut off. Those that get no response are looking for the service.
