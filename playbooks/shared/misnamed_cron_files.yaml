summary: Find root's cron files that recently got an extension, except one that disables, such as .bak.
steps:
  - type: inspect
    source: files
    path:
      - /etc/cron.d/*.{cron,crontab,conf,txt,job}
      - /etc/cron.{hourly,daily,weekly,monthly}/*.{sh,bash,py,pl,rb,php,cron}
    pattern: '/[\w-]+\.[a-z]+$'
    skip: item.type != 'file' || item.uid != 0 || item.links > 1 || !item.permissions.matches('^.{4}-..-.$')
    where: >-
      item.size_bytes > 0 && item.changed_seconds < 30 * 86400 &&
      (item.directory == '/etc/cron.d' || item.permissions.matches('^..x'))
    select: item.path
    expect: result.count > 0
    measures: true
