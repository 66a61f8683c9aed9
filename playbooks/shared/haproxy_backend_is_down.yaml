summary: An HAProxy backend has no server left. The output is the statistics of all backends and servers.
parameters:
  socket: { type: text, description: The runtime socket. }
  backend: { type: text, description: The backend. }
steps:
  - type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${with.socket}"]
    stdin: "show stat -1 6 -1\n"
    # The status is the 18th column.
    expect: result.stdout.matches('(?m)^' + with.backend.quoteRegex() + ',BACKEND,([^,]*,){15}DOWN')
    timeout: 3500ms
    fail_action: escalate
    reason: While one server is left, the others may be out of rotation on purpose.
