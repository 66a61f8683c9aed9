summary: The server behind a proxy responds to a direct request. Skipped without an `upstream_url`.
steps:
  - type: command
    when: has(service.upstream_url)
    argv: [curl, -s, -f, -o, /dev/null, -m, "3", "${service.upstream_url}"]
    timeout: 3500ms
    fail_action: escalate
    reason: A server that is down or slow must be repaired first.
