metadata:
  name: dh_parameters_make
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name dh_parameters_make stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [nginx, haproxy]

parameters:
  misses: { obsolete: true }
