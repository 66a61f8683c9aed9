summary: Verify that the target's unit is running or has finished successfully.
steps:
  - name: job_has_not_failed
    type: systemd_unit
    unit: ${target.unit}
    expect: result.active_state != 'failed' && result.result == 'success'
    retries: 5
    retry_delay: 500ms
    hold: 2s
