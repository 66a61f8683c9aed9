metadata:
  name: postgres_memory_setting_withdraw
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name postgres_memory_setting_withdraw stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [postgresql]

parameters:
  owner: { obsolete: true }
  too_much: { obsolete: true }
