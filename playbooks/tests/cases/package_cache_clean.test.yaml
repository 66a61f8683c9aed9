defaults:
  facts: { space: { is_significant: true } }
  results: { cache_has_packages: { count: 240 } }

cases:
  - name: empties the cache
    expect: { outcome: runs, steps: [clean], actions: { clean: apt-get -q clean } }

  - name: keeps packages that were staged for an offline upgrade
    facts: { space: { hold: { path: /var/cache/apt/archives/KEEP, reason: on_hold } } }
    expect: { outcome: declines, because: not_on_hold }

  - name: keeps a cache that is not what fills the disk
    facts: { space: { is_significant: false } }
    expect: { outcome: declines, because: packages_take_the_space }
