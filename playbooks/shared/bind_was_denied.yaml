summary: The target's latest journal lines say that it was not permitted to bind a port.
steps:
  - name: bind_was_denied
    type: journal
    since: 15m
    limit: 40
    # A stack trace names the call up to two lines before the error.
    expect: >-
      result.lines.join('\n').matches('(?i)(listen|bind(.*\\n){0,2}).*(permission denied|EACCES)' +
      '|(permission denied|EACCES).{0,60}(bind|listen|:\\d{2,3}\\b)')
    timeout: 3500ms
    fail_action: escalate
