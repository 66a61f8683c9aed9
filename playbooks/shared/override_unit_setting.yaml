summary: Override a setting of a service unit until the next boot. `remove_unit_override` is its rollback.
parameters:
  unit: { type: text, description: The unit's full name. }
  file: { type: text, description: The name of the drop-in file. }
  setting: { type: text, description: "The line for the `[Service]` section." }
steps:
  - name: write_drop_in
    type: command
    argv: [install, -D, --mode=644, /dev/stdin, "/run/systemd/system/${with.unit}.d/${with.file}"]
    stdin: "[Service]\n${with.setting}\n"
  - { name: load_drop_in, type: command, argv: [systemctl, daemon-reload], timeout: 60s }
