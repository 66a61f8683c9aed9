summary: Find root's recently changed scripts that nobody may run and that a report of missing work refers to.
parameters:
  report: { type: text, description: "The message. It names the script, or a file that the script names." }
steps:
  - type: inspect
    source: files
    path: [/usr/local, /opt, /srv, /root]
    depth: 4
    pattern: '/[\w-]+(\.(sh|bash|py|pl|rb|php))?$'
    # What another user can replace must not become a program of root.
    skip: >-
      item.uid != 0 || !item.permissions.matches('^.{4}-..-.$') ||
      item.name.matches('^[.]git$|^node_modules$|-packages$')
    where: >-
      item.type == 'file' && !item.permissions.contains('x') && item.changed_seconds < 30 * 86400 &&
      item.text.startsWith('#!')
    select: >-
      {'path': item.path, 'permissions': item.permissions, 'is_reported':
      item.name.replace('.sh', '') in with.report.words() || with.report.contains(item.path + ':') ||
      with.report.captures('/([\\w-]+[.]\\w+)').exists(name, item.text.contains(name))}
    expect: result.items.exists(script, script.is_reported)
    measures: true
    timeout: 5s
