metadata:
  name: haproxy_bundle_key_join
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name haproxy_bundle_key_join stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [haproxy]

parameters:
  unit: { obsolete: true }
  configuration: { obsolete: true }
  places: { obsolete: true }
  file_without_its_key: { obsolete: true }
  key_of_it: { obsolete: true }
  both: { obsolete: true }
