metadata:
  name: haproxy_last_line_end
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name haproxy_last_line_end stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [haproxy]

parameters:
  unit: { obsolete: true }
  configuration: { obsolete: true }
