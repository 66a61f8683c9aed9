defaults:
  facts:
    core_dumps:
      is_significant: true
      location: dump_directory
      files:
        - { path: /var/crash/core.shop.1, age_hours: 9, newer: 1 }
        - { path: /var/crash/core.shop.2, age_hours: 1, newer: 0 }

cases:
  - name: deletes the old dump and keeps the new one
    expect: { outcome: runs, steps: [delete_dumps], actions: { delete_dumps: 'path=["/var/crash/core.shop.1"]' } }

  - name: keeps dumps that are being examined
    facts: { core_dumps: { hold: { path: /var/crash/core.shop.1, reason: in_use } } }
    expect: { outcome: declines, because: nobody_needs_them }

  - name: keeps dumps that this host did not write
    facts: { core_dumps: { location: other } }
    expect: { outcome: declines, because: dumps_take_the_space }

  - name: keeps the only dump of a recent crash
    facts: { core_dumps: { files: [{ path: /var/crash/core.shop.2, age_hours: 1, newer: 0 }] } }
    expect: { outcome: declines, because: some_are_expendable }
