metadata:
  name: key_file_owner_repair
  version: "3.0.0"
  alias_of: permissions_restore
  ranked: false
  summary: Run `permissions_restore`.
  description: >
    The name key_file_owner_repair stands for permissions_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  place: { obsolete: true }
  files_named: { obsolete: true }
