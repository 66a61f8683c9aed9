summary: Remove the drop-in file that `override_unit_setting` wrote.
parameters:
  unit: { type: text, description: The unit's full name. }
  file: { type: text, description: The name of the drop-in file. }
steps:
  - { name: remove_drop_in, type: command, argv: [rm, -f, "/run/systemd/system/${with.unit}.d/${with.file}"] }
  - { name: unload_drop_in, type: command, argv: [systemctl, daemon-reload], timeout: 60s }
