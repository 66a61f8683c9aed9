metadata:
  name: nginx_semicolon_add
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name nginx_semicolon_add stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [nginx]

parameters:
  unit: { obsolete: true }
  configuration: { obsolete: true }
  unended: { obsolete: true }
