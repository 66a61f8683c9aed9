summary: Find cron tables with a wrong mode or without a final line break.
steps:
  - type: inspect
    source: files
    path: [/etc/crontab, /etc/cron.d/*, /var/spool/cron/crontabs/*]
    pattern: '/[\w-]+$'
    skip: item.type != 'file' || item.size_bytes == 0 || item.size_bytes >= 65536
    where: >-
      (item.path.startsWith('/var/') ? item.mode != '0600' : !item.permissions.matches('^.{4}-..-.$')) ||
      !item.text.endsWith('\n')
    select: >-
      {'path': item.path, 'permissions': item.permissions, 'owners': item.owner + ':' + item.group,
      'is_terminated': item.text.endsWith('\n')}
    expect: result.count > 0
    measures: true
