summary: Start the target's unit. A job may take hours, so the step does not wait for it to finish.
steps:
  - { name: start, type: service, operation: restart, when: "!facts.unit.is_job", timeout: 90s }
  - { name: reset_job, type: systemd_unit, operation: reset_failed, unit: "${target.unit}", when: facts.unit.is_job }
  - name: start_job
    type: command
    when: facts.unit.is_job
    argv: [systemctl, start, --no-block, --, "${target.unit}"]
