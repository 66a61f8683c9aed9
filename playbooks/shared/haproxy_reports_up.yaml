summary: Verify that HAProxy reports a backend or server as up.
parameters:
  socket: { type: text, description: The runtime socket. }
  row: { type: text, description: "The start of its row in `show stat`, such as `shop,BACKEND` or `shop,shop1`." }
steps:
  - type: command
    argv: [socat, -t2, "-", "UNIX-CONNECT:${with.socket}"]
    stdin: "show stat -1 6 -1\n"
    # The status is the 18th column.
    expect: result.stdout.matches('(?m)^' + with.row.quoteRegex() + ',([^,]*,){15}UP')
    timeout: 5s
    retries: 10
    retry_delay: 500ms
    hold: 2s
