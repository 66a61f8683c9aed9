metadata:
  name: postgres_settings_owner_repair
  version: "3.0.0"
  alias_of: permissions_restore
  ranked: false
  summary: Run `permissions_restore`.
  description: >
    The name postgres_settings_owner_repair stands for permissions_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [postgresql]

parameters:
  unit: { obsolete: true }
  owner: { obsolete: true }
  denied_key: { obsolete: true }
