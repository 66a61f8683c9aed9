summary: Run a job to its end, by its command or else by the target's unit.
parameters:
  command: { type: text_list, description: "The job's command, or an empty list." }
steps:
  - { name: run_command, type: command, when: "size(with.command) > 0", argv: ["${with.command}"], timeout: 1h }
  - name: clear_start_limit
    type: systemd_unit
    when: size(with.command) == 0 && target.?unit.orValue('') != ''
    unit: ${target.unit}
    operation: reset_failed
    fail_action: warn
  - name: run_unit
    type: systemd_unit
    when: size(with.command) == 0 && target.?unit.orValue('') != ''
    unit: ${target.unit}
    operation: start
    timeout: 1h
