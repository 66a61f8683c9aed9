summary: List the tables that cron obeys in `checks.cron_tables`, and their jobs in `checks.cron_jobs`.
steps:
  - name: cron_tables
    type: inspect
    source: files
    path: [/etc/crontab, /etc/cron.d/*, /var/spool/cron/*, /var/spool/cron/crontabs/*]
    pattern: '/[\w-]+$'
    where: >-
      item.type == 'file' && item.permissions.matches('^.{4}-..-.$') && (item.uid == 0 || item.path.startsWith('/var/'))
    select: item.path
    fail_action: escalate
  - name: cron_lines
    type: inspect
    source: lines
    path: ["${checks.cron_tables.items}"]
    pattern: '^\s*(@\w+|[\d*]\S*(?:\s+\S+){4})\s+([\w./@-]+)\s*([\w./@-]*)'
    # Only the tables in /etc have a column for the user. Arguments may be secret, so only paths are kept.
    select: >-
      {'schedule': item.groups[0], 'table': item.path, 'words': [item.groups[1], item.groups[2]],
      'paths': item.text.captures('\\s(/[\\w./@-]+)')}
    fail_action: escalate
  - name: cron_jobs
    type: inspect
    source: list
    items: ${checks.cron_lines.items}
    select: >-
      {'schedule': item.schedule, 'paths': item.paths,
      'user': item.table.startsWith('/etc/') ? item.words[0] : item.table.basename(),
      'program': item.words[item.table.startsWith('/etc/') ? 1 : 0]}
