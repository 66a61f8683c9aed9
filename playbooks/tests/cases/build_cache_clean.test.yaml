defaults:
  incident: { top_consumers: [{ name: /home/ci/.cache/pip }] }
  facts:
    space: { is_significant: true, is_complete: true, is_open: false, bytes: 9000000000 }
    disk: { used_percent: 97 }
  results: { old_files: { count: 300 }, builds: { count: 0 } }

cases:
  - name: empties the cache if the disk stays full
    expect:
      outcome: runs
      steps: [delete_old_files, measure_again, delete_the_rest]
      actions: { delete_the_rest: "/home/ci/.cache/pip/**" }

  - name: deletes only old files while a build runs
    results: { builds: { count: 1 } }
    expect: { outcome: runs, steps: [delete_old_files, measure_again] }

  - name: keeps what a running build has just downloaded
    results: { old_files: { count: 0 }, builds: { count: 1 } }
    expect: { outcome: declines, because: something_may_be_deleted }

  - name: keeps a cache that is not what fills the disk
    facts: { space: { is_significant: false } }
    expect: { outcome: declines, because: cache_takes_the_space }
