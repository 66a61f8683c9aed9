summary: Read the user of nginx's workers. It is the only item of the result.
parameters:
  configuration: { type: text, description: The main configuration file. }
steps:
  - name: nginx_worker_user
    type: inspect
    source: lines
    path: ${with.configuration}
    follow: true
    pattern: '^\s*user\s+[a-z_]'
    select: item.text.capture('user\\s+([\\w-]+)')
    expect: result.count == 1 && result.items[0] != 'root'
    fail_action: escalate
