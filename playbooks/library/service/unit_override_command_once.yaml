metadata:
  name: unit_override_command_once
  version: "3.0.0"
  alias_of: definition_restore
  ranked: false
  summary: Run `definition_restore`.
  description: >
    The name unit_override_command_once stands for definition_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  second: { obsolete: true }
