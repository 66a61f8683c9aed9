summary: Read the unit's `ExecStart=` and `WorkingDirectory=` into `checks.command`.
steps:
  - name: unit_properties
    type: command
    argv: [systemctl, show, "--property=ExecStart,WorkingDirectory", --, "${target.unit}"]
    fail_action: escalate
  - name: command
    type: value
    values:
      programs: checks.unit_properties.stdout.captures('[{] path=(\\S+) ;')
      arguments: checks.unit_properties.stdout.captures('argv..=(.*?) ; ignore_errors').join(' ')
      paths: (' ' + result.arguments).captures('[ =](/[\\w./@-]*\\w)')
      directory: checks.unit_properties.stdout.capture('(?m)^WorkingDirectory=[!-]?(/.*)')
    fail_action: escalate
