metadata:
  name: script_line_ends_repair
  version: "3.0.0"
  alias_of: release_restore
  ranked: false
  summary: Run `release_restore`.
  description: >
    The name script_line_ends_repair stands for release_restore, which returns a failing service to its last
    known good state. It runs only when it is requested by name.

parameters:
  unit: { obsolete: true }
  from_windows: { obsolete: true }
