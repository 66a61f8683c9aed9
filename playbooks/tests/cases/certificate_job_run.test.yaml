defaults:
  service: { name: shop }
  facts:
    renewal: { expiring: /etc/ssl/shop.pem, job: certbot.service, is_job_due: true }

cases:
  - name: runs the job
    expect: { outcome: runs, steps: [run_job] }

  - name: does not load a pending edit
    facts: { renewal: { hazard: an edit is pending } }
    expect: { outcome: declines, because: has_a_job }

  - name: leaves the job to a timer that comes in time
    facts: { renewal: { is_job_due: false } }
    expect: { outcome: declines, because: has_a_job }
