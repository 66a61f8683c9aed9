summary: Add the gateway routes that disappeared with their link. Existing routes stay as they are.
parameters:
  series: { type: text_list, description: "The series that name them by `destination`, `gateway` and `interface`." }
steps:
  - name: routes
    type: inspect
    source: list
    items: ${with.series}
    pattern: 'destination="[a-z0-9./]+",gateway="[0-9.]+",interface="[\w.:@-]+"'
    select: >-
      item.capture('destination="(.+?)"') + ' via ' + item.capture('gateway="(.+?)"') +
      ' dev ' + item.capture('interface="(.+?)"')
  - name: add_routes
    type: command
    when: steps.routes.count > 0
    argv: [ip, -force, -batch, "-"]
    stdin: ${steps.routes.items.map(route, 'route add ' + route)}
    expect_exit: [0, 1]
    expect: "!result.stderr.matches('(?i)invalid gateway|unreachable|not up|cannot find')"
