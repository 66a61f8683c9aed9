metadata:
  name: postgres_configuration_broken
  version: "2.0.0"
  alias_of: crash_loop_configuration
  replace_diagnose: true
  summary: Notify an operator that PostgreSQL rejects its configuration.
  description: >
    PostgreSQL does not start because of what is written in its configuration: 'configuration file "postgresql.conf"
    contains errors', "syntax error in file", "unrecognized configuration parameter", "invalid value for parameter",
    'could not access file "timescaledb"' since a library of shared_preload_libraries is not installed, pg_hba.conf
    could not be loaded, the data directory has wrong permissions or belongs to another major version. Starting it
    again fails each time; a person has to correct or take back the change.
  tags: [postgresql, configuration, crash]
  impact: change
  idempotent: true
  services: [postgresql]
  not_when: [the postmaster was killed and its configuration is sound]
  signature:
    series:
      - { metric: health.up, direction: below }
      - { metric: database.up, direction: below }
      - { metric: systemd.units_failed, direction: above }
    logs:
      - "configuration file .* contains errors"
      - "unrecognized configuration parameter"
      - "invalid value for parameter"
      - "syntax error in file .* near token"
      - "could not load .*pg_hba.conf"
      - "fatal: +could not access file"
      - "could not create any TCP/IP sockets"
      - "data directory .* has (invalid permissions|wrong ownership)"
      - "database files are incompatible with server"
  max_route: escalate
  references:
    - https://www.postgresql.org/docs/current/config-setting.html
    - https://www.postgresql.org/docs/current/server-start.html#SERVER-START-FAILURES

parameters:
  unit: { from: service.unit, default: postgresql.service }

target:
  config_test: ${service.?config_check_command.orValue(null)}

diagnose:
  - { use: config_is_rejected, when: has(target.config_test) }
