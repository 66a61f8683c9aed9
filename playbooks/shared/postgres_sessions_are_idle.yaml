summary: The process titles of the target's PostgreSQL show sessions, and all are idle outside a transaction.
steps:
  - name: sessions_are_idle
    type: inspect
    source: processes
    pattern: '^postgres: .*(\[local\]|\([0-9]+\))'
    where: item.unit == facts.?unit.?name.orValue('none') && !item.cmdline.matches('walsender .* streaming')
    select: item.cmdline.trim().endsWith(' idle')
    limit: 10000
    expect: result.count > 0 && !(false in result.items)
