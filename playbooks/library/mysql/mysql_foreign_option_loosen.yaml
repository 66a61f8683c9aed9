metadata:
  name: mysql_foreign_option_loosen
  version: "3.0.0"
  alias_of: config_restore
  ranked: false
  summary: Run `config_restore`.
  description: >
    The name mysql_foreign_option_loosen stands for config_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.
  services: [mysql, mariadb]

parameters:
  options: { obsolete: true }
  tuning: { obsolete: true }
