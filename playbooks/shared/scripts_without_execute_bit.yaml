summary: Find root's recently changed scripts that nobody may run and that a failure report refers to.
parameters:
  report: { type: text, description: "The message. It names the script, or a file that the script names." }
steps:
  - type: inspect
    source: files
    path: [/usr/local, /opt, /srv, /root]
    depth: 4
    pattern: '/[\w-]+(\.(sh|bash|py|pl|rb|php))?$'
    # What another user can replace must not become a program of root. A change older than 30 days is deliberate.
    skip: >-
      item.uid != 0 || !item.permissions.matches('^.{4}-..-.$') ||
      (item.type == 'file' ? item.permissions.contains('x') || item.changed_seconds > 2592000 :
      item.name.matches('^[.]|node_modules|-packages'))
    where: >-
      item.text.startsWith('#!') && (item.name.replace('.sh', '') in with.report.words() ||
      with.report.contains(item.path + ':') || with.report.captures(r'/([\w-]+\.\w+)').exists(n, item.text.contains(n)))
    select: "{'path': item.path, 'permissions': item.permissions}"
    expect: result.count > 0
    measures: true
    timeout: 5s
