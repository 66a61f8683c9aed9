metadata:
  name: log_directory_create
  version: "3.0.0"
  alias_of: directory_restore
  ranked: false
  summary: Run `directory_restore`.
  description: >
    The name log_directory_create stands for directory_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  directory: { obsolete: true }
  owner: { obsolete: true }
