summary: An HAProxy frontend has the given session limit, and has reached it.
parameters:
  socket: { type: text, description: The runtime socket. }
  frontend: { type: text, description: The frontend. }
  limit: { type: integer, description: Its `maxconn`. }
steps:
  - type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${with.socket}"]
    stdin: "show stat -1 1 -1\n"
    # The columns are the current sessions, their peak and their limit.
    expect: >-
      result.stdout.matches('(?m)^' + with.frontend.quoteRegex() + ',FRONTEND,,,' +
      string(with.limit) + ',[0-9]*,' + string(with.limit) + ',')
    timeout: 3500ms
    retries: 3
    retry_delay: 500ms
    fail_action: escalate
    reason: The frontend has free sessions, or its limit was raised before.
