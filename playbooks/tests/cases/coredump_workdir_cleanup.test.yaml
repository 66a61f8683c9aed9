defaults:
  incident: { top_consumers: [{ name: /srv/shop }] }
  facts:
    disk: { used_percent: 96 }
    core_dumps:
      is_significant: true
      location: working_directory
      files:
        - { path: /srv/shop/core.11, age_hours: 70, newer: 1 }
        - { path: /srv/shop/core.12, age_hours: 30, newer: 0 }

cases:
  - name: deletes old dumps except the newest
    expect: { outcome: runs, steps: [delete_dumps], actions: { delete_dumps: 'path=["/srv/shop/core.11"]' } }

  - name: keeps dumps that customers have sent
    facts: { core_dumps: { location: other } }
    expect: { outcome: declines, because: dumps_take_the_space }

  - name: keeps dumps that a note protects
    facts: { core_dumps: { hold: { path: /srv/shop/DO_NOT_DELETE, reason: on_hold } } }
    expect: { outcome: declines, because: nobody_needs_them }
