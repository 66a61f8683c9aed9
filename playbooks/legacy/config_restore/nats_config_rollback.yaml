metadata:
  name: nats_config_rollback
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name nats_config_rollback stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [nats]

parameters:
  unit: { obsolete: true }
  places: { obsolete: true }
  config_test: { obsolete: true }
  since_last_start: { obsolete: true }
  copies: { obsolete: true }
  unended: { obsolete: true }
  directory: { obsolete: true }
  file: { obsolete: true }
