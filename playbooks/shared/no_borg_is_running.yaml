summary: No Borg process runs on this host, including one that serves another host.
steps:
  - type: process
    match: { cmdline: '^((\S*/)?(python[0-9.]*|(ba|da)?sh|perl)( -\S+)* )?(\S*/)?borg[^ /]*( |$)' }
    expect: result.count == 0
    fail_action: escalate
    reason: A running process needs its lock and its cache.
