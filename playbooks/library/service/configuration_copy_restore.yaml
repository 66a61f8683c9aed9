metadata:
  name: configuration_copy_restore
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name configuration_copy_restore stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  places: { obsolete: true }
  config_test: { obsolete: true }
  since_last_start: { obsolete: true }
  copies: { obsolete: true }
  unended: { obsolete: true }
