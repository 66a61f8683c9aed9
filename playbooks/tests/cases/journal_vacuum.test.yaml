defaults:
  facts: { space: { is_significant: true, bytes: 4000000000 } }

cases:
  - name: removes archived files down to the limit
    expect: { outcome: runs, steps: [rotate, vacuum], actions: { vacuum: "--vacuum-size=500M" } }

  - name: halves a journal that fills a small disk
    incident: { top_consumers: [{ name: /var/log/journal, amount: 419430400.0 }] }
    expect: { outcome: runs, steps: [rotate, vacuum], actions: { vacuum: "--vacuum-size=201M" } }

  - name: keeps a journal that a note protects
    facts: { space: { hold: { path: /var/log/journal/DO_NOT_DELETE, reason: on_hold } } }
    expect: { outcome: declines, because: not_on_hold }

  - name: keeps a journal that is not what fills the disk
    facts: { space: { is_significant: false } }
    expect: { outcome: declines, because: journal_takes_the_space }
