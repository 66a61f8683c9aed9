defaults:
  service: { name: cron, unit: cron.service }
  facts: { cron: { ignored_users: [alice], unknown_users: [], jobs_survive_restart: true } }

cases:
  - name: restarts cron once the user can be looked up
    expect: { outcome: runs, steps: [restart] }

  - name: does not end running jobs
    facts: { cron: { jobs_survive_restart: false } }
    expect: { outcome: declines, because: jobs_survive_restart }

  - name: does not restart for a user who was removed
    facts: { cron: { unknown_users: [alice] } }
    expect: { outcome: declines, because: users_exist }
