summary: Set `checks.denied.path` to the last path for which the unit logged "Permission denied", or to ''.
parameters:
  since: { type: duration, default: 15m, description: The age of the oldest message to consider. }
steps:
  - name: denials
    type: journal
    since: ${with.since}
    pattern: (?i)permission denied
    limit: 3
    expect: result.count > 0
    fail_action: escalate
  - name: denied
    type: value
    values:
      path: (' ' + checks.denials.lines.join(' ')).capture('.*[^\\w./@-](/[\\w./@-]*\\w)')
    expect: "!result.path.matches('/[.][.]?/|//')"
    fail_action: escalate
