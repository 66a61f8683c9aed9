summary: Test whether any name server in /etc/resolv.conf responds, even if only to deny that a name exists.
parameters:
  expected: { type: boolean, default: true, description: Whether one must respond or none may. }
  seconds: { type: integer, default: 1, min: 1, max: 5, description: How long to wait for each server. }
steps:
  # Unlike getent, ping reports why a lookup failed. The name is reserved and has no address (RFC 6761).
  - name: name_servers_respond
    type: command
    argv: [ping, -c, "1", -W, "1", invalid.]
    env: { LC_ALL: C, RES_OPTIONS: "timeout:${with.seconds} attempts:1" }
    expect_exit: [0, 1, 2]
    expect: result.stderr.contains('Temporary failure in name resolution') != with.expected
