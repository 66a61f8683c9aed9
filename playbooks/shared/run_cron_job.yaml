summary: Run a cron job once as its user, if it is due at least hourly and needs no shell or variables.
parameters:
  program: { type: text, description: The path of the job's program. }
  tables: { type: text_list, description: "The tables that cron obeys, from `cron_jobs`." }
steps:
  - name: hourly_job
    type: inspect
    source: lines
    path: ["${with.tables}"]
    # A schedule and plain words. Only output that was meant for a log may go to the journal instead.
    pattern: '^\s*(?:@hourly|[\d*/,-]+(?:\s+\*){4})\s+([\w./,:=@+\s-]+?)(?:\s+>>?\s*(?:/dev/null|\S+\.log))?(?: 2>&1)?$'
    where: with.program in item.groups[0].words()
    select: >-
      {'table': item.path, 'line': (item.path.startsWith('/etc/') ? '' : item.path.basename() + ' ') + item.groups[0]}
  - name: table_variables
    type: inspect
    source: lines
    path: ["${steps.hourly_job.items.map(job, job.table)}"]
    pattern: '^\s*(\w+)\s*='
    where: "!(item.groups[0] in ['MAILTO', 'MAILFROM', 'SHELL'])"
    select: item.groups[0]
  - { name: cron_daemons, type: process, match: { cmdline: '^(\S*/)?crond?( |$)' } }
  - { name: current_runs, type: process, match: { cmdline: "(^|[ /])${with.program.basename().quoteRegex()}( |$)" } }
  - name: run_job
    type: command
    # An operator who stopped cron wants no job to run.
    when: >-
      steps.hourly_job.count == 1 && steps.table_variables.count == 0 &&
      steps.cron_daemons.count > 0 && steps.current_runs.count == 0
    argv: [systemd-run, --quiet, --wait, --collect, --property=KillMode=process, --property=WorkingDirectory=-~,
      "--setenv=PATH=/usr/bin:/bin", "--uid=${steps.hourly_job.items[0].line.words()[0]}", --,
      "${steps.hourly_job.items[0].line.capture('\\\\s(.*)').words()}"]
    timeout: 9m
