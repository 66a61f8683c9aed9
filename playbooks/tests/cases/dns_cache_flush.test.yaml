defaults:
  service: { name: unbound, dns_zone: office.example, dns_probe_name: wiki.office.example }
  facts: { dns: { responds: true, upstream: up, lookup: { status: not_found } } }

cases:
  - name: flushes only the zone whose name does not resolve
    expect:
      outcome: runs
      steps: [flush_zone, flush_negative_answers, flush_bogus_answers]
      actions: { flush_zone: flush_zone office.example }

  - name: keeps the whole cache while the upstream servers are down
    service: { dns_zone: null }
    facts: { dns: { upstream: down } }
    expect: { outcome: declines, because: resolver_works }

  - name: keeps the cache if the name resolves
    facts: { dns: { lookup: { status: resolved } } }
    expect: { outcome: declines, because: name_does_not_resolve }
