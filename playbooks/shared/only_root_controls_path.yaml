summary: Root owns every component of a path, none is a symbolic link, and no other user can write to one.
parameters:
  path: { type: text, description: The file or directory. }
steps:
  - name: only_root_controls_path
    type: command
    argv: [namei, --long, --, "${with.path}"]
    expect: result.stdout.trim().matches('^f:.*(\n *[d-].{4}-..-. root .*)+$')
    fail_action: escalate
    reason: Another user could have put it there, or could replace it.
