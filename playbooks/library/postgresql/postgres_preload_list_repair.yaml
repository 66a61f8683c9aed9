metadata:
  name: postgres_preload_list_repair
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name postgres_preload_list_repair stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [postgresql]

parameters:
  owner: { obsolete: true }
  one_name: { obsolete: true }
