metadata:
  name: service_program_readable
  version: "3.0.0"
  alias_of: release_restore
  ranked: false
  summary: Run `release_restore`.
  description: >
    The name service_program_readable stands for release_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  tree: { obsolete: true }
