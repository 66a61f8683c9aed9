metadata:
  name: certificate_order_repair
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name certificate_order_repair stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [nginx, haproxy]

parameters:
  unit: { obsolete: true }
  config_test: { obsolete: true }
  blamed: { obsolete: true }
  certificate_of_key: { obsolete: true }
  in_order: { obsolete: true }
