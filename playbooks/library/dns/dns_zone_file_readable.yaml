metadata:
  name: dns_zone_file_readable
  version: "3.0.0"
  alias_of: permissions_restore
  ranked: false
  summary: Run `permissions_restore`.
  description: >
    The name dns_zone_file_readable stands for permissions_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [unbound]

parameters:
  unit: { obsolete: true }
  settings: { obsolete: true }
  configuration: { obsolete: true }
  directive: { obsolete: true }
  user: { obsolete: true }
  readers: { obsolete: true }
  apply: { obsolete: true }
