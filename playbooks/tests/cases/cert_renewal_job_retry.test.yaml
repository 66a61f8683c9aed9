defaults:
  service: { name: certbot, unit: certbot.service }
  facts:
    job: { is_running: false, is_failed: true, failure: unreachable, blocker: gone, is_backup: false }
    unit: { is_transient: false }
    trigger: { is_active: true }

cases:
  - name: runs a renewal again that could not reach the authority
    expect: { outcome: runs, steps: [run], actions: { run: certbot.service } }

  - name: does not use up the rate limit of an authority that refused
    facts: { job: { failure: permanent } }
    expect: { outcome: declines, because: failure_is_temporary }

  - name: does not take the renewal of subscriptions for that of certificates
    service: { name: renew-subscriptions, unit: renew-subscriptions.service }
    expect: { outcome: declines, because: is_a_renewal_job }
