summary: Look up an account other than root. `checks.account` has its `user`, `group` and `groups`.
parameters:
  user: { type: text, description: The name of the account. }
steps:
  - name: account_ids
    type: command
    argv: [id, --, "${with.user}"]
    expect: "!result.stdout.startsWith('uid=0(')"
    fail_action: escalate
    reason: Owners and modes do not restrict root.
  - name: account
    type: value
    values:
      user: checks.account_ids.stdout.capture('uid=[0-9]+[(]([^)]+)')
      group: checks.account_ids.stdout.capture('gid=[0-9]+[(]([^)]+)')
      groups: checks.account_ids.stdout.capture('groups=(.*)').captures('[(]([^)]+)')
      group_is_shared: result.group in ['', 'root', 'nogroup', 'nobody', 'users', 'daemon', 'adm', 'staff', 'sudo']
    expect: result.user != ''
    fail_action: escalate
