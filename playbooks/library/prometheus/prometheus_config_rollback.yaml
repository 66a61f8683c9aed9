metadata:
  name: prometheus_config_rollback
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name prometheus_config_rollback stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [prometheus]

parameters:
  unit: { obsolete: true }
  url: { obsolete: true }
  configuration: { obsolete: true }
  last_good: { obsolete: true }
